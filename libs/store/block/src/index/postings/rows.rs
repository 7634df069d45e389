//! Encodes rows in any order as a plain list.

use clew_model::wire::put_varint;
use roaring::RoaringBitmap;

use super::read::is_dense;
use crate::encoding::codec::to_u32;
use crate::error::BlockError;

/// A list with at least one in this many rows is sorted with a bitmap. Scanning this many bits
/// costs about as much as sorting one row. All dense lists are among them.
const SORTED_BY_BITS: u64 = 256;

/// Is reused for the lists of a block.
#[derive(Debug)]
pub(super) struct RowListEncoder {
    rows: u32,
    /// A bit for each row, lowest first. All are clear between lists.
    bits: Vec<[u8; 8]>,
}

impl RowListEncoder {
    /// For a block with that many rows.
    pub(super) const fn new(rows: u32) -> RowListEncoder {
        RowListEncoder { rows, bits: Vec::new() }
    }

    /// Appends the rows of `list`, which may be changed, and returns how many distinct ones it has.
    pub(super) fn put(
        &mut self,
        list: &mut Vec<u32>,
        out: &mut Vec<u8>,
    ) -> Result<u32, BlockError> {
        if self.is_short(list) {
            self.sort(list);
            put_distances(out, list.iter().copied());
            return Ok(to_u32(list.len()));
        }
        self.put_marked(list, |_| (), out)
    }

    /// As [`RowListEncoder::put`], with the rows that `mark` writes to the bitmap. Sorting by setting bits
    /// costs one pass over the block's rows, whatever the order.
    pub(super) fn put_marked(
        &mut self,
        list: &[u32],
        mark: impl FnOnce(&mut [[u8; 8]]),
        out: &mut Vec<u8>,
    ) -> Result<u32, BlockError> {
        self.mark(&[]);
        mark(&mut self.bits);
        self.mark(list);
        let count = self.bits.iter().map(|word| u64::from_le_bytes(*word).count_ones()).sum();
        if is_dense(count, self.rows) {
            let mut bitmap = RoaringBitmap::from_lsb0_bytes(0, self.bits.as_flattened());
            bitmap.optimize();
            bitmap.serialize_into(out).map_err(BlockError::engine("writing a posting list"))?;
        } else {
            put_distances(out, self.marked());
        }
        self.bits.fill([0; 8]);
        Ok(count)
    }

    /// Sorts rows, and removes repeats.
    pub(super) fn sort(&mut self, list: &mut Vec<u32>) {
        if self.is_short(list) {
            list.sort_unstable();
            return list.dedup();
        }
        self.mark(list);
        list.clear();
        list.extend(self.marked());
        self.bits.fill([0; 8]);
    }

    fn is_short(&self, list: &[u32]) -> bool {
        list.len() as u64 * SORTED_BY_BITS < u64::from(self.rows)
    }

    fn mark(&mut self, list: &[u32]) {
        self.bits.resize((self.rows as usize).div_ceil(64), [0; 8]);
        let bytes = self.bits.as_flattened_mut();
        for row in list {
            if let Some(byte) = bytes.get_mut(*row as usize / 8) {
                *byte |= 1 << (row % 8);
            }
        }
    }

    fn marked(&self) -> impl Iterator<Item = u32> {
        (0u32..).zip(&self.bits).flat_map(|(at, word)| {
            let remaining = |left: u64| (left != 0).then_some(left);
            let first = remaining(u64::from_le_bytes(*word));
            std::iter::successors(first, move |left| remaining(left & (left - 1)))
                .map(move |left| at * 64 + left.trailing_zeros())
        })
    }
}

/// Appends ascending numbers, each as its distance from the one before.
pub(super) fn put_distances(out: &mut Vec<u8>, rows: impl Iterator<Item = u32>) {
    let mut before = 0;
    rows.for_each(|row| put_varint(out, u64::from(row - std::mem::replace(&mut before, row))));
}
