//! An annotation is only text, so OpenTelemetry's exporters write an event with attributes as
//! `"name":{"key":"value"}`, some of them with braces around it.

use serde_json::{Map, Value};

/// Longer annotations stay text, because a JSON tree takes many times the memory of its source.
const PARSED_BYTES_MAX: usize = 64 << 10;

/// The name and attributes of the event, if the annotation has this form and no nested values.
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
    let is_scalar =
        |value: &Value| value.is_string() || value.is_boolean() || value.is_i64() || value.is_f64();
    attributes.values().all(is_scalar).then_some((name, attributes))
}

pub(crate) fn format_event(name: &str, attributes: Map<String, Value>) -> String {
    if attributes.is_empty() {
        return name.to_owned();
    }
    format!("{}:{}", Value::from(name), Value::Object(attributes))
}
