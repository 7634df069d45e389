//! Finds out why requests are slow, or fail. Rollups show what changed. Spans are only read as
//! evidence.

mod evidence;
mod filters;
mod sample;

use std::ops::Range;

use clew_diagnose::{About, Diagnosis, Question, diagnose, wanted};
use clew_model::TenantId;
use clew_node::reads::Hold;
use clew_rollup::{Family, Minute, Rollup};

use self::evidence::Evidence;
use self::sample::TraceSampler;
use crate::http::{Api, ApiError};
use crate::root::{Answer, Missing};

/// By default, requests are compared with this many earlier ones.
const BASELINE_REQUESTS: u64 = 50_000;

/// The fewest and the most minutes that are read for them.
const BASELINE_MINUTES: (u32, u32) = (20, 60);

/// Minutes that are read if there are very few requests.
const LONG_BASELINES: [u32; 2] = [6 * 60, 24 * 60];

/// This many earlier requests are enough.
const REQUESTS_WANTED: u64 = 300;

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct DiagnoseAsk {
    /// The minutes of the fault.
    pub(crate) window: Range<Minute>,
    /// The minutes to compare with, if the caller chose them.
    pub(crate) baseline: Option<Range<Minute>>,
    /// What to explain. By default, whatever got worse.
    pub(crate) about: Option<About>,
    pub(crate) quantile: f64,
    /// If set, only calls of this service count.
    pub(crate) service: Option<String>,
    /// If set, only requests with spans that match this TraceQL filter count.
    pub(crate) query: Option<String>,
}

/// A diagnosis with traces that illustrate the first cause.
#[derive(Debug, Clone)]
pub(crate) struct Shown {
    pub(crate) diagnosis: Diagnosis,
    /// Traces with the first cause.
    pub(crate) slow_traces: Vec<String>,
    /// Traces without it.
    pub(crate) normal_traces: Vec<String>,
}

pub(crate) async fn answer(
    api: &Api,
    tenants: &[TenantId],
    ask: &DiagnoseAsk,
) -> Result<Answer<Shown>, ApiError> {
    let mut missing = Missing::default();
    let sampler = |query| TraceSampler::new(api, tenants, query, all_minutes(ask));
    let mut reading = Reading { api, tenants, ask, sampler: ask.query.as_deref().map(sampler) };
    let mut holds = Vec::new();
    let rollup = reading.all(&mut holds, &mut missing).await?;
    let question = Question {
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
    let (rollup, diagnosis) = api.root.compute(compare).await?;
    let mut shown = Shown { diagnosis, slow_traces: Vec::new(), normal_traces: Vec::new() };
    Evidence { api, tenants, rollup: &rollup, ask }.add_to(&mut shown, &mut missing).await?;
    Ok(Answer { value: shown, missing })
}

/// Reads rollups. The memory that they need is reserved in `holds`.
struct Reading<'a> {
    api: &'a Api,
    tenants: &'a [TenantId],
    ask: &'a DiagnoseAsk,
    /// Replaces the stored rollups if the request has a filter.
    sampler: Option<TraceSampler<'a>>,
}

impl Reading<'_> {
    /// The minutes of the fault, and those to compare with.
    async fn all(
        &mut self,
        holds: &mut Vec<Hold>,
        missing: &mut Missing,
    ) -> Result<Rollup, ApiError> {
        let window = &self.ask.window;
        let mut rollup = self.minutes(window.clone(), holds, missing).await?;
        if let Some(baseline) = &self.ask.baseline {
            rollup.absorb(self.minutes(baseline.clone(), holds, missing).await?);
            return Ok(rollup);
        }
        let (mut known, mut requests) = (window.start, 0);
        for minutes in std::iter::once(baseline_minutes(&rollup)).chain(LONG_BASELINES) {
            let from = window.start.saturating_sub(minutes);
            let earlier = self.minutes(from..known, holds, missing).await?;
            requests += earlier.count(Family::Requests);
            rollup.absorb(earlier);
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
        holds: &mut Vec<Hold>,
        missing: &mut Missing,
    ) -> Result<Rollup, ApiError> {
        let Reading { api, tenants, ask, sampler } = self;
        if let Some(sampler) = sampler {
            return sampler.sample(minutes, missing).await;
        }
        let wanted = wanted(minutes, ask.service.is_some());
        let answer = api.root.rollups(tenants, &wanted).await?;
        missing.merge(answer.missing);
        holds.push(answer.value.hold);
        Ok(answer.value.rollup)
    }
}

/// A range that covers the window and every baseline that may be read.
fn all_minutes(ask: &DiagnoseAsk) -> Range<Minute> {
    let Range { start, end } = ask.window;
    match &ask.baseline {
        Some(baseline) => start.min(baseline.start)..end.max(baseline.end),
        None => start.saturating_sub(LONG_BASELINES[1])..end,
    }
}

/// How many minutes to compare with, if they are as busy as those in the window.
fn baseline_minutes(window: &Rollup) -> u32 {
    let per_minute = window.count(Family::Requests) / window.indexed().count().max(1) as u64;
    let minutes = u32::try_from(BASELINE_REQUESTS / per_minute.max(1)).unwrap_or(u32::MAX);
    minutes.clamp(BASELINE_MINUTES.0, BASELINE_MINUTES.1)
}
