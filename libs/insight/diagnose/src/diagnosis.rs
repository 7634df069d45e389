//! The result of a diagnosis.

use std::ops::Range;
use std::sync::Arc;

pub use clew_api::diagnose::{CauseKind, CauseUnit, RequestMetric, Symptom};
use clew_api::figure::LinkedCount;
use clew_rollup::{Minute, RequestClass, RequestKind, ServiceIdentity};
use serde::{Deserialize, Serialize};

use crate::evidence::findings::SpanEvidence;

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
    /// Whether the change is more than chance.
    pub is_significant: bool,
    /// Whether it ended before the window did.
    pub is_over: bool,
    /// `None` unless the figure has grown.
    pub breakdown: Option<ChangeBreakdown>,
}

/// The requests that suffer most from a cause.
#[derive(Debug, Clone, PartialEq)]
pub struct AffectedRequests {
    /// The service in which they enter. If no whole request shows the cause, the cause's service.
    pub service: Arc<str>,
    /// Empty for all requests of the service.
    pub operation: Arc<str>,
    pub figure: RequestMetric,
    pub before: f64,
    pub now: f64,
    /// Number of these requests while the cause lasted.
    pub requests: u64,
    /// How many of them failed, if the figure is their error rate.
    pub failed: Option<u64>,
    /// These requests. `None` if no query selects them.
    pub spans: Option<LinkedCount>,
    /// Those that failed or were rejected, if the figure is a rate.
    pub bad_spans: Option<LinkedCount>,
}

/// A figure over time.
#[derive(Debug, Clone, PartialEq)]
pub struct RequestMetricSeries {
    pub figure: RequestMetric,
    pub start: Minute,
    /// Number of minutes per value.
    pub step: u32,
    /// `None` where there is no data.
    pub values: Vec<Option<f64>>,
    /// The normal value.
    pub baseline: f64,
    pub onset: Option<Minute>,
}

/// What is known about all requests, whatever the causes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RequestOverview {
    /// The minutes that were asked about.
    pub window: Range<Minute>,
    /// The symptom that was asked about.
    pub about: Option<Symptom>,
    /// The one that the verdict and the figures of all requests are about, if there are several.
    pub environment: Option<Arc<str>>,
    /// Only if there are no causes, which have their own.
    pub series: Option<RequestMetricSeries>,
    /// The minutes at the end of the window, if all traffic has stopped.
    pub silence: Option<Range<Minute>>,
    /// A service with a high failure rate that has no onset.
    pub always_failing: Option<(Arc<str>, f64)>,
    /// Whether there are no spans at all, neither in the window nor in the baseline.
    pub is_empty: bool,
    /// Whether some spans stand for several, because their senders sample.
    pub is_weighted: bool,
    /// What may have been meant, if the query names something that has no spans.
    pub suggestion: Option<String>,
    /// Set if the baseline is the same time on an earlier day, although the query named none.
    pub compared_days_ago: Option<u32>,
    /// The number of lesser causes for which the result has no room.
    pub causes_left_out: usize,
}

/// Harm, in failed requests that would be as bad.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct HarmLevel {
    pub per_minute: f64,
    /// For each request in the environment. Unlike the first, it does not follow the time of day.
    pub per_request: f64,
    /// For each request to the endpoint that suffers most. 0 if no user waits for it.
    pub per_endpoint_request: f64,
}

impl HarmLevel {
    /// The higher of each figure.
    #[must_use]
    pub fn max(self, other: HarmLevel) -> HarmLevel {
        HarmLevel {
            per_minute: self.per_minute.max(other.per_minute),
            per_request: self.per_request.max(other.per_request),
            per_endpoint_request: self.per_endpoint_request.max(other.per_endpoint_request),
        }
    }
}

/// How far a cause reaches.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct CauseExtent {
    /// The minutes in which it shows, ascending. Its period also has pauses, and lasts until a
    /// recovery is certain.
    pub bad_minutes: Vec<Minute>,
    /// An estimate of the requests that were slower, failed, late or missing.
    pub requests: f64,
    /// Their share of the requests in its environment.
    pub request_share: f64,
    /// The entry endpoints that suffer most, the worst first.
    pub endpoints: Vec<AffectedRequests>,
    /// The service at fault, and the services that depend on it.
    pub upstream: Vec<Arc<str>>,
    /// The service at fault, and the services that it depends on.
    pub downstream: Vec<Arc<str>>,
    /// Whether the sums tell which endpoints it harms. Totals do not.
    pub has_endpoints: bool,
    /// The operations of its site that would be causes by themselves. Empty in totals.
    pub operations: Vec<Arc<str>>,
    /// What it did in its latest bad minutes.
    pub harm: HarmLevel,
}

impl CauseExtent {
    /// Keeps a share of its requests.
    pub(crate) fn limit_to(&mut self, share: f64) {
        self.requests *= share;
        self.request_share *= share;
    }
}

/// A few visits or calls that take far longer than the others. Their mean would hide that.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct SlowTail {
    pub(crate) share: f64,
    /// How long a typical one of them takes.
    pub(crate) ms: f64,
}

/// What users notice of a cause whose own figure does not say it: a cache that hangs makes requests
/// fail, and the retries after a 429 make them slow.
#[derive(Debug, Clone, PartialEq)]
pub struct UserImpact {
    /// The service in which the requests enter.
    pub service: ServiceIdentity,
    /// Empty for all of its requests. `*` may stand for IDs.
    pub operation: Arc<str>,
    /// The minutes that were counted.
    pub minutes: Range<Minute>,
    /// The share of these requests that suffers.
    pub share: f64,
    pub effect: UserEffect,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum UserEffect {
    Failed,
    Rejected,
    /// They take longer than `limit_ms`. The other two are medians: of all before, and of these now.
    Slow {
        limit_ms: f64,
        usual_ms: f64,
        ms: f64,
    },
}

/// The rule of an SLO, where it decides what has failed. Both are TraceQL conditions on a span.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailureRule {
    /// The name of the SLO.
    pub slo: String,
    pub total: String,
    /// It includes `total`.
    pub bad: String,
}

/// What the callers of a service saw while it reported fewer requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum TrafficLoss {
    /// They send no spans.
    #[default]
    Unexplained,
    /// They did not call it.
    NotCalled,
    /// Their calls failed.
    Refused,
    /// Their calls succeeded, or its own calls still arrive. So only its telemetry is lost.
    SpansMissing,
    /// Only one endpoint has lost its users. It is the operation of the cause.
    IdleEndpoint,
}

/// The requests that a figure is limited to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct EndpointName {
    pub service: Arc<str>,
    /// `*` may stand for IDs.
    pub operation: Arc<str>,
}

impl EndpointName {
    pub(crate) fn names(&self, class: &RequestClass) -> bool {
        self.service == class.service.name
            && clew_rollup::stands_for(&self.operation, &class.operation)
    }
}

/// Where the added time or failures of all requests are.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ChangeBreakdown {
    /// Each with its share, the largest first.
    pub services: Vec<(Arc<str>, f64)>,
    pub unplaced: f64,
}

/// Something that made requests slower, or fail.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Cause {
    /// The service that is slow, is called, or fails.
    pub service: Arc<str>,
    pub namespace: Arc<str>,
    pub environment: Arc<str>,
    /// The service and the caller, as far as others may have their names.
    pub(crate) ambiguous: Vec<ServiceIdentity>,
    /// Whether such others are in another namespace.
    pub(crate) shows_namespaces: bool,
    /// What the caller's spans name instead of the service.
    pub(crate) addresses: Vec<Arc<str>>,
    /// Whether it is about calls that the service makes, which do not say where they go.
    pub(crate) is_server_unknown: bool,
    /// The kinds of background requests that count for it, because there is nothing else.
    pub(crate) background_kinds: &'static [RequestKind],
    /// Whether the service sends spans itself. Databases do not.
    pub is_traced: bool,
    pub kind: CauseKind,
    /// Whether the requests of a [`CauseKind::Error`] are rejected, as with a 429.
    pub is_rejection: bool,
    /// The operation of the service that is affected most.
    pub operation: Arc<str>,
    /// The caller, if the calls are the problem, or the producer of a queue. Otherwise empty.
    pub caller: Arc<str>,
    /// The service whose calls are waited for. For [`CauseKind::OwnTime`], a database that may be.
    pub callee: Arc<str>,
    /// The name of the queue. Only for [`CauseKind::Queue`].
    pub queue: Arc<str>,
    /// Further queues of a consumer that has stopped.
    pub(crate) other_queues: Vec<Arc<str>>,
    /// The minutes in which this cause lasted. The first is its onset.
    pub minutes: Range<Minute>,
    /// Minutes without it, from which normal traces are taken.
    pub normal_minutes: Range<Minute>,
    /// Whether it ended before the window did.
    pub is_over: bool,
    /// The number of failed requests per minute that would be as bad.
    pub harm: f64,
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
    /// The value before and during the fault. For a delay, it is the mean over all visits or calls of
    /// the operation. For more calls, it is over all visits of the caller.
    pub each: (f64, f64),
    /// Set if `each`, the evidence and the query are limited to the requests to one endpoint.
    pub endpoint: Option<EndpointName>,
    /// Whether the other operations of its site are so much less affected that a sentence must name its own.
    pub(crate) is_diluted: bool,
    /// The unit of `each`.
    pub unit: CauseUnit,
    pub(crate) slow_tail: Option<SlowTail>,
    /// The share of the visits or calls of its site that is affected.
    pub(crate) site_share: f64,
    /// The requests per minute before and during a delay, if they have clearly grown.
    pub(crate) load: Option<(f64, f64)>,
    /// Whether it is a delay that only shows in a percentile of an endpoint, or the rejection of
    /// additional requests.
    pub is_faint: bool,
    /// Whether it is a delay beside a far worse one, which may have caused it. Only a watcher gets these.
    pub is_overshadowed: bool,
    pub loss: TrafficLoss,
    pub impact: Option<UserImpact>,
    /// A service that has sent no spans since these failures began, and that the failing calls or
    /// visits depend on. It may be the cause's own.
    pub stopped: Option<Arc<str>>,
    /// Set if its failures are the requests that an SLO counts as bad, whatever their status.
    pub rule: Option<FailureRule>,
    pub extent: CauseExtent,
    pub found: SpanEvidence,
    /// The release with which this began. The caller fills it in.
    pub release: Option<crate::changes::ServiceRelease>,
}

impl Cause {
    /// A cause of which nothing else is known yet.
    pub fn new(kind: CauseKind, service: Arc<str>) -> Cause {
        Cause { service, kind, is_traced: true, ..Cause::default() }
    }

    /// The symptom that this cause explains.
    pub const fn about(&self) -> Symptom {
        self.kind.symptom()
    }

    /// An estimate of the requests that were slower, failed, late or missing.
    pub fn requests_hit(&self) -> u64 {
        crate::stats::to_count(self.extent.requests)
    }

    /// Whether a service with the name of this one, or of its caller, is that very service.
    pub fn admits(&self, service: &ServiceIdentity) -> bool {
        self.ambiguous.contains(service) || self.ambiguous.iter().all(|of| of.name != service.name)
    }

    /// Removes what rollups would not keep: messages, statements and the values of attributes.
    pub fn remove_texts(&mut self) {
        let found = std::mem::take(&mut self.found);
        self.found = SpanEvidence {
            is_unanswered: found.is_unanswered,
            waits_for_server: found.waits_for_server,
            timeout_ms: found.timeout_ms,
            retried: found.retried,
            repeated_step: found.repeated_step,
            slow_span: found.slow_span,
            bad_example: found.bad_example,
            normal_example: found.normal_example,
            slow_traces: found.slow_traces,
            normal_traces: found.normal_traces,
            ..SpanEvidence::default()
        };
    }

    /// Makes the caller the culprit, once spans show that its calls are not at fault.
    pub(crate) fn blame_caller(&mut self, namespace: &Arc<str>) {
        (self.service, self.namespace) = (std::mem::take(&mut self.caller), Arc::clone(namespace));
        self.is_traced = true;
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct Diagnosis {
    pub changed: RequestChange,
    /// The causes, the most urgent first. May be empty.
    pub causes: Vec<Cause>,
    /// Share of the change that the causes explain.
    pub explained: f64,
    pub overview: RequestOverview,
}
