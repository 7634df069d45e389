//! Finds the members of JSON objects in a text. Zipkin's annotations are only text, so exporters
//! write the attributes of events into them: each in another form, and not always as valid JSON.
//! Therefore this does not parse, and in doubt takes too much for a value.

use std::borrow::Cow;

/// The next `"key":` at or after `from`, with the position of its value.
pub(crate) fn next_key(text: &str, from: usize) -> Option<(Cow<'_, str>, usize)> {
    let mut quotes = unescaped_bytes(text, from).filter(|(_, byte)| *byte == b'"');
    let (mut open, _) = quotes.next()?;
    for (close, _) in quotes {
        if let Some(value) = text[close + 1..].trim_start().strip_prefix(':') {
            return Some((unquote(&text[open..=close]), text.len() - value.trim_start().len()));
        }
        open = close;
    }
    None
}

/// Where the value at `start` ends: before the next key or the end of its object, or else with the
/// text.
pub(crate) fn value_end(text: &str, start: usize) -> usize {
    let (mut depth, mut is_in_string) = (0usize, false);
    for (at, byte) in unescaped_bytes(text, start) {
        let is_before = |next: &[char]| text[at + 1..].trim_start().starts_with(next);
        match byte {
            b'"' => is_in_string = !is_in_string || !is_before(&[',', ':', '}', ']']),
            _ if is_in_string => {}
            b'{' | b'[' => depth += 1,
            b'}' if depth == 0 => return at,
            b',' if depth == 0 && is_before(&['"']) => return at,
            b'}' | b']' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    text.len()
}

/// The content of a JSON string. Anything else stays as it is.
pub(crate) fn unquote(json: &str) -> Cow<'_, str> {
    match json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(content) if content.contains('\\') => {
            serde_json::from_str(json).map_or(Cow::Borrowed(content), Cow::Owned)
        }
        content => Cow::Borrowed(content.unwrap_or(json)),
    }
}

/// The bytes that do not follow a backslash, with their positions.
fn unescaped_bytes(text: &str, from: usize) -> impl Iterator<Item = (usize, u8)> {
    let mut is_escaped = false;
    (from..).zip(text[from..].bytes()).filter(move |(_, byte)| {
        let escapes_next = !is_escaped && *byte == b'\\';
        !std::mem::replace(&mut is_escaped, escapes_next)
    })
}
