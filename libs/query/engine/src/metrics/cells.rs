//! Tables by group and step, in which rows are aggregated without hashing.

use std::ops::Range;

use clew_block::NO_STEP;

/// The steps from the first to the last one that counts.
pub(super) fn step_extent(steps: &[u32]) -> Option<Range<u32>> {
    // `NO_STEP` is the highest number, and the lowest after adding one.
    let widen =
        |(first, end): (u32, u32), step: &u32| (first.min(*step), end.max(step.wrapping_add(1)));
    let (first, end) = steps.iter().fold((NO_STEP, 0), widen);
    (first < end).then_some(first..end)
}

/// Assigns rows to the cells of a dense table of groups by steps.
pub(super) struct GroupStepCells {
    /// The cell of each row. Out of bounds for rows that do not count.
    row_cells: Vec<u32>,
    pub(super) steps: Range<u32>,
    size: usize,
}

impl GroupStepCells {
    pub(super) fn new(
        mut row_cells: Vec<u32>,
        groups: &[u32],
        steps: Range<u32>,
        size: usize,
    ) -> GroupStepCells {
        let width = steps.end - steps.start;
        let assign_cell = |step: &mut u32, group: u32| {
            let cell = group.wrapping_mul(width).wrapping_add(step.wrapping_sub(steps.start));
            *step = if *step == NO_STEP { NO_STEP } else { cell };
        };
        match groups {
            [] => row_cells.iter_mut().for_each(|step| assign_cell(step, 0)),
            _ => {
                row_cells.iter_mut().zip(groups).for_each(|(step, group)| assign_cell(step, *group))
            }
        }
        GroupStepCells { row_cells, steps, size }
    }

    /// Calls `visit` with the cell and the index of each row that counts, and returns the table.
    pub(super) fn fold<T: Clone>(&self, empty: T, visit: impl Fn(&mut T, usize)) -> Vec<T> {
        self.fold_into(vec![empty; self.size], visit)
    }

    /// Like [`Self::fold`], with an existing table.
    pub(super) fn fold_into<T>(&self, mut table: Vec<T>, visit: impl Fn(&mut T, usize)) -> Vec<T> {
        for (at, cell) in self.row_cells.iter().enumerate() {
            if let Some(cell) = table.get_mut(*cell as usize) {
                visit(cell, at);
            }
        }
        table
    }
}
