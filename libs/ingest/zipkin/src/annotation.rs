//! An annotation is only text, so OpenTelemetry's exporters write an event with attributes as
//! `"name":{"key":"value"}`, some of them with braces around it.

use serde_json::{Map, Value};

/// Longer annotations stay text, because a JSON tree takes many times the memory of its source.
const PARSED_BYTES_MAX: usize = 64 << 10;

/// Deeper annotations stay text, so that the distributor's limit on nesting does not reject them.
const DEPTH_MAX: u32 = 8;

/// Whether an attribute can hold the value exactly.
fn fits_attribute(value: &Value, depth_left: u32) -> bool {
    let fits = |inner| depth_left > 1 && fits_attribute(inner, depth_left - 1);
    match value {
        Value::Array(elements) => elements.iter().all(fits),
        Value::Object(members) => members.values().all(fits),
        Value::Number(number) => number.is_i64() || number.is_f64(),
        Value::Null | Value::Bool(_) | Value::String(_) => true,
    }
}

/// The name and attributes of the event, if the annotation has this form.
pub(crate) fn parse_event(text: &str) -> Option<(String, Map<String, Value>)> {
    if text.len() > PARSED_BYTES_MAX {
        return None;
    }
    let event: Map<String, Value> = match text.bytes().next()? {
        b'{' => serde_json::from_str(text).ok()?,
        b'"' => serde_json::from_str(&format!("{{{text}}}")).ok()?,
        _ => return None,
    };
    let mut entries = event.into_iter();
    let (Some((name, Value::Object(attributes))), None) = (entries.next(), entries.next()) else {
        return None;
    };
    attributes.values().all(|value| fits_attribute(value, DEPTH_MAX)).then_some((name, attributes))
}

/// `attributes` is a JSON object.
pub(crate) fn format_event(name: &str, attributes: &str) -> String {
    if attributes == "{}" {
        return name.to_owned();
    }
    format!("{}:{attributes}", Value::from(name))
}
