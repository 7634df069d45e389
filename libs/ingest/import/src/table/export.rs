//! A row of `clew export` as an OTLP span.

use bytes::Bytes;
use clew_model::otlp::sampled::weight_from_trace_state;
use serde_json::{Value, json};

use super::row::{TableRow, as_map, parse_nested, to_request};
use crate::collector::SpanCollector;
use crate::json::plain::{
    as_list, parse_span_kind, parse_status_code, to_id, to_key_values, to_text,
};
use crate::json::raw::parse_value;
use crate::signature::SpanSignature;

pub(super) const SIGNATURE: SpanSignature = SpanSignature {
    description: "a table of `clew export`",
    required: &["trace_id", "span_id", "name", "start", "duration_nanos"],
    optional: &[
        "parent_span_id",
        "service",
        "kind",
        "status",
        "status_message",
        "trace_state",
        "scope",
        "attributes",
        "resource_attributes",
        "events",
        "links",
        "weight",
    ],
};

pub(super) const EXPECTED_COLUMNS: [&str; 7] =
    ["parent_span_id", "kind", "status", "attributes", "resource_attributes", "events", "links"];

pub(super) fn to_otlp(row: &TableRow, collector: &mut SpanCollector<'_>) -> Result<Bytes, String> {
    let nested = |column: &str| parse_nested(row.cell(column), column, parse_value);
    let attributes_of = |owner: &Value| {
        as_map(owner["attributes"].clone(), "attributes").map(|map| to_key_values(&map))
    };
    let (events, links) = (nested("events")?, nested("links")?);
    let events = as_list(&events, "events")?.iter().map(|event| {
        let (time, name) = (&event["time_unix_nano"], to_text(&event["name"]));
        Ok(json!({ "timeUnixNano": time, "name": name, "attributes": attributes_of(event)? }))
    });
    let links = as_list(&links, "links")?.iter().map(|link| {
        let (trace, span) = (to_id(&link["trace_id"], 32), to_id(&link["span_id"], 16));
        Ok(json!({ "traceId": trace, "spanId": span, "attributes": attributes_of(link)? }))
    });
    let (events, links) =
        (events.collect::<Result<Value, String>>()?, links.collect::<Result<Value, String>>()?);
    let (start, end) = row.parse_times("start", "duration_nanos")?;
    let attributes = to_key_values(&as_map(nested("attributes")?, "attributes")?);
    let kind = row.parse_enum("kind", parse_span_kind, collector);
    let code = row.parse_enum("status", parse_status_code, collector);
    let trace_state = row.text("trace_state");
    let kept_weight = weight_from_trace_state(&trace_state).unwrap_or(1.0);
    if row.text("weight").parse::<f64>().is_ok_and(|weight| weight > kept_weight.ceil()) {
        let message =
            "the column weight is left out, so sampled spans may count for less than before";
        collector.warn("weight", message);
    }
    let span = json!({
        "traceId": row.id("trace_id", 32),
        "spanId": row.id("span_id", 16),
        "parentSpanId": row.id("parent_span_id", 16),
        "traceState": trace_state,
        "name": row.text("name"),
        "kind": kind,
        "startTimeUnixNano": start,
        "endTimeUnixNano": end,
        "attributes": attributes,
        "events": events,
        "links": links,
        "status": { "code": code, "message": row.text("status_message") },
    });
    let resource = as_map(nested("resource_attributes")?, "resource_attributes")?;
    to_request(row.text("service"), resource, &json!({ "name": row.text("scope") }), &span)
}
