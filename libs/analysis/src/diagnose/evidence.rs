//! Fetches a sample of whole traces for each cause, from which `clew_diagnose` draws its evidence.

use std::collections::BTreeSet;
use std::ops::Range;

use clew_coordinator::MissingSources;
use clew_coordinator::request::{RequestRange, SearchRequest};
use clew_diagnose::{
    Cause, CauseKind, Diagnosis, EvidenceSample, SpanObservation, add_evidence, candidate_query,
    observe, suspect_query,
};
use clew_model::{Trace, TraceId, UnixNanos};
use clew_rollup::{MINUTE_NANOS, Minute, Rollup};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use futures::FutureExt;
use futures::future::try_join_all;
use futures::stream::{self, StreamExt};

use super::request::DiagnoseRequest;
use crate::reader::TenantReader;

/// A time range is searched in this many slices, because a search finds the newest traces.
const SLICES: u32 = 4;

/// Maximum number of traces from the minutes of a cause, from the baseline, and of suspects.
const TRACES_NOW: u32 = 300;
const TRACES_BASELINE: u32 = 200;
const TRACES_SUSPECT: u32 = 80;

/// Once the traces of a slice have this many spans, no more of them are read.
const SLICE_SPANS_ENOUGH: u64 = 6_000;

/// Larger traces are left out.
const TRACE_SPANS_MAX: u64 = 20_000;

/// The sample of the baseline comes from this many of its last minutes with data.
const BASELINE_MINUTES: usize = 30;

/// Number of causes whose samples are read concurrently.
const CAUSES_AT_ONCE: usize = 3;

/// Reads spans to find evidence for the causes.
pub(super) struct EvidenceCollector<'a> {
    pub(super) reader: TenantReader<'a>,
    pub(super) rollup: &'a Rollup,
    pub(super) request: &'a DiagnoseRequest,
}

/// The traces that one cause reads from one period.
struct PeriodSampler<'a> {
    collector: &'a EvidenceCollector<'a>,
    cause: &'a Cause,
    range: RequestRange,
    read: BTreeSet<TraceId>,
    reservations: Vec<MemoryReservation>,
    missing: MissingSources,
}

impl EvidenceCollector<'_> {
    /// Adds evidence to every cause. If its spans cannot be read, a cause stays as it is.
    pub(super) async fn add_to(&self, diagnosis: &mut Diagnosis, missing: &mut MissingSources) {
        let reads = Vec::from_iter(diagnosis.causes.iter().map(|of| self.explain(of).boxed()));
        let results: Vec<_> = stream::iter(reads).buffered(CAUSES_AT_ONCE).collect().await;
        for (cause, result) in diagnosis.causes.iter_mut().zip(results) {
            match result {
                Ok((with_evidence, unread)) => {
                    *cause = with_evidence;
                    missing.merge(unread);
                }
                Err(error) => {
                    let source = format!("the evidence about {}", cause.service);
                    missing.add("evidence", source, error.message);
                }
            }
        }
    }

    /// If the operation of a cause does not show whether the service computes or waits for a
    /// connection, its other operations may.
    async fn explain(&self, cause: &Cause) -> Result<(Cause, MissingSources), ServiceError> {
        let (narrow, mut missing) = self.collect(cause).await?;
        if narrow.kind != CauseKind::OwnTime || narrow.callee.is_empty() {
            return Ok((narrow, missing));
        }
        let (wide, unread) = self.collect(&Cause { operation: "".into(), ..cause.clone() }).await?;
        missing.merge(unread);
        match wide.kind {
            CauseKind::Wait => Ok((Cause { operation: narrow.operation, ..wide }, missing)),
            _ => Ok((narrow, missing)),
        }
    }

    async fn collect(&self, cause: &Cause) -> Result<(Cause, MissingSources), ServiceError> {
        let sampler = |minutes: Range<Minute>| PeriodSampler {
            collector: self,
            cause,
            range: time_range(minutes.start, minutes.end),
            read: BTreeSet::new(),
            reservations: Vec::new(),
            missing: MissingSources::default(),
        };
        let mut now = sampler(cause.minutes.clone());
        let mut before = sampler(self.baseline_minutes(&cause.minutes));
        for range in [now.range, before.range] {
            let coverage = self.reader.span_coverage(range, &mut now.missing);
            coverage.await?.report(&mut now.missing);
        }
        let (query, mut sample) = (candidate_query(cause), EvidenceSample::default());
        (sample.now, sample.baseline) = futures::try_join!(
            now.read(Some(&query), TRACES_NOW).boxed(),
            before.read(Some(&query), TRACES_BASELINE).boxed()
        )?;
        let mut result = cause.clone();
        let plan = move || {
            let query = suspect_query(&result, &sample);
            (sample.needs_suspects(&result), query, result, sample)
        };
        let (needs, query);
        (needs, query, result, sample) = self.reader.compute(plan).await?;
        (sample.suspects, sample.baseline_suspects) = futures::try_join!(
            now.read(query.as_deref().filter(|_| needs.0), TRACES_SUSPECT).boxed(),
            before.read(query.as_deref().filter(|_| needs.1), TRACES_SUSPECT).boxed()
        )?;
        now.missing.merge(before.missing);
        let reservations = (now.reservations, before.reservations);
        let analyse = move || {
            add_evidence(&mut result, &sample);
            drop(reservations);
            result
        };
        Ok((self.reader.compute(analyse).await?, now.missing))
    }

    /// The last minutes of the baseline that have data.
    fn baseline_minutes(&self, fault: &Range<Minute>) -> Range<Minute> {
        let is_baseline = |minute: &Minute| match &self.request.baseline {
            Some(baseline) if baseline.start >= fault.start => {
                baseline.contains(minute) && *minute >= fault.end
            }
            Some(baseline) => baseline.contains(minute) && *minute < fault.start,
            None => *minute < fault.start,
        };
        let minutes = self.rollup.minutes().map(|(minute, _)| minute);
        let mut minutes = Vec::from_iter(minutes.filter(is_baseline));
        // The fault may have begun shortly before the first minute in which it shows.
        if minutes.len() > 2 {
            minutes.pop_if(|last| *last + 1 == fault.start);
        }
        let recent = &minutes[minutes.len().saturating_sub(BASELINE_MINUTES)..];
        recent.first().zip(recent.last()).map_or(0..0, |(first, last)| *first..last + 1)
    }
}

impl PeriodSampler<'_> {
    /// Observes up to `limit` traces that match a query, except those that were read before.
    async fn read(
        &mut self,
        query: Option<&str>,
        limit: u32,
    ) -> Result<Vec<SpanObservation>, ServiceError> {
        let reader = self.collector.reader;
        let Some(query) = query.filter(|_| self.range.start < self.range.end) else {
            return Ok(Vec::new());
        };
        let search = |range| async move {
            let request = SearchRequest {
                query: query.to_owned(),
                range: Some(range),
                limit: limit / SLICES,
                spans_per_spanset: 1,
                exemplars_only: true,
                ..SearchRequest::default()
            };
            reader.search(&request).await
        };
        let searches = Vec::from_iter(slices(self.range, reader.now()).map(search));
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
        let observations = reader.scan_traces(ids, self.range, measure).await?;
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(observations.iter().map(SpanObservation::memory_bytes).sum()).await?;
        self.reservations.push(reservation);
        Ok(observations)
    }
}

/// Divides a range evenly, up to the present. The last slice has the rest.
fn slices(range: RequestRange, now: UnixNanos) -> impl Iterator<Item = RequestRange> {
    let end = if now > range.start { now.min(range.end) } else { range.end };
    let (count, start) = (u64::from(SLICES), range.start.0);
    let length = (end.0 - start) / count;
    (0..count).map(move |at| RequestRange {
        start: UnixNanos(start + at * length),
        end: if at + 1 == count { range.end } else { UnixNanos(start + (at + 1) * length) },
    })
}

/// The time range from the start of minute `from` to the start of minute `to`.
pub(super) fn time_range(from: Minute, to: Minute) -> RequestRange {
    let nanos = |minute: Minute| u64::from(minute) * MINUTE_NANOS;
    RequestRange { start: UnixNanos(nanos(from) + 1), end: UnixNanos(nanos(to)) }
}
