//! A narrow column: a small number for each span of a block, such as its resource.
//!
//! Stored form: a number for each row, all of one, two or four bytes. Packing them into bits would
//! save a tenth, and make a scan several times slower.

use bytes::Bytes;

use crate::error::BlockError;
use crate::rowset::row_set::contiguous_entries;

#[derive(Debug, Clone)]
pub(crate) struct NarrowColumn {
    bytes: Bytes,
    width: usize,
}

impl NarrowColumn {
    pub(crate) fn write(numbers: &[u32]) -> Vec<u8> {
        let bytes = numbers.iter().map(|number| number.to_le_bytes());
        match numbers.iter().max().unwrap_or(&0) {
            ..=0xff => bytes.map(|[low, ..]| low).collect(),
            0x100..=0xffff => bytes.flat_map(|[low, high, ..]| [low, high]).collect(),
            _ => bytes.flatten().collect(),
        }
    }

    pub(crate) fn parse(bytes: Bytes, rows: u32) -> Result<NarrowColumn, BlockError> {
        match [1, 2, 4].into_iter().find(|width| bytes.len() == width * rows as usize) {
            Some(width) => Ok(NarrowColumn { bytes, width }),
            None => Err(BlockError::corrupt("narrow column", "its length does not fit the rows")),
        }
    }

    /// Writes numbers of 16 bits as all low bytes, and then all high ones. Of a duration, only the high
    /// byte compresses.
    pub(crate) fn write_planes(numbers: &[u32]) -> Vec<u8> {
        let plane = |at: usize| numbers.iter().map(move |number| number.to_le_bytes()[at]);
        plane(0).chain(plane(1)).collect()
    }

    pub(crate) fn parse_planes(bytes: Bytes, rows: u32) -> Result<NarrowColumn, BlockError> {
        let (low, high) = bytes.split_at(bytes.len() / 2);
        let numbers = Vec::from_iter(low.iter().zip(high).map(|(low, high)| [*low, *high]));
        NarrowColumn::parse(numbers.into_flattened().into(), rows)
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Reads the numbers of ascending rows and maps each with `value`.
    pub(crate) fn map_rows<T>(&self, rows: &[u32], value: impl Fn(u32) -> T) -> Vec<T> {
        match self.width {
            1 => self.read(rows, |[byte]| value(byte.into())),
            2 => self.read(rows, |bytes| value(u16::from_le_bytes(bytes).into())),
            _ => self.read(rows, |bytes| value(u32::from_le_bytes(bytes))),
        }
    }

    /// Uses the number of each row as an index into `entries`, like [`entry_or_max`].
    pub(crate) fn entries(&self, rows: &[u32], entries: &[u32]) -> Vec<u32> {
        if self.width > 1 {
            return self.map_rows(rows, move |number| entry_or_max(entries, number));
        }
        // With an entry for every byte, there are no bounds to check.
        let mut all = [u32::MAX; 256];
        all.iter_mut().zip(entries).for_each(|(own, entry)| *own = *entry);
        let all = &all;
        self.read(rows, move |[byte]| all[usize::from(byte)])
    }

    fn read<const N: usize, T>(&self, rows: &[u32], number: impl Fn([u8; N]) -> T) -> Vec<T> {
        let all = self.bytes.as_chunks().0;
        match contiguous_entries(all, rows) {
            Some(part) => part.iter().copied().map(number).collect(),
            None => {
                rows.iter().map(|row| number(*all.get(*row as usize).unwrap_or(&[0; N]))).collect()
            }
        }
    }
}

/// An entry of a list, or `u32::MAX` if it has none.
#[inline]
pub(crate) fn entry_or_max(entries: &[u32], number: u32) -> u32 {
    entries.get(number as usize).copied().unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn planes_are_read_back() {
        let planes = NarrowColumn::write_planes(&[3, 65_535, 256]);
        let read = NarrowColumn::parse_planes(planes.into(), 3).unwrap();
        assert_eq!(read.map_rows(&[0, 1, 2], u32::from), [3, 65_535, 256]);
    }

    #[test]
    fn numbers_of_every_width_are_read_back() {
        for (highest, width) in [(255u32, 1), (256, 2), (65_535, 2), (65_536, 4)] {
            let bytes = Bytes::from(NarrowColumn::write(&[3, highest, 0, 7]));
            assert_eq!(bytes.len(), 4 * width);
            assert!(NarrowColumn::parse(bytes.slice(1..), 4).is_err());
            let read = NarrowColumn::parse(bytes, 4).unwrap();
            assert_eq!(read.map_rows(&[1, 2, 3], u32::from), [highest, 0, 7]);
            assert_eq!(read.map_rows(&[0, 1, 3], u32::from), [3, highest, 7]);
            assert_eq!(read.entries(&[0, 1, 2], &[10, 11, 12, 13]), [13, u32::MAX, 10]);
        }
    }
}
