//! Turns values in responses into text that is safe to print. Anybody who can send a span chooses
//! its texts, and a terminal would obey the escape sequences in them.

use std::fmt::Write as _;

use serde_json::Value;

/// Control characters, line separators, and the characters that reorder bidirectional text.
fn is_unsafe(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// The text on one line, with unsafe characters written as `\n` or `\u{1b}`.
pub(crate) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match is_unsafe(character) {
            true => escaped.extend(character.escape_default()),
            false => escaped.push(character),
        }
    }
    escaped
}

/// JSON on one line. It also escapes the unsafe characters that JSON allows in strings.
pub(crate) fn format_json(value: &Value) -> String {
    let json = value.to_string();
    let mut escaped = String::with_capacity(json.len());
    for character in json.chars() {
        match is_unsafe(character) {
            true => drop(write!(escaped, "\\u{:04x}", u32::from(character))),
            false => escaped.push(character),
        }
    }
    escaped
}

/// The text in a field, escaped. Empty if there is none.
pub(super) fn text_field(value: &Value) -> String {
    escape(value.as_str().unwrap_or_default())
}

/// The number in a field. The API writes 64-bit integers as strings, and leaves out zero.
pub(super) fn integer_field(value: &Value) -> u64 {
    value.as_u64().or_else(|| value.as_str()?.parse().ok()).unwrap_or(0)
}

/// The list in a field. The API leaves out empty ones.
pub(super) fn list_field(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The value of an attribute or a label, escaped.
pub(super) fn format_any_value(value: &Value) -> String {
    let Some((kind, inner)) = value.as_object().and_then(|fields| fields.iter().next()) else {
        return String::new();
    };
    let elements = list_field(&inner["values"]).iter();
    match (kind.as_str(), inner) {
        ("arrayValue", _) => {
            format!("[{}]", elements.map(format_any_value).collect::<Vec<_>>().join(", "))
        }
        ("kvlistValue", _) => {
            format!("{{{}}}", elements.map(format_attribute).collect::<Vec<_>>().join(", "))
        }
        (_, Value::String(text)) => escape(text),
        (_, other) => format_json(other),
    }
}

/// `key=value`, with quotes if it would be unclear where a text ends.
pub(super) fn format_attribute(attribute: &Value) -> String {
    let (key, value) = (text_field(&attribute["key"]), format_any_value(&attribute["value"]));
    let is_text = attribute["value"]["stringValue"].is_string();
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
    fn only_unsafe_characters_are_escaped() {
        assert_eq!(escape("a\x1b[2J\r\n\u{9b}\u{202e}"), r"a\u{1b}[2J\r\n\u{9b}\u{202e}");
        assert_eq!(escape(r#"C:\ü "连接" مرحبا"#), r#"C:\ü "连接" مرحبا"#);
        let value = json!({ "a\u{7f}": "\x1b\u{9b}ü" });
        assert_eq!(format_json(&value), r#"{"a\u007f":"\u001b\u009bü"}"#);
    }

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
        let format = |value| format_attribute(&json!({ "key": "k", "value": value }));
        assert_eq!(format(json!({ "stringValue": "a \"b\"" })), r#"k="a \"b\"""#);
        assert_eq!(format(json!({ "intValue": "-5" })), "k=-5");
        let values = json!([{ "boolValue": true }, { "doubleValue": 1.5 }]);
        assert_eq!(format(json!({ "arrayValue": { "values": values } })), "k=[true, 1.5]");
    }
}
