//! Assigns each row of a source to a cell, and counts values by cell. The cell of a row is its
//! step, offset by the number of steps if the span is selected.

use clew_block::{BorrowedValue, NO_STEP, ValueRows};

use super::attribute::AttributeCounts;
use super::counter::{CellCounter, CellCounts, CompareCellId, NO_CELL, used_cells};
use crate::columns::SelectedRows;
use crate::metrics::cells::step_extent;

/// The steps that the cells of a source stand for.
#[derive(Debug, Clone, Copy)]
pub(super) struct CompareCellLayout {
    pub(super) first: u32,
    /// Number of steps.
    pub(super) width: CompareCellId,
}

impl CompareCellLayout {
    /// The counts of one side, by step.
    pub(super) fn steps(
        self,
        counts: &CellCounts,
        side: usize,
    ) -> impl Iterator<Item = (u32, u64)> {
        let of_side = move |(cell, count): &(CompareCellId, u32)| {
            let step = if side == 0 { *cell } else { cell.wrapping_sub(self.width) };
            (step < self.width).then(|| (self.first + u32::from(step), u64::from(*count)))
        };
        counts.iter().filter_map(of_side)
    }
}

pub(super) struct CompareCells {
    pub(super) layout: CompareCellLayout,
    /// Counts the current value.
    pub(super) counter: CellCounter,
    /// Counts of all values since the last [`CompareCells::take_all`].
    all: Vec<u32>,
}

impl CompareCells {
    /// `steps` has an entry for each row. `None` if the steps cover too wide a range.
    pub(super) fn new(
        rows: SelectedRows<'_>,
        steps: &[u32],
        selected: &[u32],
    ) -> Option<CompareCells> {
        let extent = step_extent(steps)?;
        let width =
            CompareCellId::try_from(extent.len()).ok().filter(|width| *width < NO_CELL / 2)?;
        let cell = |step: &u32| {
            let cell = if *step == NO_STEP { NO_STEP } else { step.wrapping_sub(extent.start) };
            CompareCellId::try_from(cell).unwrap_or(NO_CELL)
        };
        let mut row_cells = rows.scatter_to_rows(steps.iter().map(cell).collect(), NO_CELL);
        for row in selected {
            row_cells[*row as usize] = row_cells[*row as usize].saturating_add(width);
        }
        let size = 2 * usize::from(width);
        let (counter, all) = (CellCounter::new(row_cells, size), vec![0; size]);
        Some(CompareCells {
            layout: CompareCellLayout { first: extent.start, width },
            counter,
            all,
        })
    }

    /// Number of cells.
    pub(super) const fn size(&self) -> usize {
        self.all.len()
    }

    /// Counts the rows of a value, and adds them to its attribute.
    pub(super) fn add<'a>(
        &mut self,
        value: &dyn Fn() -> Option<BorrowedValue<'a>>,
        rows: ValueRows<'_>,
        found: &mut AttributeCounts,
    ) {
        match rows {
            ValueRows::List(list)
                if !self.counter.has_majority() && !found.may_keep(0, list.len() as u64) =>
            {
                let selected = self.add_to_all(list);
                if found.may_keep(1, selected) {
                    self.counter.count(rows);
                    found.add(value, [0, selected], self.counter.counts());
                }
            }
            _ => {
                self.counter.count(rows);
                self.add_counted(value, found);
            }
        }
    }

    /// Adds the rows of a rare value to the attribute's total only. Returns how many of them are
    /// selected.
    fn add_to_all(&mut self, rows: &[u32]) -> u64 {
        let mut selected = 0u64;
        for cell in rows.iter().map(|row| self.counter.cell(*row)) {
            if let Some(count) = self.all.get_mut(usize::from(cell)) {
                *count = count.wrapping_add(1);
                selected = selected.wrapping_add((cell >= self.layout.width).into());
            }
        }
        selected
    }

    /// Adds the result of the counter to an attribute.
    pub(super) fn add_counted<'a>(
        &mut self,
        value: &dyn Fn() -> Option<BorrowedValue<'a>>,
        found: &mut AttributeCounts,
    ) {
        let (mut all, mut selected) = (0u64, 0u64);
        for (cell, count) in self.counter.counts() {
            let (total, more) = (&mut self.all[usize::from(*cell)], u64::from(*count));
            // With several values per row this may wrap around, but the total is not used in that
            // case.
            *total = total.wrapping_add(*count);
            all = all.wrapping_add(more);
            selected = selected.wrapping_add(if *cell < self.layout.width { 0 } else { more });
        }
        found.add(value, [all - selected, selected], self.counter.counts());
    }

    /// Returns and resets the counts of all values.
    pub(super) fn take_all(&mut self) -> Vec<(CompareCellId, u32)> {
        let used = used_cells(&self.all);
        self.all.fill(0);
        used
    }
}
