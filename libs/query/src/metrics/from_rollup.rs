//! Answers metrics queries from the rollup of a block, if they cover whole minutes and only fields
//! that rollups have.

use clew_block::NO_STEP;
use clew_model::otlp::round_weight;
use clew_rollup::{MINUTE_NANOS, Rollup, RollupSeries};
use clew_traceql::series::LabelValue;
use clew_traceql::{ScopedField, Static};

use super::counted_spans::CountedSpanIds;
use super::counts::SpanAggregates;
use super::plan::MetricsPlan;
use super::rows::SourceMetrics;
use crate::error::QueryError;

/// Counts the spans of a rollup with their senders' weights, or returns `None` if the result might not be exact. The inner
/// error belongs to the query.
pub(crate) fn aggregate_rollup(
    rollup: &Rollup,
    plan: &MetricsPlan,
    counted_spans: CountedSpanIds,
    is_downsampled: bool,
) -> Option<Result<SourceMetrics, QueryError>> {
    let filter = plan.rollup_filter()?;
    // Only spans tell an empty service name from an absent one. After sampling, that is not worth
    // turning all counts into estimates.
    let label = |series: &RollupSeries, field: &ScopedField| {
        series
            .field(field)
            .or_else(|| (is_downsampled && series.is_blank(field)).then_some(Static::Nil))
    };
    // The outer `None` means that it is unknown, the inner one that the series does not match.
    let group = |series: &RollupSeries| match filter.matches(series)? {
        true => {
            let values = plan
                .by()
                .iter()
                .map(|by| label(series, by.field.fields().first()?).map(LabelValue));
            let RollupSeries::Operation { detail, .. } = series else { return None };
            values.collect::<Option<Vec<_>>>().zip(detail.dimensions.weight()).map(Some)
        }
        false => Some(None),
    };
    let groups = rollup.series().iter().map(group).collect::<Option<Vec<_>>>()?;
    let (mut counts, mut rows) = (SpanAggregates::empty(plan), 0usize);
    for (minute, cells) in rollup.indexed() {
        let step = plan.grid().step_at(u64::from(minute).saturating_mul(MINUTE_NANOS) + 1);
        for (series, stats) in cells.filter(|_| step != NO_STEP) {
            let Some((group, weight)) = &groups[series] else { continue };
            #[allow(clippy::cast_precision_loss, reason = "counts are far below 2^53")]
            let count =
                round_weight(stats.count as f64 * weight, u64::from(minute) << 32 ^ stats.count);
            rows = rows.saturating_add(usize::try_from(stats.count).unwrap_or(usize::MAX));
            if let Err(error) = counts.accumulator.add_counts(group, &[(step, count)]) {
                return Some(Err(error));
            }
        }
    }
    Some(Ok(SourceMetrics {
        counts,
        undecided: Vec::new(),
        missing: Vec::new(),
        split: Vec::new(),
        counted_spans,
        rows,
        is_from_rollup: true,
    }))
}
