//! Evaluates the split set for a search.

use clew_engine::{SplitCandidateQueue, SplitSet, merge_search, multiply_weights, response_bytes};
use clew_model::otlp::SpanView;
use clew_model::{TimeRange, Trace, TraceId, UnixNanos};
use clew_proto::query::v1 as query;
use clew_proto::query::v1::Inspected;
use clew_runtime::memory_budget::MemoryReservation;

use super::scan::{LargeSplitTrace, SearchScan};
use super::time_limit::within;
use crate::cost::StepCost;
use crate::error::ReadResult;
use crate::fanout::resumable::ResumableScope;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::split::batches::{PendingSplitTraces, count_skipping_damaged};
use crate::split::fetch::FetchedFragments;

/// Split traces with at least this many spans are reported as [`LargeSplitTrace`]s.
const LARGE_TRACE_SPANS: usize = 1_000;

/// A batch is given up after this share of the remaining time, so that the earlier ones are returned.
const BATCH_SHARE: f64 = 0.9;

impl LargeSplitTrace {
    /// `None` if the trace is not large.
    fn new(trace: &Trace) -> Option<LargeSplitTrace> {
        let (mut spans, mut first, mut last) = (0, u64::MAX, 0);
        for span in trace.spans.iter().filter_map(|span| SpanView::parse(&span.bytes).ok()) {
            let start = span.start_unix_nanos;
            (spans, first, last) = (spans + 1, first.min(start), last.max(start));
        }
        let starts = TimeRange { start: UnixNanos(first), end: UnixNanos(last) };
        (spans >= LARGE_TRACE_SPANS).then_some(LargeSplitTrace { id: trace.id, starts })
    }
}

/// The state of a search while it evaluates its split traces.
pub(crate) struct SplitSearch<'a> {
    pub(crate) sources: ResumableScope<'a>,
    pub(crate) scan: &'a SearchScan,
    /// The result so far.
    pub(crate) merged: query::SearchResponse,
    /// The memory reserved for it.
    pub(crate) reservation: MemoryReservation,
    pub(crate) large: Vec<LargeSplitTrace>,
}

impl SplitSearch<'_> {
    /// Evaluates the best candidates until no other can get onto the page, or the time is up.
    pub(super) async fn evaluate_queue(
        &mut self,
        mut candidates: SplitCandidateQueue,
        missing: &mut MissingSources,
    ) -> ReadResult<()> {
        let (scan, mut is_first) = (self.scan, true);
        if scan.slow.is_some() {
            candidates.start_small();
        }
        loop {
            scan.note_slow_blocks(&mut self.merged);
            let (latest, after) = (
                candidates.latest_start().unwrap_or_default(),
                self.merged.searched_after_unix_nanos,
            );
            // These belong on a later page.
            let is_beyond = after != 0 && latest.0 <= after && !self.merged.lacks_only_slow_blocks;
            let ids = candidates.next_batch(&self.merged, &scan.plan);
            if is_beyond || !std::mem::take(&mut is_first) && ids.is_empty() {
                return Ok(());
            }
            let batch = Box::pin(self.evaluate_gathered(&ids, latest, missing));
            if within(scan.deadline(BATCH_SHARE), batch).await.transpose()?.is_none() {
                self.merged.searched_after_unix_nanos = after.max(latest.0).max(1);
                self.merged.lacks_only_slow_blocks = false;
                return Ok(());
            }
        }
    }

    /// Evaluates traces by their spans. None of them starts after `starts_until`.
    pub(crate) async fn evaluate_gathered(
        &mut self,
        ids: &[TraceId],
        starts_until: UnixNanos,
        missing: &mut MissingSources,
    ) -> ReadResult<()> {
        let (context, plan) = (self.sources.context(), &self.scan.plan);
        let mut pending = PendingSplitTraces::for_query(ids, plan.log_plan(), plan.projection());
        self.scan.progress.add_steps(pending.steps());
        let mut cost = StepCost::new("gather split traces", ids.len());
        loop {
            let scope = QueryScope { starts_until, ..self.sources.current() };
            let next = scope.next_whole_traces(&mut pending, missing);
            let (next, nanos) = context.timed(next).await;
            cost.nanos = cost.nanos.saturating_add(nanos);
            let Some(next) = self.sources.finish_step(next, missing).await? else { continue };
            let Some(fragments) = next else { break };
            let FetchedFragments { mut traces, inspected, weights, .. } = fragments;
            if self.scan.has_slow_blocks() {
                Box::pin(self.drop_continuations(&mut traces, starts_until, missing)).await?;
            }
            let large = traces.iter().filter(|trace| trace.spans.len() >= LARGE_TRACE_SPANS);
            self.large.extend(large.filter_map(LargeSplitTrace::new));
            let search = |traces| context.blocks.engine().search_traces(traces, plan);
            let mut evaluated = count_skipping_damaged(traces, missing, search).await?;
            evaluated.iter_mut().for_each(|part| multiply_weights(part, &weights));
            let Inspected { reads, read_bytes, .. } = inspected;
            let inspected = Some(Inspected { reads, read_bytes, ..Inspected::default() });
            self.add(query::SearchResponse { inspected, ..Default::default() });
            evaluated.iter().for_each(|part| cost.add(part.traces.len(), part.inspected.as_ref()));
            context.check_cost(&cost.inspected)?;
            evaluated.into_iter().for_each(|part| self.add(part));
            self.reservation.set(response_bytes(&self.merged)).await?;
            self.scan.report(self.sources.current(), 1, &self.merged);
        }
        self.sources.current().record(cost);
        Ok(())
    }

    /// Removes the traces of which only one fragment was found, and no root. The rest is in a slow
    /// block, so they belong on a later page.
    async fn drop_continuations(
        &self,
        traces: &mut Vec<Trace>,
        starts_until: UnixNanos,
        missing: &mut MissingSources,
    ) -> ReadResult<()> {
        let rootless = traces.iter().filter(|trace| trace.summary().root_name.is_none());
        let rootless = SplitSet::from_iter(rootless.map(|trace| trace.id));
        let scope = QueryScope { starts_until, ..self.sources.current() };
        let extents = scope.extents_in_range(&rootless, missing).await?;
        traces.retain(|trace| match extents.get(&trace.id).map(Vec::as_slice) {
            Some([only]) => only.spans_min < only.spans_max,
            _ => true,
        });
        Ok(())
    }

    fn add(&mut self, more: query::SearchResponse) {
        self.merged = merge_search([more, std::mem::take(&mut self.merged)], &self.scan.plan);
    }
}
