//! Traces whose log records are in a source without their spans. Queries that depend on these
//! records treat them as split.
//!
//! Senders that sample traces still send all their logs, so most detached traces have no spans
//! anywhere. They are listed in pages, of which only the traces with spans are kept.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use clew_engine::{
    LeafOutcome, LogPlan, QueryEngine, QueryError, SpanSource, SplitSet, encode_ids,
};
use clew_model::{TraceId, UnixNanos};
use clew_proto::query::v1::extents_request::Traces;
use clew_proto::query::v1::leaf_request::LeafOperation;
use clew_proto::query::v1::leaf_response::LeafResult;
use clew_proto::query::v1::{ExtentsRequest, ExtentsResponse, SplitTraceExtent};
use clew_runtime::memory_budget;

use crate::error::ReadResult;
use crate::fanout::leaf_query::LeafQuery;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;

/// The number of traces whose spans one request looks for.
const PROBED_IDS_MAX: usize = 1 << 16;

/// A page has one trace for this many bytes of a query's memory, and takes about a quarter of that.
const MEMORY_PER_LISTED_TRACE: u64 = 1_024;

/// The bounds of the number of traces on a page.
const PAGE_MIN: u64 = 1 << 10;
const PAGE_MAX: u64 = 1 << 18;

/// Traces with spans in the range of a scope, and with records elsewhere that a query depends on.
#[derive(Debug, Default)]
pub(crate) struct TracesWithLogsElsewhere {
    pub(crate) ids: SplitSet,
    /// Those of their spans.
    pub(crate) extents: Vec<SplitTraceExtent>,
}

impl QueryScope<'_> {
    pub(crate) async fn detached_traces(
        self,
        plan: Option<&LogPlan>,
        missing: &mut MissingSources,
    ) -> ReadResult<TracesWithLogsElsewhere> {
        match plan.filter(|_| self.has_logs()) {
            Some(plan) => Box::pin(self.find_detached(&self.snapshot.logs(), plan, missing)).await,
            None => Ok(TracesWithLogsElsewhere::default()),
        }
    }

    /// The traces with spans in this scope, and with detached records in `logs` that `plan` depends on.
    pub(crate) async fn find_detached(
        self,
        logs: &TenantSnapshot,
        plan: &LogPlan,
        missing: &mut MissingSources,
    ) -> ReadResult<TracesWithLogsElsewhere> {
        let page_size =
            (self.context.reads.query_limit() / MEMORY_PER_LISTED_TRACE).clamp(PAGE_MIN, PAGE_MAX);
        let blocks = self.with_snapshot(logs).marked_blocks();
        let (mut rest, mut has_heads) = (blocks.as_slice(), true);
        let (mut found, mut reservation) = (BTreeMap::new(), memory_budget::new_reservation());
        // Each page reads all of its sources again, so small blocks share one, and large ones do not.
        while has_heads || !rest.is_empty() {
            let mut traces = 0;
            let fitting = rest.iter().take_while(|it| {
                traces += it.block.splits;
                traces <= page_size
            });
            let group;
            (group, rest) = rest.split_at(fitting.count().max(usize::from(!has_heads)));
            let sources = logs.with_sources(group.to_vec(), |_| has_heads);
            let limit = (page_size / sources.cuts.len().max(1) as u64).max(PAGE_MIN);
            let mut after = None;
            loop {
                let query = ExtentsLeafQuery::Logged { plan, after, limit };
                let of_logs = self.with_snapshot(&sources);
                let pages = of_logs.query_leaves(group, &query, missing).await?;
                // Beyond this, the list of some leaf is incomplete.
                after = pages.iter().filter_map(|it| TraceId::from_wire(&it.continue_after)).min();
                let listed = pages.into_iter().flat_map(|page| page.extents);
                let is_new =
                    |id: &TraceId| after.is_none_or(|last| *id <= last) && !found.contains_key(id);
                let ids = SplitSet::from_iter(listed.filter_map(|it| trace_id(&it)).filter(is_new));
                found.extend(self.extents_in_range(&ids, missing).await?);
                reservation.set((2 * found.len() * size_of::<SplitTraceExtent>()) as u64).await?;
                if after.is_none() {
                    break;
                }
            }
            has_heads = false;
        }
        let ids = found.keys().copied().collect();
        Ok(TracesWithLogsElsewhere { ids, extents: found.into_values().flatten().collect() })
    }

    /// The extents of the spans of those traces that overlap the range.
    pub(crate) async fn extents_in_range(
        self,
        ids: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<BTreeMap<TraceId, Vec<SplitTraceExtent>>> {
        let mut extents = BTreeMap::<_, Vec<_>>::new();
        for ids in ids.ids().chunks(PROBED_IDS_MAX) {
            let blocks = self.context.blocks.candidate_blocks(&self.blocks(true, missing), ids);
            for extent in self.extents(&blocks, ids, missing).await? {
                if let Some(id) = trace_id(&extent) {
                    extents.entry(id).or_default().push(extent);
                }
            }
        }
        extents.retain(|_, parts| {
            parts.iter().any(|part| UnixNanos(part.start_unix_nanos) <= self.range.end)
                && parts.iter().any(|part| UnixNanos(part.end_unix_nanos) >= self.range.start)
        });
        Ok(extents)
    }

    /// Those of the traces that may have a span in the range.
    pub(crate) async fn traces_with_spans(
        self,
        ids: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<SplitSet> {
        let (blocks, mut found) = (self.blocks(false, missing), Vec::new());
        let overlaps = |extent: &&SplitTraceExtent| {
            self.range
                .overlaps(UnixNanos(extent.start_unix_nanos), UnixNanos(extent.end_unix_nanos))
        };
        for ids in ids.ids().chunks(PROBED_IDS_MAX) {
            let extents = self.extents(&blocks, ids, missing).await?;
            found.extend(extents.iter().filter(overlaps).filter_map(trace_id));
        }
        Ok(found.into_iter().collect())
    }

    /// Those of the traces that may have a fragment in some blocks, or in a head. This opens no block.
    pub(crate) async fn possible_traces(
        self,
        blocks: &[BlockRef],
        ids: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<SplitSet> {
        let mut found = Vec::new();
        for ids in ids.ids().chunks(PROBED_IDS_MAX) {
            let lists =
                self.query_leaves(blocks, &ExtentsLeafQuery::Possible(ids), missing).await?;
            found.extend(lists.iter().flat_map(|list| &list.extents).filter_map(trace_id));
        }
        Ok(found.into_iter().collect())
    }

    /// The extents of the fragments in some blocks, and in all heads.
    pub(crate) async fn extents(
        self,
        blocks: &[BlockRef],
        ids: &[TraceId],
        missing: &mut MissingSources,
    ) -> ReadResult<Vec<SplitTraceExtent>> {
        let lists = self.query_leaves(blocks, &ExtentsLeafQuery::Traces(ids), missing).await?;
        Ok(lists.into_iter().flat_map(|list| list.extents).collect())
    }
}

fn trace_id(extent: &SplitTraceExtent) -> Option<TraceId> {
    TraceId::from_wire(&extent.trace_id)
}

pub(super) enum ExtentsLeafQuery<'a> {
    /// A page of the detached traces, reduced to those with a record that a query depends on.
    Logged {
        plan: &'a LogPlan,
        after: Option<TraceId>,
        limit: u64,
    },
    Traces(&'a [TraceId]),
    /// Only which of them pass the filters of blocks.
    Possible(&'a [TraceId]),
    /// Only their fragments that have a root.
    WithRoot(&'a [TraceId]),
    /// The fragments without a root that end at or after a time. A leaf stops beyond the limit.
    Rootless {
        since: UnixNanos,
        limit: usize,
    },
}

impl ExtentsLeafQuery<'_> {
    fn request(&self) -> ExtentsRequest {
        match *self {
            ExtentsLeafQuery::Logged { plan, after, limit } => ExtentsRequest {
                traces: Some(Traces::LoggedForQuery(plan.query().to_owned())),
                limit: u32::try_from(limit).unwrap_or(u32::MAX),
                after: encode_ids(&after).into(),
                ..ExtentsRequest::default()
            },
            ExtentsLeafQuery::Rootless { since, limit } => ExtentsRequest {
                rootless_since: Some(since.0),
                limit: u32::try_from(limit).unwrap_or(u32::MAX),
                ..ExtentsLeafQuery::Traces(&[]).request()
            },
            ExtentsLeafQuery::Traces(ids)
            | ExtentsLeafQuery::Possible(ids)
            | ExtentsLeafQuery::WithRoot(ids) => ExtentsRequest {
                with_root: matches!(self, ExtentsLeafQuery::WithRoot(_)),
                by_filter: matches!(self, ExtentsLeafQuery::Possible(_)),
                traces: Some(Traces::TraceIds(encode_ids(ids).into())),
                ..ExtentsRequest::default()
            },
        }
    }
}

#[async_trait]
impl LeafQuery for ExtentsLeafQuery<'_> {
    type Response = ExtentsResponse;

    fn message(&self) -> LeafOperation {
        LeafOperation::Extents(self.request())
    }

    fn decode_response(&self, answer: LeafResult) -> Result<Option<Self::Response>, QueryError> {
        Ok(if let LeafResult::Extents(answer) = answer { Some(answer) } else { None })
    }

    async fn execute(
        &self,
        engine: &QueryEngine,
        sources: &[Arc<dyn SpanSource>],
    ) -> Result<LeafOutcome<Self::Response>, QueryError> {
        engine.extents(sources, &self.request()).await
    }
}
