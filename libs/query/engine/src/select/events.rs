//! Looks up conditions that have to hold for the same event. An index only knows which spans have
//! some event that passes each of them.

use clew_block::{BlockError, LookupResult, RowSet};
use clew_traceql::plan::{AnyFieldCondition, AttributeScope, Prefilter};

use super::index::RowIndex;

/// Whether all of its conditions are about an event. A phrase is about the whole span.
pub(crate) fn is_on_events(prefilter: &Prefilter) -> bool {
    match prefilter {
        Prefilter::Condition(condition) => condition.field.is_event(),
        Prefilter::AnyField(AnyFieldCondition::Wildcard(Some(AttributeScope::Event), _)) => true,
        Prefilter::And(parts) | Prefilter::Or(parts) => parts.iter().all(is_on_events),
        _ => false,
    }
}

/// Whether some are.
pub(super) fn mentions_events(prefilter: &Prefilter) -> bool {
    match prefilter {
        Prefilter::And(parts) | Prefilter::Or(parts) => parts.iter().any(mentions_events),
        single => is_on_events(single),
    }
}

/// The rows that may pass a single condition, without regard to log records.
pub(crate) fn look_up(
    index: &impl RowIndex,
    single: &Prefilter,
) -> Result<LookupResult, BlockError> {
    match single {
        Prefilter::Condition(condition) => index.lookup(condition),
        Prefilter::AnyField(condition) => index.lookup_any_field(condition),
        _ => Ok(LookupResult { rows: RowSet::from_range(0..index.row_count()), exact: false }),
    }
}

/// Intersects and unites the results of its single conditions.
pub(crate) fn combine_lookups(
    prefilter: &Prefilter,
    look_up: &dyn Fn(&Prefilter) -> Result<LookupResult, BlockError>,
) -> Result<LookupResult, BlockError> {
    let (parts, combine): (_, fn(&mut RowSet, &RowSet)) = match prefilter {
        Prefilter::And(parts) => (parts, RowSet::intersect),
        Prefilter::Or(parts) => (parts, RowSet::union_with),
        single => return look_up(single),
    };
    let mut all = combine_lookups(parts.first().unwrap_or(&Prefilter::All), look_up)?;
    for part in parts.iter().skip(1) {
        let found = combine_lookups(part, look_up)?;
        combine(&mut all.rows, &found.rows);
        all.exact &= found.exact;
    }
    Ok(all)
}

/// Adds the spans with a log record that passes `condition`.
pub(super) fn with_logged(
    index: &impl RowIndex,
    condition: &Prefilter,
    mut found: LookupResult,
) -> Result<LookupResult, BlockError> {
    if let Some(logs) = index.logs() {
        let logged = logs.matching_spans(index, condition)?;
        found.rows.union_with(&logged.rows);
        found.exact &= logged.exact;
    }
    Ok(found)
}

/// The spans with one event or record that passes all of `conditions`. Only the rows `within`
/// matter.
pub(super) fn same_event_rows(
    index: &impl RowIndex,
    conditions: &Prefilter,
    within: Option<&RowSet>,
) -> Result<LookupResult, BlockError> {
    let mut found = combine_lookups(conditions, &|single| look_up(index, single))?;
    within.inspect(|within| found.rows.intersect(within));
    found.exact = found.rows.is_empty()
        || found.exact && found.rows.intersection_len(&index.rows_with_several_events()?) == 0;
    with_logged(index, conditions, found)
}
