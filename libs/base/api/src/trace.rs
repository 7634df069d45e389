//! `/api/v2/traces/{id}`: a trace, and its outline.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::stats::QueryStats;
use crate::{HexSpanId, PartialNotice, Uint64};

/// A trace, which is empty if the ID is unknown.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct TraceResponse {
    /// OTLP as JSON.
    #[cfg_attr(test, schemars(extend("$ref" = "#/components/schemas/ResourceSpansList")), ts(type = "unknown"))]
    pub trace: Value,
    pub metrics: QueryStats,
    /// Only for sampled traces: how many traces this one stands for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<u64>,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

/// The spans of a trace without attributes. Columns take a fifth of the size of a list of objects.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(rename_all = "camelCase")]
pub struct OutlineResponse {
    #[serde(rename = "traceID")]
    pub trace_id: String,
    pub start_time_unix_nano: Uint64,
    pub duration_nanos: u64,
    pub span_count: usize,
    pub services: Vec<String>,
    pub names: Vec<String>,
    pub spans: OutlineSpans,
    pub events: OutlineEvents,
    /// The indices of the spans with links to other traces.
    pub links: Vec<u32>,
    /// The spans of the outline that have displaced a different span with the same ID and kind, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conflicts: Option<Vec<HexSpanId>>,
    /// Only with `logs=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logs: Option<TraceLogs>,
    /// Only with `errors=true`: the first 1,000 spans that have an exception or say why they failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub errors: Option<Vec<OutlineError>>,
    /// Only with `errors=true`, and if a span has failed: where the failure of the trace began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<OutlineError>,
    /// Only with `criticalPath=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub critical_path: Option<OutlinePath>,
    /// Only for sampled traces: how many traces this one stands for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<u64>,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

/// One list for each property. Spans are in depth-first order, and siblings are sorted by start.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct OutlineSpans {
    pub id: Vec<HexSpanId>,
    /// The index of the parent: -1 for a root, -2 if it is not in the outline.
    pub parent: Vec<i64>,
    /// The number of descendants that `limit` left out.
    pub hidden: Vec<u32>,
    /// Indices into `services`.
    pub service: Vec<u32>,
    /// Indices into `names`.
    pub name: Vec<u32>,
    /// What a client, producer or consumer span talks to: an index into `names`, or -1.
    #[serde(default)]
    pub peer: Vec<i64>,
    /// The host, pod or instance that reported the span: an index into `names`, or -1.
    #[serde(default)]
    pub host: Vec<i64>,
    pub kind: Vec<i32>,
    pub status: Vec<i32>,
    /// Nanoseconds since `startTimeUnixNano`.
    pub start: Vec<u64>,
    /// Nanoseconds.
    pub duration: Vec<u64>,
}

/// One list for each property, as for spans.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct OutlineEvents {
    pub span: Vec<u32>,
    pub name: Vec<u32>,
    pub time: Vec<u64>,
    /// The severity number of a log record, or -1 for another event. Only if there are records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub severity: Option<Vec<i32>>,
}

/// What went wrong in a span, with long texts cut.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct OutlineError {
    pub span: HexSpanId,
    /// The class of the exception, a status such as `HTTP 503`, or empty.
    pub error_type: String,
    pub message: String,
    /// The top frames of the application, the innermost first.
    pub frames: Vec<String>,
}

/// The parts of spans that the trace waited for, with one list for each property. They add up to the
/// duration of its longest root.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct OutlinePath {
    /// Indices of spans, in the order of time.
    pub span: Vec<u32>,
    /// Nanoseconds since the start of that span.
    pub offset: Vec<u64>,
    /// Nanoseconds.
    pub duration: Vec<u64>,
}

/// The log records of a trace, in the order of time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct TraceLogs {
    /// The first 10,000.
    pub records: Vec<TraceLogRecord>,
    pub total: usize,
}

/// A log record, with long texts cut. The event of its span has them in full.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct TraceLogRecord {
    pub span: HexSpanId,
    pub service: String,
    /// Nanoseconds since `startTimeUnixNano`; negative if the record is earlier.
    pub time: i64,
    /// As OTLP numbers it: warnings from 13, errors from 17, and 0 if it is unknown.
    pub severity: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logger: Option<String>,
    /// The body or, without one, the name of the event.
    pub message: String,
    /// The type and the message of its exception.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exception: Option<String>,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<TraceResponse>();
    api.body::<OutlineResponse>();
}
