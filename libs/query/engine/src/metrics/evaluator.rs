//! Evaluates a metrics expression at the root, from the merged counts of its queries. Groups that
//! go into a reduction become series a few at a time, and may arrive in several passes.

use clew_traceql::ast::MetricsExpr;
use clew_traceql::series::{SeriesReducer, StepSeries};

use super::PartialMetrics;
use super::accumulator::group_bytes;
use super::partition::GroupPartition;
use crate::QueryError;

/// Approximate number of values that are computed at a time for a reduction.
const CHUNK_VALUES: usize = 1 << 16;

/// Approximate maximum number of groups that become series at a time.
const CHUNK_GROUPS: usize = 1 << 10;

/// The steps of a metrics query, and the limits on its result.
#[derive(Debug, Clone, Copy)]
pub struct SeriesOptions {
    pub steps: usize,
    /// The length of time that rates are computed over, in nanoseconds.
    pub window: u64,
    pub series_max: usize,
    pub samples_max: usize,
}

/// Turns the counts of one or more passes into the series of an expression.
#[derive(Debug)]
pub struct MetricsEvaluator {
    expr: MetricsExpr,
    options: SeriesOptions,
    operands: Vec<OperandState>,
    /// For each query of the expression, whether its groups go into a reduction.
    reduced: Vec<bool>,
}

#[derive(Debug)]
struct OperandState {
    queries: usize,
    is_counted: bool,
    /// `None` for a query on its own, whose result is in `series`.
    reducer: Option<SeriesReducer>,
    series: Vec<StepSeries>,
}

impl MetricsEvaluator {
    pub fn new(expr: &MetricsExpr, options: SeriesOptions) -> MetricsEvaluator {
        let (mut operands, mut reduced) = (Vec::new(), Vec::new());
        for operand in expr.operands() {
            let reducer = SeriesReducer::new(operand.expr, options.steps);
            let (queries, is_counted) = (operand.expr.queries(), operand.is_counted);
            reduced.extend(queries.iter().map(|query| reducer.is_some() && !query.by.is_empty()));
            let (queries, series) = (queries.len(), Vec::new());
            operands.push(OperandState { queries, is_counted, reducer, series });
        }
        MetricsEvaluator { expr: expr.clone(), options, operands, reduced }
    }

    /// For each query of the expression, whether its groups can be counted in partitions.
    pub fn partitionable(&self) -> &[bool] {
        &self.reduced
    }

    /// The memory that it needs while it adds these counts, beyond the counts themselves.
    ///
    /// # Errors
    /// [`QueryError`] if a query has too many values.
    pub fn bytes_to_add(&self, sums: &[PartialMetrics]) -> Result<u64, QueryError> {
        let whole = sums.iter().zip(&self.reduced).filter(|(_, is_reduced)| !**is_reduced);
        let values = whole.map(|(sum, _)| sum.values()).sum::<Result<u64, _>>()?;
        let unpacked = sums.iter().map(|sum| sum.counts.accumulator.unpacked_range_bytes() as u64);
        let bytes = unpacked.sum::<u64>() + self.bytes();
        Ok(values.saturating_mul(size_of::<f64>() as u64).saturating_add(bytes))
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> u64 {
        let candidates = self.operands.iter().filter_map(|operand| operand.reducer.as_ref());
        let label_bytes = |series: &StepSeries| -> usize {
            let values = series.labels.iter().map(|(_, value)| std::slice::from_ref(value));
            size_of::<StepSeries>() + values.map(group_bytes).sum::<usize>()
        };
        let reduced = candidates.flat_map(SeriesReducer::candidates);
        let whole = self.operands.iter().flat_map(|operand| &operand.series);
        let bytes = reduced.map(|series| label_bytes(series) + size_of_val(&*series.values));
        bytes.chain(whole.map(|series| size_of_val(&*series.values))).sum::<usize>() as u64
    }

    /// Adds the counts of one pass, one for each query of the expression. Returns the partition
    /// that they cover, if they are partitioned.
    ///
    /// # Errors
    /// [`QueryError`] if the result has too many series or values.
    pub fn add(
        &mut self,
        mut sums: Vec<PartialMetrics>,
    ) -> Result<Option<GroupPartition>, QueryError> {
        let partitions = sums.iter().filter_map(|sum| sum.counts.accumulator.partition());
        let covered = partitions.min_by_key(|partition| partition.end());
        if let Some(covered) = covered {
            sums.iter_mut().for_each(|sum| sum.counts.accumulator.truncate(covered.end()));
        }
        let mut sums = sums.into_iter();
        for operand in &mut self.operands {
            operand.add(sums.by_ref().take(operand.queries).collect(), self.options)?;
        }
        Ok(covered)
    }

    /// The series of the expression, once all partitions have been added.
    ///
    /// # Errors
    /// [`QueryError`] if there are too many series or values.
    pub fn finish(self) -> Result<Vec<StepSeries>, QueryError> {
        let options = self.options;
        let finish = |operand: OperandState| {
            let Some(reducer) = operand.reducer else { return Ok(operand.series) };
            let series = reducer.finish();
            options.check_limits(series.len(), series.len()).map(|()| series)
        };
        let results = self.operands.into_iter().map(finish).collect::<Result<_, _>>()?;
        Ok(self.expr.combine_operands(results, options.steps))
    }
}

impl OperandState {
    fn add(
        &mut self,
        mut sums: Vec<PartialMetrics>,
        options: SeriesOptions,
    ) -> Result<(), QueryError> {
        // The queries of an operand are joined by their groups, so all unpack the same range.
        while let Some(end) =
            sums.iter().filter_map(|sum| sum.counts.accumulator.next_range_end()).min()
        {
            let parts = sums.iter_mut().map(|sum| sum.take_groups_below(end));
            self.add_unpacked(parts.collect::<Result<_, _>>()?, options)?;
        }
        self.add_unpacked(sums, options)
    }

    fn add_unpacked(
        &mut self,
        sums: Vec<PartialMetrics>,
        options: SeriesOptions,
    ) -> Result<(), QueryError> {
        let (window, is_counted) = (options.window, self.is_counted);
        let Some(reducer) = &mut self.reducer else {
            for sum in sums {
                self.series = sum.into_series(window, is_counted)?;
            }
            return Ok(());
        };
        let chunks = sums.iter().map(|sum| chunk_count(sum, options.steps)).max().unwrap_or(1);
        let mut inputs: Vec<Box<dyn Iterator<Item = Vec<StepSeries>>>> = Vec::new();
        for sum in sums {
            inputs.push(match sum.plan.by().is_empty() {
                true => Box::new(std::iter::repeat(sum.finish(window)?)),
                false => Box::new(sum.into_series_chunks(chunks, window, is_counted)),
            });
        }
        for _ in 0..chunks {
            reducer.add(inputs.iter_mut().map(|input| input.next().unwrap_or_default()).collect());
            options.check_limits(reducer.final_len_min(), reducer.current_len())?;
        }
        Ok(())
    }
}

/// Into how many chunks the groups are divided.
fn chunk_count(sum: &PartialMetrics, steps: usize) -> usize {
    let values_per_group = steps.saturating_mul(sum.plan.series_per_group()).max(1);
    let groups = (CHUNK_VALUES / values_per_group).clamp(1, CHUNK_GROUPS);
    sum.counts.accumulator.len().div_ceil(groups).max(1)
}

impl SeriesOptions {
    /// Fails if the result has too many series, or the series in memory have too many samples.
    fn check_limits(self, result: usize, in_memory: usize) -> Result<(), QueryError> {
        if result > self.series_max {
            return Err(QueryError::TooManySeries { limit: self.series_max as u64 });
        }
        // A single series is always allowed: the number of steps has its own limit.
        if in_memory > 1 && in_memory.saturating_mul(self.steps) > self.samples_max {
            return Err(QueryError::TooManySamples { limit: self.samples_max as u64 });
        }
        Ok(())
    }
}
