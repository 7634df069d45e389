//! Ranks traces by the durations of the spans that may match, so that a search for the slowest spans
//! decodes little more than the traces that it returns.

use clew_block::{BlockError, RowSet};

use super::candidate_trace::CandidateTrace;
use super::candidates::TraceSelection;
use super::index::RowIndex;
use super::rows::condition_rows;

/// The [span keys](super::candidates::SelectedTraces::span_keys) of `whole`, and of split traces.
pub(super) fn best_span_keys(
    index: &impl RowIndex,
    selection: &TraceSelection,
    whole: &[CandidateTrace],
) -> Result<Vec<u64>, BlockError> {
    // Another source may have the log record or the part that makes a span of a fragment match.
    let can_rank_fragments = selection.logs.is_none() && !index.has_zipkin_spans();
    let split = if can_rank_fragments { index.find_all(&selection.split) } else { Vec::new() };
    let fragments = split.into_iter().filter_map(|ordinal| index.candidate(ordinal));
    let (mut keys, mut rows) = (vec![0; index.trace_count() as usize], RowSet::new());
    for trace in whole.iter().copied().chain(fragments).filter(|trace| !trace.has_duplicates) {
        if let Some(key) = keys.get_mut(trace.ordinal as usize) {
            *key = u64::MAX;
            index.add_rows(trace.ordinal, &mut rows);
        }
    }
    if rows.is_empty() {
        return Ok(Vec::new());
    }
    if let Some(pipeline) = &selection.pipeline {
        condition_rows(index, &pipeline.result_prefilter())?.set.restrict(&mut rows);
    }
    let rows = rows.to_vec();
    index.require(&rows);
    if index.is_missing_index_parts() {
        return Ok(Vec::new());
    }
    let columns = index.columns();
    for (trace, nanos) in columns.traces(&rows).into_iter().zip(columns.durations(&rows)) {
        if let Some(key) = keys.get_mut(trace as usize) {
            *key = selection.page.order.key(nanos).min(*key);
        }
    }
    Ok(keys)
}
