//! Finds the whole traces of a source that may be on a page of results. A block has tens of
//! thousands, so those that cannot compete with the best ones so far are skipped.

use clew_block::RowSet;
use clew_model::TraceId;

use super::candidate_trace::CandidateTrace;
use super::candidates::TraceSelection;
use super::index::RowIndex;
use super::rows::may_match;
use crate::search::order::{SortField, TraceRank};

const LAST_RANK: TraceRank = (u64::MAX, TraceId([u8::MAX; 16]));

/// Above this ratio, matches are sparse, and we iterate over them instead of scanning all traces.
const TRACES_PER_ROW_MAX: u64 = 4;

/// The top traces with any of the rows, and whether others were left out.
pub(super) fn top_traces_with_rows(
    index: &impl RowIndex,
    selection: &TraceSelection,
    limit: usize,
    rows: &RowSet,
) -> (Vec<CandidateTrace>, bool) {
    // Without a match, the trace table need not be read.
    if rows.is_empty() {
        return (Vec::new(), false);
    }
    if !index.is_scattered() && rows.len() * TRACES_PER_ROW_MAX >= u64::from(index.trace_count()) {
        return scan_top_traces(index, selection, limit, |ordinal| index.has_row(ordinal, rows));
    }
    top_traces_among(index, selection, limit, &index.traces_with_rows(rows))
}

/// The top traces with one of the ordinals, and whether others were left out.
pub(super) fn top_traces_among(
    index: &impl RowIndex,
    selection: &TraceSelection,
    limit: usize,
    ordinals: &RowSet,
) -> (Vec<CandidateTrace>, bool) {
    let mut collector = TopTracesCollector::new(selection, limit);
    for candidate in ordinals.iter().filter_map(|at| index.candidate(at)) {
        if collector.is_competitive(&candidate) {
            collector.collect(candidate);
        }
    }
    collector.finish()
}

/// The top traces whose ordinal `matches`, and whether others were left out.
pub(super) fn scan_top_traces(
    index: &impl RowIndex,
    selection: &TraceSelection,
    limit: usize,
    matches: impl Fn(u32) -> bool,
) -> (Vec<CandidateTrace>, bool) {
    let order = selection.page.order;
    let by_start = if order.field == SortField::Start { index.ordinals_by_start() } else { None };
    let ordinals: &mut dyn Iterator<Item = u32> = match by_start {
        Some(ordinals) if order.ascending => &mut ordinals.iter().copied(),
        Some(ordinals) => &mut ordinals.iter().rev().copied(),
        None => &mut (0..index.trace_count()),
    };
    let mut collector = TopTracesCollector::new(selection, limit);
    for candidate in ordinals.filter_map(|ordinal| index.candidate(ordinal)) {
        if by_start.is_some()
            && collector.threshold.is_some_and(|(key, _)| key < order.key(candidate.start.0))
        {
            break;
        }
        if collector.is_competitive(&candidate) && matches(candidate.ordinal) {
            collector.collect(candidate);
        }
    }
    collector.finish()
}

struct TopTracesCollector<'a> {
    selection: &'a TraceSelection,
    limit: usize,
    traces: Vec<CandidateTrace>,
    /// The traces are pruned when there are more.
    capacity: usize,
    /// The rank to beat. It is only set once a match has been left out, so that skipping traces
    /// does not hide that there are more results.
    threshold: Option<TraceRank>,
}

impl<'a> TopTracesCollector<'a> {
    fn new(selection: &'a TraceSelection, limit: usize) -> TopTracesCollector<'a> {
        TopTracesCollector {
            selection,
            limit,
            traces: Vec::new(),
            capacity: limit,
            threshold: None,
        }
    }

    fn is_competitive(&self, candidate: &CandidateTrace) -> bool {
        let best = self.selection.page.order.candidate_bounds(candidate).best;
        self.threshold.is_none_or(|threshold| best <= threshold)
            && may_match(self.selection, candidate)
    }

    fn collect(&mut self, candidate: CandidateTrace) {
        self.traces.push(candidate);
        if self.traces.len() > self.capacity {
            self.prune();
            self.capacity = 2 * self.traces.len();
        }
    }

    /// Drops the traces that cannot rank within the limit.
    fn prune(&mut self) {
        let (page, limit, count) = (self.selection.page, self.limit, self.traces.len());
        if count <= limit {
            return;
        }
        let bounds = |candidate: &CandidateTrace| page.order.candidate_bounds(candidate);
        // A trace that may turn out to belong to an earlier page displaces no other.
        let worst = |candidate: &CandidateTrace| match bounds(candidate) {
            bounds if page.is_passed(bounds.best) => LAST_RANK,
            bounds => bounds.worst,
        };
        let (_, last, _) = self.traces.select_nth_unstable_by_key(limit.saturating_sub(1), worst);
        let threshold = worst(last);
        self.traces.retain(|candidate| bounds(candidate).best <= threshold);
        if self.traces.len() < count {
            self.threshold = Some(threshold);
        }
    }

    fn finish(mut self) -> (Vec<CandidateTrace>, bool) {
        self.prune();
        (self.traces, self.threshold.is_some())
    }
}

#[cfg(test)]
mod tests {
    use clew_model::UnixNanos;
    use proptest::prelude::*;

    use super::*;
    use crate::select::fake_index::{FakeIndex, selection};

    #[test]
    fn a_common_value_reads_few_traces() {
        let traces = Vec::from_iter((0..30_000).map(|at| (at * 7_919 % 30_011, at % 2 == 0)));
        for ascending in [false, true] {
            let ((index, rows), mut selection) = (FakeIndex::new(&traces), selection(20));
            selection.page.order.ascending = ascending;
            assert_eq!(top_traces_with_rows(&index, &selection, 20, &rows).0.len(), 20);
            assert!(index.traces_read.get() < 60, "{:?}", index.traces_read);
        }
    }

    proptest! {
        #[test]
        fn skipping_finds_the_same_traces_as_sorting(
            traces in prop::collection::vec((0u64..50, 0..10), 0..200),
            matching_tenths in 1..=10,
            range_end in 0u64..70,
            limit in 1usize..8,
            ascending in any::<bool>(),
        ) {
            let traces = traces.iter().map(|(start, tenth)| (*start, *tenth < matching_tenths));
            let (index, rows) = FakeIndex::new(&Vec::from_iter(traces));
            let mut selection = selection(limit);
            selection.page.order.ascending = ascending;
            selection.range.end = UnixNanos(range_end);
            let rank = |trace: &CandidateTrace| selection.page.order.candidate_bounds(trace).best;

            let mut all = Vec::from_iter(rows.iter().filter_map(|row| index.candidate(row / 2)));
            all.retain(|trace| may_match(&selection, trace));
            all.sort_by_key(rank);
            let (mut found, left_out) = top_traces_with_rows(&index, &selection, limit, &rows);
            found.sort_by_key(rank);
            prop_assert_eq!(left_out, all.len() > limit);
            all.truncate(limit);
            prop_assert_eq!(found, all);
        }
    }
}
