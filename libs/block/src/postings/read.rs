//! Decodes a single posting list.

use roaring::RoaringBitmap;

use super::{SECTION, is_dense};
use crate::bits::RowBits;
use crate::codec::ByteReader;
use crate::error::BlockError;
use crate::rows::{RowSet, ValueRows, ascends};

/// Set in every byte of a varint but the last.
const CONTINUES: u8 = 0x80;

/// Number of bytes that are decoded at a time.
const CHUNK: usize = 128;

/// A list with `count` of the `rows` of a block.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StoredList<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) count: u32,
    pub(super) rows: u32,
}

fn corrupt(reason: &'static str) -> BlockError {
    BlockError::corrupt(SECTION, reason)
}

const WRONG_COUNT: &str = "a bitmap has a different number of rows than stated";

impl StoredList<'_> {
    pub(crate) fn add_to(self, set: &mut RowSet) -> Result<(), BlockError> {
        match is_dense(self.count, self.rows) {
            true if set.is_empty() => *set = self.dense()?,
            true => set.unite(&self.dense()?),
            false => set.extend_sorted(&self.sparse()?),
        }
        Ok(())
    }

    /// Calls `visit` with the rows in the form that is quickest to make.
    pub(crate) fn visit(self, visit: &mut dyn FnMut(ValueRows<'_>)) -> Result<(), BlockError> {
        if !is_dense(self.count, self.rows) {
            return self.sparse().map(|rows| visit(ValueRows::List(&rows)));
        }
        let bits = RowBits::read(self.bytes, self.rows)?;
        if bits.len() != self.count as usize {
            return Err(corrupt(WRONG_COUNT));
        }
        visit(ValueRows::Bits(&bits));
        Ok(())
    }

    fn dense(self) -> Result<RowSet, BlockError> {
        let damaged = || corrupt("a bitmap is damaged");
        let bitmap = RoaringBitmap::deserialize_from(self.bytes).map_err(|_| damaged())?;
        // Reading does not check everything that set operations rely on.
        bitmap.internal_validate().map_err(|_| damaged())?;
        if bitmap.len() != u64::from(self.count) || bitmap.max() >= Some(self.rows) {
            return Err(corrupt(WRONG_COUNT));
        }
        Ok(RowSet(bitmap))
    }

    fn sparse(self) -> Result<Vec<u32>, BlockError> {
        if self.count as usize > self.bytes.len() {
            return Err(corrupt("a list is too short"));
        }
        let list = add_distances(self.bytes, self.count as usize);
        let list = list.ok_or_else(|| corrupt("a list is damaged"))?;
        if !ascends(&list) || list.last().is_some_and(|last| *last >= self.rows) {
            return Err(corrupt("a list does not ascend, or is longer than the block"));
        }
        Ok(list)
    }
}

/// Decodes exactly `count` varint deltas into rows.
fn add_distances(bytes: &[u8], count: usize) -> Option<Vec<u32>> {
    let (mut list, mut reader) = (Vec::with_capacity(count), ByteReader::new(SECTION, bytes));
    let mut row = 0u32;
    while reader.remaining() > 0 {
        // The first distance is often long. After that, this reads a chunk that has a long one.
        let end = reader.remaining().saturating_sub(if list.is_empty() { 1 } else { CHUNK });
        while reader.remaining() > end {
            row = row.checked_add(reader.varint_u32().ok()?)?;
            list.push(row);
        }
        // With the last byte of the varint before.
        let mut rest = &bytes[bytes.len() - reader.remaining() - 1..];
        while let Some(taken) = add_short_distances(rest, &mut row, &mut list) {
            reader.take(taken).ok()?;
            rest = &rest[taken..];
        }
    }
    (list.len() == count).then_some(list)
}

/// Decodes the next chunk of deltas, unless one of them has more than two bytes. They begin at
/// `bytes[1]`. Returns the number of bytes that were read.
///
/// A branch on the length of a varint would be unpredictable, so every byte is treated alike: it
/// adds its part to the total, and only the last of a varint moves on to the next row. A total that
/// wraps around does not ascend, which the caller checks.
fn add_short_distances(bytes: &[u8], row: &mut u32, list: &mut Vec<u32>) -> Option<usize> {
    let near = &bytes[..bytes.len().min(CHUNK + 1)];
    let length = near.iter().rposition(|byte| *byte < CONTINUES).filter(|length| *length > 0)?;
    let (before, own) = (&near[..length], &near[1..=length]);
    if before.iter().zip(own).fold(0, |both, (before, own)| both | before & own) >= CONTINUES {
        return None;
    }
    let mut parts = [0u16; CHUNK];
    for (part, (before, own)) in parts.iter_mut().zip(before.iter().zip(own)) {
        let bits = u16::from(own & !CONTINUES);
        *part = if *before < CONTINUES { bits } else { bits << 7 };
    }
    let (mut rows, mut used, mut total) = ([0; CHUNK], 0usize, *row);
    for (part, byte) in parts.iter().zip(own) {
        total = total.wrapping_add((*part).into());
        rows[used % CHUNK] = total;
        used = used.wrapping_add((*byte < CONTINUES).into());
    }
    list.extend_from_slice(&rows[..used]);
    *row = total;
    Some(length)
}

#[cfg(test)]
mod tests {
    use clew_model::wire::put_varint;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn distances_of_every_length_are_read(
            distances in vec(prop_oneof![99 => 0u32..300, 20 => 0u32..1 << 14, 1 => 0u32..1 << 23], 0..400),
        ) {
            let (mut bytes, mut rows, mut row) = (Vec::new(), Vec::new(), 0);
            for distance in distances {
                put_varint(&mut bytes, distance.into());
                row += distance;
                rows.push(row);
            }
            prop_assert_eq!(add_distances(&bytes, rows.len() + 1), None);
            for more in [1, CONTINUES] {
                prop_assert_eq!(add_distances(&[&*bytes, &[more]].concat(), rows.len()), None);
            }
            prop_assert_eq!(add_distances(&bytes, rows.len()), Some(rows));
        }

        #[test]
        fn any_bytes_are_rows_of_the_block_or_an_error(
            bytes: Vec<u8>, count in 0u32..200, rows in 0u32..200,
        ) {
            let (stored, mut set) = (StoredList { bytes: &bytes, count, rows }, RowSet::new());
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
