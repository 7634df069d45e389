//! A fast path for the most common queries over many rows: counts, histograms and quantiles of
//! durations, in total or by a resource attribute.
//!
//! Rows are read in small batches that stay in the CPU cache, and go straight into one table for
//! the whole source. Cells are computed in one loop and counted in another, which is faster than
//! doing both at once.

use clew_block::{NO_STEP, QuantizedDuration, StepGrid, with_simd_dispatch};
use clew_traceql::FieldRef;
use clew_traceql::plan::AttributeScope;
use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;

use super::accumulator::SeriesAccumulator;
use super::group_series::FoldOp;
use super::lanes::{LANES, LaneCounts, add_each, pad_to_lanes};
use super::plan::MetricsPlan;
use super::sample_buffer::{CompactBucket, EncodedSample, SampleBuffer};
use super::sketch::{Distribution, compact_from_duration};
use crate::QueryError;
use crate::columns::SelectedRows;

const BATCH_ROWS: usize = 4096;

/// Values for quantiles are sorted by cell in parts of at least this many rows.
const SORTED_ROWS: usize = 1 << 17;

/// With more cells than this per row, the table would cost more than it saves.
const CELLS_PER_ROW: usize = 4;

/// The buckets of a histogram of durations: zero, and the powers of two up to 2^63.
const POWERS: usize = 65;

pub(super) struct NarrowColumnScan<'a> {
    rows: SelectedRows<'a>,
    /// The steps in which the source has spans, and the number of the first in the query.
    grid: StepGrid,
    first: u32,
    groups: Vec<Vec<LabelValue>>,
    /// For each resource, the first cell of its group. Empty if there is only one group.
    per_resource: Vec<u32>,
    has_buckets: bool,
}

impl<'a> NarrowColumnScan<'a> {
    /// `None` if the query is of another kind, or there are too few rows. Rows must be unweighted.
    pub(super) fn try_new(
        plan: &MetricsPlan,
        rows: SelectedRows<'a>,
        accumulator: &SeriesAccumulator,
    ) -> Option<NarrowColumnScan<'a>> {
        if plan.value_field().is_some() && !plan.uses_quantized_durations()
            || rows.rows.len() < rows.columns.resource_count() as usize
        {
            return None;
        }
        let by: Vec<&FieldRef> = plan.by().iter().map(|by| by.field.innermost()).collect();
        let (groups, numbers) = match &*by {
            [] => (vec![Vec::new()], Vec::new()),
            [
                FieldRef::Attribute { parent: false, scope: Some(AttributeScope::Resource), name },
            ] => {
                let (values, numbers) = rows.resource_values(name);
                let group =
                    |of: LabelValue| vec![LabelValue(plan.by()[0].field.apply_functions(of.0))];
                (values.into_iter().map(group).collect(), numbers)
            }
            _ => return None,
        };
        let steps = rows.columns.step_range(rows.rows, plan.grid());
        // If no span is in the time range, any step will do.
        let (first, end) = (steps.start, steps.end.max(steps.start + 1));
        let (grid, has_buckets) = (plan.grid().subgrid(first..end)?, plan.has_buckets());
        let mut scan =
            NarrowColumnScan { rows, grid, first, groups, per_resource: numbers, has_buckets };
        let size = scan.size().saturating_mul(if has_buckets { POWERS } else { 1 });
        if size
            > (rows.rows.len() * CELLS_PER_ROW).min(accumulator.bounds.cells).min(NO_STEP as usize)
        {
            return None;
        }
        scan.per_resource.iter_mut().for_each(|group| *group = group.saturating_mul(grid.count()));
        Some(scan)
    }

    const fn steps(&self) -> usize {
        self.grid.count() as usize
    }

    const fn size(&self) -> usize {
        self.groups.len().saturating_mul(self.steps())
    }

    pub(super) fn count(&self, accumulator: &mut SeriesAccumulator) -> Result<(), QueryError> {
        accumulator.reserve(self.groups.len().min(accumulator.bounds.series));
        match accumulator.fold {
            FoldOp::Sketch => {
                let mut parts = self.rows.rows.chunks(SORTED_ROWS.max(self.size() * CELLS_PER_ROW));
                parts.try_for_each(|rows| self.count_distributions(rows, accumulator))
            }
            _ if self.has_buckets => self.add_histograms(accumulator),
            _ => {
                let mut table = vec![LaneCounts::default(); self.size()];
                for rows in self.rows.rows.chunks(BATCH_ROWS) {
                    count_cells(&self.cells(rows), &mut table);
                }
                self.add_counts(&table, None, accumulator)
            }
        }
    }

    /// The cell of each row. It is outside of the table if the row does not count.
    fn cells(&self, rows: &[u32]) -> Vec<u32> {
        let mut cells = self.rows.columns.steps(rows, &self.grid);
        if !self.per_resource.is_empty() {
            let firsts = self.rows.columns.map_by_resource(rows, &self.per_resource);
            shift_cells(&mut cells, &firsts, |first| first);
        }
        cells
    }

    fn add_counts(
        &self,
        table: &[LaneCounts],
        bucket: Option<f64>,
        accumulator: &mut SeriesAccumulator,
    ) -> Result<(), QueryError> {
        let bucket = bucket.map(|bucket| LabelValue(Static::Float(bucket)));
        let total = |lanes: &LaneCounts| u64::from(lanes.iter().sum::<u32>());
        let counts: Vec<u64> = table.iter().map(total).collect();
        let mut values = Vec::new();
        let lines = self.groups.iter().zip(counts.chunks(self.steps()));
        lines.filter(|(_, counts)| counts.iter().any(|count| *count > 0)).try_for_each(
            |(group, counts)| {
                values.clear();
                values.extend(group.iter().chain(&bucket).cloned());
                accumulator.add_steps(&values, self.first, counts, &[])
            },
        )
    }

    fn add_histograms(&self, accumulator: &mut SeriesAccumulator) -> Result<(), QueryError> {
        let size = self.size();
        let mut table = vec![LaneCounts::default(); size * POWERS];
        #[allow(clippy::cast_possible_truncation, reason = "the size of the table is bounded")]
        let first =
            move |duration: QuantizedDuration| (duration.power() as u32).wrapping_mul(size as u32);
        for rows in self.rows.rows.chunks(BATCH_ROWS) {
            let mut cells = self.cells(rows);
            shift_cells(&mut cells, &self.rows.columns.quantized_durations(rows), first);
            count_cells(&cells, &mut table);
        }
        let bounds = std::iter::once(0.0).chain((0..).map(|power| 2f64.powi(power)));
        table
            .chunks(size)
            .zip(bounds)
            .try_for_each(|(of, bound)| self.add_counts(of, Some(bound), accumulator))
    }

    /// Sorts the durations by cell, with a counting sort.
    fn count_distributions(
        &self,
        rows: &[u32],
        accumulator: &mut SeriesAccumulator,
    ) -> Result<(), QueryError> {
        let mut table = vec![LaneCounts::default(); self.size()];
        let count = |rows| {
            let cells = pad_to_lanes(self.cells(rows), NO_STEP);
            count_cells(&cells, &mut table);
            cells
        };
        let cells = Vec::from_iter(rows.chunks(BATCH_ROWS).map(count));
        // From here on, the table holds the next write offset of each cell.
        let mut total = 0;
        table.as_flattened_mut().iter_mut().for_each(|at| total += std::mem::replace(at, total));
        let mut sorted = vec![EncodedSample::default(); total as usize];
        for (rows, cells) in rows.chunks(BATCH_ROWS).zip(cells) {
            let values =
                self.rows.columns.quantized_durations(rows).into_iter().map(compact_from_duration);
            let values = pad_to_lanes(values.collect(), 0);
            scatter(cells.as_chunks().0, values.as_chunks().0, &mut table, &mut sorted);
        }
        let mut begin = 0;
        let ends = table.into_iter().map(|[.., end]| end as usize);
        let mut values = ends.map(|end| &sorted[std::mem::replace(&mut begin, end)..end]);
        self.groups.iter().try_for_each(|group| {
            let steps = (self.first..self.first + self.grid.count()).zip(&mut values);
            let used = steps.filter(|(_, all)| !all.is_empty());
            let used = used.map(|(step, all)| {
                (step, Distribution::new(Vec::new(), SampleBuffer::from_encoded(all)))
            });
            accumulator.add_distributions(group, used)
        })
    }
}

/// Moves each cell by an offset that depends on its row. Cells outside of the table stay there.
fn shift_cells<T: Copy>(cells: &mut [u32], row_cells: &[T], offset: impl Fn(T) -> u32) {
    with_simd_dispatch(
        #[inline(always)]
        move || {
            for (cell, of_row) in cells.iter_mut().zip(row_cells) {
                *cell = cell.saturating_add(offset(*of_row));
            }
        },
    );
}

#[inline(never)]
fn count_cells(cells: &[u32], table: &mut [LaneCounts]) {
    add_each(cells, |cell| cell as usize, table);
}

/// Writes each value to the next free position of its cell and lane.
#[inline(never)]
fn scatter(
    cells: &[[u32; LANES]],
    values: &[[CompactBucket; LANES]],
    ends: &mut [LaneCounts],
    sorted: &mut [EncodedSample],
) {
    for (cells, values) in cells.iter().copied().zip(values.iter().copied()) {
        for lane in 0..LANES {
            if let Some(ends) = ends.get_mut(cells[lane] as usize) {
                let slot = ends[lane];
                ends[lane] = slot.wrapping_add(1);
                sorted[slot as usize] = values[lane].to_le_bytes();
            }
        }
    }
}
