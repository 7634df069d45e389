//! Which traces the links of spans lead to, so that a search for one need not read every span.
//!
//! Stored form: number of links (varint), then, unless that is 0, two columns: the distance of each
//! link's row from the one before, and 32 bits of the hash of the id it names. Few links share them
//! by accident, and whoever reads the spans sees which do.

use bytes::Bytes;
use clew_model::wire::put_varint;

use crate::encoding::bitpacking::{PackedColumn, put_column};
use crate::encoding::codec::SectionReader;
use crate::encoding::hash::hash64;
use crate::error::BlockError;
use crate::rowset::row_set::RowSet;

const SECTION: &str = "links";

/// What is kept of the id of a linked trace.
pub(crate) fn link_hash(trace: &[u8]) -> u64 {
    hash64(0, trace) >> 32
}

/// Writes the section from rows and hashes.
pub(crate) fn put_links(mut links: Vec<(u32, u64)>) -> Vec<u8> {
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
    put_column(&mut out, &distances);
    put_column(&mut out, &hashes);
    out
}

/// The section, opened.
#[derive(Debug, Clone, Default)]
pub(crate) struct ParentLinks(Option<(PackedColumn, PackedColumn)>);

impl ParentLinks {
    /// Reads the section.
    pub(crate) fn parse(section: &Bytes) -> Result<ParentLinks, BlockError> {
        let mut reader = SectionReader::new(SECTION, section);
        let count = reader.varint_u32()?;
        let rest = section.slice(section.len() - reader.remaining()..);
        if count == 0 {
            reader.finish()?;
            return Ok(ParentLinks(None));
        }
        let (distances, rest) = PackedColumn::parse(&rest, count)?;
        let (hashes, _) = PackedColumn::parse(&rest, count)?;
        Ok(ParentLinks(Some((distances, hashes))))
    }

    /// The rows below `rows_max` whose spans may have a link to a trace.
    pub(crate) fn rows(&self, trace: &[u8], rows_max: u32) -> RowSet {
        let Some((distances, hashes)) = &self.0 else { return RowSet::new() };
        let wanted = link_hash(trace);
        let mut places = Vec::new();
        hashes.for_each(|at, hash| {
            if hash == wanted {
                places.push(at);
            }
        });
        let mut rows = Vec::with_capacity(places.len());
        if let Some(last) = places.last().copied() {
            let (mut row, mut next) = (0u64, places.iter().peekable());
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

    /// About how many bytes of memory it takes.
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
            let section = ParentLinks::parse(&Bytes::from(put_links(hashed.collect()))).unwrap();
            for wanted in 0..10u8 {
                let of_trace = links.iter().filter(|(_, trace)| *trace == wanted);
                let expected: BTreeSet<u32> = of_trace.map(|(row, _)| *row).collect();
                let found: Vec<u32> = section.rows(&[wanted; 16], 500).iter().collect();
                prop_assert_eq!(found, expected.into_iter().collect::<Vec<_>>());
            }
        }

        #[test]
        fn any_bytes_are_links_or_an_error(bytes: Vec<u8>) {
            if let Ok(links) = ParentLinks::parse(&Bytes::from(bytes)) {
                prop_assert!(links.rows(&[1; 16], 10).iter().all(|row| row < 10));
            }
        }
    }
}
