//! An index of span links by target trace, so that a search for one need not read every span.
//!
//! Stored form: number of links (varint), then, unless that is 0, two columns: the delta-encoded
//! rows, and a 32-bit hash of each linked trace ID. Collisions are rare, and are filtered out when
//! the spans are read.

use bytes::Bytes;
use clew_model::wire::put_varint;

use crate::encoding::bitpacking::{PackedColumn, put_aligned_column, put_column};
use crate::encoding::codec::SectionReader;
use crate::encoding::hash::hash64;
use crate::error::BlockError;
use crate::format::footer::FormatVersion;
use crate::rowset::row_set::RowSet;

const SECTION: &str = "links";

/// The stored hash of a linked trace ID.
pub(crate) fn link_hash(trace: &[u8]) -> u64 {
    hash64(0, trace) >> 32
}

/// Writes the section from rows and hashes.
pub(crate) fn put_links(mut links: Vec<(u32, u64)>, version: FormatVersion) -> Vec<u8> {
    links.sort_unstable();
    links.dedup();
    let mut out = Vec::new();
    put_varint(&mut out, links.len() as u64);
    if links.is_empty() {
        return out;
    }
    let mut before = 0;
    let distance = |(row, _): &(u32, u64)| u64::from(row - std::mem::replace(&mut before, *row));
    let distances: Vec<u64> = links.iter().map(distance).collect();
    let hashes: Vec<u64> = links.iter().map(|(_, hash)| *hash).collect();
    // From format 4 on, the section is compressed, because many spans link to the same trace.
    let put = if version >= FormatVersion::V4 { put_aligned_column } else { put_column };
    put(&mut out, &distances);
    put(&mut out, &hashes);
    out
}

/// The parsed links section: delta-encoded rows and trace ID hashes.
#[derive(Debug, Clone, Default)]
pub(crate) struct SpanLinkIndex(Option<(PackedColumn, PackedColumn)>);

impl SpanLinkIndex {
    /// Reads the section.
    pub(crate) fn parse(section: &Bytes) -> Result<SpanLinkIndex, BlockError> {
        let mut reader = SectionReader::new(SECTION, section);
        let count = reader.varint_u32()?;
        let rest = section.slice(section.len() - reader.remaining()..);
        if count == 0 {
            reader.finish()?;
            return Ok(SpanLinkIndex(None));
        }
        let (distances, rest) = PackedColumn::parse(&rest, count)?;
        let (hashes, _) = PackedColumn::parse(&rest, count)?;
        Ok(SpanLinkIndex(Some((distances, hashes))))
    }

    /// The rows below `rows_max` whose spans may have a link to a trace.
    pub(crate) fn rows(&self, trace: &[u8], rows_max: u32) -> RowSet {
        let Some((distances, hashes)) = &self.0 else { return RowSet::new() };
        let target_hash = link_hash(trace);
        let mut positions = Vec::new();
        hashes.for_each(|at, hash| {
            if hash == target_hash {
                positions.push(at);
            }
        });
        let mut rows = Vec::with_capacity(positions.len());
        if let Some(last) = positions.last().copied() {
            let (mut row, mut next) = (0u64, positions.iter().peekable());
            distances.for_each(|at, distance| {
                row = row.saturating_add(distance);
                if at <= last && next.next_if_eq(&&at).is_some() {
                    rows.push(u32::try_from(row).unwrap_or(u32::MAX));
                }
            });
        }
        rows.retain(|row| *row < rows_max);
        rows.dedup();
        RowSet::from_ascending(&rows)
    }

    /// The approximate memory use in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |(first, _)| first.memory_bytes())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_rows_of_every_link_are_found(
            links in proptest::collection::vec((0u32..500, 0u8..9), 0..400),
        ) {
            let hashed = links.iter().map(|(row, trace)| (*row, link_hash(&[*trace; 16])));
            let section = SpanLinkIndex::parse(&Bytes::from(put_links(hashed.collect(), FormatVersion::V4))).unwrap();
            for target_hash in 0..10u8 {
                let trace_links = links.iter().filter(|(_, trace)| *trace == target_hash);
                let expected: BTreeSet<u32> = trace_links.map(|(row, _)| *row).collect();
                let found: Vec<u32> = section.rows(&[target_hash; 16], 500).iter().collect();
                prop_assert_eq!(found, expected.into_iter().collect::<Vec<_>>());
            }
        }

        #[test]
        fn any_bytes_are_links_or_an_error(bytes: Vec<u8>) {
            if let Ok(links) = SpanLinkIndex::parse(&Bytes::from(bytes)) {
                prop_assert!(links.rows(&[1; 16], 10).iter().all(|row| row < 10));
            }
        }
    }
}
