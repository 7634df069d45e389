//! Runs a pipeline on the index of one source. Metrics count the resulting spans without decoding
//! them.

use std::ops::ControlFlow;

use clew_block::{BlockError, RowSet};

use super::candidate_trace::CandidateTrace;
use super::candidates::TraceSelection;
use super::index::RowIndex;
use super::pipeline_matcher::PipelineMatcher;
use super::row_list::RowList;
use super::row_matcher::RowMatcher;
use super::rows::whole_traces;
use crate::eval::pipeline::CompiledPipeline;
use crate::eval::row_filter::RowFilter;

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
) -> Result<MatchingRows, BlockError> {
    let matcher = PipelineMatcher::new(index, pipeline);
    let split = matcher.split_traces(selection)?;
    if pipeline.is_single_filter() {
        return Ok(MatchingRows { split, ..filter_rows(index, selection, matcher.filter(0))? });
    }
    let traces = whole_traces(index, selection, &matcher.traces(pipeline.condition())?);
    let (mut rows, mut undecided) = (Vec::new(), Vec::new());
    matcher.run(&traces, |trace, spansets| {
        match spansets {
            Some(spansets) => rows.extend(spansets.iter().flat_map(|spanset| &spanset.spans)),
            None => undecided.push(trace.ordinal),
        }
        ControlFlow::Continue(())
    })?;
    rows.sort_unstable();
    rows.dedup();
    Ok(MatchingRows { rows: RowList::Own(rows), undecided, split, ..MatchingRows::default() })
}

/// The rows that match a single filter, except those of traces that have to be evaluated elsewhere.
fn filter_rows(
    index: &impl RowIndex,
    selection: &TraceSelection,
    filter: &RowMatcher<'_, impl RowIndex>,
) -> Result<MatchingRows, BlockError> {
    let (candidates, count) = (filter.candidates()?, index.row_count());
    let split = index.find_all(&selection.split);
    let elsewhere = RowSet::from_iter(index.hidden().into_iter().chain(split));
    // A span that was stored several times counts once, in the version that merging would keep.
    let repeated = RowSet::from_iter(index.repeated().iter().copied());
    let may_match =
        |trace: &u32| candidates.set.as_some().is_none_or(|rows| index.has_row(*trace, rows));
    let mut undecided = RowSet::from_iter(repeated.iter().filter(may_match));
    undecided.subtract(&elsewhere);
    let mut excluded = index.rows_of_traces(&elsewhere);
    excluded.union_with(&index.rows_of_traces(&repeated));
    if candidates.exact && candidates.set.as_some().is_none() && excluded.is_empty() {
        return Ok(MatchingRows {
            rows: RowList::all(count),
            all: true,
            ..MatchingRows::default()
        });
    }
    let mut within = RowSet::from_range(0..count);
    within.subtract(&excluded);
    let mut found = filter.matches(within)?;
    if index.is_missing_index_parts() {
        // Nearly all rows may be undecided, and the next pass will decide them.
        return Ok(MatchingRows::from_set(found.matching, count, Vec::new()));
    }
    let open = index.traces_with_rows(&found.undecided);
    found.matching.subtract(&index.rows_of_traces(&open));
    undecided.union_with(&open);
    let overlaps = |trace: &u32| {
        let is_inside = |trace: CandidateTrace| selection.range.overlaps(trace.start, trace.end);
        index.candidate(*trace).is_some_and(|trace| trace.has_duplicates || is_inside(trace))
    };
    let undecided = undecided.iter().filter(overlaps).collect();
    Ok(MatchingRows::from_set(found.matching, count, undecided))
}

impl MatchingRows {
    /// `row_count` is that of the source.
    fn from_set(set: RowSet, row_count: u32, undecided: Vec<u32>) -> MatchingRows {
        let (rows, all) = (RowList::Own(set.to_vec()), set.len() * 2 > u64::from(row_count));
        MatchingRows { rows, set: Some(set), all, undecided, split: Vec::new() }
    }

    /// The rows that also match `filter`. Traces for which that is unknown become undecided.
    pub(crate) fn select(
        &mut self,
        index: &impl RowIndex,
        filter: &RowFilter,
    ) -> Result<RowSet, BlockError> {
        let count = index.row_count();
        let mut rows = match &self.set {
            Some(set) => set.clone(),
            None if self.rows.len() == count as usize => RowSet::from_range(0..count),
            None => RowSet::from_ascending(&self.rows),
        };
        let mut found = RowMatcher::new(index, filter).matches(rows.clone())?;
        if !found.undecided.is_empty() {
            let open = index.traces_with_rows(&found.undecided);
            rows.subtract(&index.rows_of_traces(&open));
            found.matching.intersect(&rows);
            let (mut undecided, split) =
                (std::mem::take(&mut self.undecided), std::mem::take(&mut self.split));
            undecided.extend(open.iter());
            undecided.sort_unstable();
            *self = MatchingRows { split, ..MatchingRows::from_set(rows, count, undecided) };
        }
        Ok(found.matching)
    }
}
