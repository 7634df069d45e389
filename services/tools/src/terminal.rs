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
    push_escaped(&mut escaped, json, &[]);
    escaped
}

/// Adds `text` with JSON's escapes for all controls but those in `kept`.
fn push_escaped(escaped: &mut String, text: &str, kept: &[char]) {
    for character in text.chars() {
        match is_control(character) && !kept.contains(&character) {
            true => drop(write!(escaped, "\\u{:04x}", u32::from(character))),
            false => escaped.push(character),
        }
    }
}

/// Escapes a stream of text that goes to a terminal. Lines and tabs stay, and JSON stays valid.
#[derive(Debug, Default)]
pub struct TerminalEscaper {
    /// The end of the last chunk, which may be the beginning of a character.
    pending: Vec<u8>,
}

impl TerminalEscaper {
    /// The next part of the output.
    pub fn escape(&mut self, chunk: &[u8]) -> String {
        let mut bytes = std::mem::take(&mut self.pending);
        bytes.extend_from_slice(chunk);
        let (mut escaped, mut parts) = (String::new(), bytes.utf8_chunks().peekable());
        while let Some(part) = parts.next() {
            push_escaped(&mut escaped, part.valid(), &['\n', '\t']);
            match parts.peek() {
                Some(_) => escaped.push(char::REPLACEMENT_CHARACTER),
                None => self.pending = part.invalid().to_vec(),
            }
        }
        escaped
    }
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
    fn a_stream_is_escaped_wherever_it_is_cut() {
        let bytes = ["ü\x1b[2J\u{9b}\r\t\n".as_bytes(), b"\x9bz".as_slice()].concat();
        for size in 1..=bytes.len() {
            let mut escaper = TerminalEscaper::default();
            let text = String::from_iter(bytes.chunks(size).map(|chunk| escaper.escape(chunk)));
            assert_eq!(text, "ü\\u001b[2J\\u009b\\u000d\t\n\u{fffd}z", "{size}");
        }
    }

    #[test]
    fn only_unsafe_characters_are_escaped() {
        assert_eq!(escape("a\x1b[2J\r\n\u{9b}\u{202e}"), r"a\u{1b}[2J\r\n\u{9b}\u{202e}");
        assert_eq!(escape(r#"C:\ü "连接" مرحبا"#), r#"C:\ü "连接" مرحبا"#);
        assert_eq!(escape_lines("a\u{200f}\nb\t"), "a\\u{200f}\nb\\t");
        let value = json!({ "a\u{7f}": "\x1b\u{9b}ü" });
        assert_eq!(format_json(&value), r#"{"a\u007f":"\u001b\u009bü"}"#);
    }
}
