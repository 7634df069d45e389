//! The trace ID filter: it has no false negatives, and a false positive rate of 1 in 65,536.
//!
//! It consists of two independent filters with a rate of 1 in 256 each. Earlier releases only know
//! the first. That is not enough: a new trace is tested against every flush of the last hour, and
//! each false positive marks it as split.
//!
//! Stored form of each: version 1, then a kind. Kind 0 is a sorted list of hashes, for few IDs,
//! which a fuse filter does not handle well. Kind 1 is a binary fuse filter with 8-bit
//! fingerprints: seed (8 bytes), segment length and segment count length (4 bytes each),
//! fingerprints. Numbers are little-endian. A key is `hash64` of the ID, so IDs need not be random.
//! It has the seed 0 for the first filter, and 1 for the second.

use clew_model::TraceId;
use clew_model::wire::put_varint;
use xorf::{BinaryFuse8, Descriptor, Filter};

use crate::encoding::codec::SectionReader;
use crate::encoding::hash::hash64;
use crate::error::BlockError;

const VERSION: u8 = 1;
const KIND_LIST: u8 = 0;
const KIND_FUSE: u8 = 1;

/// Up to this many IDs are kept as a list.
const LIST_MAX: usize = 32;

/// The longest segment the construction uses.
const SEGMENT_LENGTH_MAX: u32 = 1 << 18;

/// A probabilistic set of the trace IDs in a block.
#[derive(Debug, Clone)]
pub struct TraceFilter {
    first: FilterEncoding,
    /// Missing in blocks of earlier releases, and if the first is a list.
    second: Option<FilterEncoding>,
}

impl TraceFilter {
    /// The filter of a set of trace IDs; IDs may repeat.
    pub fn build<'a>(ids: impl IntoIterator<Item = &'a TraceId, IntoIter: Clone>) -> TraceFilter {
        let ids = ids.into_iter();
        let first = FilterEncoding::from_keys(ids.clone().map(first_key).collect());
        let second = matches!(first, FilterEncoding::Fuse(_))
            .then(|| FilterEncoding::from_keys(ids.map(second_key).collect()));
        TraceFilter { first, second }
    }

    /// Whether the set may hold the ID. Never false for an ID that is in it.
    pub fn contains(&self, id: &TraceId) -> bool {
        self.first.contains(first_key(id))
            && self.second.as_ref().is_none_or(|second| second.contains(second_key(id)))
    }

    /// The approximate memory use in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.first.memory_bytes() + self.second.as_ref().map_or(0, FilterEncoding::memory_bytes)
    }

    /// The stored forms of both filters.
    pub fn to_bytes(&self) -> (Vec<u8>, Option<Vec<u8>>) {
        (self.first.to_bytes(), self.second.as_ref().map(FilterEncoding::to_bytes))
    }

    /// Reads the stored forms.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] if one is invalid, [`BlockError::UnsupportedVersion`] when it is of
    /// a newer release.
    pub fn from_bytes(first: &[u8], second: Option<&[u8]>) -> Result<TraceFilter, BlockError> {
        let second = second.map(FilterEncoding::from_bytes).transpose()?;
        Ok(TraceFilter { first: FilterEncoding::from_bytes(first)?, second })
    }
}

#[derive(Debug, Clone)]
enum FilterEncoding {
    List(Vec<u64>),
    Fuse(BinaryFuse8),
}

impl FilterEncoding {
    fn from_keys(mut hashes: Vec<u64>) -> FilterEncoding {
        hashes.sort_unstable();
        hashes.dedup();
        if hashes.len() <= LIST_MAX {
            return FilterEncoding::List(hashes);
        }
        match BinaryFuse8::try_from(&hashes) {
            Ok(fuse) => FilterEncoding::Fuse(fuse),
            // The library has already retried a thousand times. A list is larger, but always works.
            Err(_) => FilterEncoding::List(hashes),
        }
    }

    fn contains(&self, key: u64) -> bool {
        match self {
            FilterEncoding::List(hashes) => hashes.binary_search(&key).is_ok(),
            FilterEncoding::Fuse(fuse) => fuse.contains(&key),
        }
    }

    fn memory_bytes(&self) -> usize {
        match self {
            FilterEncoding::List(hashes) => hashes.len() * 8,
            FilterEncoding::Fuse(fuse) => fuse.fingerprints.len(),
        }
    }

    fn to_bytes(&self) -> Vec<u8> {
        let mut out = vec![VERSION];
        match self {
            FilterEncoding::List(hashes) => {
                out.push(KIND_LIST);
                put_varint(&mut out, hashes.len() as u64);
                for hash in hashes {
                    out.extend_from_slice(&hash.to_le_bytes());
                }
            }
            FilterEncoding::Fuse(fuse) => {
                out.push(KIND_FUSE);
                out.extend_from_slice(&fuse.descriptor.seed.to_le_bytes());
                out.extend_from_slice(&fuse.descriptor.segment_length.to_le_bytes());
                out.extend_from_slice(&fuse.descriptor.segment_count_length.to_le_bytes());
                out.extend_from_slice(&fuse.fingerprints);
            }
        }
        out
    }

    fn from_bytes(bytes: &[u8]) -> Result<FilterEncoding, BlockError> {
        let mut reader = SectionReader::new("filter", bytes);
        let version = reader.u8()?;
        if version != VERSION {
            return Err(BlockError::UnsupportedVersion { version: u16::from(version) });
        }
        match reader.u8()? {
            KIND_LIST => {
                let count = reader.count(8)?;
                let hashes = (0..count).map(|_| reader.u64()).collect::<Result<Vec<_>, _>>()?;
                reader.finish()?;
                if !hashes.is_sorted_by(|a, b| a < b) {
                    return Err(reader.corrupt("its keys are not sorted"));
                }
                Ok(FilterEncoding::List(hashes))
            }
            KIND_FUSE => {
                let seed = reader.u64()?;
                let segment_length = reader.u32()?;
                let segment_count_length = reader.u32()?;
                let fingerprints = reader.take(reader.remaining())?;
                // Lookups rely on these invariants to stay within the fingerprints.
                let slots = u64::from(segment_count_length) + 2 * u64::from(segment_length);
                if !segment_length.is_power_of_two()
                    || segment_length > SEGMENT_LENGTH_MAX
                    || segment_count_length == 0
                    || segment_count_length % segment_length != 0
                    || slots != fingerprints.len() as u64
                {
                    return Err(reader.corrupt("its shape is invalid"));
                }
                let descriptor = Descriptor {
                    seed,
                    segment_length,
                    segment_length_mask: segment_length - 1,
                    segment_count_length,
                };
                Ok(FilterEncoding::Fuse(BinaryFuse8 {
                    descriptor,
                    fingerprints: fingerprints.into(),
                }))
            }
            _ => Err(reader.corrupt("its kind is unknown")),
        }
    }
}

fn first_key(id: &TraceId) -> u64 {
    hash64(0, &id.0)
}

fn second_key(id: &TraceId) -> u64 {
    hash64(1, &id.0)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn id(number: u64) -> TraceId {
        let mut id = [0; 16];
        id[8..].copy_from_slice(&number.to_be_bytes());
        TraceId(id)
    }

    fn filter_with(numbers: impl Iterator<Item = u64>) -> TraceFilter {
        let ids: Vec<_> = numbers.map(id).collect();
        TraceFilter::build(&ids)
    }

    fn round_trip(filter: &TraceFilter) -> TraceFilter {
        let (first, second) = filter.to_bytes();
        TraceFilter::from_bytes(&first, second.as_deref()).unwrap()
    }

    proptest! {
        #[test]
        fn there_are_no_false_negatives(count in 0u64..3_000, step in 1u64..1_000_000) {
            let filter = filter_with((0..count).map(|n| n * step));
            let stored = round_trip(&filter);
            for n in 0..count {
                prop_assert!(filter.contains(&id(n * step)));
                prop_assert!(stored.contains(&id(n * step)));
            }
        }

        #[test]
        fn any_bytes_are_a_filter_or_an_error(mut bytes: Vec<u8>, probe: u64) {
            if let [version, kind, ..] = bytes.as_mut_slice() {
                *version = VERSION;
                *kind %= 2;
            }
            if let Ok(filter) = TraceFilter::from_bytes(&bytes, None) {
                let _ = filter.contains(&id(probe));
            }
        }

        #[test]
        fn a_damaged_shape_never_reads_outside(
            at in 10usize..18, value: u8, cut in 0usize..4, probe: u64,
        ) {
            let mut bytes = filter_with(0..200).to_bytes().0;
            bytes[at] = value;
            bytes.truncate(bytes.len() - cut);
            if let Ok(filter) = TraceFilter::from_bytes(&bytes, None) {
                let _ = filter.contains(&id(probe));
            }
        }
    }

    #[test]
    fn false_positives_are_rare() {
        let passing =
            |filter: &TraceFilter| (10_000..110_000).filter(|n| filter.contains(&id(*n))).count();
        let filter = round_trip(&filter_with(0..10_000));
        assert!(passing(&filter) < 10, "{} of 100,000", passing(&filter));
        assert!(filter.memory_bytes() < 26_000);
        let first_filter_only = TraceFilter::from_bytes(&filter.to_bytes().0, None).unwrap();
        assert!((0..10_000).all(|n| first_filter_only.contains(&id(n))));
        assert!(passing(&first_filter_only) < 600);
    }

    #[test]
    fn an_empty_filter_holds_nothing() {
        let filter = filter_with(0..0);
        assert!((0..100).all(|n| !filter.contains(&id(n))));
        assert!(!round_trip(&filter).contains(&id(0)));
    }
}
