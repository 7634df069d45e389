//! A span as the stdout exporter of OpenTelemetry's SDK for Go prints it.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::{Value, json};

use super::plain::{
    self, as_list, parse_span_kind, parse_status_code, to_key_value, to_key_values, to_text,
};
use super::raw::{parse_span, parse_value};
use super::transcode::transcode_request;

pub(super) const FORMAT: &str = "Go stdout exporter";

/// How Go prints a time that was never set.
const ZERO_TIME: &str = "0001-01-01T";

/// `members` has the text of each value of an object.
pub(super) fn is_span(members: &BTreeMap<String, String>) -> bool {
    members.contains_key("SpanContext") && members.contains_key("Name")
}

/// A request with this span.
pub(super) fn to_otlp(members: &BTreeMap<String, String>) -> Result<Bytes, String> {
    let source = parse_span(members.iter().map(|(key, text)| (&**key, &**text)), parse_value)?;
    let (kind, code) = (&source["SpanKind"], &source["Status"]["Code"]);
    let events = as_list(&source["Events"], "Events")?.iter().map(|event| {
        Ok(json!({
            "name": event["Name"],
            "timeUnixNano": parse_time(event, "Time")?,
            "attributes": to_attributes(&event["Attributes"])?,
            "droppedAttributesCount": event["DroppedAttributeCount"],
        }))
    });
    let links = as_list(&source["Links"], "Links")?.iter().map(to_link);
    let parent = to_text(&source["Parent"]["SpanID"]);
    let mut span = to_link(&source)?;
    span["name"] = source["Name"].clone();
    span["parentSpanId"] = Some(parent).filter(|id| id.contains(|digit| digit != '0')).into();
    span["kind"] = parse_span_kind(kind).ok_or_else(|| format!("kind {kind} is unknown"))?.into();
    span["startTimeUnixNano"] = parse_time(&source, "StartTime")?.into();
    span["endTimeUnixNano"] = parse_time(&source, "EndTime")?.into();
    span["events"] = events.collect::<Result<_, String>>()?;
    span["links"] = links.collect::<Result<_, String>>()?;
    span["droppedAttributesCount"] = source["DroppedAttributes"].clone();
    span["droppedEventsCount"] = source["DroppedEvents"].clone();
    span["droppedLinksCount"] = source["DroppedLinks"].clone();
    span["status"] = json!({
        "code": parse_status_code(code).ok_or_else(|| format!("status {code} is unknown"))?,
        "message": source["Status"]["Description"],
    });
    let scope = source.get("InstrumentationScope").unwrap_or(&source["InstrumentationLibrary"]);
    let request = json!({ "resourceSpans": [{
        "resource": { "attributes": to_attributes(&source["Resource"])? },
        "scopeSpans": [{
            "scope": {
                "name": scope["Name"],
                "version": scope["Version"],
                "attributes": to_attributes(&scope["Attributes"])?,
            },
            "schemaUrl": scope["SchemaURL"],
            "spans": [span],
        }],
    }] });
    transcode_request(&request.to_string())
}

/// The fields of a link, which a span has as well.
fn to_link(source: &Value) -> Result<Value, String> {
    let context = &source["SpanContext"];
    Ok(json!({
        "traceId": context["TraceID"],
        "spanId": context["SpanID"],
        "traceState": context["TraceState"],
        "attributes": to_attributes(&source["Attributes"])?,
        "droppedAttributesCount": source["DroppedAttributeCount"],
    }))
}

/// Version 1.41 prints `[{"Key":"a","Value":{"Type":"INT64","Value":1}}]`. Version 1.48 prints `[{"a":1}]`
/// or `{"a":1}`.
fn to_attributes(attributes: &Value) -> Result<Vec<Value>, String> {
    let objects = match attributes {
        Value::Object(_) => std::slice::from_ref(attributes),
        list => as_list(list, "Attributes")?,
    };
    let mut pairs = Vec::new();
    for object in objects {
        match (object["Key"].as_str(), object["Value"]["Type"].as_str(), object.as_object()) {
            (Some(key), Some(name), _) if name.starts_with("FLOAT64") => {
                pairs.push(to_key_value(key, &to_doubles(&object["Value"]["Value"])));
            }
            (Some(key), Some(_), _) => pairs.push(to_key_value(key, &object["Value"]["Value"])),
            (.., Some(members)) => pairs.extend(to_key_values(members)),
            (.., None) => return Err(format!("an attribute is not an object: {object}")),
        }
    }
    Ok(pairs)
}

/// Go prints the double 5 like the integer.
fn to_doubles(value: &Value) -> Value {
    match value {
        Value::Array(values) => values.iter().map(to_doubles).collect(),
        other => other.as_f64().map_or_else(|| other.clone(), Value::from),
    }
}

fn parse_time(object: &Value, key: &str) -> Result<u64, String> {
    let text = to_text(&object[key]);
    if text.is_empty() || text.starts_with(ZERO_TIME) {
        return Ok(0);
    }
    plain::parse_time(&object[key], key)
}
