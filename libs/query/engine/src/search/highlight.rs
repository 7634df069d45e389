//! Shows where phrases and wildcards matched a span. Tempo's messages have no field for this, so it
//! is in attributes, which Grafana shows as columns.

use std::ops::Range;

use clew_proto::common::v1::any_value::Value;
use clew_proto::common::v1::{AnyValue, KeyValue};
use clew_traceql::eval::FieldMatch;

/// The attribute that lists the positions of the matches, as in `span.db.statement[12:30]`.
const HIGHLIGHT_KEY: &str = "clew.highlight";

/// The number of characters that an excerpt has on each side of the match.
const CONTEXT_CHARS: usize = 60;

/// A longer match is cut.
const MATCH_CHARS_MAX: usize = 200;

/// Stands for the text that an excerpt leaves out.
const ELLIPSIS: &str = "…";

/// Approximate memory for one match with an ASCII excerpt, in bytes.
pub(crate) const HIGHLIGHT_BYTES: usize =
    2 * size_of::<KeyValue>() + 2 * CONTEXT_CHARS + MATCH_CHARS_MAX;

/// A piece of a text around a match.
#[derive(Debug, PartialEq)]
struct Excerpt {
    text: String,
    /// The position of the match in `text`, in code points.
    highlight: Range<usize>,
}

impl Excerpt {
    /// `range` is in bytes, and on character boundaries.
    fn new(text: &str, range: Range<usize>) -> Option<Excerpt> {
        let after_chars = |from: usize, count| {
            let rest = text.get(from..)?;
            Some(from + rest.char_indices().nth(count).map_or(rest.len(), |(at, _)| at))
        };
        let before = text.get(..range.start)?.char_indices().rev().take(CONTEXT_CHARS);
        let start = before.last().map_or(0, |(at, _)| at);
        let match_end = after_chars(range.start, MATCH_CHARS_MAX)?.min(range.end);
        let end =
            if match_end < range.end { match_end } else { after_chars(match_end, CONTEXT_CHARS)? };
        let head = if start > 0 { ELLIPSIS } else { "" };
        let tail = if end < text.len() { ELLIPSIS } else { "" };
        let position = |at| Some(head.chars().count() + text.get(start..at)?.chars().count());
        Some(Excerpt {
            text: format!("{head}{}{tail}", text.get(start..end)?),
            highlight: position(range.start)?..position(match_end)?,
        })
    }
}

/// Adds an excerpt for each match, under the name of its field with the scope, and the attribute
/// with their positions.
pub(super) fn add_highlights(attributes: &mut Vec<KeyValue>, matches: Vec<FieldMatch>) {
    let mut positions = Vec::new();
    for FieldMatch { field, text, range } in matches {
        let Some(Excerpt { text, highlight }) = Excerpt::new(&text, range) else { continue };
        let excerpt = text_attribute(field.to_string(), text);
        let position = format!("{}[{}:{}]", excerpt.key, highlight.start, highlight.end);
        match attributes.iter().find(|shown| shown.key == excerpt.key) {
            // A value that the query asks for, such as the name of another event, takes precedence.
            Some(shown) if *shown != excerpt => continue,
            Some(_) => {}
            None => attributes.push(excerpt),
        }
        positions.push(position);
    }
    if !positions.is_empty() {
        attributes.push(text_attribute(HIGHLIGHT_KEY.to_owned(), positions.join(" ")));
    }
}

fn text_attribute(key: String, text: String) -> KeyValue {
    KeyValue { key, value: Some(AnyValue { value: Some(Value::StringValue(text)) }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn excerpt(before: &str, matched: &str, after: &str) -> (String, Range<usize>) {
        let range = before.len()..before.len() + matched.len();
        let excerpt = Excerpt::new(&format!("{before}{matched}{after}"), range).unwrap();
        (excerpt.text, excerpt.highlight)
    }

    #[test]
    fn a_short_text_is_shown_whole() {
        assert_eq!(excerpt("数据库", "连接", "被拒绝"), ("数据库连接被拒绝".to_owned(), 3..5));
        assert_eq!(excerpt("", "", ""), (String::new(), 0..0));
        let context = "é".repeat(CONTEXT_CHARS);
        assert_eq!(excerpt(&context, "x", &context), (format!("{context}x{context}"), 60..61));
    }

    #[test]
    fn context_and_match_are_cut_between_characters() {
        let (long, context) = ("🎉".repeat(500), "🎉".repeat(CONTEXT_CHARS));
        assert_eq!(excerpt(&long, "ab", &long), (format!("…{context}ab{context}…"), 61..63));
        let cut = "🎉".repeat(MATCH_CHARS_MAX);
        assert_eq!(excerpt("a", &long, "b"), (format!("a{cut}…"), 1..201));
    }
}
