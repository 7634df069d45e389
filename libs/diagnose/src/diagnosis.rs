//! The result of a diagnosis.

use std::ops::Range;
use std::sync::Arc;

pub use clew_api::diagnose::CauseKind;
pub use clew_api::diagnose::CauseUnit;
pub use clew_api::diagnose::Symptom;
use clew_rollup::Minute;

use crate::affected::{AffectedRequests, RequestMetricSeries};
use crate::change_point::FaultPeriod;
use crate::completion::RequestOverview;
use crate::evidence::SpanEvidence;
use crate::growth::to_f64;
use crate::table::DiagnosisTable;
use crate::timeline::{DiagnosisTimeline, failure_share, split_totals};

const NANOS_PER_MS: f64 = 1e6;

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
        timeline: &DiagnosisTimeline,
        about: Symptom,
        quantile: f64,
        period: &FaultPeriod,
    ) -> RequestChange {
        let failures = RequestChange::of_failures(timeline, quantile, period);
        if about == Symptom::Errors {
            return failures;
        }
        let [before, now] = timeline
            .durations(table.requests(), period)
            .map(|durations| Some(to_f64(durations.quantile(quantile)?) / NANOS_PER_MS));
        RequestChange { about, before, now, ..failures }
    }

    pub(crate) fn of_failures(
        timeline: &DiagnosisTimeline,
        quantile: f64,
        period: &FaultPeriod,
    ) -> Self {
        let totals = split_totals(timeline.requests(), period);
        let [before, now] = totals.map(|all| (all.count > 0).then(|| failure_share(&all).rate()));
        let (minutes, requests) = (timeline.minutes_of(period), totals[1].count);
        RequestChange { about: Symptom::Errors, minutes, quantile, before, now, requests }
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
    /// The service whose calls are waited for. For [`CauseKind::OwnTime`], a database that may be.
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
    pub series: Option<RequestMetricSeries>,
    /// The value before and during the fault, for the worst component.
    pub each: (f64, f64),
    /// The unit of `each`.
    pub unit: CauseUnit,
    /// The strength of the evidence. Causes below a threshold are not reported.
    pub evidence: f64,
    pub found: SpanEvidence,
    /// The release with which this began. The caller fills it in.
    pub release: Option<crate::changes::ServiceRelease>,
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
