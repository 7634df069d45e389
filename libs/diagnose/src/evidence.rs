//! What spans add to a cause that rollups found.

mod wording;

use std::sync::Arc;

use clew_model::{SpanId, TraceId};

/// Which span of an affected request has an attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AttributeOwner {
    /// The slow or failed span, or its resource.
    Span,
    /// The root span, or its resource.
    Request,
    /// Another span nearby, such as a look-up in a cache.
    Trace,
}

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

/// Details about a cause that only spans have. Rollups lack them, so the caller fills them in.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SpanEvidence {
    /// Distinguishing attribute values, the most useful first.
    pub only: Vec<DistinguishingAttribute>,
    /// Whether the first two values are needed together.
    pub combination: bool,
    /// The type of the exception that accounts for most of the additional failures.
    pub exception: String,
    /// Its message in a typical failure.
    pub message: String,
    /// The status message or code of that failure.
    pub status: String,
    /// The duration after which the failed spans give up, if they time out.
    pub timeout_ms: Option<f64>,
    /// Whether the calls are repeated after they have failed.
    pub retried: bool,
    /// The name of a span within the visit or call that has most of the added time.
    pub slow_span: Option<Arc<str>>,
    /// The service that is called right after the added time, if this is the first call and no other
    /// shows whether the time is spent computing or waiting.
    pub before_first_call: Option<Arc<str>>,
    /// TraceQL that finds the affected spans.
    pub query: String,
    /// The span to look at in a typical affected request.
    pub bad_example: Option<SpanLocation>,
    /// The same span in a normal request of the same kind.
    pub normal_example: Option<SpanLocation>,
    /// Traces with the cause, starting with the example.
    pub slow_traces: Vec<TraceId>,
    /// Traces without it, starting with the example.
    pub normal_traces: Vec<TraceId>,
}
