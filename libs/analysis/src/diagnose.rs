//! Finds out why requests are slow, or fail. Rollups show what changed. Spans are only read as
//! evidence.

mod evidence;
mod exceptions;
mod queues;
mod request;
mod sample;

use std::ops::Range;

use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::{
    Diagnosis, DiagnosisQuery, RollupCoverage, Symptom, diagnose_with_suspects, rollup_selection,
};
use clew_rollup::{Minute, Rollup, SeriesFamily, to_minute};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::MemoryReservation;

use self::evidence::{EvidenceCollector, time_range};
use self::exceptions::confirm_suspects;
use self::queues::QueueInspector;
pub use self::request::DiagnoseRequest;
use self::sample::TraceSampler;
use crate::changes::add_releases;
use crate::reader::TenantReader;

/// By default, the baseline has about this many requests.
const BASELINE_REQUESTS: u64 = 50_000;

/// Minimum and maximum length of the default baseline, in minutes.
const BASELINE_MINUTES: (u32, u32) = (20, 60);

/// Longer baselines in minutes, which are tried in turn if there are very few requests.
const LONG_BASELINES: [u32; 2] = [6 * 60, 24 * 60];

/// The baseline is not extended once it has this many requests.
const BASELINE_REQUESTS_MIN: u64 = 300;

pub async fn run_diagnosis(
    reader: TenantReader<'_>,
    request: &DiagnoseRequest,
) -> Result<PartialResult<Diagnosis>, ServiceError> {
    let mut missing = MissingSources::default();
    let sampler = |query| TraceSampler::new(reader, query, all_minutes(request));
    let mut rollups =
        DiagnosisReader { reader, request, sampler: request.query.as_deref().map(sampler) };
    let mut reservations = Vec::new();
    let rollup = rollups.read_window_and_baseline(&mut reservations, &mut missing).await?;
    let query = DiagnosisQuery {
        window: request.window.clone(),
        baseline: request.baseline.clone(),
        about: request.about,
        quantile: request.quantile,
        service: request.service.clone(),
    };
    let families =
        [SeriesFamily::Calls, SeriesFamily::Requests, SeriesFamily::OwnTimes, SeriesFamily::Gaps];
    if families.into_iter().any(|family| rollup.unattributed(family) > 0) {
        missing.add(
            "overflow",
            "the rarest services".to_owned(),
            "there are more services or edges than rollups keep",
        );
    }
    let coverage = match request.query {
        Some(_) => RollupCoverage::Sample,
        None => RollupCoverage::AllUntil(to_minute(reader.now().0)),
    };
    let compare = move || {
        // The window and the baseline must agree on the names in which IDs are replaced.
        let mut rollup = rollup;
        rollup.limit_cardinality();
        // A drop in traffic may follow from any other symptom.
        let about = query.about.filter(|about| *about != Symptom::Traffic);
        let found = diagnose_with_suspects(&rollup, &DiagnosisQuery { about, ..query.clone() });
        (rollup, query, found)
    };
    let (rollup, query, (mut diagnosis, suspects)) = reader.compute(compare).await?;
    // The spans of a filter's sample, or of a distant baseline, are not those of one time range.
    if request.query.is_none() && request.baseline.is_none() {
        Box::pin(confirm_suspects(reader, &suspects, &mut diagnosis, &mut missing)).await?;
    }
    let complete = move || {
        let queues = diagnosis.complete(&rollup, &query, coverage);
        (rollup, query, diagnosis, queues)
    };
    let (rollup, query, mut diagnosis, queues) = reader.compute(complete).await?;
    let inspector = QueueInspector { reader, query: &query };
    diagnosis.add_queue_causes(Box::pin(inspector.find_causes(queues, &mut missing)).await?);
    EvidenceCollector { reader, rollup: &rollup, request }
        .add_to(&mut diagnosis, &mut missing)
        .await;
    let (causes, end) = (&mut diagnosis.causes, request.window.end);
    Box::pin(add_releases(reader, causes, end, &mut missing)).await?;
    Ok(PartialResult { value: diagnosis, missing })
}

/// Reads rollups. The memory that they need is reserved in `reservations`.
struct DiagnosisReader<'a> {
    reader: TenantReader<'a>,
    request: &'a DiagnoseRequest,
    /// Replaces the stored rollups if the request has a filter.
    sampler: Option<TraceSampler<'a>>,
}

impl DiagnosisReader<'_> {
    /// Reads the rollups of the incident and of the baseline.
    async fn read_window_and_baseline(
        &mut self,
        reservations: &mut Vec<MemoryReservation>,
        missing: &mut MissingSources,
    ) -> Result<Rollup, ServiceError> {
        let window = &self.request.window;
        let mut rollup = self.read_minutes(window.clone(), reservations, missing).await?;
        if let Some(baseline) = &self.request.baseline {
            rollup.merge(self.read_minutes(baseline.clone(), reservations, missing).await?);
            return Ok(rollup);
        }
        let (mut read_from, mut requests) = (window.start, 0);
        for minutes in std::iter::once(baseline_minutes(&rollup)).chain(LONG_BASELINES) {
            let from = window.start.saturating_sub(minutes);
            let earlier = self.read_minutes(from..read_from, reservations, missing).await?;
            requests += earlier.count(SeriesFamily::Requests);
            rollup.merge(earlier);
            read_from = from;
            if requests >= BASELINE_REQUESTS_MIN {
                break;
            }
        }
        Ok(rollup)
    }

    async fn read_minutes(
        &mut self,
        minutes: Range<Minute>,
        reservations: &mut Vec<MemoryReservation>,
        missing: &mut MissingSources,
    ) -> Result<Rollup, ServiceError> {
        let DiagnosisReader { reader, request, sampler } = self;
        if let Some(sampler) = sampler {
            let range = time_range(minutes.start, minutes.end);
            reader.span_coverage(range, missing).await?.report(missing);
            return sampler.sample(minutes, missing).await;
        }
        let selection = rollup_selection(minutes, request.service.is_some());
        let response = reader.rollups(&selection).await?;
        missing.merge(response.missing);
        reservations.push(response.value.reservation);
        Ok(response.value.rollup)
    }
}

/// A range that covers the window and every baseline that may be read.
fn all_minutes(request: &DiagnoseRequest) -> Range<Minute> {
    let Range { start, end } = request.window;
    match &request.baseline {
        Some(baseline) => start.min(baseline.start)..end.max(baseline.end),
        None => start.saturating_sub(LONG_BASELINES[1])..end,
    }
}

/// The length of the baseline in minutes, assuming the same request rate as in the window.
fn baseline_minutes(window: &Rollup) -> u32 {
    let per_minute = window.count(SeriesFamily::Requests) / window.indexed().count().max(1) as u64;
    let minutes = u32::try_from(BASELINE_REQUESTS / per_minute.max(1)).unwrap_or(u32::MAX);
    minutes.clamp(BASELINE_MINUTES.0, BASELINE_MINUTES.1)
}
