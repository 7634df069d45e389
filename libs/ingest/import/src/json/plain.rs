//! Plain JSON values as those of OTLP/JSON, for formats without types of their own.

use clew_model::time::parse_timestamp;
use serde_json::{Map, Value, json};

use super::transcode::pad_id;

/// The key of an object that stands for a number which JSON lacks, such as NaN.
pub(super) const NON_FINITE_KEY: &str = "$numberDouble";

/// By their numbers in OTLP.
const SPAN_KINDS: [&str; 6] =
    ["unspecified", "internal", "server", "client", "producer", "consumer"];
const STATUS_CODES: [&str; 3] = ["unset", "ok", "error"];

/// Takes `server`, `SPAN_KIND_SERVER`, `SpanKind.SERVER`, `2` and `2.0`.
pub(crate) fn parse_span_kind(value: &Value) -> Option<u8> {
    parse_enum(value, "spankind", &SPAN_KINDS)
}

/// Takes the same spellings as [`parse_span_kind`].
pub(crate) fn parse_status_code(value: &Value) -> Option<u8> {
    parse_enum(value, "statuscode", &STATUS_CODES)
}

fn parse_enum(value: &Value, prefix: &str, names: &[&str]) -> Option<u8> {
    let text = to_text(value).trim().to_ascii_lowercase();
    // A column with empty cells becomes one of decimals in pandas and in spreadsheets.
    let number = text.replace(',', ".").parse::<f64>().ok();
    let name = text.replace(['_', '.'], "");
    let name = name.strip_prefix(prefix).unwrap_or(&name);
    let is_meant = |(known, at): &(&&str, u8)| **known == name || number == Some(f64::from(*at));
    if text.is_empty() { Some(0) } else { names.iter().zip(0..).find(is_meant).map(|(_, at)| at) }
}

pub(crate) fn to_text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// The elements of a list that may be missing. `name` is for the error.
pub(crate) fn as_list<'a>(value: &'a Value, name: &str) -> Result<&'a [Value], String> {
    match value {
        Value::Null => Ok(&[]),
        Value::Array(elements) => Ok(elements),
        _ => Err(format!("{name} is not a list")),
    }
}

/// `name` is for the error.
pub(crate) fn parse_time(value: &Value, name: &str) -> Result<u64, String> {
    parse_timestamp(&to_text(value)).map(|time| time.0).map_err(|error| format!("{name}: {error}"))
}

/// A spreadsheet drops the leading zeros of an ID that has only digits.
pub(crate) fn to_id(cell: &Value, digits: usize) -> String {
    pad_id(to_text(cell).trim(), digits)
}

pub(crate) fn to_key_values(members: &Map<String, Value>) -> Vec<Value> {
    members.iter().map(|(key, value)| to_key_value(key, value)).collect()
}

pub(crate) fn to_key_value(key: &str, value: &Value) -> Value {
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
        Value::Object(members) if members.len() == 1 && members.contains_key(NON_FINITE_KEY) => {
            json!({ "doubleValue": members[NON_FINITE_KEY] })
        }
        Value::Object(members) => json!({ "kvlistValue": { "values": to_key_values(members) } }),
    }
}
