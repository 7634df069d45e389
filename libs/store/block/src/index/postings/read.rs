//! Decodes a single posting list.

use std::cell::Cell;

use roaring::RoaringBitmap;

use super::deltas::{SPARE, decode_deltas};
use crate::error::BlockError;
use crate::rowset::bitmap::RowBitmap;
use crate::rowset::row_set::{RowSet, ValueRows, is_strictly_ascending};

pub(super) const SECTION: &str = "postings";

pub(super) fn is_dense(count: u32, rows: u32) -> bool {
    count >= 64 && u64::from(count) * 16 >= u64::from(rows)
}

/// A larger buffer is not kept.
const REUSED_BUFFER_ROWS_MAX: usize = 1 << 16;

thread_local! {
    /// Reused between lists, because a comparison decodes thousands of short ones.
    static BUFFER: Cell<Vec<u32>> = const { Cell::new(Vec::new()) };
}

/// A list with `count` of the `rows` of a block.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StoredPostingList<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) count: u32,
    pub(super) rows: u32,
}

fn corrupt(reason: &'static str) -> BlockError {
    BlockError::corrupt(SECTION, reason)
}

const WRONG_COUNT: &str = "a bitmap has a different number of rows than stated";

impl StoredPostingList<'_> {
    pub(crate) fn add_to(self, set: &mut RowSet) -> Result<(), BlockError> {
        match is_dense(self.count, self.rows) {
            true if set.is_empty() => *set = self.decode_dense()?,
            true => set.union_with(&self.decode_dense()?),
            false => self.decode_sparse(|rows| set.extend_sorted(rows))?,
        }
        Ok(())
    }

    /// Calls `visit` with the rows in the form that is cheapest to decode.
    pub(crate) fn visit(self, visit: &mut dyn FnMut(ValueRows<'_>)) -> Result<(), BlockError> {
        if !is_dense(self.count, self.rows) {
            return self.decode_sparse(|rows| visit(ValueRows::List(rows)));
        }
        let bits = RowBitmap::read(self.bytes, self.rows)?;
        if bits.len() != self.count as usize {
            return Err(corrupt(WRONG_COUNT));
        }
        visit(ValueRows::Bits(&bits));
        Ok(())
    }

    fn decode_dense(self) -> Result<RowSet, BlockError> {
        let damaged = || corrupt("a bitmap is damaged");
        let bitmap = RoaringBitmap::deserialize_from(self.bytes).map_err(|_| damaged())?;
        // Reading does not check everything that set operations rely on.
        bitmap.internal_validate().map_err(|_| damaged())?;
        if bitmap.len() != u64::from(self.count) || bitmap.max() >= Some(self.rows) {
            return Err(corrupt(WRONG_COUNT));
        }
        Ok(RowSet(bitmap))
    }

    fn decode_sparse(self, visit: impl FnOnce(&[u32])) -> Result<(), BlockError> {
        let count = self.count as usize;
        if count > self.bytes.len() {
            return Err(corrupt("a list is too short"));
        }
        let mut buffer = BUFFER.take();
        buffer.resize(buffer.len().max(count + SPARE), 0);
        decode_deltas(self.bytes, &mut buffer[..count + SPARE])
            .ok_or_else(|| corrupt("a list is damaged"))?;
        let list = &buffer[..count];
        if !is_strictly_ascending(list) || list.last().is_some_and(|last| *last >= self.rows) {
            return Err(corrupt("a list does not ascend, or is longer than the block"));
        }
        visit(list);
        if buffer.len() <= REUSED_BUFFER_ROWS_MAX {
            BUFFER.set(buffer);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_bytes_are_rows_of_the_block_or_an_error(
            bytes: Vec<u8>, count in 0u32..200, rows in 0u32..200,
        ) {
            let (stored, mut set) = (StoredPostingList { bytes: &bytes, count, rows }, RowSet::new());
            let mut list = Vec::new();
            let visited = stored.visit(&mut |rows| rows.for_each(|row| list.push(row)));
            for list in [visited.map(|()| list), stored.add_to(&mut set).map(|()| set.to_vec())] {
                let Ok(list) = list else { continue };
                prop_assert_eq!(list.len(), count as usize);
                prop_assert!(list.is_sorted_by(|a, b| a < b));
                prop_assert!(list.iter().all(|row| *row < rows));
            }
        }
    }
}
