//! Counts the rows of one value by cell. A comparison does this for every value of every attribute,
//! so most of its time is spent here.

use std::cell::OnceCell;

use clew_block::{RowBitmap, RowSegments, ValueRows};

use super::majority::MajorityCell;
use crate::metrics::lanes::{LANES, LaneCounts, add_each};

/// 16 bits, so that the cells of all rows stay in the CPU cache.
pub(super) type CompareCellId = u16;

/// For rows that do not count.
pub(super) const NO_CELL: CompareCellId = CompareCellId::MAX;

/// Cells that are not empty, each with its number of rows.
pub(super) type CellCounts = [(CompareCellId, u32)];

/// Segments are only built for a bitmap that has at least one in this many rows.
const DENSE: usize = 16;

pub(super) struct CellCounter {
    /// The cell of every row of the source, padded to whole words of [`RowBitmap`].
    row_cells: Vec<CompareCellId>,
    majority: Option<MajorityCell>,
    segments: OnceCell<Option<RowSegments>>,
    /// The number of rows in each cell.
    totals: Vec<u32>,
    /// Scratch space. All zero between counts.
    lanes: Vec<LaneCounts>,
    /// The first `used` entries are the result: cells, and their counts.
    counts: Vec<(CompareCellId, u32)>,
    used: usize,
}

impl CellCounter {
    pub(super) fn new(mut row_cells: Vec<CompareCellId>, cells: usize) -> CellCounter {
        row_cells.resize(row_cells.len().next_multiple_of(64), NO_CELL);
        let mut lanes = vec![LaneCounts::default(); cells];
        add_each(&row_cells, usize::from, &mut lanes);
        let totals =
            Vec::from_iter(lanes.iter_mut().map(|of| std::mem::take(of).into_iter().sum()));
        let majority = MajorityCell::find(&row_cells, &totals);
        let (segments, counts) = (OnceCell::new(), vec![(0, 0); cells + 1]);
        CellCounter { row_cells, majority, segments, totals, lanes, counts, used: 0 }
    }

    /// Whether nearly all rows are in one cell, which makes any count cheap.
    pub(super) const fn has_majority(&self) -> bool {
        self.majority.is_some()
    }

    #[inline]
    pub(super) fn cell(&self, row: u32) -> CompareCellId {
        self.row_cells.get(row as usize).copied().unwrap_or(NO_CELL)
    }

    /// The cell of every row.
    pub(super) fn cells(&self) -> &[CompareCellId] {
        &self.row_cells
    }

    /// The result of the last count.
    pub(super) fn counts(&self) -> &CellCounts {
        &self.counts[..self.used]
    }

    pub(super) fn count(&mut self, rows: ValueRows<'_>) {
        if let Some(majority) = &mut self.majority {
            let (cell, (count, others)) = (majority.cell, majority.split(rows));
            let most = (count > 0).then_some((cell, count));
            let others = others.iter().map(|row| (self.row_cells[*row as usize], 1));
            self.used = sum_by_cell(others.chain(most), &mut self.lanes, &mut self.counts);
            return;
        }
        match rows {
            ValueRows::One(row) => self.count_few(&[row]),
            ValueRows::List(rows) if rows.len() <= self.lanes.len() => self.count_few(rows),
            ValueRows::Bits(rows) => self.count_bits(rows),
            _ => {
                rows.for_each_batch(&mut |rows| add_rows(rows, &self.row_cells, &mut self.lanes));
                self.take_lanes(|_, count| count);
            }
        }
    }

    /// Counts by segment, row by row, or via the complement, whichever is cheapest.
    fn count_bits(&mut self, rows: &RowBitmap) {
        let others = self.row_cells.len().saturating_sub(rows.len());
        let fewest = rows.len().min(others);
        let segments = (fewest * DENSE >= self.row_cells.len()).then(|| {
            self.segments.get_or_init(|| RowSegments::from_row_cells(&self.row_cells)).as_ref()
        });
        match segments.flatten().filter(|segments| segments.count() < 2 * fewest) {
            Some(segments) => segments.add(rows, &mut self.lanes),
            None if others < rows.len() => {
                add_bits(&rows.complement(self.row_cells.len()), &self.row_cells, &mut self.lanes);
                return self.take_lanes(|total, others| total - others);
            }
            None => add_bits(rows, &self.row_cells, &mut self.lanes),
        }
        self.take_lanes(|_, count| count);
    }

    fn count_few(&mut self, rows: &[u32]) {
        let parts = rows.iter().filter_map(|row| Some((*self.row_cells.get(*row as usize)?, 1)));
        self.used = sum_by_cell(parts, &mut self.lanes, &mut self.counts);
    }

    /// Adds up counts by cell.
    pub(super) fn sum(&mut self, parts: impl Iterator<Item = (CompareCellId, u32)>) {
        self.used = sum_by_cell(parts, &mut self.lanes, &mut self.counts);
    }

    /// `result` computes the count of a cell from its total and from the sum of its lanes.
    fn take_lanes(&mut self, result: impl Fn(u32, u32) -> u32) {
        self.used = 0;
        for ((cell, lanes), total) in (0..NO_CELL).zip(&mut self.lanes).zip(&self.totals) {
            let count = result(*total, std::mem::take(lanes).into_iter().sum());
            self.counts[self.used] = (cell, count);
            self.used += usize::from(count > 0);
        }
    }
}

/// Writes the total of each cell of `parts` to `counts`, and returns the number of these cells. The
/// work does not depend on the number of all cells.
fn sum_by_cell(
    parts: impl Iterator<Item = (CompareCellId, u32)>,
    lanes: &mut [LaneCounts],
    counts: &mut CellCounts,
) -> usize {
    let mut used = 0;
    parts.for_each(|(cell, more)| {
        // Written without a branch on the count, because it would be unpredictable.
        if let Some([count, ..]) = lanes.get_mut(usize::from(cell)) {
            counts[used].0 = cell;
            used = usize::wrapping_add(used, usize::from(*count == 0));
            *count = count.wrapping_add(more);
        }
    });
    for (cell, count) in &mut counts[..used] {
        *count = std::mem::take(&mut lanes[*cell as usize][0]);
    }
    used
}

/// The cells that are not empty, given the count of each.
pub(super) fn used_cells(counts: &[u32]) -> Vec<(CompareCellId, u32)> {
    let mut used = Vec::with_capacity(counts.iter().filter(|count| **count > 0).count());
    used.extend((0..NO_CELL).zip(counts.iter().copied()).filter(|(_, count)| *count > 0));
    used
}

#[inline(never)]
fn add_rows(rows: &[u32], row_cells: &[CompareCellId], lanes: &mut [LaneCounts]) {
    #[cold]
    const fn out_of_bounds() -> usize {
        usize::MAX
    }
    add_each(
        rows,
        |row| row_cells.get(row as usize).map_or_else(out_of_bounds, |cell| (*cell).into()),
        lanes,
    );
}

#[inline(never)]
fn add_bits(rows: &RowBitmap, row_cells: &[CompareCellId], lanes: &mut [LaneCounts]) {
    for (mut word, cells) in rows.words().iter().copied().zip(row_cells.as_chunks::<64>().0) {
        while word != 0 {
            let at = word.trailing_zeros() as usize;
            if let Some(lanes) = lanes.get_mut(usize::from(cells[at])) {
                lanes[at % LANES] = lanes[at % LANES].wrapping_add(1);
            }
            word &= word - 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use clew_block::RowSet;
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn few_many_and_most_rows_are_counted_alike(
            row_cells in prop_oneof![
                vec(prop_oneof![9 => 0u16..30, 1 => Just(NO_CELL)], 100..160),
                vec(prop_oneof![40 => Just(3), 1 => 0u16..30], 120..=128),
                vec(prop_oneof![20 => Just(NO_CELL), 1 => 0u16..30], 100..160),
            ],
            run in 1usize..20,
            values in vec(btree_set(0u32..200, 0..190), 1..5),
        ) {
            let row_cells = Vec::from_iter((0..row_cells.len()).map(|row| row_cells[row / run]));
            let mut counter = CellCounter::new(row_cells.clone(), 26);
            for rows in values {
                let (rows, mut right) = (Vec::from_iter(rows), BTreeMap::new());
                let cells = rows.iter().filter_map(|row| row_cells.get(*row as usize));
                for cell in cells.filter(|cell| **cell < 26) {
                    *right.entry(*cell).or_default() += 1;
                }
                let set = RowSet::from_ascending(&rows);
                let bits = RowBitmap::from(&set);
                for rows in [ValueRows::List(&rows), ValueRows::Bits(&bits), ValueRows::Set(&set)] {
                    counter.count(rows);
                    prop_assert_eq!(counter.counts().len(), right.len());
                    prop_assert_eq!(&BTreeMap::from_iter(counter.counts().to_vec()), &right);
                }
            }
        }
    }
}
