//! Runs a pipeline on the index of one source. Metrics count the resulting spans without decoding
//! them.

use clew_block::{BlockError, RowSet};
use clew_traceql::EvalError;

use super::candidates::{CandidateTrace, TraceSelection};
use super::index::RowIndex;
use super::pipeline::{FilterLookups, result_rows};
use super::row_list::RowList;
use super::rows::{OrdinalSet, split_traces};
use crate::eval::pipeline::CompiledPipeline;

/// The spans of a source that a pipeline returns. Traces that may have spans elsewhere are only in
/// `split`.
#[derive(Debug, Default)]
pub(crate) struct MatchingRows {
    /// The rows of these spans, in ascending order.
    pub(crate) rows: RowList,
    /// The same rows as a set, if one is available.
    pub(crate) set: Option<RowSet>,
    /// Whether these are nearly all rows of the source.
    pub(crate) all: bool,
    /// Traces that have to be decoded, in ascending order. None of their rows are in `rows`.
    pub(crate) undecided: Vec<u32>,
    /// Split traces with spans that may match.
    pub(crate) split: Vec<CandidateTrace>,
}

/// Runs the pipeline of the selection. A single filter is evaluated span by span.
pub(crate) fn matching_rows(
    index: &impl RowIndex,
    selection: &TraceSelection,
    pipeline: &CompiledPipeline,
    is_single_filter: bool,
) -> Result<MatchingRows, BlockError> {
    let split = split_traces(index, selection)?;
    let mut lookups = FilterLookups::new(index, pipeline);
    if is_single_filter && pipeline.is_indexed() && lookups.rows(0)?.exact {
        let set = lookups.take(0)?;
        return Ok(MatchingRows { split, ..filter_rows(index, selection, set) });
    }
    let traces = lookups.traces(pipeline.condition())?;
    let (mut rows, mut undecided) = (Vec::new(), Vec::new());
    let filters = if pipeline.is_indexed() { lookups.all()? } else { None };
    let ordinals: Box<dyn Iterator<Item = u32>> = match &traces {
        OrdinalSet::All => Box::new(0..index.trace_count()),
        OrdinalSet::Some(traces) => Box::new(traces.iter()),
    };
    for candidate in ordinals.filter_map(|ordinal| index.candidate(ordinal)) {
        let wanted = selection.range.overlaps(candidate.start, candidate.end)
            && !selection.split.contains(&candidate.id);
        if !wanted {
            continue;
        }
        let left: Result<_, EvalError> = match &filters {
            Some(filters) => result_rows(index, candidate.ordinal, pipeline, filters),
            None => Ok(None),
        };
        match left {
            Ok(Some(mut left)) => rows.append(&mut left),
            // An error occurs again when the trace is decoded, and is reported then.
            Ok(None) | Err(_) => undecided.push(candidate.ordinal),
        }
    }
    rows.sort_unstable();
    Ok(MatchingRows { rows: RowList::Own(rows), undecided, split, ..MatchingRows::default() })
}

/// The rows that match a single filter, except those of traces that have to be evaluated elsewhere.
fn filter_rows(index: &impl RowIndex, selection: &TraceSelection, set: OrdinalSet) -> MatchingRows {
    let (mut elsewhere, mut undecided) = (index.hidden(), Vec::new());
    elsewhere.extend(selection.split.ids().iter().filter_map(|id| index.find(id)));
    elsewhere.sort_unstable();
    // A span that was stored several times counts once, in the version that merging would keep.
    for trace in index.repeated() {
        let has_row = match &set {
            OrdinalSet::All => true,
            OrdinalSet::Some(rows) => index.has_row(*trace, rows),
        };
        if elsewhere.binary_search(trace).is_err() && has_row && index.candidate(*trace).is_some() {
            undecided.push(*trace);
        }
    }
    undecided.sort_unstable();
    let mut excluded = RowSet::new();
    for trace in elsewhere.iter().chain(index.repeated()) {
        index.add_rows(*trace, &mut excluded);
    }
    let count = index.row_count();
    let (rows, set, all) = match set {
        OrdinalSet::All if excluded.is_empty() => (RowList::all(count), None, true),
        OrdinalSet::All => {
            let mut rows = RowSet::from_range(0..count);
            rows.subtract(&excluded);
            (RowList::Own(rows.to_vec()), Some(rows), true)
        }
        OrdinalSet::Some(mut rows) => {
            rows.subtract(&excluded);
            let all = rows.len() * 2 > u64::from(count);
            (RowList::Own(rows.to_vec()), Some(rows), all)
        }
    };
    MatchingRows { rows, set, all, undecided, split: Vec::new() }
}
