//! Looks up a trace by ID: all of its fragments, wherever they are stored and however far apart in
//! time.

use async_trait::async_trait;
use clew_engine::{QueryError, SampleWeightSource, SpanPruner};
use clew_model::logs::{
    DROPPED_COUNT_MAX, TraceLogCap, cap_records, may_have_lost_records, placeholder_trace,
};
use clew_model::{TenantId, TimeRange, Trace, TraceId};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::MemoryReservation;
use futures::future::BoxFuture;

use crate::coordinator::QueryCoordinator;
use crate::error::{ReadError, ReadResult, unless_restarted};
use crate::fanout::leaf_query::{FetchDetail, FetchLeafQuery};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::{MissingSources, PartialResult};
use crate::run::SnapshotRead;
use crate::snapshot::selection::ShardSelection;
use crate::split::fetch::{FetchedFragments, exceeds_fetch_limit};

const GAP_NOTICE: &str = "early log records may have been dropped: before its first span ended, the \
    trace logged nothing for about trace_horizon";

/// The result of a look-up.
#[derive(Debug, Default)]
pub struct TraceLookupResult {
    /// `None` if no source has any of its spans.
    pub trace: Option<Trace>,
    /// The number of traces that it stands for, if others were dropped by sampling.
    pub weight: u64,
    /// Whether the trace is too large, so that `trace` only has some of its spans.
    pub too_large: bool,
    /// Size of the spans that were read.
    pub inspected_bytes: u64,
    /// Number of spans that a filter removed.
    pub left_out: usize,
    /// Number of log records that were dropped because the trace has too many.
    pub dropped_logs: u64,
    /// Tells the reader if log records are missing.
    pub logs_notice: Option<String>,
    /// The memory reserved for the trace.
    pub reservations: Vec<MemoryReservation>,
}

/// A look-up by ID.
struct TraceLookup<'a> {
    coordinator: &'a QueryCoordinator,
    id: TraceId,
}

#[async_trait]
impl SnapshotRead for TraceLookup<'_> {
    /// The spans and the log records.
    type Value = (FetchedFragments, FetchedFragments);

    fn shards(&self) -> ShardSelection<'_> {
        ShardSelection::Trace(self.id)
    }

    async fn read(
        &self,
        scope: QueryScope<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<Self::Value> {
        let snapshot = scope.snapshot;
        snapshot.report_known_missing(scope.range, missing);
        let (logs, mut logs_missing) = (snapshot.logs(), MissingSources::default());
        // The range may only touch a span, whose records are earlier or later.
        let of_logs = scope.with_snapshot(&logs).with_range(scope.range_with_horizon());
        let (spans, records) =
            futures::join!(self.fetch(scope, missing), self.fetch(of_logs, &mut logs_missing));
        let mut found = (spans?, records?);
        if let Some(range) = extend_to_spans(of_logs.range, &found.0.traces) {
            found.1 = Box::pin(self.fetch(of_logs.with_range(range), &mut logs_missing)).await?;
        }
        missing.merge(logs_missing);
        Box::pin(self.coordinator.add_trace_copies(snapshot, self.id, &mut found, missing)).await?;
        Ok(found)
    }
}

/// A range that also covers the spans, if some of them reach beyond `range`.
fn extend_to_spans(range: TimeRange, fragments: &[Trace]) -> Option<TimeRange> {
    if range == TimeRange::ALL {
        return None;
    }
    let summaries = fragments.iter().map(Trace::summary);
    let extended = summaries.fold(range, |range, summary| {
        range.covering(TimeRange { start: summary.start, end: summary.end })
    });
    (extended != range).then_some(extended)
}

/// Whether a trace can only have spans outside of `range`. Heads return their fragments for any range,
/// so a fragment alone does not show that the range was right.
fn is_elsewhere(fragments: &FetchedFragments, range: TimeRange) -> bool {
    let mut summaries = fragments.traces.iter().map(Trace::summary);
    range != TimeRange::ALL
        && !fragments.too_large
        && !summaries.any(|summary| range.overlaps(summary.start, summary.end))
}

impl TraceLookup<'_> {
    async fn fetch(
        &self,
        scope: QueryScope<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<FetchedFragments> {
        let blocks = scope.snapshot.blocks_for_trace(scope.range, self.id);
        if blocks.is_empty() && scope.snapshot.cuts.is_empty() {
            return Ok(FetchedFragments::default());
        }
        let fetch = FetchLeafQuery { ids: &[self.id], detail: FetchDetail::Spans };
        let blocks = Box::pin(scope.blocks_with_traces(&blocks, fetch.ids)).await;
        let mut heads_missing = MissingSources::default();
        let (heads, block_fragments) = futures::join!(
            scope.fragments_from_heads(fetch, &mut heads_missing),
            scope.fragments_from_blocks(&blocks, fetch, missing),
        );
        missing.merge(heads_missing);
        let heads = unless_restarted(heads).transpose().ok_or(ReadError::Restart)?;
        let mut fragments = or_too_large(heads)?;
        fragments.add(or_too_large(block_fragments)?);
        Ok(fragments)
    }
}

impl QueryCoordinator {
    /// The fragments of a trace and of its log records, as they are stored.
    pub(crate) async fn trace_fragments(
        &self,
        tenants: &[TenantId],
        id: TraceId,
        range: TimeRange,
    ) -> Result<PartialResult<(FetchedFragments, FetchedFragments)>, ServiceError> {
        let (found, missing) =
            self.run(tenants, range, &TraceLookup { coordinator: self, id }).await?;
        let mut fragments = FetchedFragments::default();
        let mut logs = FetchedFragments::default();
        for (spans, records) in found {
            fragments.add(spans);
            logs.add(records);
        }
        Ok(PartialResult { value: (fragments, logs), missing })
    }

    /// Looks up a trace of `tenants`. If `prune` is set, only some of its spans are kept. Blocks outside of
    /// `range` are only searched if it has no span of the trace.
    ///
    /// # Errors
    /// [`ServiceError`] if nothing can be read.
    pub fn trace<'a>(
        &'a self,
        tenants: &'a [TenantId],
        id: TraceId,
        range: Option<TimeRange>,
        prune: Option<SpanPruner>,
    ) -> BoxFuture<'a, Result<PartialResult<TraceLookupResult>, ServiceError>> {
        Box::pin(async move {
            let range = range.unwrap_or(TimeRange::ALL);
            let mut found = self.trace_fragments(tenants, id, range).await?;
            if is_elsewhere(&found.value.0, range) {
                drop(found);
                found = self.trace_fragments(tenants, id, TimeRange::ALL).await?;
            }
            let PartialResult { value: (fragments, logs), missing } = found;
            let (cap, horizon) = (self.context.config.log_cap, self.context.config.trace_horizon.0);
            let limit = self.context.config.query.trace_bytes_max.0;
            let weight_source =
                SampleWeightSource::with_attribute(&self.context.config.query.weight_attribute);
            let inspected_bytes = fragments.inspected.bytes.saturating_add(logs.inspected.bytes);
            let finish = move || {
                let mut trace = Trace::merge_marking_conflicts(
                    fragments.traces.into_iter().filter(|t| t.id == id),
                )
                .filter(|trace| !trace.spans.is_empty());
                let carriers = Trace::merge(logs.traces.into_iter().filter(|t| t.id == id));
                let has_gap =
                    trace.as_ref().zip(carriers.as_ref()).is_some_and(|(trace, carriers)| {
                        may_have_lost_records(trace, carriers, horizon)
                    });
                if trace.is_none() && !fragments.too_large {
                    trace = carriers.as_ref().and_then(placeholder_trace);
                }
                let (dropped_logs, log_bytes) = trace
                    .as_mut()
                    .zip(carriers)
                    .map_or((0, 0), |(to, logs)| attach(to, logs, cap, limit));
                let (mut too_large, mut left_out) = (fragments.too_large, 0);
                let mut weight = fragments.weights.get(&id).copied().unwrap_or(1);
                if let Some(trace) = &mut trace {
                    weight = weight.saturating_mul(weight_source.weight_from_spans(trace));
                    trace.unshare_span_ids();
                    if let Some(prune) = prune {
                        left_out = prune.apply(trace)?;
                    }
                    too_large |=
                        limit > 0 && truncate_trace(trace, limit.saturating_add(log_bytes));
                }
                let mut reservations = fragments.reservations;
                reservations.extend(logs.reservations);
                Ok::<_, QueryError>(TraceLookupResult {
                    trace,
                    weight,
                    too_large,
                    inspected_bytes,
                    left_out,
                    dropped_logs,
                    logs_notice: logs_notice(dropped_logs, logs.too_large, cap)
                        .or_else(|| has_gap.then(|| GAP_NOTICE.to_owned())),
                    reservations,
                })
            };
            let value = self.context.compute(finish).await??;
            Ok(PartialResult { value, missing })
        })
    }
}

/// Attaches records of up to `bytes_max` bytes (0 for any). Returns the number of the others, and
/// by how much the spans have grown, which must not count against them.
fn attach(trace: &mut Trace, mut carriers: Trace, cap: TraceLogCap, bytes_max: u64) -> (u64, u64) {
    let size = |trace: &Trace| trace.spans.iter().map(|span| span.bytes.len() as u64).sum::<u64>();
    let bytes_max = usize::try_from(bytes_max).ok().filter(|max| *max > 0).unwrap_or(usize::MAX);
    cap_records(&mut carriers, cap.0 as usize, bytes_max);
    let before = size(trace);
    let dropped = trace.attach_logs(&carriers, usize::MAX).dropped;
    (dropped, size(trace).saturating_sub(before))
}

fn logs_notice(dropped: u64, too_large: bool, TraceLogCap(cap): TraceLogCap) -> Option<String> {
    let count = match dropped {
        _ if too_large => "some log records were".to_owned(),
        0 => return None,
        1 => "1 log record was".to_owned(),
        _ if dropped >= u64::from(DROPPED_COUNT_MAX) => {
            format!("at least {dropped} log records were")
        }
        _ => format!("{dropped} log records were"),
    };
    Some(format!(
        "{count} dropped: a trace keeps up to {cap} (trace_logs_max), within its size limit, and \
         those without the flag `sampled` wait for their span no longer than trace_horizon"
    ))
}

/// A trace that is too large for a response is not an error. The response tells the client.
fn or_too_large(
    fetched: Result<FetchedFragments, ServiceError>,
) -> Result<FetchedFragments, ServiceError> {
    match fetched {
        Err(error) if exceeds_fetch_limit(&error) => {
            Ok(FetchedFragments { too_large: true, ..FetchedFragments::default() })
        }
        other => other,
    }
}

/// Removes spans from the end until at most `limit` bytes are left. Returns whether any were
/// removed.
fn truncate_trace(trace: &mut Trace, limit: u64) -> bool {
    let mut bytes = 0u64;
    let fitting = trace.spans.iter().take_while(|span| {
        bytes = bytes.saturating_add(span.bytes.len() as u64);
        bytes <= limit
    });
    let fitting = fitting.count();
    let too_large = fitting < trace.spans.len();
    trace.spans.truncate(fitting);
    too_large
}
