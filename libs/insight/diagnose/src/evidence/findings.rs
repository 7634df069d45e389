//! What the spans of a cause have shown.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_api::diagnose::AttributeOwner;
use clew_model::{SpanId, TraceId};

use crate::diagnosis::EndpointName;
use crate::thresholds::VISIBLE_GROWTH;

/// An attribute value that affected requests have, but others do not.
#[derive(Debug, Clone, PartialEq)]
pub struct DistinguishingAttribute {
    /// The attribute in TraceQL syntax.
    pub attribute: String,
    pub value: String,
    /// The share of affected requests with this value, minus its share of the others.
    pub lift: f64,
    pub on: AttributeOwner,
    /// The service whose span has the value.
    pub service: Arc<str>,
    /// The share of requests with this value before and now, if it has clearly changed.
    pub frequency: Option<(f64, f64)>,
}

/// A span in a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanLocation {
    pub trace_id: TraceId,
    pub span_id: SpanId,
}

/// The requests with the [distinguishing values](SpanEvidence::only), if they are a part of all. Each pair
/// is a median before the fault and during it.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct SlowCohort {
    /// Their share of the sampled requests of the same kinds.
    pub share: f64,
    /// Of their affected visits or calls, in the unit of the cause.
    pub each: (f64, f64),
    /// The duration of the whole requests.
    pub request_ms: (f64, f64),
}

impl SlowCohort {
    /// The duration of the requests, unless they hardly notice: a task may be slow after its request has ended.
    pub(crate) fn slower_request_ms(self) -> Option<(f64, f64)> {
        Some(self.request_ms).filter(|(before, now)| *now > VISIBLE_GROWTH * before)
    }
}

/// A span that a visit has far more often than it used to.
#[derive(Debug, Clone, PartialEq)]
pub struct RepeatedStep {
    pub name: Arc<str>,
    /// The median number of runs in a normal visit, and in an affected one.
    pub before: f64,
    pub now: f64,
}

/// Details about a cause that only spans have. Rollups lack them, so the caller fills them in.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SpanEvidence {
    /// Distinguishing attribute values, the most useful first.
    pub only: Vec<DistinguishingAttribute>,
    /// Whether the first two values are needed together.
    pub combination: bool,
    pub cohort: Option<SlowCohort>,
    /// The type of the exception that accounts for most of the additional failures.
    pub exception: String,
    /// Its message in a typical failure.
    pub message: String,
    /// The endpoints of the sampled requests that have this exception.
    pub failed_endpoints: Vec<EndpointName>,
    /// The type and the message of the innermost exception that it wraps.
    pub root_cause: Option<(String, String)>,
    /// The top frame of the application in its stack trace, with file and line.
    pub frame: Option<String>,
    /// The host that nearly all affected spans ran on.
    pub host: Option<Arc<str>>,
    /// The same with the number of services that got slower there, if there are several.
    pub shared_host: Option<(Arc<str>, usize)>,
    /// The status message or code of that failure.
    pub status: String,
    /// Its status code, such as `HTTP 429`.
    pub code: String,
    /// The plain name of its reason if that is well known, such as `connection refused`.
    pub reason: String,
    /// A TraceQL condition for failures like it. Empty if they have nothing to go by.
    pub reason_condition: String,
    /// Whether that condition may hold for another span of the visit than the failed one.
    pub reason_is_on_inner_span: bool,
    /// Whether a server that sends spans has none for the failed calls.
    pub is_unanswered: bool,
    /// The query that has most of the added time, calls or failures.
    pub statement: String,
    /// The table whose queries got slower, while others did not.
    pub table: String,
    /// The step that the additional calls go with.
    pub repeated_step: Option<RepeatedStep>,
    /// Whether the added time of calls passes before the server's span begins.
    pub waits_for_server: bool,
    /// The duration after which the failed spans give up, if they time out.
    pub timeout_ms: Option<f64>,
    /// Whether the calls are repeated after they have failed.
    pub retried: bool,
    /// The name of a span within the visit or call that has most of the added time.
    pub slow_span: Option<Arc<str>>,
    /// TraceQL that finds the affected spans.
    pub query: String,
    /// The affected spans, with their numbers.
    pub figures: crate::report::figures::CauseFigures,
    /// The span to look at in a typical affected request.
    pub bad_example: Option<SpanLocation>,
    /// The same span in a normal request of the same kind.
    pub normal_example: Option<SpanLocation>,
    /// Traces with the cause, starting with the example.
    pub slow_traces: Vec<TraceId>,
    /// Traces without it, starting with the example.
    pub normal_traces: Vec<TraceId>,
    /// The traces that any of these texts may be taken from, so that a deletion can find them.
    pub sources: BTreeSet<TraceId>,
}
