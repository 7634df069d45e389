//! Looks up the rows and traces that may match a condition.

use clew_block::{BlockError, LookupResult, RowSet};
use clew_traceql::plan::{Condition, Field, Intrinsic, Prefilter, Scope};

use super::index::{FilterRows, RowIndex};
use crate::selection::{Candidate, Selection};

/// A set of rows or traces. "All" is a separate case, because it is common and cheap to intersect.
pub(super) enum Set {
    All,
    Some(RowSet),
}

impl Set {
    pub(super) fn intersect(self, other: Set) -> Set {
        match (self, other) {
            (Set::All, other) | (other, Set::All) => other,
            (Set::Some(mut left), Set::Some(right)) => {
                left.intersect(&right);
                Set::Some(left)
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Set::Some(rows) if rows.is_empty())
    }

    /// `None` stands for all rows.
    pub(super) fn into_filter(self, index: &impl RowIndex) -> Option<FilterRows> {
        match self {
            Set::All => None,
            Set::Some(rows) => Some(FilterRows::new(rows, index)),
        }
    }
}

/// Whether the start and duration of a trace that is only here allow it to match.
pub(super) fn wanted(selection: &Selection, candidate: &Candidate) -> bool {
    selection.range.overlaps(candidate.start, candidate.end)
        && candidate.end.0.saturating_sub(candidate.start.0) >= selection.min_duration
        && !selection.split.contains(&candidate.id)
}

pub(super) fn whole_traces(
    index: &impl RowIndex,
    selection: &Selection,
    traces: Set,
) -> Vec<Candidate> {
    let wanted = |candidate: &Candidate| wanted(selection, candidate);
    let candidate = |ordinal| index.candidate(ordinal).filter(wanted);
    match traces {
        Set::All => (0..index.trace_count()).filter_map(candidate).collect(),
        Set::Some(traces) => traces.iter().filter_map(candidate).collect(),
    }
}

/// Fragments are not filtered by start or duration, because other fragments may put the trace into
/// the time range or make it longer.
pub(super) fn split_traces(
    index: &impl RowIndex,
    selection: &Selection,
) -> Result<Vec<Candidate>, BlockError> {
    let split = &selection.split;
    if split.is_empty() {
        return Ok(Vec::new());
    }
    let traces = match rows_of(index, &selection.fragment)?.set {
        Set::All => None,
        Set::Some(rows) => Some(index.traces_of(&rows)),
    };
    let count = traces.as_ref().map_or_else(|| u64::from(index.trace_count()), RowSet::len);
    // Look up the shorter list in the longer one.
    if count <= split.ids().len() as u64 {
        let candidate = |ordinal| index.candidate(ordinal).filter(|c| split.contains(&c.id));
        return Ok(match traces {
            None => (0..index.trace_count()).filter_map(candidate).collect(),
            Some(traces) => traces.iter().filter_map(candidate).collect(),
        });
    }
    let wanted = |ordinal: &u32| traces.as_ref().is_none_or(|traces| traces.contains(*ordinal));
    let found = split.ids().iter().filter_map(|id| index.find(id)).filter(wanted);
    Ok(found.filter_map(|ordinal| index.candidate(ordinal)).collect())
}

/// The rows that may match a condition.
pub(super) struct Found {
    pub(super) set: Set,
    /// Whether all of them do.
    pub(super) exact: bool,
}

/// The rows that may match a condition.
pub(super) fn rows_of(index: &impl RowIndex, prefilter: &Prefilter) -> Result<Found, BlockError> {
    match prefilter {
        Prefilter::All => Ok(Found { set: Set::All, exact: false }),
        Prefilter::None => Ok(Found { set: Set::Some(RowSet::new()), exact: true }),
        Prefilter::Condition(condition) => {
            let LookupResult { rows, exact } = index.lookup(condition)?;
            Ok(Found { set: Set::Some(rows), exact })
        }
        Prefilter::And(parts) => rows_of_all(index, parts, Set::All),
        Prefilter::Or(parts) => {
            let mut rows = RowSet::new();
            let mut exact = true;
            let mut before = None;
            for part in parts {
                let found = rows_of(index, part)?;
                exact &= found.exact;
                match found.set {
                    Set::All => return Ok(Found { set: Set::All, exact: false }),
                    Set::Some(more) => {
                        // If a span has the attribute, whatever its value, the one of its resource
                        // does not count.
                        exact &=
                            !before.is_some_and(|span| is_unscoped(span, part)) || more.is_empty();
                        rows.unite(&more);
                    }
                }
                before = Some(part);
            }
            Ok(Found { set: Set::Some(rows), exact })
        }
    }
}

/// The rows among `within` that may match all conditions.
pub(super) fn rows_of_all(
    index: &impl RowIndex,
    parts: &[Prefilter],
    within: Set,
) -> Result<Found, BlockError> {
    let mut all = Found { set: within, exact: !parts.is_empty() };
    // Conditions that need a pass over all rows come last, when there may be few rows left.
    let (last, first): (Vec<_>, Vec<_>) = parts.iter().partition(|part| is_scan(part));
    for part in first.into_iter().chain(last) {
        if let (Prefilter::Condition(condition), Set::Some(rows)) = (part, &mut all.set)
            && let Some(exact) = index.filter(condition, rows)
        {
            all.exact &= exact;
            continue;
        }
        let found = rows_of(index, part)?;
        all.set = all.set.intersect(found.set);
        all.exact &= found.exact;
        // While parts are missing, the other conditions have to ask for theirs.
        if all.set.is_empty() && !index.lacks_parts() {
            all.exact = true;
            break;
        }
    }
    Ok(all)
}

fn is_scan(part: &Prefilter) -> bool {
    matches!(
        part,
        Prefilter::Condition(Condition { field: Field::Intrinsic(Intrinsic::Duration), .. })
    )
}

/// Whether these are the two places to look up an unscoped attribute. They are always adjacent,
/// also within a larger list of alternatives.
pub(crate) fn is_unscoped(span: &Prefilter, resource: &Prefilter) -> bool {
    match (span, resource) {
        (Prefilter::Condition(a), Prefilter::Condition(b)) => match (&a.field, &b.field) {
            (Field::Attribute(a, name), Field::Attribute(b, other)) => {
                (*a, *b) == (Scope::Span, Scope::Resource) && name == other
            }
            _ => false,
        },
        _ => false,
    }
}
