//! Counts the rows of bitmaps by cell, a word at a time. A cell is any small number that each row
//! has, such as its step. The spans of a trace are adjacent and mostly start in the same step, so
//! the 64 rows of a word have only a few different cells.

use super::bitmap::RowBitmap;
use crate::encoding::simd::with_simd_dispatch;

type SegmentCellId = u16;

/// Above this many segments per word, it is faster to count row by row.
const PER_WORD_MAX: usize = 16;

/// The rows of one word that have the same cell.
#[derive(Debug, Clone, Copy)]
struct RowSegment {
    rows: u64,
    word: u32,
    cell: SegmentCellId,
}

/// The rows of a source, grouped by word and cell.
#[derive(Debug)]
pub struct RowSegments(Vec<RowSegment>);

impl RowSegments {
    /// `row_cells` has the cell of every row, in whole words. `None` if there are too many
    /// segments.
    pub fn from_row_cells(row_cells: &[SegmentCellId]) -> Option<RowSegments> {
        let words = row_cells.as_chunks::<64>().0;
        let mut all = Vec::with_capacity(words.len() * PER_WORD_MAX / 2);
        for (word, cells) in (0..).zip(words) {
            let mut left = u64::MAX;
            while left != 0 {
                let cell = cells[left.trailing_zeros() as usize];
                let rows = cell_mask(cells, cell);
                all.push(RowSegment { rows, word, cell });
                left &= !rows;
            }
            if all.len() > words.len() * PER_WORD_MAX {
                return None;
            }
        }
        Some(RowSegments(all))
    }

    /// Number of segments.
    pub const fn count(&self) -> usize {
        self.0.len()
    }

    /// Adds the number of rows in each cell to one of its counts, so that an addition rarely has to
    /// wait for the previous one. Cells outside of the table are ignored.
    pub fn add<const LANES: usize>(&self, rows: &RowBitmap, table: &mut [[u32; LANES]]) {
        let words = rows.words();
        with_simd_dispatch(
            #[inline(always)]
            || {
                for RowSegment { rows, word, cell } in &self.0 {
                    let word = *word as usize;
                    let (Some(bits), Some(lanes)) =
                        (words.get(word), table.get_mut(usize::from(*cell)))
                    else {
                        continue;
                    };
                    let count = &mut lanes[word % LANES];
                    *count = count.wrapping_add((bits & rows).count_ones());
                }
            },
        );
    }
}

/// A bit for each of the rows that has this cell.
#[inline]
fn cell_mask(cells: &[SegmentCellId; 64], cell: SegmentCellId) -> u64 {
    // A byte for each row is vectorised. Then a multiplication gathers eight of them into bits.
    let mut same = [0u8; 64];
    same.iter_mut().zip(cells).for_each(|(same, own)| *same = u8::from(*own == cell));
    let gather = |eight: &[u8; 8]| u64::from_le_bytes(*eight).wrapping_mul(0x0102_0408_1020_4080);
    same.as_chunks().0.iter().fold(0, |bits, eight| bits >> 8 | gather(eight) & 0xff << 56)
}
