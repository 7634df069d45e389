//! Evaluates metrics on the index of a source, without decoding a span.

use clew_block::{BlockError, NO_STEP, RowSet};
use clew_model::TraceId;
use clew_traceql::FieldRef;
use clew_traceql::plan::{AttributeScope, Intrinsic, ScopedField};
use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;
use rustc_hash::FxHashMap;

use super::accumulator::SeriesAccumulator;
use super::bucket::{EXPONENTS, bucket_exponent, histogram_bucket};
use super::cells::{GroupStepCells, step_extent};
use super::compare::compare_rows;
use super::counted_spans::CountedSpanIds;
use super::counts::SpanAggregates;
use super::exemplars::{choose_exemplars, error_status_condition, row_position, sample_rows};
use super::group_series::FoldOp;
use super::plan::MetricsPlan;
use super::sample_buffer::SampleBuffer;
use super::scan::NarrowColumnScan;
use super::sketch::Distribution;
use super::stored_values::{MissingValues, StoredColumn, StoredValues};
use crate::QueryError;
use crate::columns::{DictionaryColumn, SelectedRows, ValueInterner};
use crate::select::{MatchingRows, RowIndex, matching_rows};

/// Vectors for this many rows stay in the CPU cache.
const BATCH_ROWS: usize = 1 << 16;

/// With more cells than this per row, a table costs more than looking up the group of each row.
const CELLS_PER_ROW: usize = 32;

/// If more than one in this many rows counts, the narrow columns of a block are certainly needed.
const MANY_ROWS: usize = 4096;

/// The partial result of one source.
#[derive(Debug)]
pub struct SourceMetrics {
    pub(super) counts: SpanAggregates,
    /// Ordinals of the traces that have to be decoded. None of their spans was counted.
    pub(super) undecided: Vec<u32>,
    /// If there are any, nothing was counted. The source has to read them and try again.
    pub(crate) missing: Vec<MissingValues>,
    /// Split traces with spans that may count.
    pub(super) split: Vec<TraceId>,
    pub(crate) counted_spans: CountedSpanIds,
    /// Number of spans that were looked at.
    pub(super) rows: usize,
    /// Whether they include those that sampling has removed.
    pub(super) is_from_rollup: bool,
}

impl SourceMetrics {
    /// A copy of a complete result for the steps of `plan`, which are `offset` later. It has no span IDs.
    pub(crate) fn shifted(&self, plan: &MetricsPlan, offset: u32) -> SourceMetrics {
        let mut counts = self.counts.clone();
        counts.shift(plan, offset);
        SourceMetrics {
            counts,
            undecided: Vec::new(),
            missing: Vec::new(),
            split: self.split.clone(),
            counted_spans: CountedSpanIds::default(),
            ..*self
        }
    }

    /// Approximate size of such a copy in memory.
    pub(crate) fn bytes(&self) -> usize {
        size_of_val(self)
            + self.counts.bytes()
            + self.counts.exemplars.bytes()
            + size_of_val(&*self.split)
    }
}

/// Counts the spans of a source. The inner error belongs to the query, the outer one to the source.
/// `stored` has the values that the first attempt was [missing](SourceMetrics::missing).
pub(crate) fn aggregate_source(
    index: &impl RowIndex,
    plan: &MetricsPlan,
    counted_spans: CountedSpanIds,
    stored: Option<&[StoredColumn]>,
) -> Result<Result<SourceMetrics, QueryError>, BlockError> {
    let mut found = matching_rows(index, plan.selection(), plan.pipeline())?;
    let compared =
        plan.compare_selection().map(|selected| found.select(index, &selected.rows)).transpose()?;
    let MatchingRows { rows, set, all, mut undecided, split } = found;
    let range = plan.selection().range;
    let has_span_parts = index.has_zipkin_spans();
    let inside = |split: &&crate::select::candidate_trace::CandidateTrace| {
        // A trace that is evaluated as a whole may need spans outside of the steps, and a part of a
        // span may lack its time.
        plan.reads_outside_steps()
            || has_span_parts
            || range.overlaps(split.start, split.end)
            || index.logs().is_some_and(|logs| logs.traces.contains(split.ordinal))
    };
    let unmatched = index.logs().into_iter().flat_map(|logs| &logs.with_unmatched);
    let miscounted = unmatched.filter(|id| plan.reported_traces().contains(id)).copied();
    let split = split.iter().filter(inside).map(|split| split.id).chain(miscounted).collect();
    let count = rows.len();
    let mut counts = SpanAggregates::empty(plan);
    let stored = StoredValues::new(plan, stored);
    stored.partitions().for_each(|partition| counts.accumulator.truncate(partition.end()));
    if plan.reads_columns() {
        index.require(&rows);
    }
    if rows.len() * MANY_ROWS > index.row_count() as usize {
        index.columns().require_narrow(
            plan.grid(),
            plan.reads_resources(),
            plan.uses_quantized_durations(),
        );
    }
    if !rows.is_empty() && !index.is_missing_index_parts() {
        let columns = index.columns();
        let needs_set = !all && !plan.needs_only_columns();
        let within = needs_set.then(|| set.unwrap_or_else(|| RowSet::from_ascending(&rows)));
        let rows = SelectedRows {
            index,
            columns: columns.as_ref(),
            rows: &rows,
            within: within.as_ref(),
            stored: Some(&stored),
            logs: index.logs(),
        };
        let counted = match plan.compare_selection().zip(compared) {
            Some((selected, passing)) => {
                compare_rows(index, selected, passing, rows, &stored, plan.grid())?
                    .map(|found| counts.pending.merge(found))
                    .map(Ok)
            }
            None => count_rows(index, plan, rows, &stored, &mut undecided, &mut counts)?,
        };
        match counted {
            Some(Ok(())) => {}
            Some(Err(error)) => return Ok(Err(error)),
            // The index does not have a field that the query groups by or measures.
            None => {
                stored.retain_missing(|_| false);
                let traces = index.traces_with_rows(&RowSet::from_ascending(rows.rows));
                undecided.extend(traces.iter());
            }
        }
    }
    if index.is_missing_index_parts() {
        prefetch_postings(index, plan)?;
    }
    let missing = stored.into_missing();
    Ok(Ok(SourceMetrics {
        counts,
        undecided,
        missing,
        split,
        counted_spans,
        rows: count,
        is_from_rollup: false,
    }))
}

/// Requests the postings that the next pass will need, so that they are read together.
fn prefetch_postings(index: &impl RowIndex, plan: &MetricsPlan) -> Result<(), BlockError> {
    for of in plan.by().iter().chain(plan.value_field()) {
        let field = match of.field.innermost() {
            FieldRef::Attribute { scope: None | Some(AttributeScope::Span), name, .. }
            | FieldRef::AnySpan(name) => ScopedField::Attribute(AttributeScope::Span, name.clone()),
            FieldRef::Attribute { scope: Some(AttributeScope::Event), name, .. } => {
                ScopedField::Attribute(AttributeScope::Event, name.clone())
            }
            FieldRef::Intrinsic {
                intrinsic: name @ (Intrinsic::Name | Intrinsic::EventName),
                ..
            } => ScopedField::Intrinsic(*name),
            _ => continue,
        };
        index.columns().values(&field, Some(&RowSet::new()), &mut |_, _| {})?;
    }
    if plan.exemplars() > 0 {
        index.lookup(&error_status_condition())?;
    }
    Ok(())
}

/// Counts rows, or returns `None` if the index is not sufficient.
fn count_rows(
    index: &impl RowIndex,
    plan: &MetricsPlan,
    rows: SelectedRows<'_>,
    stored: &StoredValues<'_>,
    undecided: &mut Vec<u32>,
    counts: &mut SpanAggregates,
) -> Result<Option<Result<(), QueryError>>, BlockError> {
    let first = rows.rows.get(..1).unwrap_or_default();
    if plan.needs_only_columns() && !plan.is_weighted(rows.columns, first) {
        return count_in_batches(index, plan, rows, stored, counts);
    }
    let positions = sample_rows(index, plan, rows);
    index.require(&Vec::from_iter(positions.iter().map(|at| rows.rows[*at])));
    if index.is_missing_index_parts() {
        return Ok(Some(Ok(())));
    }
    let Some(metrics_batch) = MetricsBatch::new(index, plan, rows, stored)? else {
        return Ok(None);
    };
    if stored.is_missing_values() || index.is_missing_index_parts() {
        return Ok(Some(Ok(())));
    }
    undecided.extend_from_slice(&metrics_batch.undecided);
    if plan.exemplars() > 0 {
        let (sample, steps): (Vec<u32>, Vec<u32>) =
            positions.iter().map(|at| (rows.rows[*at], metrics_batch.steps[*at])).unzip();
        let sample = SelectedRows { rows: &sample, ..rows };
        let value_and_group = |at: usize| metrics_batch.value_and_group(positions[at]);
        counts.exemplars = choose_exemplars(index, plan, sample, &steps, value_and_group);
    }
    if plan.is_exemplars_only() {
        return Ok(Some(Ok(())));
    }
    Ok(Some(metrics_batch.count(&mut counts.accumulator)))
}

/// Columns have every value here, so no trace remains undecided.
fn count_in_batches(
    index: &impl RowIndex,
    plan: &MetricsPlan,
    rows: SelectedRows<'_>,
    stored: &StoredValues<'_>,
    counts: &mut SpanAggregates,
) -> Result<Option<Result<(), QueryError>>, BlockError> {
    let sample: Vec<u32> =
        sample_rows(index, plan, rows).into_iter().map(|at| rows.rows[at]).collect();
    index.require(&sample);
    if index.is_missing_index_parts() {
        return Ok(Some(Ok(())));
    }
    let sample = SelectedRows { rows: &sample, ..rows };
    let Some(of_sample) = MetricsBatch::new(index, plan, sample, stored)? else { return Ok(None) };
    counts.exemplars =
        choose_exemplars(index, plan, sample, &of_sample.steps, |at| of_sample.value_and_group(at));
    if plan.is_exemplars_only() {
        return Ok(Some(Ok(())));
    }
    if !plan.is_by_end()
        && let Some(scan) = NarrowColumnScan::try_new(plan, rows, &counts.accumulator)
    {
        return Ok(Some(scan.count(&mut counts.accumulator)));
    }
    for batch in rows.rows.chunks(BATCH_ROWS) {
        let metrics_batch =
            MetricsBatch::new(index, plan, SelectedRows { rows: batch, ..rows }, stored)?;
        match metrics_batch.map(|metrics_batch| metrics_batch.count(&mut counts.accumulator)) {
            Some(Ok(())) => {}
            failed => return Ok(failed),
        }
    }
    Ok(Some(Ok(())))
}

/// The selected rows by column, with one entry per row.
struct MetricsBatch {
    /// [`NO_STEP`] for rows that do not count.
    steps: Vec<u32>,
    /// Empty if the query measures no field.
    values: Vec<f64>,
    groups: RowGroups,
    /// The weight of each row. Empty if all are 1.
    weights: Vec<u64>,
    undecided: Vec<u32>,
}

impl MetricsBatch {
    /// `None` if the index is not sufficient.
    fn new(
        index: &impl RowIndex,
        plan: &MetricsPlan,
        rows: SelectedRows<'_>,
        stored: &StoredValues<'_>,
    ) -> Result<Option<MetricsBatch>, BlockError> {
        let mut steps = plan.steps(rows.columns, rows.rows);
        let mut unknown =
            rows.logs.map(|logs| logs.spans_with_unknown_values(index)).unwrap_or_default();
        let mut values = Vec::new();
        if let Some(measured) = plan.value_field() {
            let Some((numbers, more)) = rows.numbers(&measured.field)? else { return Ok(None) };
            unknown.union_with(&more);
            for ((step, number), row) in steps.iter_mut().zip(&numbers).zip(rows.rows) {
                // A value that is unknown may turn out to be a number.
                if number.is_nan() && !unknown.contains(*row) {
                    *step = NO_STEP;
                }
            }
            values = numbers;
        }
        let mut groups = RowGroups::default();
        for by in plan.by() {
            let Some(mut column) = rows.dictionary_column(&by.field)? else { return Ok(None) };
            unknown.union_with(&std::mem::take(&mut column.unknown));
            groups.split_by(column);
        }
        if plan.has_buckets() {
            groups.split_by(bucket_column(&values));
        }
        let (weights, unknown_weights) = plan.weights(rows.columns, rows.rows)?;
        unknown.union_with(&unknown_weights);
        stored.retain_missing(|row| is_counted(*row, rows.rows, &steps));
        skip_rows(stored.excluded_rows(), rows.rows, &mut steps);
        let undecided = match stored.is_missing_values() {
            true => Vec::new(),
            false => exclude_undecided(index, rows.rows, &unknown, &mut steps),
        };
        Ok(Some(MetricsBatch { steps, values, groups, weights, undecided }))
    }

    fn count(mut self, accumulator: &mut SeriesAccumulator) -> Result<(), QueryError> {
        let Some(steps) = step_extent(&self.steps) else { return Ok(()) };
        let size = steps.len().saturating_mul(self.groups.len());
        if size > self.steps.len().saturating_mul(CELLS_PER_ROW).min(accumulator.dense_cells_max())
        {
            return self.add_group_by_group(accumulator);
        }
        let cells =
            GroupStepCells::new(std::mem::take(&mut self.steps), &self.groups.codes, steps, size);
        match accumulator.fold {
            FoldOp::Sketch => self.add_distributions(&cells, accumulator),
            fold => self.fold(&cells, fold, accumulator),
        }
    }

    fn weight(&self, at: usize) -> u64 {
        self.weights.get(at).copied().unwrap_or(1)
    }

    fn fold(
        &self,
        cells: &GroupStepCells,
        fold: FoldOp,
        accumulator: &mut SeriesAccumulator,
    ) -> Result<(), QueryError> {
        let counts = match &*self.weights {
            [] => cells.fold(0u64, |count, _| *count += 1),
            _ => cells.fold(0u64, |count, at| *count = count.saturating_add(self.weight(at))),
        };
        let values = match fold {
            FoldOp::Count => Vec::new(),
            _ => cells.fold(fold.identity(), |existing, at| {
                *existing = fold.join(*existing, fold.repeat(self.values[at], self.weight(at)));
            }),
        };
        let mut values = values.chunks(cells.steps.len());
        for (group, counts) in counts.chunks(cells.steps.len()).enumerate() {
            let values = values.next().unwrap_or_default();
            accumulator.add_steps(&self.groups.values(group), cells.steps.start, counts, values)?;
        }
        Ok(())
    }

    fn add_distributions(
        &self,
        cells: &GroupStepCells,
        accumulator: &mut SeriesAccumulator,
    ) -> Result<(), QueryError> {
        let sizes = cells.fold(0usize, |size, _| *size += 1);
        let empty =
            |size: &usize| Distribution::new(Vec::new(), SampleBuffer::with_capacity(*size));
        let table = cells.fold_into(sizes.iter().map(empty).collect(), |cell, at| {
            cell.add(self.values[at], self.weight(at));
        });
        let mut table = table.into_iter().zip(sizes);
        for group in 0..self.groups.len() {
            let steps = cells.steps.clone().zip(&mut table);
            let used = steps.filter_map(|(step, (cell, size))| (size > 0).then_some((step, cell)));
            accumulator.add_distributions(&self.groups.values(group), used)?;
        }
        Ok(())
    }

    /// The value and the group of the row at an index.
    fn value_and_group(&self, at: usize) -> (f64, Vec<LabelValue>) {
        let group = self.groups.codes.get(at).copied().unwrap_or(0);
        let value = self.values.get(at).copied().unwrap_or(0.0);
        (value, self.groups.values(group as usize))
    }

    /// Used if there are many groups with few spans each.
    fn add_group_by_group(&self, accumulator: &mut SeriesAccumulator) -> Result<(), QueryError> {
        let inside = (0u32..).zip(&self.steps).filter(|(_, step)| **step != NO_STEP);
        let group = |at: u32| self.groups.codes.get(at as usize).copied().unwrap_or(0);
        let mut rows: Vec<(u32, u32)> = inside.map(|(at, _)| (group(at), at)).collect();
        rows.sort_unstable();
        for of_group in rows.chunk_by(|a, b| a.0 == b.0) {
            let spans = of_group.iter().map(|(_, at)| *at as usize).map(|at| {
                (self.steps[at], self.values.get(at).copied().unwrap_or(0.0), self.weight(at))
            });
            accumulator.add_spans(&self.groups.values(of_group[0].0 as usize), spans)?;
        }
        Ok(())
    }
}

/// Numbered groups of rows.
#[derive(Default)]
struct RowGroups {
    /// The group of each row. Empty if there is only one group.
    codes: Vec<u32>,
    /// For each group, the number of its value in each column.
    parts: Vec<Vec<u32>>,
    columns: Vec<Vec<LabelValue>>,
}

impl RowGroups {
    fn len(&self) -> usize {
        if self.columns.is_empty() { 1 } else { self.parts.len() }
    }

    fn values(&self, group: usize) -> Vec<LabelValue> {
        let parts = self.parts.get(group).map(Vec::as_slice).unwrap_or_default();
        let value = |(part, column): (&u32, &Vec<LabelValue>)| {
            column.get(*part as usize).cloned().unwrap_or(LabelValue(Static::Nil))
        };
        parts.iter().zip(&self.columns).map(value).collect()
    }

    /// Subdivides every group by the values of another column.
    fn split_by(&mut self, column: DictionaryColumn) {
        if self.columns.is_empty() {
            self.parts = (0..).take(column.names.values.len()).map(|code| vec![code]).collect();
            self.codes = column.codes;
        } else {
            let mut existing: FxHashMap<(u32, u32), u32> = FxHashMap::default();
            let mut parts: Vec<Vec<u32>> = Vec::new();
            let mut last = ((u32::MAX, u32::MAX), 0);
            for (group, code) in self.codes.iter_mut().zip(column.codes) {
                let pair = (*group, code);
                if pair != last.0 {
                    let number = *existing.entry(pair).or_insert_with(|| {
                        let mut part = self.parts[pair.0 as usize].clone();
                        part.push(code);
                        parts.push(part);
                        u32::try_from(parts.len() - 1).unwrap_or(u32::MAX)
                    });
                    last = (pair, number);
                }
                *group = last.1;
            }
            self.parts = parts;
        }
        self.columns.push(column.names.values);
    }
}

/// The histogram bucket of each value.
fn bucket_column(values: &[f64]) -> DictionaryColumn {
    let mut names = ValueInterner::default();
    let mut codes: Vec<u32> = values.iter().copied().map(bucket_exponent).collect();
    let mut existing = [u32::MAX; EXPONENTS];
    for (code, value) in codes.iter_mut().zip(values) {
        let existing = &mut existing[*code as usize % EXPONENTS];
        if *existing == u32::MAX {
            *existing = names.intern(&Static::Float(histogram_bucket(*value)));
        }
        *code = *existing;
    }
    DictionaryColumn { codes, names, unknown: RowSet::new() }
}

/// Whether a row is one of `rows`, and has a step.
fn is_counted(row: u32, rows: &[u32], steps: &[u32]) -> bool {
    row_position(rows, row).is_some_and(|at| steps[at] != NO_STEP)
}

/// Makes the `skipped` rows not count. Both lists of rows are in ascending order.
fn skip_rows(skipped: impl Iterator<Item = u32>, rows: &[u32], steps: &mut [u32]) {
    let mut rest = rows.iter().zip(steps);
    for skipped in skipped {
        if let Some((_, step)) = rest.find(|(row, _)| **row == skipped) {
            *step = NO_STEP;
        }
    }
}

/// Excludes traces in which a counted row has an unknown value, and returns their ordinals.
fn exclude_undecided(
    index: &impl RowIndex,
    rows: &[u32],
    unknown: &RowSet,
    steps: &mut [u32],
) -> Vec<u32> {
    let unknown: RowSet = unknown.iter().filter(|row| is_counted(*row, rows, steps)).collect();
    if unknown.is_empty() {
        return Vec::new();
    }
    let traces = index.traces_with_rows(&unknown);
    let gone = index.rows_of_traces(&traces);
    for (row, step) in rows.iter().zip(steps) {
        if gone.contains(*row) {
            *step = NO_STEP;
        }
    }
    traces.iter().collect()
}
