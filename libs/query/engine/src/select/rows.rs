//! Looks up the rows and traces that may match a condition.

use clew_block::{BlockError, LookupResult, RowSet};
use clew_traceql::ValuePredicate;
use clew_traceql::plan::{AttributeScope, FieldCondition, Intrinsic, Prefilter, ScopedField};

use super::candidate_trace::CandidateTrace;
use super::candidates::TraceSelection;
use super::events::{is_on_events, look_up, mentions_events, same_event_rows, with_logged};
use super::index::RowIndex;
use crate::split::split_set::SplitSet;

/// Matching traces are looked up one by one only if the split set is at least this many times larger.
const SPLIT_LOOKUP_COST: u64 = 8;

/// A set of rows or traces. "All" is a separate case, because it is common and cheap to intersect.
pub(super) enum OrdinalSet {
    All,
    Some(RowSet),
}

impl OrdinalSet {
    pub(super) fn intersect(self, other: OrdinalSet) -> OrdinalSet {
        match (self, other) {
            (OrdinalSet::All, other) | (other, OrdinalSet::All) => other,
            (OrdinalSet::Some(mut left), OrdinalSet::Some(right)) => {
                left.intersect(&right);
                OrdinalSet::Some(left)
            }
        }
    }

    /// Removes the rows that are not in this set.
    pub(super) fn restrict(&self, rows: &mut RowSet) {
        self.as_some().inspect(|set| rows.intersect(set));
    }

    pub(super) fn is_empty(&self) -> bool {
        matches!(self, OrdinalSet::Some(rows) if rows.is_empty())
    }

    pub(super) const fn as_some(&self) -> Option<&RowSet> {
        match self {
            OrdinalSet::All => None,
            OrdinalSet::Some(rows) => Some(rows),
        }
    }
}

/// Whether a trace is not split, and its time range and duration allow it to match.
pub(super) fn may_match(selection: &TraceSelection, candidate: &CandidateTrace) -> bool {
    selection.range.overlaps(candidate.start, candidate.end)
        && candidate.end.0.saturating_sub(candidate.start.0) >= selection.min_duration
        && !selection.page.is_passed(selection.page.order.candidate_bounds(candidate).worst)
        && !selection.split.contains(&candidate.id)
}

pub(super) fn whole_traces(
    index: &impl RowIndex,
    selection: &TraceSelection,
    traces: &OrdinalSet,
) -> Vec<CandidateTrace> {
    let wanted = |candidate: &CandidateTrace| may_match(selection, candidate);
    let candidate = |ordinal| index.candidate(ordinal).filter(wanted);
    match traces {
        OrdinalSet::All => (0..index.trace_count()).filter_map(candidate).collect(),
        OrdinalSet::Some(traces) => traces.iter().filter_map(candidate).collect(),
    }
}

/// Fragments are not filtered by start or duration, because other fragments may put the trace into
/// the time range or make it longer.
pub(super) fn split_traces(
    index: &impl RowIndex,
    selection: &TraceSelection,
) -> Result<Vec<CandidateTrace>, BlockError> {
    match selection.split_condition(index) {
        Some(condition) => {
            Ok(split_traces_with(index, &selection.split, &condition_rows(index, condition)?.set))
        }
        None => Ok(Vec::new()),
    }
}

/// The fragments of split traces that have any of the rows.
pub(super) fn split_traces_with(
    index: &impl RowIndex,
    split: &SplitSet,
    rows: &OrdinalSet,
) -> Vec<CandidateTrace> {
    // The rest of the condition may hold for a span or a record in another source.
    let logged = index.logs().map(|logs| &logs.traces);
    let count = rows.as_some().map_or(u64::MAX, RowSet::len).min(index.trace_count().into());
    if count.saturating_mul(SPLIT_LOOKUP_COST) <= split.ids().len() as u64 {
        let mut traces = match rows {
            OrdinalSet::All => RowSet::from_range(0..index.trace_count()),
            OrdinalSet::Some(rows) => index.traces_with_rows(rows),
        };
        logged.inspect(|logged| traces.union_with(logged));
        let candidates = traces.iter().filter_map(|ordinal| index.candidate(ordinal));
        return candidates.filter(|candidate| split.contains(&candidate.id)).collect();
    }
    let is_wanted = |ordinal: &u32| {
        rows.as_some().is_none_or(|rows| index.has_row(*ordinal, rows))
            || logged.is_some_and(|logged| logged.contains(*ordinal))
    };
    let found = index.find_all(split).into_iter().filter(is_wanted);
    found.filter_map(|ordinal| index.candidate(ordinal)).collect()
}

/// The rows that may match a condition.
pub(super) struct CandidateRows {
    pub(super) set: OrdinalSet,
    /// Whether all of them do.
    pub(super) exact: bool,
}

/// The rows that may match a condition.
pub(super) fn condition_rows(
    index: &impl RowIndex,
    prefilter: &Prefilter,
) -> Result<CandidateRows, BlockError> {
    match prefilter {
        Prefilter::All => Ok(CandidateRows { set: OrdinalSet::All, exact: false }),
        Prefilter::None => Ok(CandidateRows { set: OrdinalSet::Some(RowSet::new()), exact: true }),
        Prefilter::Condition(_) | Prefilter::AnyField(_) => {
            let LookupResult { rows, exact } =
                with_logged(index, prefilter, look_up(index, prefilter)?)?;
            Ok(CandidateRows { set: OrdinalSet::Some(rows), exact })
        }
        Prefilter::And(parts) => rows_for_all_conditions(index, parts),
        // Each alternative by itself would pass over all resources.
        Prefilter::Or(_) if is_on_resources(prefilter) => {
            let LookupResult { rows, exact } = index.lookup_resources(&[prefilter])?;
            Ok(CandidateRows { set: OrdinalSet::Some(rows), exact })
        }
        Prefilter::Or(parts) => {
            let mut rows = RowSet::new();
            let mut exact = true;
            let mut before = None;
            for part in parts {
                let found = condition_rows(index, part)?;
                exact &= found.exact;
                match found.set {
                    OrdinalSet::All => {
                        return Ok(CandidateRows { set: OrdinalSet::All, exact: false });
                    }
                    OrdinalSet::Some(more) => {
                        // If a span has the attribute, whatever its value, the one of its resource
                        // does not count.
                        exact &=
                            !before.is_some_and(|span| may_shadow(span, part)) || more.is_empty();
                        rows.union_with(&more);
                    }
                }
                before = Some(part);
            }
            Ok(CandidateRows { set: OrdinalSet::Some(rows), exact })
        }
    }
}

/// The rows that may match all conditions.
fn rows_for_all_conditions(
    index: &impl RowIndex,
    parts: &[Prefilter],
) -> Result<CandidateRows, BlockError> {
    let on_events = parts.iter().filter(|part| is_on_events(part));
    let same_event = on_events.clone().nth(1).map(|_| Prefilter::And(on_events.cloned().collect()));
    let others = parts.iter().filter(|part| same_event.is_none() || !is_on_events(part));
    // Separate lookups may find different events.
    let event_lookups =
        others.clone().chain(&same_event).filter(|part| mentions_events(part)).count();
    let mut all =
        CandidateRows { set: OrdinalSet::All, exact: !parts.is_empty() && event_lookups <= 1 };
    // Conditions that need a pass over all rows or keys come last, when there may be few rows left.
    let (last, mut first): (Vec<_>, Vec<_>) = others.partition(|part| is_scan(part));
    // An environment has thousands of resources, but together with a service only a few.
    if first.iter().filter(|part| is_on_resources(part)).count() > 1 {
        let on_resources = Vec::from_iter(first.extract_if(.., |part| is_on_resources(part)));
        let found = index.lookup_resources(&on_resources)?;
        all.set = all.set.intersect(OrdinalSet::Some(found.rows));
        all.exact &= found.exact;
        if all.set.is_empty() && !index.is_missing_index_parts() {
            return Ok(CandidateRows { exact: true, ..all });
        }
    }
    for part in first.into_iter().chain(last) {
        if let (Prefilter::Condition(condition), OrdinalSet::Some(rows)) = (part, &mut all.set)
            && let Some(exact) = index.filter(condition, rows)
        {
            all.exact &= exact;
            continue;
        }
        let found = condition_rows(index, part)?;
        all.set = all.set.intersect(found.set);
        all.exact &= found.exact;
        // While index parts are missing, continue so that the other conditions request theirs.
        if all.set.is_empty() && !index.is_missing_index_parts() {
            return Ok(CandidateRows { exact: true, ..all });
        }
    }
    if let Some(conditions) = &same_event {
        let within = if let OrdinalSet::Some(rows) = &all.set { Some(rows) } else { None };
        let found = same_event_rows(index, conditions, within)?;
        all.set = all.set.intersect(OrdinalSet::Some(found.rows));
        all.exact = all.exact && found.exact || all.set.is_empty();
    }
    Ok(all)
}

/// Whether all of its conditions that an index knows are about attributes of the resource.
fn is_on_resources(prefilter: &Prefilter) -> bool {
    match prefilter {
        Prefilter::Condition(condition) => {
            matches!(condition.field, ScopedField::Attribute(AttributeScope::Resource, _))
        }
        Prefilter::And(parts) | Prefilter::Or(parts) => {
            parts.iter().all(|part| part.is_all() || is_on_resources(part))
        }
        _ => false,
    }
}

fn is_scan(part: &Prefilter) -> bool {
    matches!(
        part,
        Prefilter::Condition(FieldCondition {
            field: ScopedField::Intrinsic(Intrinsic::Duration | Intrinsic::SpanId),
            ..
        }) | Prefilter::AnyField(_)
    )
}

/// Whether these are the span and resource lookups of one unscoped attribute, whose result depends on
/// the value. They are always adjacent, even within a longer list of alternatives.
fn may_shadow(span: &Prefilter, resource: &Prefilter) -> bool {
    let (Prefilter::Condition(a), Prefilter::Condition(b)) = (span, resource) else { return false };
    match (&a.field, &b.field) {
        _ if a.test == ValuePredicate::Exists => false,
        (ScopedField::Attribute(a, name), ScopedField::Attribute(b, other)) => {
            (*a, *b) == (AttributeScope::Span, AttributeScope::Resource) && name == other
        }
        _ => false,
    }
}
