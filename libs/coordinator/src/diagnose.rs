//! Finds out why requests are slow, or fail. Rollups show what changed. Spans are only read as
//! evidence.

mod evidence;
mod filters;
mod sample;

use std::ops::Range;

use crate::QueryCoordinator;
use clew_diagnose::{Diagnosis, DiagnosisQuery, Symptom, diagnose, rollup_selection};
use clew_model::TenantId;
use clew_rollup::{Minute, Rollup, SeriesFamily};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::MemoryReservation;

use self::evidence::EvidenceCollector;
use self::sample::TraceSampler;
use crate::{MissingSources, PartialResult};

/// By default, requests are compared with this many earlier ones.
const BASELINE_REQUESTS: u64 = 50_000;

/// The fewest and the most minutes that are read for them.
const BASELINE_MINUTES: (u32, u32) = (20, 60);

/// Minutes that are read if there are very few requests.
const LONG_BASELINES: [u32; 2] = [6 * 60, 24 * 60];

/// This many earlier requests are enough.
const REQUESTS_WANTED: u64 = 300;

#[derive(Debug, Clone, PartialEq)]
pub struct DiagnoseRequest {
    /// The minutes of the fault.
    pub window: Range<Minute>,
    /// The minutes to compare with, if the caller chose them.
    pub baseline: Option<Range<Minute>>,
    /// What to explain. By default, whatever got worse.
    pub about: Option<Symptom>,
    pub quantile: f64,
    /// If set, only calls of this service count.
    pub service: Option<String>,
    /// If set, only requests with spans that match this TraceQL filter count.
    pub query: Option<String>,
}

/// A diagnosis with traces that illustrate the first cause.
#[derive(Debug, Clone)]
pub struct IllustratedDiagnosis {
    pub diagnosis: Diagnosis,
    /// Traces with the first cause.
    pub slow_traces: Vec<String>,
    /// Traces without it.
    pub normal_traces: Vec<String>,
}

pub async fn run_diagnosis(
    coordinator: &QueryCoordinator,
    tenants: &[TenantId],
    ask: &DiagnoseRequest,
) -> Result<PartialResult<IllustratedDiagnosis>, ServiceError> {
    let mut missing = MissingSources::default();
    let sampler = |query| TraceSampler::new(coordinator, tenants, query, all_minutes(ask));
    let mut reading =
        DiagnosisReader { coordinator, tenants, ask, sampler: ask.query.as_deref().map(sampler) };
    let mut reservations = Vec::new();
    let rollup = reading.all(&mut reservations, &mut missing).await?;
    let question = DiagnosisQuery {
        window: ask.window.clone(),
        baseline: ask.baseline.clone(),
        about: ask.about,
        quantile: ask.quantile,
        service: ask.service.clone(),
    };
    let compare = move || {
        let diagnosis = diagnose(&rollup, &question);
        (rollup, diagnosis)
    };
    let (rollup, diagnosis) = coordinator.compute(compare).await?;
    let mut shown =
        IllustratedDiagnosis { diagnosis, slow_traces: Vec::new(), normal_traces: Vec::new() };
    EvidenceCollector { coordinator, tenants, rollup: &rollup, ask }
        .add_to(&mut shown, &mut missing)
        .await?;
    Ok(PartialResult { value: shown, missing })
}

/// Reads rollups. The memory that they need is reserved in `reservations`.
struct DiagnosisReader<'a> {
    coordinator: &'a QueryCoordinator,
    tenants: &'a [TenantId],
    ask: &'a DiagnoseRequest,
    /// Replaces the stored rollups if the request has a filter.
    sampler: Option<TraceSampler<'a>>,
}

impl DiagnosisReader<'_> {
    /// The minutes of the fault, and those to compare with.
    async fn all(
        &mut self,
        reservations: &mut Vec<MemoryReservation>,
        missing: &mut MissingSources,
    ) -> Result<Rollup, ServiceError> {
        let window = &self.ask.window;
        let mut rollup = self.minutes(window.clone(), reservations, missing).await?;
        if let Some(baseline) = &self.ask.baseline {
            rollup.merge(self.minutes(baseline.clone(), reservations, missing).await?);
            return Ok(rollup);
        }
        let (mut known, mut requests) = (window.start, 0);
        for minutes in std::iter::once(baseline_minutes(&rollup)).chain(LONG_BASELINES) {
            let from = window.start.saturating_sub(minutes);
            let earlier = self.minutes(from..known, reservations, missing).await?;
            requests += earlier.count(SeriesFamily::Requests);
            rollup.merge(earlier);
            known = from;
            if requests >= REQUESTS_WANTED {
                break;
            }
        }
        Ok(rollup)
    }

    async fn minutes(
        &mut self,
        minutes: Range<Minute>,
        reservations: &mut Vec<MemoryReservation>,
        missing: &mut MissingSources,
    ) -> Result<Rollup, ServiceError> {
        let DiagnosisReader { coordinator, tenants, ask, sampler } = self;
        if let Some(sampler) = sampler {
            return sampler.sample(minutes, missing).await;
        }
        let wanted = rollup_selection(minutes, ask.service.is_some());
        let answer = coordinator.rollups(tenants, &wanted).await?;
        missing.merge(answer.missing);
        reservations.push(answer.value.reservation);
        Ok(answer.value.rollup)
    }
}

/// A range that covers the window and every baseline that may be read.
fn all_minutes(ask: &DiagnoseRequest) -> Range<Minute> {
    let Range { start, end } = ask.window;
    match &ask.baseline {
        Some(baseline) => start.min(baseline.start)..end.max(baseline.end),
        None => start.saturating_sub(LONG_BASELINES[1])..end,
    }
}

/// How many minutes to compare with, if they are as busy as those in the window.
fn baseline_minutes(window: &Rollup) -> u32 {
    let per_minute = window.count(SeriesFamily::Requests) / window.indexed().count().max(1) as u64;
    let minutes = u32::try_from(BASELINE_REQUESTS / per_minute.max(1)).unwrap_or(u32::MAX);
    minutes.clamp(BASELINE_MINUTES.0, BASELINE_MINUTES.1)
}
