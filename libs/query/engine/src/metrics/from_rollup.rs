//! Answers metrics queries from rollups, for whole minutes and the fields that rollups have.

use clew_block::NO_STEP;
use clew_model::otlp::round_weight;
use clew_rollup::{
    DurationHistogram, Interner, MINUTE_NANOS, Rollup, RollupFilter, RollupOptions,
    RollupSelection, RollupSeries, SeriesStats,
};
use clew_traceql::series::LabelValue;
use clew_traceql::{ScopedField, Static};

use super::PartialMetrics;
use super::accumulator::SeriesAccumulator;
use super::bucket::histogram_bucket;
use super::counted_spans::CountedSpanIds;
use super::counts::SpanAggregates;
use super::group_series::FoldOp;
use super::plan::MetricsPlan;
use super::rollup_selection::select_rollup;
use super::rows::SourceMetrics;
use super::sketch::Distribution;
use crate::error::QueryError;

/// The group of a series, and the weight of its spans. `None` if it does not match the filter.
pub(super) type SeriesGroup = Option<(Vec<LabelValue>, f64)>;

impl MetricsPlan {
    /// What rollups with these options have of the answer, if anything. Only a query with a single
    /// step has time left at its ends, outside of whole minutes.
    pub fn select_rollup(&self, options: &RollupOptions) -> Option<RollupSelection> {
        let has_weights = !options.is_legacy()
            && options.weight_attribute.as_deref() == self.weight_source().attribute();
        let selection = select_rollup(self.rollup_filter()?, self.query(), *self.grid(), options)
            .filter(|_| !self.has_buckets())?;
        (has_weights && !self.is_empty()).then_some(RollupSelection { weights: true, ..selection })
    }
}

impl PartialMetrics {
    /// Counts the [selected](MetricsPlan::select_rollup) part of a rollup. `None` if counting the spans
    /// might give another result.
    ///
    /// # Errors
    /// [`QueryError`] if there are too many series or values.
    pub fn from_rollup(
        rollup: &Rollup,
        plan: &MetricsPlan,
    ) -> Result<Option<PartialMetrics>, QueryError> {
        // Other weights are rounded span by span.
        let has_whole_weights = |groups: &Vec<SeriesGroup>| {
            groups.iter().flatten().all(|(_, weight)| weight.fract() == 0.0)
        };
        let groups =
            plan.rollup_filter().and_then(|of| group_series(rollup.series(), of, plan, false));
        let Some(groups) = groups.filter(has_whole_weights) else {
            return Ok(None);
        };
        let mut partial = PartialMetrics::empty(plan);
        (partial.counts, partial.inspected.spans) = aggregate_cells(rollup, &groups, plan)?;
        Ok(Some(partial))
    }
}

/// Counts the spans of a thinned block's rollup with their senders' weights, or returns `None` if the
/// result might not be exact. The inner error belongs to the query.
pub(crate) fn aggregate_block_rollup(
    rollup: &Rollup,
    plan: &MetricsPlan,
    counted_spans: CountedSpanIds,
) -> Option<Result<SourceMetrics, QueryError>> {
    let groups = group_series(rollup.series(), plan.rollup_filter()?, plan, true)?;
    Some(aggregate_cells(rollup, &groups, plan).map(|(counts, spans)| SourceMetrics {
        counts,
        undecided: Vec::new(),
        missing: Vec::new(),
        split: Vec::new(),
        counted_spans,
        rows: usize::try_from(spans).unwrap_or(usize::MAX),
        is_from_rollup: true,
    }))
}

/// The group of each series, or `None` if that is unknown for one of them.
pub(super) fn group_series(
    all: &[RollupSeries],
    filter: &RollupFilter,
    plan: &MetricsPlan,
    is_approximate: bool,
) -> Option<Vec<SeriesGroup>> {
    let fields = Vec::from_iter(plan.by().iter().flat_map(|by| by.field.fields()));
    // Only spans tell an empty service name from an absent one. After sampling, that is not worth
    // turning all counts into estimates.
    let label = |series: &RollupSeries, field: &ScopedField| {
        series
            .field(field)
            .or_else(|| (is_approximate && series.is_blank(field)).then_some(Static::Nil))
    };
    let group = |series: &RollupSeries| match filter.matches(series)? {
        true => {
            let values = fields.iter().zip(plan.by()).map(|(field, by)| {
                Some(LabelValue(by.field.apply_functions(label(series, field)?)))
            });
            let RollupSeries::Operation { detail, .. } = series else { return None };
            values.collect::<Option<Vec<_>>>().zip(detail.dimensions.weight()).map(Some)
        }
        false => Some(None),
    };
    all.iter().map(group).collect()
}

/// Also returns the number of spans, without their weights.
#[allow(clippy::cast_precision_loss, reason = "series are doubles")]
pub(super) fn aggregate_cells(
    rollup: &Rollup,
    groups: &[SeriesGroup],
    plan: &MetricsPlan,
) -> Result<(SpanAggregates, u64), QueryError> {
    let (mut counts, mut spans, grid) = (SpanAggregates::empty(plan), 0u64, plan.grid());
    let accumulator = &mut counts.accumulator;
    let needs_histograms = accumulator.fold == FoldOp::Sketch || plan.has_buckets();
    let mut histograms = HistogramGroups::new(if needs_histograms { groups } else { &[] });
    for (minute, cells) in rollup.indexed() {
        // The cells of a single step are under minute 0.
        let step =
            grid.step_at(u64::from(minute).saturating_mul(MINUTE_NANOS).max(grid.after()) + 1);
        for (series, SeriesStats { count, nanos, durations, .. }) in
            cells.filter(|_| step != NO_STEP)
        {
            let Some((group, weight)) = &groups[series] else { continue };
            let weighted = round_weight(*count as f64 * weight, u64::from(minute) << 32 ^ count);
            spans = spans.saturating_add(*count);
            match accumulator.fold {
                _ if needs_histograms => histograms.add(series, step, durations),
                FoldOp::Sum => {
                    accumulator.add_steps(group, step, &[weighted], &[*nanos as f64 * weight])?;
                }
                _ => accumulator.add_counts(group, &[(step, weighted)])?,
            }
        }
    }
    histograms.aggregate(accumulator)?;
    Ok((counts, spans))
}

/// Collects the histograms of each group and step. Adding them up in one table is much quicker than
/// converting each.
struct HistogramGroups<'a> {
    /// Each with its weight, which is a whole number.
    groups: Interner<(&'a [LabelValue], u64)>,
    /// The number of the group of each series.
    numbers: Vec<u32>,
    cells: Vec<(u32, u32, &'a DurationHistogram)>,
}

impl<'a> HistogramGroups<'a> {
    fn new(of_series: &'a [SeriesGroup]) -> HistogramGroups<'a> {
        let mut groups = Interner::default();
        let number = |group: &'a SeriesGroup| match group {
            Some((labels, weight)) => groups.intern((labels.as_slice(), round_weight(*weight, 0))),
            None => 0,
        };
        let numbers = of_series.iter().map(number).collect();
        HistogramGroups { groups, numbers, cells: Vec::new() }
    }

    fn add(&mut self, series: usize, step: u32, durations: &'a DurationHistogram) {
        self.cells.push((self.numbers[series], step, durations));
    }

    #[allow(clippy::cast_precision_loss, reason = "series are doubles")]
    fn aggregate(mut self, accumulator: &mut SeriesAccumulator) -> Result<(), QueryError> {
        self.cells.sort_unstable_by_key(|(group, step, _)| (*group, *step));
        for cells in self.cells.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1)) {
            let ((labels, weight), step) = (self.groups.all()[cells[0].0 as usize], cells[0].1);
            let parts = cells.iter().map(|(.., durations)| *durations);
            if accumulator.fold == FoldOp::Sketch {
                let distribution = Distribution::from_histograms(parts, weight);
                accumulator.add_distributions(labels, [(step, distribution)])?;
                continue;
            }
            let sum = DurationHistogram::sum(parts);
            let buckets = sum.unordered_buckets();
            let buckets = buckets.map(|(low, count)| (low as f64, count.saturating_mul(weight)));
            // A bucket of a rollup may begin with a power of two, which alone belongs to the row below.
            let rows = buckets.map(|(low, count)| (histogram_bucket(low.next_up()), count));
            for row in Vec::from_iter(rows).chunk_by(|a, b| a.0 == b.0) {
                let group = [labels, &[LabelValue(Static::Float(row[0].0))]].concat();
                let count = row.iter().map(|(_, count)| *count).fold(0, u64::saturating_add);
                accumulator.add_counts(&group, &[(step, count)])?;
            }
        }
        Ok(())
    }
}
