//! The type of each row of a block, with which a list of types becomes a list of rows.
//!
//! Stored form: 16 bits for each row, little endian.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

use super::read::SECTION;
use super::rows::RowListEncoder;
use crate::encoding::codec::to_u32;
use crate::error::BlockError;

/// Stands for every type that no list names.
pub(super) const UNTYPED: u16 = u16::MAX;

/// After this many scans of all rows, a query sorts them by type, which costs about as much.
const SCANS_MAX: u32 = 4;

#[derive(Debug)]
pub(crate) struct RowTypes(Vec<u16>);

impl RowTypes {
    pub(super) fn encode(types: &[u16]) -> Vec<u8> {
        types.iter().flat_map(|ordinal| ordinal.to_le_bytes()).collect()
    }

    pub(super) fn parse(raw: &[u8], rows: u32) -> Result<RowTypes, BlockError> {
        if raw.len() != 2 * rows as usize {
            return Err(BlockError::corrupt(SECTION, "its types do not fit the rows"));
        }
        Ok(RowTypes(raw.as_chunks().0.iter().copied().map(u16::from_le_bytes).collect()))
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.0)
    }
}

/// Finds the rows of types for one searcher.
#[derive(Debug, Default)]
pub(crate) struct TypeExpander {
    scans: AtomicU32,
    sorted: OnceLock<RowsByType>,
}

#[derive(Debug)]
struct RowsByType {
    rows: Vec<u32>,
    /// Where the rows of each type end.
    ends: Vec<u32>,
}

impl RowsByType {
    fn new(RowTypes(types): &RowTypes) -> RowsByType {
        let count = types.iter().map(|it| it.wrapping_add(1)).max().unwrap_or(0);
        // The untyped rows come last.
        let position = |ordinal: &u16| usize::from(count.min(*ordinal));
        let mut ends = vec![0u32; usize::from(count) + 1];
        types.iter().for_each(|ordinal| ends[position(ordinal)] += 1);
        let mut total = 0;
        ends.iter_mut().for_each(|end| total += std::mem::replace(end, total));
        let mut rows = vec![0; types.len()];
        for (row, ordinal) in (0..).zip(types) {
            let end = &mut ends[position(ordinal)];
            rows[*end as usize] = row;
            *end += 1;
        }
        RowsByType { rows, ends }
    }

    fn get(&self, ordinal: u16) -> &[u32] {
        let end = |at: u16| self.ends.get(usize::from(at)).map(|end| *end as usize);
        let range = ordinal.checked_sub(1).map_or(Some(0), end).zip(end(ordinal));
        range.map_or(&[], |(start, end)| &self.rows[start..end])
    }
}

impl TypeExpander {
    /// Encodes the rows of the `wanted` types and `others` as a plain list, and counts them.
    pub(super) fn expand(
        &self,
        row_types: &RowTypes,
        wanted: &[u16],
        mut others: Vec<u32>,
    ) -> Result<(Vec<u8>, u32), BlockError> {
        let rows = to_u32(row_types.0.len());
        let (mut encoder, mut list) = (RowListEncoder::new(rows), Vec::new());
        if self.sorted.get().is_some() || self.scans.fetch_add(1, Ordering::Relaxed) >= SCANS_MAX {
            let sorted = self.sorted.get_or_init(|| RowsByType::new(row_types));
            wanted.iter().for_each(|ordinal| others.extend_from_slice(sorted.get(*ordinal)));
            let count = encoder.put(&mut others, &mut list)?;
            return Ok((list, count));
        }
        let mut is_wanted = Box::new([0u8; 1 << u16::BITS]);
        wanted.iter().for_each(|ordinal| is_wanted[usize::from(*ordinal)] = 1);
        let mark = |bits: &mut [[u8; 8]]| {
            let byte = |types: &[u16]| {
                types.iter().rev().fold(0, |byte, it| byte << 1 | is_wanted[usize::from(*it)])
            };
            let (eights, rest) = row_types.0.as_chunks::<8>();
            let bits = bits.as_flattened_mut();
            bits.iter_mut().zip(eights).for_each(|(bits, types)| *bits = byte(types));
            bits.get_mut(eights.len()).into_iter().for_each(|bits| *bits = byte(rest));
        };
        let count = encoder.put_marked(&others, mark, &mut list)?;
        Ok((list, count))
    }
}
