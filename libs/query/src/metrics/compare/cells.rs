//! Assigns each row of a source to a cell, and counts values by cell. The cell of a row is its
//! step, offset by the number of steps if the span is selected.

use clew_block::{NO_STEP, ValueRows};
use clew_traceql::value::Static;

use super::attribute::{Attribute, Sides};
use super::counter::{Cell, CellCounter, NO_CELL};
use crate::metrics::cells::extent;
use crate::metrics::columns::Rows;

pub(super) struct Cells {
    first: u32,
    /// Number of steps.
    width: Cell,
    /// Counts the current value.
    pub(super) counter: CellCounter,
    /// Counts of all values since the last [`Cells::take_all`].
    all: Vec<u64>,
}

impl Cells {
    /// `steps` has an entry for each of the rows. `None` if they are too far apart.
    pub(super) fn new(rows: Rows<'_>, steps: &[u32], selected: &[u32]) -> Option<Cells> {
        let extent = extent(steps)?;
        let width = Cell::try_from(extent.len()).ok().filter(|width| *width < NO_CELL / 2)?;
        let mut of_rows = vec![NO_CELL; rows.columns.row_count() as usize];
        for (row, step) in rows.rows.iter().zip(steps) {
            let cell = if *step == NO_STEP { NO_STEP } else { step.wrapping_sub(extent.start) };
            of_rows[*row as usize] = Cell::try_from(cell).unwrap_or(NO_CELL);
        }
        for row in selected {
            of_rows[*row as usize] = of_rows[*row as usize].saturating_add(width);
        }
        let size = 2 * usize::from(width);
        let (counter, all) = (CellCounter::new(of_rows, size), vec![0; size]);
        Some(Cells { first: extent.start, width, counter, all })
    }

    /// Number of cells.
    pub(super) const fn size(&self) -> usize {
        self.all.len()
    }

    /// The side and the step of a cell.
    fn place(&self, cell: Cell) -> (usize, u32) {
        let is_selected = cell >= self.width;
        let step = if is_selected { cell - self.width } else { cell };
        (usize::from(is_selected), self.first + u32::from(step))
    }

    /// Counts the rows of a value, and adds them to its attribute.
    pub(super) fn add(
        &mut self,
        value: &dyn Fn() -> Option<Static>,
        rows: ValueRows<'_>,
        found: &mut Attribute,
    ) {
        match rows {
            ValueRows::List(list) if !found.wants(0, list.len() as u64) => {
                let selected = self.add_to_all(list);
                if found.wants(1, selected) {
                    self.counter.count(rows);
                    self.offer(value, [false, true], found);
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
                selected = selected.wrapping_add((cell >= self.width).into());
            }
        }
        selected
    }

    /// Adds the result of the counter to an attribute.
    pub(super) fn add_counted(
        &mut self,
        value: &dyn Fn() -> Option<Static>,
        found: &mut Attribute,
    ) {
        let mut spans = [0u64; 2];
        for (cell, count) in self.counter.counts() {
            spans[usize::from(*cell >= self.width)] += u64::from(*count);
            self.all[usize::from(*cell)] += u64::from(*count);
        }
        let wanted = [0, 1].map(|side| found.wants(side, spans[side]));
        if wanted.contains(&true) {
            self.offer(value, wanted, found);
        }
    }

    /// Hands the result of the counter to the rankings of the sides that are wanted.
    fn offer(&self, value: &dyn Fn() -> Option<Static>, wanted: [bool; 2], found: &mut Attribute) {
        let Some(value) = value() else { return };
        let counts = self.counter.counts();
        let mut sides = wanted.map(|is| Vec::with_capacity(usize::from(is) * counts.len()));
        for (cell, count) in counts {
            let (side, step) = self.place(*cell);
            if wanted[side] {
                sides[side].push((step, u64::from(*count)));
            }
        }
        found.add(&value, sides);
    }

    /// Returns and resets the counts of all values.
    pub(super) fn take_all(&mut self) -> Sides {
        let mut sides = Sides::default();
        for cell in 0..2 * self.width {
            let count = std::mem::take(&mut self.all[usize::from(cell)]);
            if count > 0 {
                let (side, step) = self.place(cell);
                sides[side].push((step, count));
            }
        }
        sides
    }
}
