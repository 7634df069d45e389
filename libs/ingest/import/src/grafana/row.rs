//! A row of a data frame as an OTLP span.

use bytes::Bytes;
use clew_model::semconv::SERVICE_NAME;
use clew_model::translated::jaeger;
use serde_json::{Value, json};

use crate::collector::SpanCollector;
use crate::json::plain::{as_list, parse_span_kind, parse_status_code, to_key_value, to_text};
use crate::json::raw::parse_value;
use crate::json::transcode::{pad_id, transcode_request};
use crate::signature::SpanSignature;
use crate::table::{TableRow, parse_nested};

/// The columns of Grafana's `TraceSpanRow`.
pub(crate) const SIGNATURE: SpanSignature = SpanSignature {
    description: "a table of Grafana",
    required: &["traceID", "spanID", "operationName", "startTime", "duration"],
    optional: &[
        "parentSpanID",
        "serviceName",
        "serviceTags",
        "kind",
        "statusCode",
        "statusMessage",
        "instrumentationLibraryName",
        "instrumentationLibraryVersion",
        "traceState",
        "logs",
        "references",
        "tags",
    ],
};

/// In milliseconds, this is the year 5138. Frames from Zipkin have their logs in microseconds.
const MICROSECONDS_MIN: f64 = 1e14;

/// In CSV, all cells are strings.
pub(super) struct FrameRow(pub(super) TableRow);

impl FrameRow {
    /// A request with the span of this row.
    pub(super) fn to_otlp(&self, collector: &mut SpanCollector<'_>) -> Result<Bytes, String> {
        let start = to_timestamp(self.parse_number("startTime")?);
        if let Some(time) = self.0.cell("startTime").as_str().filter(|time| is_rounded(time)) {
            let message = format_args!("startTime {time} is rounded: use the original download");
            collector.warn("rounded_time", message);
        }
        let end = start.saturating_add(round(self.parse_number("duration")? * 1e6));
        let parent = self.0.id("parentSpanID", 16);
        let trace_id = self.0.id("traceID", 32);
        let mut tags = self.parse_list("tags")?;
        let kind = self.take_kind(&mut tags, collector);
        let status = self.take_status(&mut tags, collector);
        let links = self.parse_list("references")?;
        let mut links = links.iter().map(to_link).collect::<Result<Vec<_>, _>>()?;
        links.retain(|link| link["spanId"] != parent || link["traceId"] != trace_id);
        let events =
            self.parse_list("logs")?.iter().map(to_event).collect::<Result<Vec<_>, _>>()?;
        let span = json!({
            "traceId": trace_id,
            "spanId": self.0.id("spanID", 16),
            "parentSpanId": parent,
            "traceState": self.0.text("traceState"),
            "name": self.0.text("operationName"),
            "kind": kind,
            "startTimeUnixNano": start,
            "endTimeUnixNano": end,
            "attributes": to_attributes(&tags),
            "events": events,
            "links": links,
            "status": status,
        });
        let mut service_tags = self.parse_list("serviceTags")?;
        let service = self.0.text("serviceName");
        if !service.is_empty() && !service_tags.iter().any(|tag| tag["key"] == SERVICE_NAME) {
            service_tags.insert(0, json!({ "key": SERVICE_NAME, "value": service }));
        }
        let scope = json!({
            "name": self.0.text("instrumentationLibraryName"),
            "version": self.0.text("instrumentationLibraryVersion"),
        });
        // Redaction has to know if fields were tags, as they are in frames without this column.
        let schema = if self.0.0.contains_key("statusCode") { "" } else { jaeger::SCHEMA_URL };
        let request = json!({ "resourceSpans": [{
            "resource": { "attributes": to_attributes(&service_tags) },
            "scopeSpans": [{ "scope": scope, "spans": [span], "schemaUrl": schema }],
        }] });
        transcode_request(&request.to_string())
    }

    fn parse_number(&self, column: &str) -> Result<f64, String> {
        parse_millis(self.0.cell(column), column)
    }

    /// CSV, and the frames of older releases, have lists as JSON in a string.
    fn parse_list(&self, column: &str) -> Result<Vec<Value>, String> {
        let parse = |text: &str| {
            parse_value(text)
                .map_err(|error| format!("{error}: download the trace as JSON instead"))
        };
        match parse_nested(self.0.cell(column), column, parse)? {
            Value::Array(elements) if elements.iter().all(Value::is_object) => Ok(elements),
            Value::Null => Ok(Vec::new()),
            _ => Err(format!("{column} is not a list of objects")),
        }
    }

    /// Frames from Jaeger and Zipkin have the kind as a tag.
    fn take_kind(&self, tags: &mut Vec<Value>, collector: &mut SpanCollector<'_>) -> u8 {
        if self.0.0.contains_key("kind") {
            return self.0.parse_enum("kind", parse_span_kind, collector);
        }
        // A tag `kind` with a number belongs to the application.
        let is_name = |tag: &Value| to_text(tag).contains(char::is_alphabetic);
        let parse = |tag: &Value| parse_span_kind(tag).filter(|_| is_name(tag));
        take_tag(tags, &["span.kind", "kind"], parse).unwrap_or(0)
    }

    /// Frames from Jaeger and Zipkin have the status as tags.
    fn take_status(&self, tags: &mut Vec<Value>, collector: &mut SpanCollector<'_>) -> Value {
        if self.0.0.contains_key("statusCode") {
            let code = self.0.parse_enum("statusCode", parse_status_code, collector);
            return json!({ "code": code, "message": self.0.text("statusMessage") });
        }
        let parse = |tag: &Value| parse_status_code(tag).filter(|code| *code != 0);
        let code = take_tag(tags, &["otel.status_code"], parse);
        let error = take_tag(tags, &["error"], |value| (to_text(value) == "true").then_some(2));
        let message = take_tag(tags, &["otel.status_description"], |value| Some(to_text(value)));
        json!({ "code": code.or(error), "message": message })
    }
}

/// Removes the first tag with one of these keys whose value `parse` accepts.
fn take_tag<T>(
    tags: &mut Vec<Value>,
    keys: &[&str],
    parse: impl Fn(&Value) -> Option<T>,
) -> Option<T> {
    let named =
        tags.iter().enumerate().filter(|(_, tag)| keys.iter().any(|key| tag["key"] == *key));
    let (at, value) = named.into_iter().find_map(|(at, tag)| Some((at, parse(&tag["value"])?)))?;
    tags.remove(at);
    Some(value)
}

fn parse_millis(value: &Value, name: &str) -> Result<f64, String> {
    let number = value.as_f64().or_else(|| value.as_str()?.trim().parse().ok());
    number.filter(|number| number.is_finite() && *number >= 0.0).ok_or_else(|| {
        format!("{name} is {value}, not milliseconds: download the data without formatting")
    })
}

/// Whether a time looks like `1.70001E+12`, as a spreadsheet saves it.
fn is_rounded(time: &str) -> bool {
    time.split_once(['e', 'E']).is_some_and(|(digits, _)| digits.len() < "1.700000000".len())
}

#[allow(clippy::cast_possible_truncation, reason = "the cast saturates")]
fn round(number: f64) -> u64 {
    number.round() as u64
}

/// Nanoseconds, rounded to microseconds: a double has no more digits for today's milliseconds.
fn to_timestamp(time: f64) -> u64 {
    round(if time < MICROSECONDS_MIN { time * 1e3 } else { time }).saturating_mul(1_000)
}

fn to_event(log: &Value) -> Result<Value, String> {
    let mut fields = as_list(&log["fields"], "`fields` of a log")?.to_vec();
    let as_name = |value: &Value| value.as_str().map(str::to_owned);
    let name =
        as_name(&log["name"]).or_else(|| take_tag(&mut fields, &["event", "annotation"], as_name));
    let time = match &log["timestamp"] {
        Value::Null => 0,
        time => to_timestamp(parse_millis(time, "the timestamp of a log")?),
    };
    Ok(json!({ "timeUnixNano": time, "name": name, "attributes": to_attributes(&fields) }))
}

fn to_link(reference: &Value) -> Result<Value, String> {
    let id = |key: &str, digits| pad_id(&to_text(&reference[key]), digits);
    let (trace_id, span_id) = (id("traceID", 32), id("spanID", 16));
    let attributes = to_attributes(as_list(&reference["tags"], "`tags` of a reference")?);
    Ok(json!({ "traceId": trace_id, "spanId": span_id, "attributes": attributes }))
}

fn to_attributes(tags: &[Value]) -> Vec<Value> {
    tags.iter().map(|tag| to_key_value(&to_text(&tag["key"]), &tag["value"])).collect()
}
