//! Ranks split traces by what the trace tables know about their fragments, so that the root
//! evaluates only those that can get onto the page.

use std::collections::BTreeMap;

use clew_model::{TimeInterval, TimeRange, TraceId, UnixNanos};
use clew_proto::query::v1::{SearchResponse, SplitTraceExtent};

use super::split_set::SplitSet;
use crate::plan::SearchPlan;
use crate::search::order::{RankBounds, SortField, TraceRank};
use crate::select::candidate_trace::CandidateTrace;

/// Minimum number of traces in the first batch.
const FIRST_BATCH: usize = 64;

/// Each batch costs round trips to all sources, so batches grow quickly.
const BATCH_GROWTH: usize = 4;

/// The known fragments of a split trace, taken together.
#[derive(Debug, Clone, Copy, Default)]
struct JoinedExtent {
    period: TimeInterval,
    spans_min: u32,
    spans_max: u32,
    /// The end of the fragment with `spans_min` spans, or 0.
    largest_end: u64,
    /// The smallest sort key of the spans that may match, if the search sorts by spans.
    span_key_min: u64,
}

/// The extents of split traces.
#[derive(Debug, Default)]
pub(crate) struct SplitExtents(BTreeMap<TraceId, JoinedExtent>);

impl SplitExtents {
    pub(crate) fn add_fragment(&mut self, fragment: &CandidateTrace, span_key_min: u64) {
        let period = TimeInterval { start: fragment.start.0, end: fragment.end.0 };
        let spans_min = if fragment.has_duplicates { 1 } else { fragment.spans };
        let (spans_max, largest_end) = (fragment.spans, period.end);
        self.add(
            fragment.id,
            JoinedExtent { period, spans_min, spans_max, largest_end, span_key_min },
        );
    }

    /// Records only the latest time at which a trace can start.
    pub(crate) fn add_start(&mut self, id: TraceId, start: UnixNanos) {
        let period = TimeInterval { start: start.0, end: start.0 };
        self.add(id, JoinedExtent { period, ..JoinedExtent::default() });
    }

    fn add(&mut self, id: TraceId, part: JoinedExtent) {
        let whole = self
            .0
            .entry(id)
            .or_insert(JoinedExtent { span_key_min: u64::MAX, ..JoinedExtent::default() });
        whole.span_key_min = whole.span_key_min.min(part.span_key_min);
        whole.period = whole.period.covering(part.period);
        // After a retry, several sources have the same spans.
        if part.spans_min > whole.spans_min {
            (whole.spans_min, whole.largest_end) = (part.spans_min, part.largest_end);
        }
        whole.spans_max = whole.spans_max.saturating_add(part.spans_max);
    }

    /// Number of traces.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.0.len() * size_of::<(TraceId, JoinedExtent)>()
    }

    pub(crate) fn into_messages(self) -> Vec<SplitTraceExtent> {
        let message = |(id, extent): (TraceId, JoinedExtent)| SplitTraceExtent {
            trace_id: id.0.to_vec().into(),
            start_unix_nanos: extent.period.start,
            end_unix_nanos: extent.period.end,
            spans_min: extent.spans_min,
            spans_max: extent.spans_max,
            span_key_min: extent.span_key_min,
            largest_end_unix_nanos: extent.largest_end,
        };
        self.0.into_iter().map(message).collect()
    }

    fn from_messages(messages: Vec<SplitTraceExtent>) -> SplitExtents {
        let mut extents = SplitExtents::default();
        for message in messages {
            let Some(id) = TraceId::from_wire(&message.trace_id) else { continue };
            let period = TimeInterval::new(message.start_unix_nanos, message.end_unix_nanos);
            let SplitTraceExtent { spans_min, spans_max, span_key_min, .. } = message;
            let largest_end = message.largest_end_unix_nanos;
            extents
                .add(id, JoinedExtent { period, spans_min, spans_max, largest_end, span_key_min });
        }
        extents
    }
}

impl JoinedExtent {
    /// Copies in other fragments may replace spans. But if one fragment has most of the spans, some of
    /// them stay.
    fn latest_start(&self) -> u64 {
        let has_most = self.largest_end > 0 && self.spans_min > self.spans_max / 2;
        if has_most { self.largest_end } else { self.period.end }
    }

    /// Leaves read one trace horizon around the range. A trace that reaches out of the range may go on
    /// beyond that.
    const fn is_complete(&self, range: TimeRange) -> bool {
        range.start.0 <= self.period.start && self.period.end <= range.end.0
    }

    /// The ranks that the trace may have, or `None` if it is outside of the time range.
    fn rank_bounds(&self, id: TraceId, plan: &SearchPlan) -> Option<RankBounds> {
        let (range, order) = (plan.range(), plan.page().order);
        let (start, end) = (UnixNanos(self.period.start), UnixNanos(self.period.end));
        if !range.overlaps(start, end) {
            return None;
        }
        let is_complete = self.is_complete(range);
        // Of the copies of a span, the one that ends last counts. So the end of the trace is
        // certain, but it may start later than its fragments.
        let may_have_copies = !is_complete || self.spans_min < self.spans_max;
        let latest_start = if may_have_copies { end.0 } else { start.0 };
        let (min, max) = match (order.field, is_complete) {
            (SortField::Start, true) => (start.0, latest_start),
            (SortField::Start, false) => (0, latest_start),
            (SortField::Duration, true) => (end.0 - latest_start, self.period.nanos()),
            (SortField::Duration | SortField::SpanDuration, false) => (0, u64::MAX),
            (SortField::SpanDuration, true) => {
                let bounds = order.bounds(id, 0, self.period.nanos());
                return Some(RankBounds {
                    best: bounds.best.max((self.span_key_min, id)),
                    ..bounds
                });
            }
            (SortField::Spans, true) => (self.spans_min.into(), self.spans_max.into()),
            (SortField::Spans, false) => (self.spans_min.into(), u64::MAX),
        };
        Some(order.bounds(id, min, max))
    }
}

/// The split traces that may match a search, in the order in which the root evaluates them.
#[derive(Debug)]
pub struct SplitCandidateQueue {
    /// The best rank that each trace can have. The last one is next.
    waiting: Vec<TraceRank>,
    batch: usize,
}

impl SplitCandidateQueue {
    /// `extents` are those from all leaves.
    pub fn new(
        candidates: Vec<TraceId>,
        extents: Vec<SplitTraceExtent>,
        plan: &SearchPlan,
    ) -> SplitCandidateQueue {
        let page = plan.page();
        let extents = SplitExtents::from_messages(extents);
        if !page.needs_split_extents() {
            // A trace starts no later than its extent ends. One without an extent comes first.
            let key = |id| extents.0.get(&id).map_or(0, |of| page.order.key(of.period.end));
            let mut waiting = Vec::from_iter(candidates.into_iter().map(|id| (key(id), id)));
            waiting.sort_unstable_by(|a, b| b.cmp(a));
            let unranked = waiting.iter().filter(|(key, _)| *key == 0).count();
            return SplitCandidateQueue { waiting, batch: unranked.saturating_add(plan.limit()) };
        }
        let bounds = |id: TraceId| match extents.0.get(&id) {
            Some(extent) => extent.rank_bounds(id, plan),
            None => Some(page.order.bounds(id, 0, u64::MAX)),
        };
        let ahead = candidates.into_iter().filter_map(bounds).filter(|b| !page.is_passed(b.worst));
        let mut waiting: Vec<TraceRank> = ahead.map(|bounds| bounds.best).collect();
        waiting.sort_unstable_by(|a, b| b.cmp(a));
        SplitCandidateQueue { waiting, batch: plan.limit().max(FIRST_BATCH) }
    }

    /// The traces that can still get into `merged`, if there are so many that it pays to
    /// [rank them by all their fragments](Self::rerank).
    pub fn to_rerank(&self, merged: &SearchResponse, plan: &SearchPlan) -> Option<SplitSet> {
        let threshold = threshold_rank(merged, plan);
        if threshold.is_none() && plan.admits_spans(1) {
            return None;
        }
        let ahead = self.waiting.iter().filter(|best| threshold.is_none_or(|last| **best <= last));
        let ids: SplitSet = ahead.map(|(_, id)| *id).collect();
        (!plan.page().needs_split_extents() && ids.ids().len() > FIRST_BATCH).then_some(ids)
    }

    /// Moves back the traces that began long before their matching fragments. `extents` has those of
    /// `ids` that overlap the time range, so the others are dropped, as are those with too few spans.
    pub fn rerank(&mut self, ids: &SplitSet, extents: Vec<SplitTraceExtent>, plan: &SearchPlan) {
        let extents = SplitExtents::from_messages(extents);
        let may_match =
            |of: &JoinedExtent| plan.admits_spans(of.spans_max) || !of.is_complete(plan.range());
        self.waiting
            .retain(|(_, id)| !ids.contains(id) || extents.0.get(id).is_some_and(may_match));
        for (key, id) in &mut self.waiting {
            let known =
                extents.0.get(id).map(|extent| plan.page().order.key(extent.latest_start()));
            *key = known.map_or(*key, |known| known.max(*key));
        }
        self.waiting.sort_unstable_by(|a, b| b.cmp(a));
    }

    /// Begins with a small batch, so that a search which runs out of time has finished some.
    pub fn start_small(&mut self) {
        self.batch = self.batch.min(FIRST_BATCH);
    }

    /// In a search for the newest traces, the latest time at which a waiting trace can start.
    pub fn latest_start(&self) -> Option<UnixNanos> {
        self.waiting.last().map(|(key, _)| UnixNanos(!key))
    }

    /// The next traces that can get into `merged`, the results so far. Empty if there are none. They
    /// are ordered by rank, the best last. If results are sorted by time, a batch then touches few blocks.
    pub fn next_batch(&mut self, merged: &SearchResponse, plan: &SearchPlan) -> Vec<TraceId> {
        let threshold = threshold_rank(merged, plan);
        let mut ids = Vec::new();
        while ids.len() < self.batch
            && let Some((_, id)) =
                self.waiting.pop_if(|best| threshold.is_none_or(|threshold| *best <= threshold))
        {
            ids.push(id);
        }
        self.batch = self.batch.saturating_mul(BATCH_GROWTH);
        ids.reverse();
        ids
    }
}

/// The rank of the last trace, if the page is full.
fn threshold_rank(merged: &SearchResponse, plan: &SearchPlan) -> Option<TraceRank> {
    let last = merged.traces.get(plan.limit().saturating_sub(1))?;
    Some(plan.page().order.rank(TraceId::from_wire(&last.trace_id)?, last))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trace_starts_before_the_end_of_a_fragment_with_most_of_its_spans() {
        let latest_start = |fragments: [(u32, u64); 2]| {
            let (mut extents, id) = (SplitExtents::default(), TraceId([1; 16]));
            for (spans, end) in fragments {
                let period = TimeInterval { start: end - 1, end };
                let (spans_min, spans_max, largest_end) = (spans, spans, end);
                extents.add(
                    id,
                    JoinedExtent { period, spans_min, spans_max, largest_end, span_key_min: 0 },
                );
            }
            SplitExtents::from_messages(extents.into_messages()).0[&id].latest_start()
        };
        assert_eq!(latest_start([(20, 10), (3, 90)]), 10);
        assert_eq!(latest_start([(3, 90), (4, 10)]), 10);
        // The same spans may have been sent again, with later times.
        assert_eq!(latest_start([(3, 10), (3, 90)]), 90);
    }
}
