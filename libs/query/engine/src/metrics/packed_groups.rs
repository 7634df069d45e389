//! Groups in compressed chunks, each for a range of [hashes](partition_hash). They take far less
//! memory than a hash table, and can be unpacked one range after the other.

use clew_proto::query::v1::{MetricsChunk, MetricsSeries};
use prost::Message as _;

use super::group_series::{GroupKey, GroupSeries};
use super::partition::partition_hash;
use super::series_wire::{encode_series, malformed_error};
use crate::QueryError;

const ZSTD_LEVEL: i32 = 1;

/// Groups with one hash are unpacked together, and whoever sends spans can choose their hashes.
const COLLISIONS_MAX: usize = 4_096;

/// No hash table is this large when it is packed, so a larger chunk is damaged.
const CHUNK_RAW_BYTES_MAX: usize = 256 << 20;

/// Chunks in ascending order of their first hashes. Their ranges may overlap.
#[derive(Debug, Clone, Default)]
pub(super) struct PackedGroups {
    chunks: Vec<MetricsChunk>,
    bytes: usize,
}

fn chunk_bytes(chunk: &MetricsChunk) -> usize {
    size_of::<MetricsChunk>() + chunk.series.len()
}

impl PackedGroups {
    pub(super) fn new(mut chunks: Vec<MetricsChunk>) -> PackedGroups {
        chunks.sort_by_key(|chunk| chunk.hash_start);
        PackedGroups { bytes: chunks.iter().map(chunk_bytes).sum(), chunks }
    }

    /// Packs groups into chunks that have about `chunk_raw_bytes` before compression.
    pub(super) fn pack(
        groups: impl Iterator<Item = (GroupKey, GroupSeries)>,
        chunk_raw_bytes: usize,
    ) -> Result<PackedGroups, QueryError> {
        let (mut encoded, mut places) = (Vec::new(), Vec::new());
        for (group, series) in groups {
            let (start, message) = (encoded.len(), encode_series(&group, series));
            encoded.append(&mut message.encode_length_delimited_to_vec());
            places.push((u64::from(partition_hash(&group)), start..encoded.len()));
        }
        places.sort_unstable_by_key(|(hash, place)| (*hash, place.start));
        let (mut chunks, mut raw, mut first_hash) = (Vec::new(), Vec::new(), None);
        let mut runs = places.chunk_by(|a, b| a.0 == b.0).peekable();
        while let Some(run) = runs.next() {
            if run.len() > COLLISIONS_MAX {
                let (what, limit) = ("groups with the same hash", COLLISIONS_MAX as u64);
                return Err(QueryError::LimitExceeded { what, limit });
            }
            let hash_start = *first_hash.get_or_insert(run[0].0);
            run.iter().for_each(|(_, place)| raw.extend_from_slice(&encoded[place.clone()]));
            if raw.len() >= chunk_raw_bytes || runs.peek().is_none() {
                #[allow(clippy::expect_used, reason = "zstd sizes its own output")]
                let series = zstd::bulk::compress(&raw, ZSTD_LEVEL).expect("the level is valid");
                chunks.push(MetricsChunk {
                    hash_start,
                    hash_end: run[0].0 + 1,
                    step_offset: 0,
                    // The vector has room for the worst case.
                    series: series.into_boxed_slice().into(),
                    raw_length: raw.len() as u64,
                });
                raw.clear();
                first_hash = None;
            }
        }
        Ok(PackedGroups::new(chunks))
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    pub(super) fn into_chunks(self) -> Vec<MetricsChunk> {
        self.chunks
    }

    pub(super) fn merge(&mut self, mut other: PackedGroups) {
        if !other.is_empty() {
            other.chunks.append(&mut self.chunks);
            *self = PackedGroups::new(other.chunks);
        }
    }

    /// Moves all values by `offset` steps, which wraps around.
    pub(super) fn shift(&mut self, offset: u32) {
        for chunk in &mut self.chunks {
            chunk.step_offset = chunk.step_offset.wrapping_add(offset);
        }
    }

    /// Takes the groups whose hash is below `end`. A chunk with hashes on both sides is shared.
    pub(super) fn take_below(&mut self, end: u64) -> PackedGroups {
        let count = self.chunks.partition_point(|chunk| chunk.hash_start < end);
        let mut below = Vec::from_iter(self.chunks.drain(..count));
        for chunk in below.iter_mut().filter(|chunk| chunk.hash_end > end) {
            self.chunks.push(MetricsChunk { hash_start: end, ..chunk.clone() });
            chunk.hash_end = end;
        }
        *self = PackedGroups::new(std::mem::take(&mut self.chunks));
        PackedGroups::new(below)
    }

    /// The hash below which the chunks take about `bytes`. `None` if that includes all of them.
    pub(super) fn end_within_bytes(&self, bytes: usize) -> Option<u64> {
        self.end_within(bytes as u64, |chunk| chunk_bytes(chunk) as u64)
    }

    /// Like [`Self::end_within_bytes`], but by the uncompressed size of the chunks.
    pub(super) fn end_within_raw_bytes(&self, bytes: usize) -> Option<u64> {
        self.end_within(bytes as u64, |chunk| chunk.raw_length)
    }

    /// Some groups are always below the end, so that the caller makes progress.
    fn end_within(&self, limit: u64, size: impl Fn(&MetricsChunk) -> u64) -> Option<u64> {
        let (lowest, mut sum) = (self.chunks.first()?.hash_start, 0u64);
        let first_beyond = self.chunks.iter().find(|chunk| {
            sum = sum.saturating_add(size(chunk));
            sum > limit && chunk.hash_start > lowest
        });
        first_beyond.map(|chunk| chunk.hash_start)
    }
}

/// The series of a chunk, including those outside of its range of hashes.
pub(super) fn unpack(chunk: &MetricsChunk) -> Result<Vec<MetricsSeries>, QueryError> {
    let length = usize::try_from(chunk.raw_length).unwrap_or(usize::MAX).min(CHUNK_RAW_BYTES_MAX);
    let raw = zstd::bulk::decompress(&chunk.series, length).map_err(|_| malformed_error())?;
    let (mut rest, mut all) = (&*raw, Vec::new());
    while !rest.is_empty() {
        all.push(MetricsSeries::decode_length_delimited(&mut rest).map_err(|_| malformed_error())?);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use clew_traceql::series::LabelValue;
    use clew_traceql::value::Static;

    use super::*;

    /// Copies of one group, which all have the same hash.
    fn pack_copies(count: usize) -> Result<Vec<MetricsChunk>, QueryError> {
        let group = (GroupKey::from([LabelValue(Static::Int(7))]), GroupSeries::default());
        PackedGroups::pack(std::iter::repeat_n(group, count), 1 << 10)
            .map(PackedGroups::into_chunks)
    }

    #[test]
    fn a_chunk_unpacks_to_no_more_than_its_stated_length() {
        let mut chunk = pack_copies(COLLISIONS_MAX).unwrap().remove(0);
        assert_eq!(unpack(&chunk).unwrap().len(), COLLISIONS_MAX);
        chunk.raw_length -= 1;
        assert!(unpack(&chunk).is_err());
    }

    #[test]
    fn too_many_groups_with_one_hash_are_refused_as_such() {
        let error = pack_copies(COLLISIONS_MAX + 1).unwrap_err().to_string();
        assert!(error.contains("more than 4096 groups with the same hash"), "{error}");
    }
}
