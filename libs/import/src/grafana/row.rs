//! A row of a data frame as an OTLP span.

use std::collections::BTreeMap;

use bytes::Bytes;
use clew_model::translated::jaeger;
use serde_json::{Value, json};

use crate::json::otlp::{pad_id, transcode_request};
use crate::json::raw::parse_value;

/// The columns of Grafana's `TraceSpanRow`.
pub(super) const COLUMNS: [&str; 17] = [
    "traceID",
    "spanID",
    "parentSpanID",
    "operationName",
    "serviceName",
    "serviceTags",
    "kind",
    "statusCode",
    "statusMessage",
    "instrumentationLibraryName",
    "instrumentationLibraryVersion",
    "traceState",
    "startTime",
    "duration",
    "logs",
    "references",
    "tags",
];

const KINDS: [&str; 5] = ["internal", "server", "client", "producer", "consumer"];

/// In milliseconds, this is the year 5138. Frames from Zipkin have their logs in microseconds.
const MICROSECONDS_MIN: f64 = 1e14;

/// The cells of a row by column. In CSV, all of them are strings.
pub(super) struct FrameRow(pub(super) BTreeMap<&'static str, Value>);

impl FrameRow {
    /// A request with the span of this row.
    pub(super) fn to_otlp(&self) -> Result<Bytes, String> {
        let start = to_timestamp(self.parse_number("startTime")?);
        let end = start.saturating_add(round(self.parse_number("duration")? * 1e6));
        let parent = pad_id(self.text("parentSpanID").trim(), 16);
        let trace_id = pad_id(self.text("traceID").trim(), 32);
        let mut tags = self.parse_list("tags")?;
        let (kind, status) = (self.take_kind(&mut tags), self.take_status(&mut tags));
        let links = self.parse_list("references")?;
        let links = links.iter().map(to_link);
        let links = links.filter(|link| link["spanId"] != parent || link["traceId"] != trace_id);
        let span = json!({
            "traceId": trace_id,
            "spanId": pad_id(self.text("spanID").trim(), 16),
            "parentSpanId": parent,
            "traceState": self.text("traceState"),
            "name": self.text("operationName"),
            "kind": kind,
            "startTimeUnixNano": start,
            "endTimeUnixNano": end,
            "attributes": to_attributes(&tags),
            "events": self.parse_list("logs")?.iter().map(to_event).collect::<Vec<_>>(),
            "links": links.collect::<Vec<_>>(),
            "status": status,
        });
        let mut service_tags = self.parse_list("serviceTags")?;
        let service = self.text("serviceName");
        if !service.is_empty() && !service_tags.iter().any(|tag| tag["key"] == "service.name") {
            service_tags.insert(0, json!({ "key": "service.name", "value": service }));
        }
        let scope = json!({
            "name": self.text("instrumentationLibraryName"),
            "version": self.text("instrumentationLibraryVersion"),
        });
        // Redaction has to know if fields were tags, as they are in frames without this column.
        let schema = if self.0.contains_key("statusCode") { "" } else { jaeger::SCHEMA_URL };
        let request = json!({ "resourceSpans": [{
            "resource": { "attributes": to_attributes(&service_tags) },
            "scopeSpans": [{ "scope": scope, "spans": [span], "schemaUrl": schema }],
        }] });
        transcode_request(&request.to_string())
    }

    fn text(&self, column: &str) -> &str {
        self.0.get(column).and_then(Value::as_str).unwrap_or_default()
    }

    fn parse_number(&self, column: &str) -> Result<f64, String> {
        let cell = self.0.get(column).unwrap_or(&Value::Null);
        let number = cell.as_f64().or_else(|| cell.as_str()?.trim().parse().ok());
        number.filter(|number| number.is_finite() && *number >= 0.0).ok_or_else(|| {
            format!("{column} is {cell}, not milliseconds: download the data without formatting")
        })
    }

    /// CSV, and the frames of older releases, have lists as JSON in a string.
    fn parse_list(&self, column: &str) -> Result<Vec<Value>, String> {
        let value = match self.0.get(column) {
            Some(Value::String(text)) if text.trim().is_empty() => Value::Null,
            Some(Value::String(text)) => parse_value(text).map_err(|error| {
                format!("{column}: {error}: download the trace as JSON instead")
            })?,
            cell => cell.cloned().unwrap_or_default(),
        };
        match value {
            Value::Array(elements) => Ok(elements),
            Value::Null => Ok(Vec::new()),
            _ => Err(format!("{column} is not a list")),
        }
    }

    /// Frames from Jaeger and Zipkin have the kind as a tag.
    fn take_kind(&self, tags: &mut Vec<Value>) -> usize {
        let parse =
            |name: &str| KINDS.iter().position(|kind| kind.eq_ignore_ascii_case(name.trim()));
        let from_tag = |tag: &Value| parse(tag.as_str()?);
        let kind = match self.0.get("kind") {
            Some(cell) => from_tag(cell),
            None => take_tag(tags, &["span.kind", "kind"], from_tag),
        };
        kind.map_or(0, |position| position + 1)
    }

    /// Frames from Jaeger and Zipkin have the status as tags.
    fn take_status(&self, tags: &mut Vec<Value>) -> Value {
        let parse_code = |code: &Value| match to_text(code).trim().to_ascii_lowercase().as_str() {
            "1" | "ok" => Some(1),
            "2" | "error" => Some(2),
            _ => None,
        };
        if let Some(code) = self.0.get("statusCode") {
            return json!({ "code": parse_code(code), "message": self.text("statusMessage") });
        }
        let code = take_tag(tags, &["otel.status_code"], parse_code);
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

fn to_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn as_list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

#[allow(clippy::cast_possible_truncation, reason = "the cast saturates")]
fn round(number: f64) -> u64 {
    number.round() as u64
}

/// Nanoseconds, rounded to microseconds: a double has no more digits for today's milliseconds.
fn to_timestamp(time: f64) -> u64 {
    round(if time < MICROSECONDS_MIN { time * 1e3 } else { time }).saturating_mul(1_000)
}

fn to_event(log: &Value) -> Value {
    let mut fields = as_list(&log["fields"]).to_vec();
    let as_name = |value: &Value| value.as_str().map(str::to_owned);
    let name =
        as_name(&log["name"]).or_else(|| take_tag(&mut fields, &["event", "annotation"], as_name));
    let time = log["timestamp"].as_f64().map(to_timestamp);
    json!({ "timeUnixNano": time, "name": name, "attributes": to_attributes(&fields) })
}

fn to_link(reference: &Value) -> Value {
    let id = |key: &str, digits| pad_id(reference[key].as_str().unwrap_or_default(), digits);
    let attributes = to_attributes(as_list(&reference["tags"]));
    json!({ "traceId": id("traceID", 32), "spanId": id("spanID", 16), "attributes": attributes })
}

fn to_attributes(tags: &[Value]) -> Vec<Value> {
    tags.iter().map(|tag| to_key_value(&to_text(&tag["key"]), &tag["value"])).collect()
}

fn to_key_value(key: &str, value: &Value) -> Value {
    json!({ "key": key, "value": to_any_value(value) })
}

fn to_any_value(value: &Value) -> Value {
    match value {
        Value::Null => json!({}),
        Value::Bool(_) => json!({ "boolValue": value }),
        Value::Number(number) if number.is_i64() => json!({ "intValue": value }),
        Value::Number(_) => json!({ "doubleValue": value }),
        Value::String(_) => json!({ "stringValue": value }),
        Value::Array(values) => {
            json!({ "arrayValue": { "values": values.iter().map(to_any_value).collect::<Vec<_>>() } })
        }
        Value::Object(members) => {
            let values = members.iter().map(|(key, value)| to_key_value(key, value));
            json!({ "kvlistValue": { "values": values.collect::<Vec<_>>() } })
        }
    }
}
