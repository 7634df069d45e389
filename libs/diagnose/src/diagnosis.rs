//! The result of a diagnosis.

use std::ops::Range;
use std::sync::Arc;

use clew_rollup::Minute;

use crate::affected::{AffectedRequests, FigureSeries};
use crate::completion::RequestOverview;
use crate::evidence::SpanEvidence;
use crate::failures::{self, failure_increases};
use crate::growth::to_f64;
use crate::table::{DiagnosisTable, PeriodStats};
use crate::votes::VoteSubject;

/// Maximum number of causes of failures in a result.
const CAUSES_MAX: usize = 5;

const NANOS_PER_MS: f64 = 1e6;

/// The symptom to explain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Symptom {
    /// Requests are slow.
    Latency,
    /// Requests fail.
    Errors,
    /// Requests no longer arrive.
    Traffic,
}

/// How a cause made requests slower, or fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CauseKind {
    /// The service itself is slower.
    OwnTime,
    /// Calls take longer outside of the called service: in the network, in queues, or while waiting
    /// for a connection.
    Call,
    /// The service is called more often per visit of its caller.
    MoreCalls,
    /// A larger share of the requests is of an expensive kind.
    Mix,
    /// Failures start here.
    Error,
    /// Messages wait in [`Cause::queue`] for the service, which consumes them.
    Queue,
    /// The service waits before its calls to [`Cause::callee`], as with an exhausted pool.
    Wait,
    /// The service gets fewer requests, or has vanished.
    Traffic,
}

/// The unit of [`Cause::each`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CauseUnit {
    /// Milliseconds per visit or call.
    Ms,
    /// Calls per visit of the caller.
    Calls,
    /// Share of the requests.
    Share,
    /// Share of the visits or calls that fail.
    Rate,
    /// Requests per minute.
    PerMinute,
}

/// How requests changed.
#[derive(Debug, Clone, PartialEq)]
pub struct RequestChange {
    pub about: Symptom,
    /// The minutes in which the fault lasted.
    pub minutes: Range<Minute>,
    /// Durations are given as this quantile.
    pub quantile: f64,
    /// Milliseconds, or the share of failures, before the fault. `None` if there were no requests.
    pub before: Option<f64>,
    /// The same during the fault.
    pub now: Option<f64>,
    /// Number of requests during the fault.
    pub requests: u64,
}

impl RequestChange {
    pub(crate) fn new(
        table: &DiagnosisTable<'_>,
        about: Symptom,
        quantile: f64,
        (from, to): (Minute, Minute),
        before: &PeriodStats,
        now: &PeriodStats,
    ) -> RequestChange {
        let value = |period: &PeriodStats| match (about, period.all_requests()) {
            (Symptom::Latency | Symptom::Traffic, _) => {
                let nanos = period.durations(table.requests()).quantile(quantile)?;
                Some(to_f64(nanos) / NANOS_PER_MS)
            }
            (Symptom::Errors, all) => {
                (all.count > 0).then(|| to_f64(all.errors) / to_f64(all.count))
            }
        };
        RequestChange {
            about,
            minutes: from..to,
            quantile,
            before: value(before),
            now: value(now),
            requests: now.all_requests().count,
        }
    }
}

/// Something that made requests slower, or fail.
#[derive(Debug, Clone, PartialEq)]
pub struct Cause {
    /// The service that is slow, is called, or fails.
    pub service: Arc<str>,
    /// Whether the service sends spans itself. Databases do not.
    pub is_traced: bool,
    pub kind: CauseKind,
    /// The operation of the service that is affected most.
    pub operation: Arc<str>,
    /// The caller, if the calls are the problem, or the producer of a queue. Otherwise empty.
    pub caller: Arc<str>,
    /// The service whose calls are waited for. Only for [`CauseKind::Wait`].
    pub callee: Arc<str>,
    /// The name of the queue. Only for [`CauseKind::Queue`].
    pub queue: Arc<str>,
    /// The minutes in which this cause lasted. The first is its onset.
    pub minutes: Range<Minute>,
    /// Mean time that this adds to a request, or 0 for failures.
    pub ms_per_request: f64,
    /// Share of the total change. Both ends of a slow call may include it.
    pub share: f64,
    /// The part of `ms_per_request` that belongs to no other cause.
    pub exclusive_ms_per_request: f64,
    /// The part of `share` that belongs to no other cause. Those of one symptom add up to at most 1.
    pub exclusive_share: f64,
    /// `None` if no figure of any requests has moved.
    pub affected: Option<AffectedRequests>,
    /// The figure of the affected requests over time.
    pub series: Option<FigureSeries>,
    /// The value before and during the fault, for the worst component.
    pub each: (f64, f64),
    /// The unit of `each`.
    pub unit: CauseUnit,
    /// The strength of the evidence. Causes below a threshold are not reported.
    pub evidence: f64,
    pub found: SpanEvidence,
    /// The release with which this began. The caller fills it in.
    pub release: Option<crate::changes::Release>,
}

impl Cause {
    /// A cause of which nothing else is known yet.
    pub fn new(kind: CauseKind, service: Arc<str>) -> Cause {
        Cause {
            service,
            is_traced: true,
            kind,
            operation: Arc::default(),
            caller: Arc::default(),
            callee: Arc::default(),
            queue: Arc::default(),
            minutes: 0..0,
            ms_per_request: 0.0,
            share: 0.0,
            exclusive_ms_per_request: 0.0,
            exclusive_share: 0.0,
            affected: None,
            series: None,
            each: (0.0, 0.0),
            unit: CauseUnit::Ms,
            evidence: 0.0,
            release: None,
            found: SpanEvidence::default(),
        }
    }

    /// The symptom that this cause explains.
    pub const fn about(&self) -> Symptom {
        match self.kind {
            CauseKind::Error => Symptom::Errors,
            CauseKind::Traffic => Symptom::Traffic,
            _ => Symptom::Latency,
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct Diagnosis {
    pub changed: RequestChange,
    /// The causes, by descending evidence. May be empty.
    pub causes: Vec<Cause>,
    /// Share of the change that the causes explain.
    pub explained: f64,
    pub overview: RequestOverview,
}

/// The evidence that more requests fail.
pub(crate) fn failure_evidence(before: &PeriodStats, now: &PeriodStats) -> f64 {
    let (evidence, _) =
        failures::compare_failure_rates(&before.all_requests(), &now.all_requests());
    let has_risen = || now.votes.risen_since(&before.votes).contains(&VoteSubject::Failures);
    if evidence > 0.0 && has_risen() { evidence } else { 0.0 }
}

/// The components in which most new failures originate, and the share of failures that they
/// explain.
pub(crate) fn failure_causes(
    table: &DiagnosisTable<'_>,
    before: &PeriodStats,
    now: &PeriodStats,
    needed: f64,
) -> (Vec<Cause>, f64) {
    let found = failure_increases(table, before, now);
    let all: f64 = found.iter().map(|failing| failing.per_request).sum();
    let clear = found.iter().filter(|failing| failing.evidence >= needed);
    let causes: Vec<Cause> = clear
        .take(CAUSES_MAX)
        .map(|failing| {
            let component = &table.components[failing.component as usize];
            let caller = component.caller.as_ref().map(|caller| caller.name.clone());
            Cause {
                is_traced: table.is_traced(&component.service),
                operation: component.operation.clone(),
                caller: caller.unwrap_or_default(),
                share: (failing.per_request / all).clamp(0.0, 1.0),
                each: failing.rates,
                unit: CauseUnit::Rate,
                evidence: failing.evidence,
                ..Cause::new(CauseKind::Error, component.service.name.clone())
            }
        })
        .collect();
    let explained = causes.iter().map(|cause| cause.share).sum::<f64>();
    (causes, explained.clamp(0.0, 1.0))
}
