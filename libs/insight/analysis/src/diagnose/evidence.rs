//! Fetches a sample of whole traces for each cause, from which `clew_diagnose` draws its evidence.

mod figures;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use clew_coordinator::request::SearchRequest;
use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::{
    Cause, CauseKind, EvidenceSample, SpanObservation, add_evidence, candidate_query, observe,
    suspect_query,
};
use clew_model::{TimeRange, Trace, TraceId, UnixNanos};
use clew_rollup::Minute;
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use futures::FutureExt;
use futures::future::{join_all, try_join_all};

use self::figures::count_figures;
use super::OUT_OF_TIME;
use super::queues::QueueSample;
use crate::minutes::time_range;
use crate::reader::TenantReader;
use crate::requests::trace_search;

/// How many traces the evidence of a cause is drawn from at most.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EvidenceSampleSize {
    /// A time range is searched in this many slices, because a search finds the newest traces.
    slices: u32,
    /// From the minutes of the cause, from the baseline, and of the suspects in each.
    now: u32,
    baseline: u32,
    suspects: u32,
}

impl EvidenceSampleSize {
    pub(super) const FULL: Self = Self { slices: 4, now: 256, baseline: 200, suspects: 80 };

    /// Enough to tell what happened, but not to prove a weak link to an attribute.
    pub(super) const QUICK: Self = Self { slices: 2, now: 48, baseline: 48, suspects: 32 };
}

/// Once the traces of a slice have this many spans, no more of them are read.
const SLICE_SPANS_ENOUGH: u64 = 6_000;

/// Larger traces are left out.
const TRACE_SPANS_MAX: u64 = 20_000;

/// The traces that one cause reads from one period.
struct PeriodSampler<'a> {
    reader: TenantReader<'a>,
    cause: &'a Cause,
    range: TimeRange,
    slices: u32,
    read: BTreeSet<TraceId>,
    reservations: Vec<MemoryReservation>,
    missing: MissingSources,
}

/// The causes with their evidence. If its spans cannot be read, a cause stays as it is.
pub(super) async fn explain_all(
    reader: TenantReader<'_>,
    causes: &[Cause],
    queues: &QueueSample,
    size: EvidenceSampleSize,
    deadline: Duration,
) -> PartialResult<Vec<Cause>> {
    let reads = Vec::from_iter(
        causes
            .iter()
            .map(|cause| reader.until(deadline, explain(reader, cause, queues, size).boxed())),
    );
    let (mut value, mut missing) = (Vec::new(), MissingSources::default());
    for (cause, result) in causes.iter().zip(join_all(reads).await) {
        match result.map_or(Err(OUT_OF_TIME.to_owned()), |read| read.map_err(|of| of.message)) {
            Ok((explained, unread)) => {
                value.push(explained);
                missing.merge(unread);
            }
            Err(why) => {
                value.push(cause.clone());
                missing.add("evidence", format!("the evidence about {}", cause.service), why);
            }
        }
    }
    let deadline = deadline.min(reader.monotonic() + reader.timeout() / 10);
    let counts =
        Vec::from_iter(value.into_iter().map(|of| count(reader, of, size, deadline).boxed()));
    PartialResult { value: join_all(counts).await, missing }
}

/// If its spans cannot be counted in time, a cause keeps the figures of whole minutes.
pub(super) async fn count(
    reader: TenantReader<'_>,
    cause: Cause,
    size: EvidenceSampleSize,
    deadline: Duration,
) -> Cause {
    // Only the counts of failures change what is said.
    if size == EvidenceSampleSize::QUICK && cause.kind != CauseKind::Error {
        return cause;
    }
    let counted = reader.until(deadline, count_figures(reader, cause.clone()).boxed()).await;
    counted.and_then(Result::ok).unwrap_or(cause)
}

async fn explain(
    reader: TenantReader<'_>,
    cause: &Cause,
    queues: &QueueSample,
    size: EvidenceSampleSize,
) -> Result<(Cause, MissingSources), ServiceError> {
    let (mut cause, mut missing) = (cause.clone(), MissingSources::default());
    if let Some(edge) = queues.edge_of(&cause) {
        queues.describe(reader, &mut cause, edge, &mut missing).boxed().await?;
        // The trace of such a consumer does not have its lag.
        if queues.edges[edge].is_linked {
            return Ok((cause, missing));
        }
    }
    let narrow = collect(reader, &cause, size, &mut missing).await?;
    if narrow.kind != CauseKind::OwnTime || narrow.callee.is_empty() {
        return Ok((narrow, missing));
    }
    // The other operations may show whether the service computes, or waits for a connection.
    let operation = std::mem::take(&mut cause.operation);
    let mut wide = collect(reader, &cause, size, &mut missing).await?;
    wide.operation = operation;
    Ok((if wide.kind == CauseKind::Wait { wide } else { narrow }, missing))
}

async fn collect(
    reader: TenantReader<'_>,
    cause: &Cause,
    size: EvidenceSampleSize,
    missing: &mut MissingSources,
) -> Result<Cause, ServiceError> {
    let sampler = |minutes: &Range<Minute>| PeriodSampler {
        reader,
        cause,
        range: time_range(minutes),
        slices: size.slices,
        read: BTreeSet::new(),
        reservations: Vec::new(),
        missing: MissingSources::default(),
    };
    let (mut now, mut before) = (sampler(&cause.minutes), sampler(&cause.normal_minutes));
    let (query, mut sample) = (candidate_query(cause), EvidenceSample::default());
    (sample.now, sample.baseline) = futures::try_join!(
        now.read(Some(&query), size.now).boxed(),
        before.read(Some(&query), size.baseline).boxed()
    )?;
    let mut result = cause.clone();
    let plan = move || {
        let query = suspect_query(&result, &sample);
        (sample.needs_suspects(&result), query, result, sample)
    };
    let (needs, query);
    (needs, query, result, sample) = reader.compute(plan).await?;
    (sample.suspects, sample.baseline_suspects) = futures::try_join!(
        now.read(query.as_deref().filter(|_| needs.0), size.suspects).boxed(),
        before.read(query.as_deref().filter(|_| needs.1), size.suspects).boxed()
    )?;
    // By now, the footers of these blocks are cached.
    for (range, unread) in [(now.range, now.missing), (before.range, before.missing)] {
        missing.merge(unread);
        reader.span_coverage(range, missing).await?.report(missing);
    }
    let reservations = (now.reservations, before.reservations);
    let analyse = move || {
        add_evidence(&mut result, &sample);
        drop(reservations);
        result
    };
    reader.compute(analyse).await
}

impl PeriodSampler<'_> {
    /// Observes up to `limit` traces that match a query, except those that were read before.
    async fn read(
        &mut self,
        query: Option<&str>,
        limit: u32,
    ) -> Result<Vec<SpanObservation>, ServiceError> {
        let (reader, count) = (self.reader, self.slices);
        let Some(query) = query.filter(|_| self.range.start < self.range.end) else {
            return Ok(Vec::new());
        };
        let search = |range| async move {
            let request = trace_search(query, range, limit / count);
            reader.search(&SearchRequest { exemplars_only: true, ..request }).await
        };
        let searches = Vec::from_iter(slices(self.range, count, reader.now()).map(search));
        let mut ids = Vec::new();
        for found in try_join_all(searches).await? {
            self.missing.merge(found.missing);
            let mut spans = 0;
            for trace in &found.value.response.traces {
                let size: u64 =
                    trace.service_stats.iter().map(|of| u64::from(of.stats.span_count)).sum();
                if let Ok(id) = TraceId::parse_padded(&trace.trace_id)
                    && spans < SLICE_SPANS_ENOUGH
                    && size <= TRACE_SPANS_MAX
                    && self.read.insert(id)
                {
                    spans += size;
                    ids.push(id);
                }
            }
        }
        let (cause, options) = (self.cause.clone(), reader.rollup_options());
        let starts = self.range.start.0..self.range.end.0.saturating_add(1);
        let measure = move |trace: &Trace| observe(&cause, trace, &starts, &options);
        let observations = match self.cause.kind {
            CauseKind::Error => {
                reader.scan_traces_with_logs(ids, self.range, measure).boxed().await?
            }
            _ => reader.scan_traces(ids, self.range, measure).boxed().await?,
        };
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(observations.iter().map(SpanObservation::memory_bytes).sum()).await?;
        self.reservations.push(reservation);
        Ok(observations)
    }
}

/// Divides a range evenly, up to the present. The last slice has the rest.
fn slices(range: TimeRange, count: u32, now: UnixNanos) -> impl Iterator<Item = TimeRange> {
    let end = if now > range.start { now.min(range.end) } else { range.end };
    let (count, start) = (u64::from(count), range.start.0);
    let length = (end.0 - start) / count;
    (0..count).map(move |at| TimeRange {
        start: UnixNanos(start + at * length),
        end: if at + 1 == count { range.end } else { UnixNanos(start + (at + 1) * length) },
    })
}
