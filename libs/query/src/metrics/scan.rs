//! A quick way to count many rows, for the most common queries: counts, histograms and quantiles of
//! durations, in total or by an attribute of resources.
//!
//! Rows are read in small batches that stay in the caches of the CPU, and go straight into one
//! table for the whole source.

use clew_block::{Grid, NO_STEP, RoughDuration};
use clew_traceql::FieldRef;
use clew_traceql::plan::Scope;
use clew_traceql::series::Exact;
use clew_traceql::value::Static;

use super::columns::{Names, Rows};
use super::plan::MetricsPlan;
use super::sketch::{Distribution, Short, short_of_duration};
use super::tally::{Fold, Tally};
use crate::QueryError;

const BATCH_ROWS: usize = 8192;

/// Values for quantiles are sorted by cell in parts of at least this many rows.
const SORTED_ROWS: usize = 1 << 17;

/// With more cells than this per row, the table would cost more than it saves.
const CELLS_PER_ROW: usize = 8;

/// The buckets of a histogram of durations: zero, and the powers of two up to 2^63.
const POWERS: usize = 65;

pub(super) struct Scan<'a> {
    rows: Rows<'a>,
    grid: &'a Grid,
    groups: Vec<Vec<Exact>>,
    /// For each resource, the first cell of its group. Empty if there is only one group.
    of_resources: Vec<u32>,
    has_buckets: bool,
}

impl<'a> Scan<'a> {
    /// `None` if the query is of another kind, or there are too few rows. Each must count once.
    pub(super) fn of(plan: &'a MetricsPlan, rows: Rows<'a>, tally: &Tally) -> Option<Scan<'a>> {
        if plan.measured().is_some() && !plan.takes_rough_durations()
            || rows.rows.len() < rows.columns.resource_count() as usize
        {
            return None;
        }
        let by: Vec<&FieldRef> = plan.by().iter().map(|by| &by.field).collect();
        let (groups, numbers) = match &*by {
            [] => (vec![Vec::new()], Vec::new()),
            [FieldRef::Attribute { parent: false, scope: Some(Scope::Resource), name }] => {
                let (mut names, all) = (Names::default(), 0..rows.columns.resource_count());
                let numbers = all.map(|at| names.number(&rows.resource_value(at, name))).collect();
                (names.values.into_iter().map(|value| vec![value]).collect(), numbers)
            }
            _ => return None,
        };
        let (grid, has_buckets) = (plan.grid(), plan.has_buckets());
        let mut scan = Scan { rows, grid, groups, of_resources: numbers, has_buckets };
        let size = scan.size().saturating_mul(if has_buckets { POWERS } else { 1 });
        if size > (rows.rows.len() * CELLS_PER_ROW).min(tally.bounds().cells) {
            return None;
        }
        scan.of_resources.iter_mut().for_each(|group| *group = group.saturating_mul(grid.count()));
        if !by.is_empty() {
            scan.of_resources.resize(scan.of_resources.len().next_power_of_two(), NO_STEP);
        }
        Some(scan)
    }

    const fn steps(&self) -> usize {
        self.grid.count() as usize
    }

    const fn size(&self) -> usize {
        self.groups.len().saturating_mul(self.steps())
    }

    pub(super) fn count(&self, tally: &mut Tally) -> Result<(), QueryError> {
        match tally.fold() {
            Fold::Sketch => {
                let mut parts = self.rows.rows.chunks(SORTED_ROWS.max(self.size() * CELLS_PER_ROW));
                parts.try_for_each(|rows| self.distributions(rows, tally))
            }
            _ if self.has_buckets => self.histograms(tally),
            _ => {
                let mut counts = vec![0; self.size()];
                for rows in self.rows.rows.chunks(BATCH_ROWS) {
                    self.count_cells(rows, &mut counts);
                }
                self.put(&counts, None, tally)
            }
        }
    }

    /// Visits the cell of each row along with its entry in `with`, and returns the cells. They are
    /// outside of the table for rows that do not count.
    #[inline]
    fn cells<T>(
        &self,
        rows: &[u32],
        with: impl Iterator<Item = T>,
        mut visit: impl FnMut(usize, T),
    ) -> Vec<u32> {
        let mut cells = self.rows.columns.steps(rows, self.grid);
        let of_resources = &*self.of_resources;
        // The length is a power of two, so a mask replaces bounds checks.
        let Some(mask) = of_resources.len().checked_sub(1) else {
            cells.iter().zip(with).for_each(|(cell, with)| visit(*cell as usize, with));
            return cells;
        };
        let resources = self.rows.columns.resources(rows);
        for ((cell, resource), with) in cells.iter_mut().zip(&resources).zip(with) {
            *cell = cell.saturating_add(of_resources[*resource as usize & mask]);
            visit(*cell as usize, with);
        }
        cells
    }

    fn count_cells(&self, rows: &[u32], counts: &mut [u64]) -> Vec<u32> {
        self.cells(rows, rows.iter(), |cell, _| {
            if let Some(count) = counts.get_mut(cell) {
                *count = count.wrapping_add(1);
            }
        })
    }

    fn put(
        &self,
        counts: &[u64],
        bucket: Option<f64>,
        tally: &mut Tally,
    ) -> Result<(), QueryError> {
        let bucket = bucket.map(|bucket| Exact(Static::Float(bucket)));
        self.groups.iter().zip(counts.chunks(self.steps())).try_for_each(|(group, counts)| {
            tally.add_steps(&[group, bucket.as_slice()].concat(), 0, counts, &[])
        })
    }

    fn histograms(&self, tally: &mut Tally) -> Result<(), QueryError> {
        let mut table = vec![[0u32; POWERS]; self.size()];
        for rows in self.rows.rows.chunks(BATCH_ROWS) {
            let (durations, table) = (self.rows.columns.rough_durations(rows), &mut *table);
            self.cells(rows, durations.iter(), |cell, duration| {
                if let Some(count) = table.get_mut(cell).and_then(|of| of.get_mut(duration.power()))
                {
                    *count = count.wrapping_add(1);
                }
            });
        }
        let bounds = std::iter::once(0.0).chain((0..).map(|power| 2f64.powi(power)));
        (0..POWERS).zip(bounds).try_for_each(|(power, bound)| {
            let counts: Vec<u64> = table.iter().map(|cell| cell[power].into()).collect();
            self.put(&counts, Some(bound), tally)
        })
    }

    fn distributions(&self, rows: &[u32], tally: &mut Tally) -> Result<(), QueryError> {
        let mut sizes = vec![0; self.size()];
        let batches = rows.chunks(BATCH_ROWS);
        let batches =
            Vec::from_iter(batches.map(|rows| (rows, self.count_cells(rows, &mut sizes))));
        // A counting sort. The values of each cell end where the next ones are written.
        let (mut ends, mut total) = (Vec::with_capacity(sizes.len()), 0);
        for size in sizes {
            ends.push(total);
            total += usize::try_from(size).unwrap_or(0);
        }
        let mut sorted = vec![0; total];
        for (rows, cells) in batches {
            scatter(&cells, &self.rows.columns.rough_durations(rows), &mut ends, &mut sorted);
        }
        let mut begin = 0;
        let mut table =
            ends.into_iter().map(|end| &sorted[std::mem::replace(&mut begin, end)..end]);
        self.groups.iter().try_for_each(|group| {
            let used = (0..self.grid.count()).zip(&mut table).filter(|(_, all)| !all.is_empty());
            let steps = used.map(|(step, all)| (step, Distribution::new(Vec::new(), all.to_vec())));
            tally.add_distributions(group, steps)
        })
    }
}

/// Appends the bucket of each duration to the values of its cell.
#[inline(never)]
fn scatter(cells: &[u32], durations: &[RoughDuration], ends: &mut [usize], sorted: &mut [Short]) {
    for (cell, duration) in cells.iter().zip(durations) {
        if let Some(end) = ends.get_mut(*cell as usize) {
            sorted[*end] = short_of_duration(*duration);
            *end = end.wrapping_add(1);
        }
    }
}
