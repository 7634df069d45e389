//! Turns values in responses into text that is safe to print.

use clew_api::{AnyValue, KeyValue};
use serde_json::Value;

use crate::terminal::escape;

/// The value of an attribute or a label, escaped.
pub(super) fn format_any_value(value: &AnyValue) -> String {
    match value {
        AnyValue { string_value: Some(text), .. } | AnyValue { bytes_value: Some(text), .. } => {
            escape(text)
        }
        AnyValue { bool_value: Some(truth), .. } => truth.to_string(),
        AnyValue { int_value: Some(number), .. } => number.0.to_string(),
        AnyValue { double_value: Some(number), .. } => number
            .non_finite_name()
            .map_or_else(|| Value::from(number.0).to_string(), str::to_owned),
        AnyValue { array_value: Some(array), .. } => {
            format!("[{}]", Vec::from_iter(array.values.iter().map(format_any_value)).join(", "))
        }
        AnyValue { kvlist_value: Some(list), .. } => {
            format!("{{{}}}", Vec::from_iter(list.values.iter().map(format_attribute)).join(", "))
        }
        _ => String::new(),
    }
}

/// `key=value`, with quotes if it would be unclear where a text ends.
pub(super) fn format_attribute(attribute: &KeyValue) -> String {
    let (key, value) = (escape(&attribute.key), format_any_value(&attribute.value));
    let is_text = attribute.value.string_value.is_some();
    match is_text && (value.is_empty() || value.contains([' ', '"', '='])) {
        true => format!("{key}=\"{}\"", value.replace('"', "\\\"")),
        false => format!("{key}={value}"),
    }
}

/// A duration with about three digits, such as `1.25s`.
pub(super) fn format_duration(nanos: u64) -> String {
    const UNITS: [(&str, f64); 6] =
        [("d", 864e11), ("h", 36e11), ("m", 6e10), ("s", 1e9), ("ms", 1e6), ("µs", 1e3)];
    let nanos = nanos as f64;
    let (unit, size) = UNITS.into_iter().find(|(_, size)| nanos >= *size).unwrap_or(("ns", 1.0));
    let value = nanos / size;
    let decimals = usize::from(value < 100.0) + usize::from(value < 10.0);
    let scale = 10f64.powf(decimals as f64);
    format!("{}{unit}", (value * scale).round() / scale)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn durations_have_three_digits() {
        let cases = [
            (0, "0ns"),
            (999, "999ns"),
            (1_500, "1.5µs"),
            (12_345_678, "12.3ms"),
            (250_400_000, "250ms"),
            (1_254_000_000, "1.25s"),
            (90_000_000_000, "1.5m"),
        ];
        for (nanos, text) in cases {
            assert_eq!(format_duration(nanos), text);
        }
    }

    #[test]
    fn attributes_are_written_by_type() {
        let format = |value| {
            format_attribute(&KeyValue {
                key: "k".to_owned(),
                value: serde_json::from_value(value).unwrap(),
            })
        };
        assert_eq!(format(json!({ "stringValue": "a \"b\"" })), r#"k="a \"b\"""#);
        assert_eq!(format(json!({ "intValue": "-5" })), "k=-5");
        let values = json!([{ "boolValue": true }, { "doubleValue": 1.5 }]);
        assert_eq!(format(json!({ "arrayValue": { "values": values } })), "k=[true, 1.5]");
    }
}
