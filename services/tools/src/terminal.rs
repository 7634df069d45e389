//! Makes text safe to print. Anybody who can send a span chooses its texts, and a terminal would
//! obey the escape sequences in them.

use std::fmt::Write as _;
use std::io::{self, Write as _};

pub(crate) use clew_api::text::escape_controls as escape;
use clew_api::text::is_control;
use serde_json::Value;

/// Like [`escape`], but keeps the lines, as for an error that points into a query.
pub(crate) fn escape_lines(text: &str) -> String {
    text.lines().map(escape).collect::<Vec<_>>().join("\n")
}

/// JSON on one line.
pub(crate) fn format_json(value: &Value) -> String {
    escape_json(&value.to_string())
}

/// Indented JSON, with a final line break.
pub(crate) fn format_pretty_json(value: &Value) -> String {
    format!("{value:#}").lines().map(|line| escape_json(line) + "\n").collect()
}

/// Escapes the unsafe characters that JSON allows in strings.
fn escape_json(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for character in json.chars() {
        match is_control(character) {
            true => drop(write!(escaped, "\\u{:04x}", u32::from(character))),
            false => escaped.push(character),
        }
    }
    escaped
}

/// Prints a warning or a hint to standard error.
pub(crate) fn print_note(text: &str) {
    // If standard error is closed, there is nobody to tell.
    let _ = writeln!(io::stderr(), "clew: {text}");
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_unsafe_characters_are_escaped() {
        assert_eq!(escape("a\x1b[2J\r\n\u{9b}\u{202e}"), r"a\u{1b}[2J\r\n\u{9b}\u{202e}");
        assert_eq!(escape(r#"C:\ü "连接" مرحبا"#), r#"C:\ü "连接" مرحبا"#);
        assert_eq!(escape_lines("a\u{200f}\nb\t"), "a\\u{200f}\nb\\t");
        let value = json!({ "a\u{7f}": "\x1b\u{9b}ü" });
        assert_eq!(format_json(&value), r#"{"a\u007f":"\u001b\u009bü"}"#);
    }
}
