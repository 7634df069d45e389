//! Traces whose log records are in a source without their spans. Queries that depend on these
//! records treat them as split.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use clew_model::{Trace, TraceId, UnixNanos};
use clew_proto::query::v1::extents_request::Traces;
use clew_proto::query::v1::leaf_request::Question;
use clew_proto::query::v1::leaf_response::Answer;
use clew_proto::query::v1::{ExtentsRequest, SplitTraceExtent};
use clew_query::{
    LeafOutcome, LogPlan, QueryEngine, QueryError, SpanSource, SplitSet, encode_ids, merge_traces,
};
use clew_runtime::memory_budget;

use super::fetch::FetchedFragments;
use crate::fanout::leaf_query::{FetchDetail, FetchLeafQuery, LeafQuery};
use crate::fanout::run::{ReadStep, StepResult, done};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::snapshot::tenant::TenantSnapshot;

/// The number of traces whose spans one request looks for.
const PROBED_IDS_MAX: usize = 1 << 16;

/// How fetched traces get their log records.
#[derive(Debug, Clone, Copy)]
pub(crate) enum LogAttachment {
    /// As [`Trace::append_logs`] does.
    ForFilters,
    /// As [`Trace::attach_logs`] does.
    ForReaders,
    /// In [`FetchedFragments::carriers`], so that the spans keep their sizes.
    Apart,
}

/// Traces with spans in the range of a scope, and with records elsewhere that a query depends on.
#[derive(Debug, Default)]
pub(crate) struct DetachedTraces {
    pub(crate) ids: SplitSet,
    /// Those of their spans.
    pub(crate) extents: Vec<SplitTraceExtent>,
}

impl QueryScope<'_> {
    /// Whether a trace in the range may have log records.
    pub(crate) fn has_logs(self) -> bool {
        let logs = self.snapshot.logs();
        !logs.cuts.is_empty()
            || !logs.blocks_in(self.range, self.coordinator.horizon(), true).is_empty()
    }

    pub(crate) async fn detached_traces(
        self,
        plan: Option<&LogPlan>,
        missing: &mut MissingSources,
    ) -> StepResult<DetachedTraces> {
        match plan.filter(|_| self.has_logs()) {
            Some(plan) => Box::pin(self.find_detached(&self.snapshot.logs(), plan, missing)).await,
            None => Ok(ReadStep::Done(DetachedTraces::default())),
        }
    }

    /// Most detached records belong to traces that were not sampled, so a second step keeps only
    /// those with spans.
    pub(crate) async fn find_detached(
        self,
        logs: &TenantSnapshot,
        plan: &LogPlan,
        missing: &mut MissingSources,
    ) -> StepResult<DetachedTraces> {
        let (of_logs, query) = (self.with_snapshot(logs), ExtentsLeafQuery::Logged(plan));
        let lists = done!(of_logs.query_leaves(&of_logs.marked_blocks(), &query, missing).await?);
        let logged =
            SplitSet::from_iter(lists.into_iter().flatten().filter_map(|of| trace_id(&of)));
        let (mut extents, mut reservation) = (Vec::new(), memory_budget::new_reservation());
        for ids in logged.ids().chunks(PROBED_IDS_MAX) {
            let blocks = self.coordinator.blocks.candidate_blocks(&self.blocks(true, missing), ids);
            let lists =
                done!(self.query_leaves(&blocks, &ExtentsLeafQuery::Traces(ids), missing).await?);
            extents.extend(lists.into_iter().flatten());
            reservation.set((size_of_val(logged.ids()) + size_of_val(&*extents)) as u64).await?;
        }
        extents.sort_by_key(trace_id);
        let in_range = extents.chunk_by(|a, b| a.trace_id == b.trace_id).filter(|parts| {
            parts.iter().any(|part| UnixNanos(part.start_unix_nanos) <= self.range.end)
                && parts.iter().any(|part| UnixNanos(part.end_unix_nanos) >= self.range.start)
        });
        let extents = Vec::from_iter(in_range.flatten().cloned());
        Ok(ReadStep::Done(DetachedTraces {
            ids: extents.iter().filter_map(trace_id).collect(),
            extents,
        }))
    }

    /// Fetches the log records of these traces from every source near the time range.
    pub(crate) async fn gather_logs(
        self,
        ids: &[TraceId],
        missing: &mut MissingSources,
    ) -> StepResult<FetchedFragments> {
        let (logs, fetch) =
            (self.snapshot.logs(), FetchLeafQuery { ids, detail: FetchDetail::Spans });
        Box::pin(self.coordinator.gather_fragments(&logs, fetch, self.range, self.last, missing))
            .await
    }

    /// The fragments of traces. If they are to have their log records, they are merged.
    pub(super) async fn gather_traces(
        self,
        ids: &[TraceId],
        attachment: Option<LogAttachment>,
        missing: &mut MissingSources,
    ) -> StepResult<FetchedFragments> {
        let QueryScope { coordinator, snapshot, range, last, .. } = self;
        let fetch = FetchLeafQuery { ids, detail: FetchDetail::Spans };
        let spans = Box::pin(coordinator.gather_fragments(snapshot, fetch, range, last, missing));
        let Some(attachment) = attachment.filter(|_| self.has_logs()) else { return spans.await };
        let mut logs_missing = MissingSources::default();
        let (spans, logs) = futures::join!(spans, self.gather_logs(ids, &mut logs_missing));
        missing.merge(logs_missing);
        let (mut spans, logs) = (done!(spans?), done!(logs?));
        let records_max = coordinator.config.log_cap.0 as usize;
        let attach = move || {
            let carriers = carriers_by_trace(logs.traces);
            spans.traces = merge_traces(spans.traces);
            for trace in &mut spans.traces {
                match (carriers.get(&trace.id), attachment) {
                    (Some(carriers), LogAttachment::ForFilters) => trace.append_logs(carriers),
                    (Some(carriers), LogAttachment::ForReaders) => {
                        _ = trace.attach_logs(carriers, records_max)
                    }
                    (Some(carriers), LogAttachment::Apart) => spans.carriers.push(carriers.clone()),
                    (None, _) => {}
                }
            }
            let (inspected, reservations) = (logs.inspected, logs.reservations);
            spans.add(FetchedFragments { inspected, reservations, ..FetchedFragments::default() });
            spans
        };
        coordinator.compute(attach).await.map(ReadStep::Done)
    }
}

/// Merges fragments of carriers.
pub(crate) fn carriers_by_trace(fragments: Vec<Trace>) -> BTreeMap<TraceId, Trace> {
    merge_traces(fragments).into_iter().map(|carriers| (carriers.id, carriers)).collect()
}

fn trace_id(extent: &SplitTraceExtent) -> Option<TraceId> {
    TraceId::from_wire(&extent.trace_id)
}

enum ExtentsLeafQuery<'a> {
    /// The detached traces with a record that a query depends on.
    Logged(&'a LogPlan),
    Traces(&'a [TraceId]),
}

impl ExtentsLeafQuery<'_> {
    fn request(&self) -> ExtentsRequest {
        let traces = match *self {
            ExtentsLeafQuery::Logged(plan) => Traces::LoggedForQuery(plan.query().to_owned()),
            ExtentsLeafQuery::Traces(ids) => Traces::TraceIds(encode_ids(ids).into()),
        };
        ExtentsRequest { traces: Some(traces) }
    }
}

#[async_trait]
impl LeafQuery for ExtentsLeafQuery<'_> {
    type Response = Vec<SplitTraceExtent>;

    fn message(&self) -> Question {
        Question::Extents(self.request())
    }

    fn decode_response(&self, answer: Answer) -> Result<Option<Self::Response>, QueryError> {
        Ok(if let Answer::Extents(answer) = answer { Some(answer.extents) } else { None })
    }

    async fn execute(
        &self,
        engine: &QueryEngine,
        sources: &[Arc<dyn SpanSource>],
    ) -> Result<LeafOutcome<Self::Response>, QueryError> {
        let LeafOutcome { response, failed } = engine.extents(sources, &self.request()).await?;
        Ok(LeafOutcome { response: response.extents, failed })
    }

    fn has_legacy_rpc(&self) -> bool {
        false
    }
}
