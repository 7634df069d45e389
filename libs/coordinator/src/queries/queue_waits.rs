//! Samples how long messages wait whose consumers link to producers in other traces. Such traces
//! are in different shards, so rollups cannot have these times.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use clew_model::{TenantId, Trace, TraceId, UnixNanos};
use clew_promql::QueueWaitSample;
use clew_query::{LinkedMessage, linked_messages};
use clew_rollup::ServiceSet;
use clew_runtime::ServiceError;
use clew_traceql::Static;

use crate::coordinator::QueryCoordinator;
use crate::fanout::run::{ReadStep, SnapshotRead};
use crate::partial::missing::MissingSources;
use crate::progress::SearchProgress;
use crate::request::{RequestRange, SearchRequest};
use crate::snapshot::tenant::TenantSnapshot;
use crate::split::batches::PendingSplitTraces;

/// The range is divided into up to this many slices, because a search finds the newest traces.
const SLICES_MAX: u64 = 16;
const SLICE_NANOS_MIN: u64 = 30_000_000_000;

/// Number of consumers' traces in a sample, and of the messages that are taken from each.
const TRACES: u64 = 256;
const MESSAGES_PER_TRACE: usize = 4;

/// How long before a consumer its producer is looked for.
const WAIT_NANOS_MAX: u64 = 24 * 3_600 * 1_000_000_000;

/// Fetches traces a batch at a time, and keeps only what `extract` returns for each.
struct TraceScan<F> {
    ids: Vec<TraceId>,
    range: RequestRange,
    extract: Arc<F>,
}

#[async_trait]
impl<T, F> SnapshotRead for TraceScan<F>
where
    T: Send + 'static,
    F: Fn(&Trace) -> Vec<T> + Send + Sync + 'static,
{
    type Value = Vec<T>;

    async fn read(
        &self,
        coordinator: &QueryCoordinator,
        snapshot: &TenantSnapshot,
        last: bool,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<Vec<T>>, ServiceError> {
        let (mut pending, mut found) = (PendingSplitTraces::new(&self.ids), Vec::new());
        loop {
            let next =
                coordinator.next_whole_traces(snapshot, &mut pending, self.range, last, missing);
            let batch = match next.await? {
                ReadStep::Done(Some(batch)) => batch,
                ReadStep::Done(None) => return Ok(ReadStep::Done(found)),
                ReadStep::Moved => return Ok(ReadStep::Moved),
            };
            let extract = Arc::clone(&self.extract);
            let scan = move || {
                // The closure owns the reservations of the traces, too.
                let batch = &batch;
                batch.traces.iter().flat_map(|trace| extract(trace)).collect::<Vec<T>>()
            };
            found.extend(coordinator.compute(scan).await?);
        }
    }
}

impl QueryCoordinator {
    /// A sample of the messages that `consumers` received in a range of milliseconds since 1970.
    /// Sources that cannot be read only make it smaller.
    pub(crate) async fn sample_queue_waits(
        &self,
        tenants: &[TenantId],
        consumers: &ServiceSet,
        millis: Range<i64>,
    ) -> Result<QueueWaitSample, ServiceError> {
        let nanos = |millis: i64| u64::try_from(millis).unwrap_or(0).saturating_mul(1_000_000);
        let (start, end) = (nanos(millis.start), nanos(millis.end.min(self.now_millis() + 1)));
        let ids = self.find_linking_consumers(tenants, consumers, start..end).await?;
        let options = self.rollup_options();
        let messages_of = move |trace: &Trace| {
            let mut messages = linked_messages(trace, &options).unwrap_or_default();
            messages.truncate(MESSAGES_PER_TRACE);
            messages
        };
        let range = RequestRange { start: UnixNanos(start), end: UnixNanos(end) };
        let messages = self.scan_traces(tenants, ids, range, messages_of).await?;
        let producers = messages.iter().map(|message| message.producer_trace).collect();
        let waits_of = move |trace: &Trace| {
            let produced = messages.iter().filter(|message| message.producer_trace == trace.id);
            produced.filter_map(|message| Some((message.clone(), message.wait(trace)?))).collect()
        };
        let range =
            RequestRange { start: UnixNanos(start.saturating_sub(WAIT_NANOS_MAX)), ..range };
        let mut sample = QueueWaitSample::default();
        for (message, wait) in self.scan_traces(tenants, producers, range, waits_of).await? {
            let LinkedMessage { queue, consumer, consumed_at, .. } = message;
            let time = i64::try_from(consumed_at / 1_000_000).unwrap_or(i64::MAX);
            sample.add(queue, consumer, time, wait);
        }
        Ok(sample)
    }

    /// Traces from all over the range in which one of the consumers has a span with a link.
    async fn find_linking_consumers(
        &self,
        tenants: &[TenantId],
        consumers: &ServiceSet,
        Range { start, end }: Range<u64>,
    ) -> Result<Vec<TraceId>, ServiceError> {
        let mut query = "{ kind = consumer && link:traceID != nil".to_owned();
        if let ServiceSet::Named(names) = consumers {
            let is_named =
                |name| format!("resource.service.name = {}", Static::String(Arc::clone(name)));
            query +=
                &format!(" && ({})", names.iter().map(is_named).collect::<Vec<_>>().join(" || "));
        }
        query += " }";
        let length = end.saturating_sub(start);
        let slices = length.div_ceil(SLICE_NANOS_MIN).min(SLICES_MAX);
        let mut ids = Vec::new();
        for slice in 0..slices {
            let [start, end] = [slice, slice + 1].map(|at| UnixNanos(start + length / slices * at));
            let search = SearchRequest {
                query: query.clone(),
                range: Some(RequestRange { start, end }),
                limit: u32::try_from(TRACES / slices).unwrap_or(1),
                spans_per_spanset: 1,
                exemplars_only: true,
                ..SearchRequest::default()
            };
            let found = self.search(tenants, &search, &SearchProgress::default()).await?.value;
            ids.extend(
                found
                    .response
                    .traces
                    .iter()
                    .filter_map(|trace| TraceId::parse_padded(&trace.trace_id).ok()),
            );
        }
        Ok(ids)
    }

    /// What `extract` returns for each of some traces. Those that cannot be read are left out.
    pub(crate) async fn scan_traces<T: Send + 'static>(
        &self,
        tenants: &[TenantId],
        mut ids: Vec<TraceId>,
        range: RequestRange,
        extract: impl Fn(&Trace) -> Vec<T> + Send + Sync + 'static,
    ) -> Result<Vec<T>, ServiceError> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        ids.sort_unstable();
        ids.dedup();
        let scan = TraceScan { ids, range, extract: Arc::new(extract) };
        let (of_tenants, _missing) = self.run(tenants, &scan).await?;
        Ok(of_tenants.into_iter().flatten().collect())
    }
}
