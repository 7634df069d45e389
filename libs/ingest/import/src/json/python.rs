//! A span as the console exporter of OpenTelemetry's SDK for Python prints it.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::{Value, json};

use super::plain::{
    self, NON_FINITE_KEY, as_list, parse_span_kind, parse_status_code, to_key_values, to_text,
};
use super::raw::{parse_span, parse_value};
use super::transcode::{pad_id, transcode_request};

pub(super) const FORMAT: &str = "Python console exporter";

/// `members` has the text of each value of an object.
pub(super) fn is_span(members: &BTreeMap<String, String>) -> bool {
    members.contains_key("context")
        && (members.contains_key("start_time") || members.contains_key("parent_id"))
}

/// A request with this span.
pub(super) fn to_otlp(members: &BTreeMap<String, String>) -> Result<Bytes, String> {
    let parse = |text: &str| parse_value(text).or_else(|_| parse_value(&wrap_non_finite(text)));
    let source = parse_span(members.iter().map(|(key, text)| (&**key, &**text)), parse)?;
    let (kind, status) = (&source["kind"], &source["status"]);
    let code = status.get("status_code").unwrap_or(status);
    let events = as_list(&source["events"], "events")?.iter().map(|event| {
        let (time, attributes) =
            (parse_time(event, "timestamp")?, to_attributes(&event["attributes"])?);
        Ok(json!({ "name": event["name"], "timeUnixNano": time, "attributes": attributes }))
    });
    let links = as_list(&source["links"], "links")?.iter().map(to_link);
    let mut span = to_link(&source)?;
    span["name"] = to_text(&source["name"]).into();
    span["parentSpanId"] = to_id(&source["parent_id"], 16).into();
    span["kind"] = parse_span_kind(kind).ok_or_else(|| format!("kind {kind} is unknown"))?.into();
    span["startTimeUnixNano"] = parse_time(&source, "start_time")?.into();
    span["endTimeUnixNano"] = parse_time(&source, "end_time")?.into();
    span["events"] = events.collect::<Result<_, String>>()?;
    span["links"] = links.collect::<Result<_, String>>()?;
    span["status"] = json!({
        "code": parse_status_code(code).ok_or_else(|| format!("status {code} is unknown"))?,
        "message": status["description"],
    });
    // Early releases print the attributes alone.
    let resource = &source["resource"];
    let attributes = to_attributes(resource.get("attributes").unwrap_or(resource))?;
    let request = json!({ "resourceSpans": [{
        "resource": { "attributes": attributes },
        "schemaUrl": resource["schema_url"],
        "scopeSpans": [{ "spans": [span] }],
    }] });
    transcode_request(&request.to_string())
}

/// The fields of a link, which a span has as well.
fn to_link(source: &Value) -> Result<Value, String> {
    let context = &source["context"];
    Ok(json!({
        "traceId": to_id(&context["trace_id"], 32),
        "spanId": to_id(&context["span_id"], 16),
        "traceState": to_trace_state(&to_text(&context["trace_state"])),
        "attributes": to_attributes(&source["attributes"])?,
    }))
}

fn to_id(id: &Value, digits: usize) -> String {
    pad_id(to_text(id).trim().trim_start_matches("0x"), digits)
}

/// Turns `['{key=a, value=1}', '{key=b, value=2}']` into `a=1,b=2`. Values have no `=` or comma.
fn to_trace_state(printed: &str) -> String {
    if !printed.starts_with(['[', '{']) {
        return printed.to_owned();
    }
    let entries = printed.split("{key=").filter_map(|entry| {
        let (key, value) = entry.rsplit_once('}')?.0.split_once(", value=")?;
        Some(format!("{key}={value}"))
    });
    Vec::from_iter(entries).join(",")
}

fn to_attributes(attributes: &Value) -> Result<Vec<Value>, String> {
    match attributes {
        Value::Null => Ok(Vec::new()),
        Value::Object(members) => Ok(to_key_values(members)),
        other => Err(format!("the attributes are not an object: {other}")),
    }
}

fn parse_time(object: &Value, key: &str) -> Result<u64, String> {
    match &object[key] {
        Value::Null => Ok(0),
        time => plain::parse_time(time, key),
    }
}

/// Python prints `NaN` and `Infinity` without quotes, which is not JSON.
fn wrap_non_finite(mut rest: &str) -> String {
    let (mut json, mut is_in_string, mut is_escaped) = (String::new(), false, false);
    while let Some(next) = rest.chars().next() {
        let mut words = ["NaN", "Infinity", "-Infinity"].into_iter();
        if let Some(word) = words.find(|word| !is_in_string && rest.starts_with(word)) {
            json += &json!({ NON_FINITE_KEY: word }).to_string();
            rest = &rest[word.len()..];
            continue;
        }
        is_in_string ^= next == '"' && !is_escaped;
        is_escaped = next == '\\' && !is_escaped;
        json.push(next);
        rest = &rest[next.len_utf8()..];
    }
    json
}
