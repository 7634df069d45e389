//! The tags that stand for fields of OTLP.

use clew_model::otlp::view::kind;
pub(crate) use clew_model::translated::jaeger::{
    EVENT, MESSAGE, SHADOWED_SERVICE_NAME, TRACE_STATE,
};
pub(crate) use clew_model::translated::otel::{
    LIBRARY_NAME, LIBRARY_VERSION, SCOPE_NAME, SCOPE_VERSION, STATUS_DESCRIPTION,
};

/// The service name of a resource that has none.
pub const NO_SERVICE_NAME: &str = "OTLPResourceNoServiceName";

pub(crate) const SPAN_KIND: &str = "span.kind";
pub(crate) const ERROR: &str = "error";
pub(crate) const STATUS_CODE: &str = "otel.status_code";
/// The value of `opentracing.ref_type` for a link that is no further parent.
pub(crate) const FOLLOWS_FROM: &str = "follows_from";

/// The counts of what a client dropped, with their field numbers in an OTLP span.
pub(crate) const DROPPED_COUNTS: [(&str, u32); 3] = [
    ("otel.dropped_attributes_count", 10),
    ("otel.dropped_events_count", 12),
    ("otel.dropped_links_count", 14),
];

/// The only flag that means the same in Jaeger and in OTLP.
pub(crate) const SAMPLED_FLAG: u32 = 1;

const SPAN_KINDS: [(i32, &str); 5] = [
    (kind::INTERNAL, "internal"),
    (kind::SERVER, "server"),
    (kind::CLIENT, "client"),
    (kind::PRODUCER, "producer"),
    (kind::CONSUMER, "consumer"),
];

/// The value of the tag `span.kind` for a kind of OTLP.
pub fn span_kind_name(kind: i32) -> Option<&'static str> {
    SPAN_KINDS.into_iter().find(|(known, _)| *known == kind).map(|(_, name)| name)
}

/// The kind of OTLP for a value of the tag `span.kind`, in any case.
pub fn parse_span_kind(name: &str) -> Option<i32> {
    SPAN_KINDS.into_iter().find(|(_, known)| known.eq_ignore_ascii_case(name)).map(|(kind, _)| kind)
}
