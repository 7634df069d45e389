//! Finds the traces of one source that may match, from its index. Heads and blocks share this code.

pub(crate) mod candidates;
pub(crate) mod events;
#[cfg(test)]
mod fake_index;
mod index;
pub(crate) mod matching;
mod newest;
mod partial_match;
mod pipeline;
mod ranked;
mod row_list;
mod rows;
mod span_keys;
mod top_traces;

use std::sync::Arc;

use clew_block::{BlockError, RowSet};
use clew_model::{TimeRange, UnixNanos};
use clew_traceql::SpanFilter;

use self::candidates::{SelectedTraces, TraceSelection};
pub(crate) use self::index::{FilterRows, IndexReader, RowIndex, TraceRows};
pub(crate) use self::matching::{MatchingRows, matching_rows};
pub(crate) use self::partial_match::{PartialMatchDraft, PartialMatchDrafts, build_drafts};
pub(crate) use self::rows::is_unscoped;
use self::rows::{CandidateRows, OrdinalSet, condition_rows, split_traces, whole_traces};
use self::top_traces::{scan_top_traces, top_traces_with_rows};

/// The traces of the source that may match.
pub(crate) fn select(
    index: &impl RowIndex,
    selection: &TraceSelection,
) -> Result<SelectedTraces, BlockError> {
    let mut selected = select_with_rows(index, selection)?;
    if selection.page.order.sorts_spans() {
        selected.span_keys = span_keys::best_span_keys(index, selection, &selected.whole)?;
    }
    if index.logs().is_none_or(|logs| logs.traces.is_empty()) {
        return Ok(selected);
    }
    // Results show what the records say, and these are only appended to whole traces.
    let SelectedTraces { whole, split, cut, span_keys, .. } = selected;
    Ok(SelectedTraces { whole, split, cut, span_keys, ..SelectedTraces::default() })
}

pub(crate) fn select_with_rows(
    index: &impl RowIndex,
    selection: &TraceSelection,
) -> Result<SelectedTraces, BlockError> {
    if let Some(pipeline) = &selection.pipeline {
        return pipeline::select(index, selection, pipeline);
    }
    if selection.matches_all {
        let (whole, cut) = scan_top_traces(index, selection, selection.limit, |_| true);
        let split = split_traces(index, selection)?;
        let all_rows = || Arc::new(RowSet::from_range(0..index.row_count()));
        let matches = selection.decisive.then(all_rows);
        return Ok(SelectedTraces { whole, split, matches, cut, ..SelectedTraces::default() });
    }
    let may_decide = selection.decisive && selection.conditions.len() == 1;
    let (mut whole, mut candidate_rows) = (OrdinalSet::All, None);
    for condition in &selection.conditions {
        let found = condition_rows(index, condition)?;
        let traces = match found.set {
            OrdinalSet::All => OrdinalSet::All,
            OrdinalSet::Some(rows) if may_decide && found.exact => {
                let mut selected = select_exactly(index, selection, rows)?;
                if selection.span_part_condition(index).is_some() || index.logs().is_some() {
                    selected.split = split_traces(index, selection)?;
                }
                return Ok(selected);
            }
            OrdinalSet::Some(rows) => {
                let traces = index.traces_with_rows(&rows);
                candidate_rows = (selection.conditions.len() == 1).then(|| Arc::new(rows));
                OrdinalSet::Some(traces)
            }
        };
        whole = whole.intersect(traces);
        if whole.is_empty() {
            break;
        }
    }
    let whole = whole_traces(index, selection, &whole);
    let split = split_traces(index, selection)?;
    Ok(SelectedTraces { whole, split, candidate_rows, ..SelectedTraces::default() })
}

/// The first traces with any of the rows, all of which match.
fn select_exactly(
    index: &impl RowIndex,
    selection: &TraceSelection,
    rows: RowSet,
) -> Result<SelectedTraces, BlockError> {
    if rows.is_empty() {
        return Ok(SelectedTraces::default());
    }
    let (whole, cut) = match newest::newest_traces(index, selection, &rows) {
        Some(newest) => newest,
        None => top_traces_with_rows(index, selection, selection.limit, &rows),
    };
    let ids = &selection.split;
    let candidate = |ordinal| index.candidate(ordinal);
    // Look up the shorter list in the longer one.
    let split = if rows.len() < ids.ids().len() as u64 {
        index
            .traces_with_rows(&rows)
            .iter()
            .filter_map(candidate)
            .filter(|trace| ids.contains(&trace.id))
            .collect()
    } else {
        let here = ids.ids().iter().filter_map(|id| index.find(id));
        here.filter(|ordinal| index.has_row(*ordinal, &rows)).filter_map(candidate).collect()
    };
    Ok(SelectedTraces {
        whole,
        split,
        matches: Some(Arc::new(rows)),
        cut,
        ..SelectedTraces::default()
    })
}

/// The rows that match a filter, or `None` if the index cannot decide it exactly.
pub(crate) fn exact_filter_rows(
    index: &impl RowIndex,
    filter: &SpanFilter,
) -> Result<Option<RowSet>, BlockError> {
    if filter.is_always() {
        return Ok(Some(RowSet::from_range(0..index.row_count())));
    }
    let CandidateRows { set, exact } = condition_rows(index, &filter.prefilter())?;
    Ok(match set {
        OrdinalSet::Some(rows) if exact => Some(rows),
        _ => None,
    })
}

/// The rows that match every condition, and whose spans overlap the range. `None` if the index
/// cannot decide exactly.
pub(crate) fn exact_rows(
    index: &impl RowIndex,
    selection: &TraceSelection,
) -> Result<Option<RowSet>, BlockError> {
    let mut exact: Option<RowSet> = None;
    for condition in &selection.conditions {
        let CandidateRows { set: OrdinalSet::Some(rows), exact: true } =
            condition_rows(index, condition)?
        else {
            return Ok(None);
        };
        match &mut exact {
            None => exact = Some(rows),
            Some(exact) => exact.intersect(&rows),
        }
    }
    let Some(mut rows) = exact else { return Ok(None) };
    rows.subtract(&rows_outside_range(index, &rows, selection.range));
    Ok(Some(rows))
}

/// A superset of the rows of traces outside of the range, plus those of `rows` whose spans are
/// outside of it. Contains no span that overlaps the range.
fn rows_outside_range(index: &impl RowIndex, rows: &RowSet, range: TimeRange) -> RowSet {
    let (mut outside, mut partly) = (RowSet::new(), RowSet::new());
    for trace in index.traces_with_rows(rows).iter() {
        match index.candidate(trace) {
            Some(candidate) if range.start <= candidate.start && candidate.end <= range.end => {}
            Some(candidate) if range.overlaps(candidate.start, candidate.end) => {
                index.add_rows(trace, &mut partly);
            }
            _ => index.add_rows(trace, &mut outside),
        }
    }
    partly.intersect(rows);
    for row in partly.iter() {
        let inside = index
            .start_end(row)
            .is_some_and(|(start, end)| range.overlaps(UnixNanos(start), UnixNanos(end)));
        if !inside {
            outside.insert(row);
        }
    }
    outside
}
