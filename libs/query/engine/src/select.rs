//! Finds the traces of one source that may match, from its index. Heads and blocks share this code.

pub(crate) mod candidate_trace;
pub(crate) mod candidates;
pub(crate) mod events;
#[cfg(test)]
mod fake_index;
mod index;
pub(crate) mod matching;
mod newest;
mod pipeline;
mod pipeline_matcher;
mod ranked;
mod row_list;
mod row_matcher;
mod rows;
mod span_keys;
mod top_traces;

use clew_block::{BlockError, RowSet};
use clew_model::{TimeRange, UnixNanos};

use self::candidate_trace::CandidateTrace;
use self::candidates::{SelectedTraces, TraceSelection};
pub(crate) use self::index::{FilterRows, IndexReader, RowIndex, TraceRows};
pub(crate) use self::matching::{MatchingRows, matching_rows};
pub(crate) use self::row_matcher::{RowMatcher, RowMatches};
use self::rows::{OrdinalSet, condition_rows, split_traces, whole_traces};

/// The traces of the source that may match.
pub(crate) fn select(
    index: &impl RowIndex,
    selection: &TraceSelection,
) -> Result<SelectedTraces, BlockError> {
    let mut selected = match &selection.pipeline {
        Some(pipeline) => pipeline::select(index, selection, pipeline)?,
        None => SelectedTraces {
            whole: whole_candidates(index, selection)?,
            split: split_traces(index, selection)?,
            ..SelectedTraces::default()
        },
    };
    if selection.page.order.sorts_spans() {
        selected.span_keys = span_keys::best_span_keys(index, selection, &selected.whole)?;
    }
    // Results show what the records say, and these are only appended to whole traces.
    if index.logs().is_some_and(|logs| !logs.traces.is_empty()) {
        (selected.matches, selected.candidate_rows) = (None, None);
    }
    if !selection.builds_results {
        selected.matches = None;
    }
    Ok(selected)
}

/// The whole traces and the fragments that the prefilters do not rule out. Nothing is evaluated.
pub(crate) fn candidates(
    index: &impl RowIndex,
    selection: &TraceSelection,
) -> Result<Vec<CandidateTrace>, BlockError> {
    Ok([whole_candidates(index, selection)?, split_traces(index, selection)?].concat())
}

fn whole_candidates(
    index: &impl RowIndex,
    selection: &TraceSelection,
) -> Result<Vec<CandidateTrace>, BlockError> {
    if let Some(pipeline) = &selection.pipeline {
        return pipeline::candidates(index, selection, pipeline);
    }
    let mut traces = OrdinalSet::All;
    for condition in &selection.conditions {
        if let OrdinalSet::Some(rows) = condition_rows(index, condition)?.set {
            traces = traces.intersect(OrdinalSet::Some(index.traces_with_rows(&rows)));
        }
        if traces.is_empty() {
            break;
        }
    }
    Ok(whole_traces(index, selection, &traces))
}

/// The rows that match the single filter of a selection, and whose spans overlap the range. `None`
/// if the index cannot decide all rows.
pub(crate) fn exact_rows(
    index: &impl RowIndex,
    selection: &TraceSelection,
) -> Result<Option<RowSet>, BlockError> {
    let Some([filter]) = selection.pipeline.as_ref().map(|pipeline| pipeline.filters()) else {
        return Ok(None);
    };
    let matcher = RowMatcher::new(index, &filter.rows);
    // A span may pass a negation that one of its parts does not.
    if index.has_zipkin_spans() && !matcher.candidates()?.exact {
        return Ok(None);
    }
    let RowMatches { mut matching, undecided } =
        matcher.matches(RowSet::from_range(0..index.row_count()))?;
    matching.subtract(&rows_outside_range(index, &matching, selection.range));
    Ok(undecided.is_empty().then_some(matching))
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
