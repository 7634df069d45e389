//! The outline of a trace as JSON. It is written by column, which takes up a fifth of the size of a
//! list of objects.

use clew_model::{SpanId, TraceId};
use clew_query::TraceOutline;
use serde::{Serialize, Serializer};

use super::PARTIAL;
use super::value::Int64Json;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct OutlineJson<'a> {
    #[serde(rename = "traceID")]
    trace_id: Int64Json<TraceId>,
    start_time_unix_nano: Int64Json<u64>,
    duration_nanos: u64,
    span_count: usize,
    services: &'a [String],
    names: &'a [String],
    spans: SpansJson<'a>,
    events: EventsJson<'a>,
    /// The spans with links to other traces.
    links: &'a [u32],
    #[serde(skip_serializing_if = "Option::is_none")]
    weight: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<&'a str>,
}

#[derive(Serialize)]
struct SpansJson<'a> {
    id: SpanIdsJson<'a>,
    parent: &'a [i64],
    hidden: &'a [u32],
    service: &'a [u32],
    name: &'a [u32],
    peer: &'a [i64],
    host: &'a [i64],
    kind: &'a [i32],
    status: &'a [i32],
    start: &'a [u64],
    duration: &'a [u64],
}

#[derive(Serialize)]
struct EventsJson<'a> {
    span: &'a [u32],
    name: &'a [u32],
    time: &'a [u64],
}

struct SpanIdsJson<'a>(&'a [SpanId]);

impl Serialize for SpanIdsJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(|id| Int64Json(*id)))
    }
}

/// Writes an outline, with the weight of the trace and what is missing from it.
pub(crate) fn outline_json(
    id: TraceId,
    outline: &TraceOutline,
    weight: u64,
    missing: Option<&str>,
    out: impl std::io::Write,
) -> serde_json::Result<()> {
    let json = OutlineJson {
        trace_id: Int64Json(id),
        start_time_unix_nano: Int64Json(outline.start),
        duration_nanos: outline.duration,
        span_count: outline.span_count,
        services: &outline.services,
        names: &outline.names,
        spans: SpansJson {
            id: SpanIdsJson(&outline.id),
            parent: &outline.parent,
            hidden: &outline.hidden,
            service: &outline.service,
            name: &outline.name,
            peer: &outline.peer,
            host: &outline.host,
            kind: &outline.kind,
            status: &outline.status,
            start: &outline.begin,
            duration: &outline.length,
        },
        events: EventsJson {
            span: &outline.event_span,
            name: &outline.event_name,
            time: &outline.event_time,
        },
        links: &outline.link_span,
        weight: (weight > 1).then_some(weight),
        status: missing.map(|_| PARTIAL),
        message: missing,
    };
    serde_json::to_writer(out, &json)
}
