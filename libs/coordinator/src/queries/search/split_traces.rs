//! Evaluates the split set for a search: from the indexes of all sources or, if these are not
//! sufficient, from the spans.

use std::collections::BTreeSet;

use clew_model::otlp::SpanView;
use clew_model::{TimeRange, TraceId, UnixNanos};
use clew_proto::query::v1 as query;
use clew_proto::query::v1::{Inspected, Piece};
use clew_query::{SearchPlan, merge_search, merge_traces, multiply_weights, response_bytes};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::MemoryReservation;

use super::scan::SearchScan;
use crate::cost::StepCost;
use crate::error::ReadResult;
use crate::fanout::context::QueryContext;
use crate::fanout::leaf_query::{FetchDetail, FetchLeafQuery};
use crate::fanout::resumable::ResumableScope;
use crate::partial::missing::MissingSources;
use crate::split::batches::{PendingSplitTraces, count_skipping_damaged};
use crate::split::fetch::{FetchedFragments, exceeds_fetch_limit};

/// Number of traces whose partial matches are requested in one batch. This is large, because each
/// batch evaluates the filters in every source again.
const PARTIAL_MATCH_BATCH_IDS: usize = 8192;

/// Split traces with at least this many spans are reported as [`LargeSplitTrace`]s.
const LARGE_TRACE_SPANS: usize = 1_000;

/// A split trace that is expensive to evaluate. Every search within the trace horizon does that, so
/// callers that search many adjacent ranges skip it where they can.
#[derive(Debug, Clone, Copy)]
pub struct LargeSplitTrace {
    pub id: TraceId,
    /// From the start of its first span to the start of its last one.
    pub starts: TimeRange,
}

impl LargeSplitTrace {
    /// `None` if the trace is not large.
    fn new(id: TraceId, starts: impl Iterator<Item = u64>) -> Option<LargeSplitTrace> {
        let (mut spans, mut first, mut last) = (0, u64::MAX, 0);
        for start in starts {
            (spans, first, last) = (spans + 1, first.min(start), last.max(start));
        }
        let starts = TimeRange { start: UnixNanos(first), end: UnixNanos(last) };
        (spans >= LARGE_TRACE_SPANS).then_some(LargeSplitTrace { id, starts })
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
    /// Evaluates traces by their partial matches, and returns those for which these are not
    /// sufficient.
    pub(crate) async fn evaluate_partial_matches(
        &mut self,
        ids: Vec<TraceId>,
        missing: &mut MissingSources,
    ) -> ReadResult<Vec<TraceId>> {
        let needs_logs =
            || self.scan.plan.log_plan().is_some() && self.sources.current().has_logs();
        if !self.scan.plan.supports_partial_matches() || ids.is_empty() || needs_logs() {
            return Ok(ids);
        }
        let context = self.sources.context();
        let mut cost = StepCost::new("judge split traces by index", ids.len());
        let mut rest = Vec::new();
        for ids in ids.chunks(PARTIAL_MATCH_BATCH_IDS) {
            let fetch =
                FetchLeafQuery { ids, detail: FetchDetail::PartialMatches(self.scan.leaf_query()) };
            let (fragments, nanos) = context.timed(self.gather_fragments(fetch, missing)).await;
            cost.nanos = cost.nanos.saturating_add(nanos);
            match fragments {
                Ok(mut fragments) => {
                    fragments.partial_matches.sort_by(|a, b| a.trace_id.cmp(&b.trace_id));
                    let by_trace =
                        fragments.partial_matches.chunk_by(|a, b| a.trace_id == b.trace_id);
                    self.large.extend(by_trace.filter_map(|parts| {
                        let id = TraceId::from_wire(&parts.first()?.trace_id)?;
                        LargeSplitTrace::new(
                            id,
                            parts.iter().flat_map(|part| part.starts.iter().copied()),
                        )
                    }));
                    let (evaluated, unevaluated) =
                        context.evaluate_from_responses(fragments, &self.scan.plan).await?;
                    cost.add(evaluated.traces.len(), evaluated.inspected.as_ref());
                    rest.extend(unevaluated);
                    self.add(evaluated);
                    self.reservation.set(response_bytes(&self.merged)).await?;
                }
                // The traces' spans are fetched instead, in smaller batches.
                Err(error) if exceeds_fetch_limit(&error) => rest.extend_from_slice(ids),
                Err(error) => return Err(error.into()),
            }
        }
        self.sources.current().record(cost);
        Ok(rest)
    }

    /// An attempt that fails reports nothing as missing.
    async fn gather_fragments(
        &mut self,
        fetch: FetchLeafQuery<'_>,
        missing: &mut MissingSources,
    ) -> Result<FetchedFragments, ServiceError> {
        loop {
            let mut unread = MissingSources::default();
            let read = self.sources.current().gather_fragments(fetch, &mut unread).await;
            if let Some(fragments) = self.sources.finish_step(read, missing).await? {
                missing.merge(unread);
                return Ok(fragments);
            }
        }
    }

    /// Evaluates traces by their spans.
    pub(crate) async fn evaluate_gathered(
        &mut self,
        ids: &[TraceId],
        missing: &mut MissingSources,
    ) -> ReadResult<()> {
        let (context, plan) = (self.sources.context(), &self.scan.plan);
        let mut pending = PendingSplitTraces::for_query(ids, plan.log_plan());
        self.scan.progress.add_steps(pending.steps());
        let mut cost = StepCost::new("gather split traces", ids.len());
        loop {
            let next = self.sources.current().next_fragments(&mut pending, missing);
            let (next, nanos) = context.timed(next).await;
            cost.nanos = cost.nanos.saturating_add(nanos);
            let Some(next) = self.sources.finish_step(next, missing).await? else { continue };
            let Some(fragments) = next else { break };
            let FetchedFragments { traces, inspected, weights, .. } = fragments;
            let traces = merge_traces(traces);
            self.large.extend(traces.iter().filter_map(|trace| {
                LargeSplitTrace::new(
                    trace.id,
                    trace
                        .spans
                        .iter()
                        .filter_map(|span| SpanView::parse(&span.bytes).ok())
                        .map(|span| span.start_unix_nanos),
                )
            }));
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

    fn add(&mut self, more: query::SearchResponse) {
        self.merged = merge_search([more, std::mem::take(&mut self.merged)], &self.scan.plan);
    }
}

impl QueryContext {
    /// Evaluates traces by the partial matches from all sources, and returns those for which these
    /// are not sufficient.
    async fn evaluate_from_responses(
        &self,
        fragments: FetchedFragments,
        plan: &SearchPlan,
    ) -> Result<(query::SearchResponse, Vec<TraceId>), ServiceError> {
        let FetchedFragments { mut partial_matches, unevaluated, inspected, .. } = fragments;
        let mut rest: BTreeSet<TraceId> = unevaluated.into_iter().collect();
        if !rest.is_empty() {
            let is_decidable = |partial_match: &Piece| {
                TraceId::from_wire(&partial_match.trace_id).is_some_and(|id| !rest.contains(&id))
            };
            partial_matches.retain(is_decidable);
        }
        let plan = plan.clone();
        let evaluate = move || clew_query::evaluate_split_traces(partial_matches, &plan);
        let (mut evaluated, undecided) = self.blocks.compute(evaluate).await?;
        evaluated.inspected = Some(inspected);
        rest.extend(undecided);
        Ok((evaluated, rest.into_iter().collect()))
    }
}
