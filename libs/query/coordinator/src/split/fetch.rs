//! Fetches fragments of traces, or their span trees, from every source that may
//! have any.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_catalog::ObjectKey;
use clew_engine::{
    FetchedTraces, QueryError, add_weights, fetched_bytes, merge_projections, merge_traces,
};
use clew_model::otlp::view::SpanView;
use clew_model::{ErrorKind, TimeInterval, TimeRange, Trace, TraceId, TraceSummary, UnixNanos};
use clew_proto::query::v1::Inspected;
use clew_rollup::SpanTrees;
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};

use crate::error::ReadResult;
use crate::fanout::heads::collect_head_responses;
use crate::fanout::leaf_query::FetchLeafQuery;
use crate::fanout::scope::QueryScope;
use crate::fanout::slow_blocks::LAST_STEP_SHARE;
use crate::partial::missing::MissingSources;
use crate::snapshot::block_ref::BlockRef;

impl QueryScope<'_> {
    /// Fetches the fragments of traces that are near the range. The range of blocks is widened until no
    /// fragment's horizon reaches beyond it. For traces with a longer [pause](super::paused), the range
    /// has to cover all fragments.
    pub(crate) async fn gather_fragments(
        self,
        fetch: FetchLeafQuery<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<FetchedFragments> {
        let mut fragments = self.fragments_from_heads(fetch, missing).await?;
        let mut extent = self.extend_range(self.range_with_horizon(), &fragments);
        let mut queried: BTreeSet<ObjectKey> = BTreeSet::new();
        loop {
            let blocks = self.snapshot.blocks_in(extent);
            let mut fresh: Vec<BlockRef> =
                blocks.into_iter().filter(|block| queried.insert(block.object)).collect();
            if fresh.is_empty() {
                return Ok(fragments);
            }
            if self.is_sparse {
                fresh = Box::pin(self.blocks_with_traces(&fresh, fetch.ids)).await;
            }
            let fetched = self.fragments_from_blocks(&fresh, fetch, missing).await?;
            extent = self.extend_range(extent, &fetched);
            fragments.add(fetched);
        }
    }

    /// Extends `extent` to cover the horizon of all fragments.
    fn extend_range(self, extent: TimeRange, fragments: &FetchedFragments) -> TimeRange {
        let trace_interval = |trace: &Trace| {
            let spans = trace.spans.iter().filter_map(|span| SpanView::parse(&span.bytes).ok());
            spans.map(|span| span.period()).fold(TimeInterval::default(), TimeInterval::covering)
        };
        let traces = fragments.traces.iter().map(trace_interval);
        let span_trees = fragments.span_trees.iter().filter_map(|trees| trees.extent());
        let span_trees = span_trees.map(|(start, end)| TimeInterval { start, end });
        let periods = traces.chain(span_trees);
        periods.filter(|period| period.is_known()).fold(
            extent,
            |extent, TimeInterval { start, end }| {
                let period = TimeRange { start: UnixNanos(start), end: UnixNanos(end) };
                extent.covering(period.widened(self.context.horizon()))
            },
        )
    }

    /// Fragments from these blocks.
    pub(crate) async fn fragments_from_blocks(
        self,
        blocks: &[BlockRef],
        fetch: FetchLeafQuery<'_>,
        missing: &mut MissingSources,
    ) -> Result<FetchedFragments, ServiceError> {
        let possible = self.context.blocks.candidate_blocks(blocks, fetch.ids);
        let mut fragments = FetchedFragments::default();
        for fetched in self.query_blocks(&possible, &fetch, LAST_STEP_SHARE, missing).await? {
            fragments.take(fetched).await?;
        }
        let limit = self.context.config.query.fetched_bytes_max.0;
        if fragments.inspected.bytes > limit {
            return Err(QueryError::LimitExceeded { what: "bytes of traces", limit }.into());
        }
        Ok(fragments)
    }

    /// Fragments from the heads.
    pub(crate) async fn fragments_from_heads(
        self,
        fetch: FetchLeafQuery<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<FetchedFragments> {
        let heads = self.context.query_heads(self.snapshot, &fetch).await;
        let responses = collect_head_responses(heads, self.last, missing)?;
        let mut fragments = FetchedFragments::default();
        for (_, fetched) in responses {
            fragments.take(fetched).await?;
        }
        Ok(fragments)
    }
}

/// Whether a fetch failed because the traces are too large for one response. Nothing else in such a
/// request can be invalid.
pub(crate) fn exceeds_fetch_limit(error: &ServiceError) -> bool {
    error.kind == ErrorKind::Invalid
}

/// Fragments from several sources, and the cost of finding them.
#[derive(Debug, Default)]
pub(crate) struct FetchedFragments {
    pub(crate) traces: Vec<Trace>,
    /// Describes the whole of each trace of which only some spans were asked for.
    pub(crate) summaries: BTreeMap<TraceId, TraceSummary>,
    /// The merged log records of the traces, if they were asked for apart from them.
    pub(crate) carriers: Vec<Trace>,

    pub(crate) span_trees: Vec<Arc<SpanTrees>>,
    /// Traces whose projections or span trees are not sufficient.
    pub(crate) unevaluated: Vec<TraceId>,
    /// The sampling weights of the traces that stand for others, which were dropped with age.
    pub(crate) weights: BTreeMap<TraceId, u64>,
    pub(crate) inspected: Inspected,
    /// Whether a source has more than fits into a response. None of that is included.
    pub(crate) too_large: bool,
    /// The memory reserved for all of this.
    pub(crate) reservations: Vec<MemoryReservation>,
}

impl FetchedFragments {
    /// Merges fragments from other sources.
    pub(crate) fn add(&mut self, other: FetchedFragments) {
        self.traces.extend(other.traces);
        self.summaries.extend(other.summaries);
        self.span_trees.extend(other.span_trees);

        self.unevaluated.extend(other.unevaluated);
        add_weights(&mut self.weights, other.weights);
        self.too_large |= other.too_large;
        self.reservations.extend(other.reservations);
        self.count(other.inspected);
    }

    /// Merges the fragments of each trace.
    pub(super) fn merge_traces(&mut self, are_projections: bool) {
        let fragments = std::mem::take(&mut self.traces);
        match are_projections {
            true => (self.traces, self.unevaluated) = merge_projections(fragments),
            false => self.traces = merge_traces(fragments),
        }
    }

    async fn take(&mut self, fetched: FetchedTraces) -> Result<(), ServiceError> {
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(fetched_bytes(&fetched)).await?;
        self.reservations.push(reservation);
        self.traces.extend(fetched.traces);
        self.span_trees.extend(fetched.span_trees);
        self.unevaluated.extend(fetched.unjudged);
        add_weights(&mut self.weights, fetched.weights);
        self.count(fetched.inspected);
        Ok(())
    }

    fn count(&mut self, more: Inspected) {
        let sum = &mut self.inspected;
        sum.traces = sum.traces.saturating_add(more.traces);
        sum.spans = sum.spans.saturating_add(more.spans);
        sum.bytes = sum.bytes.saturating_add(more.bytes);
        sum.reads = sum.reads.saturating_add(more.reads);
        sum.read_bytes = sum.read_bytes.saturating_add(more.read_bytes);
    }
}
