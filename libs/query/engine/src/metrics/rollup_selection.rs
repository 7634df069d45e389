//! Decides which part of a rollup answers a metrics query, if one does.

use clew_block::StepGrid;
use clew_rollup::{
    FamilySet, MINUTE_NANOS, Minute, RollupFilter, RollupOptions, RollupSelection, SeriesFamily,
};
use clew_traceql::FieldRef;
use clew_traceql::ast::{MetricsFunction, MetricsQuery};
use clew_traceql::plan::Intrinsic;

/// The part of its rollup from which a thinned block answers on its own. That is only done for counts.
pub(super) fn select_block_rollup(
    filter: &RollupFilter,
    query: &MetricsQuery,
    grid: StepGrid,
) -> Option<RollupSelection> {
    select_rollup(filter, query, grid, &RollupOptions::DEFAULT)
        .filter(|_| query.function.field().is_none() && has_whole_minutes(grid))
}

const fn has_whole_minutes(grid: StepGrid) -> bool {
    grid.after().is_multiple_of(MINUTE_NANOS) && grid.step().is_multiple_of(MINUTE_NANOS)
}

pub(super) fn is_span_duration(field: &FieldRef) -> bool {
    !field.is_parent()
        && matches!(field, FieldRef::Intrinsic { intrinsic: Intrinsic::Duration, .. })
}

pub(super) fn select_rollup(
    filter: &RollupFilter,
    query: &MetricsQuery,
    grid: StepGrid,
    options: &RollupOptions,
) -> Option<RollupSelection> {
    use MetricsFunction::{
        AvgOverTime, CountOverTime, HistogramOverTime, QuantileOverTime, Rate, SumOverTime,
    };
    let families = FamilySet::from_slice(&[SeriesFamily::Operations]);
    let histograms = match &query.function {
        Rate | CountOverTime => FamilySet::NONE,
        AvgOverTime(field) | SumOverTime(field) if is_span_duration(field) => FamilySet::NONE,
        QuantileOverTime(field, _) | HistogramOverTime(field) if is_span_duration(field) => {
            families
        }
        _ => return None,
    };
    // Durations are only known by their buckets.
    let is_label = |field: &FieldRef| {
        // Rollups have no maps, which `json` could read.
        let stored = field.innermost();
        let field = if *field == stored.clone().pattern() { stored } else { field };
        options.has_field(field) && field.fields().len() == 1 && !is_span_duration(field)
    };
    if !filter.is_supported(options) || filter.uses_duration() || !query.by.iter().all(is_label) {
        return None;
    }
    let to_minutes = |nanos: u64| Minute::try_from(nanos / MINUTE_NANOS).ok();
    let minutes =
        to_minutes(grid.after().saturating_add(MINUTE_NANOS - 1))?..to_minutes(grid.until())?;
    let step = match grid.count() {
        1 => RollupSelection::WHOLE_RANGE,
        _ if !has_whole_minutes(grid) => return None,
        _ if grid.after().is_multiple_of(grid.step()) => to_minutes(grid.step())?,
        _ => 1,
    };
    let services = filter.services();
    let mut selection = RollupSelection {
        minutes,
        step,
        families,
        histograms,
        services,
        names: false,
        ..RollupSelection::ALL
    };
    filter.add_fields_to(&mut selection);
    query.by.iter().for_each(|field| selection.add_field(field));
    (!selection.minutes.is_empty()).then_some(selection)
}
