//! Yields the candidates of a pipeline in the order of results. The first few usually fill the page,
//! so the others are only read and sorted on demand.

use clew_block::RowSet;

use super::candidate_trace::CandidateTrace;
use super::candidates::TraceSelection;
use super::index::RowIndex;
use super::rows::{OrdinalSet, whole_traces};
use super::top_traces::{scan_top_traces, top_traces_among, top_traces_with_rows};

/// The first batch fills the page if the pipeline accepts one of this many candidates.
const CANDIDATES_PER_RESULT: usize = 8;

/// The traces of a source that may match.
pub(super) enum CandidateSet {
    Traces(OrdinalSet),
    /// The traces with any of these rows.
    Rows(RowSet),
}

impl CandidateSet {
    /// The whole traces, in no particular order.
    pub(super) fn all(
        &self,
        index: &impl RowIndex,
        selection: &TraceSelection,
    ) -> Vec<CandidateTrace> {
        match self {
            CandidateSet::Traces(traces) => whole_traces(index, selection, traces),
            CandidateSet::Rows(rows) => {
                whole_traces(index, selection, &OrdinalSet::Some(index.traces_with_rows(rows)))
            }
        }
    }

    /// The whole traces, by their best possible rank.
    pub(super) fn ranked(
        &self,
        index: &impl RowIndex,
        selection: &TraceSelection,
    ) -> impl Iterator<Item = CandidateTrace> {
        let order = selection.page.order;
        let sorted = move |mut traces: Vec<CandidateTrace>| {
            traces.sort_unstable_by_key(|trace| order.candidate_bounds(trace).best);
            traces.into_iter()
        };
        let limit = selection.limit.saturating_mul(CANDIDATES_PER_RESULT);
        let (top, has_more) = match self {
            CandidateSet::Traces(OrdinalSet::All) => {
                scan_top_traces(index, selection, limit, |_| true)
            }
            CandidateSet::Traces(OrdinalSet::Some(traces)) => {
                top_traces_among(index, selection, limit, traces)
            }
            CandidateSet::Rows(rows) => top_traces_with_rows(index, selection, limit, rows),
        };
        let rest = move |seen| sorted(self.all(index, selection)).skip(seen);
        let seen = has_more.then_some(top.len());
        sorted(top).chain(seen.into_iter().flat_map(rest))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::select::fake_index::{FakeIndex, selection};

    #[test]
    fn the_first_candidates_read_few_traces() {
        let traces = Vec::from_iter((0..30_000).map(|at| (at * 7_919 % 30_011, true)));
        let (index, rows) = FakeIndex::new(&traces);
        assert_eq!(CandidateSet::Rows(rows).ranked(&index, &selection(20)).take(100).count(), 100);
        assert!(index.traces_read.get() < 200, "{:?}", index.traces_read);
    }

    proptest! {
        #[test]
        fn every_candidate_comes_once_and_in_order(
            traces in prop::collection::vec((0u64..50, any::<bool>()), 0..200),
            limit in 1usize..4,
            ascending in any::<bool>(),
        ) {
            let ((index, rows), mut selection) = (FakeIndex::new(&traces), selection(limit));
            selection.page.order.ascending = ascending;
            for set in [
                CandidateSet::Traces(OrdinalSet::All),
                CandidateSet::Traces(OrdinalSet::Some(index.traces_with_rows(&rows))),
                CandidateSet::Rows(rows),
            ] {
                let mut all = set.all(&index, &selection);
                all.sort_by_key(|trace| selection.page.order.candidate_bounds(trace).best);
                prop_assert_eq!(Vec::from_iter(set.ranked(&index, &selection)), all);
            }
        }
    }
}
