//! A shortcut for counting by cell. Comparisons usually have one step and a small selection, so
//! nearly all rows of a source are in one cell. Only the other rows then need to be looked up, and
//! a bit per row tells which they are.

use clew_block::{RowBitmap, RowSet, ValueRows};

use super::counter::{CompareCellId, NO_CELL};

/// The shortcut pays if at most one in this many rows is in another cell.
const MINORITY_SHARE: usize = 8;

pub(super) struct MajorityCell {
    /// [`NO_CELL`] if most rows do not count.
    pub(super) cell: CompareCellId,
    /// The rows that are in another cell.
    minority: RowBitmap,
    /// The number of rows, which is a multiple of 64.
    row_count: usize,
    /// Scratch space.
    found: Vec<u32>,
}

impl MajorityCell {
    /// `totals` has the number of rows in each cell. `None` if no cell has nearly all rows.
    pub(super) fn find(row_cells: &[CompareCellId], totals: &[u32]) -> Option<MajorityCell> {
        let totals = totals.iter().map(|total| *total as usize);
        let uncounted = (NO_CELL, row_cells.len() - totals.clone().sum::<usize>());
        let (cell, rows) = (0..NO_CELL).zip(totals).chain([uncounted]).max_by_key(|of| of.1)?;
        if (row_cells.len() - rows) * MINORITY_SHARE > row_cells.len() {
            return None;
        }
        let minority = (0..).zip(row_cells).filter(|(_, own)| **own != cell).map(|(row, _)| row);
        let minority = RowBitmap::from(&RowSet::from_ascending(&Vec::from_iter(minority)));
        Some(MajorityCell { cell, minority, row_count: row_cells.len(), found: Vec::new() })
    }

    /// Returns the number of rows that are in this cell, and the other rows.
    pub(super) fn split(&mut self, rows: ValueRows<'_>) -> (u32, &[u32]) {
        self.found.clear();
        let mut count = 0;
        match rows {
            ValueRows::Bits(rows) => count = self.split_bitmap(rows),
            ValueRows::List(rows) => count = self.split_list(rows),
            _ => rows.for_each_batch(&mut |rows| count += self.split_list(rows)),
        }
        (u32::try_from(count - self.found.len()).unwrap_or(u32::MAX), &self.found)
    }

    /// Collects the minority, and returns the number of rows. A head may have grown since the cells
    /// were assigned, and its new rows are ignored.
    #[inline]
    fn split_list(&mut self, mut rows: &[u32]) -> usize {
        let is_assigned = |row: &u32| (*row as usize) < self.row_count;
        if !rows.last().is_none_or(is_assigned) {
            rows = &rows[..rows.partition_point(is_assigned)];
        }
        for row in rows {
            if self.minority.contains(*row) {
                self.found.push(*row);
            }
        }
        rows.len()
    }

    /// Like [`MajorityCell::split_list`].
    fn split_bitmap(&mut self, rows: &RowBitmap) -> usize {
        for (at, (own, minority)) in (0u32..).zip(rows.words().iter().zip(self.minority.words())) {
            let mut word = own & minority;
            while word != 0 {
                self.found.push(at * 64 + word.trailing_zeros());
                word &= word - 1;
            }
        }
        let unassigned = rows.words().iter().skip(self.row_count / 64);
        rows.len() - unassigned.map(|word| word.count_ones() as usize).sum::<usize>()
    }
}
