//! Splits keys, values and quoted texts off the start of a text.

use clew_traceql::AttributeScope;

/// Anything longer is a word. The translation repeats a key for each reading of each value.
pub(crate) const KEY_BYTES_MAX: usize = 512;

/// The functions that start a stage, besides those that end with `_over_time`.
const STAGES: [&str; 10] =
    ["rate", "compare", "select", "by", "coalesce", "count", "avg", "min", "max", "sum"];

/// Why something that begins like a comparison is none.
#[derive(Debug)]
pub(crate) struct SyntaxMistake<'a> {
    pub(crate) hint: &'static str,
    /// The text after it.
    pub(crate) rest: &'a str,
}

/// What a text is taken for, which decides how `a: b` and `a contains b` are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TextKind {
    Conditions,
    /// It has words, so it may be a pasted message.
    Message,
}

pub(crate) fn split_while(text: &str, accept: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !accept(c)).unwrap_or(text.len()))
}

/// Whether the text starts with a call such as `rate(`.
fn is_stage(text: &str) -> bool {
    let (name, rest) = split_while(text.trim_start(), |c| c.is_ascii_lowercase() || c == '_');
    (STAGES.contains(&name) || name.ends_with("_over_time")) && rest.trim_start().starts_with('(')
}

pub(crate) fn starts_stages(text: &str) -> bool {
    text.strip_prefix('|').is_some_and(is_stage)
}

/// The second half of `a=1&&b=2`.
pub(crate) fn starts_next_condition(text: &str) -> bool {
    let condition = text.strip_prefix("&&").or_else(|| text.strip_prefix("||"));
    let after_key = condition.and_then(|condition| split_key(condition, false));
    after_key.is_some_and(|(_, rest)| rest.starts_with(['=', ':', '<', '>', '!']))
}

/// Up to white space, the next condition, the stages, or a `)` that it has not opened.
pub(crate) fn split_unquoted_value(text: &str) -> (&str, &str) {
    let mut depth = 0usize;
    for (at, character) in text.char_indices() {
        match character {
            '(' => depth += 1,
            ')' if depth > 0 => depth -= 1,
            c if c == ')' || c.is_whitespace() || starts_stages(&text[at..]) => {
                return text.split_at(at);
            }
            '&' | '|' if starts_next_condition(&text[at..]) => return text.split_at(at),
            _ => {}
        }
    }
    (text, "")
}

/// The content of the quotes that the text starts with, and the rest.
pub(crate) fn split_quoted(text: &str) -> Option<(String, &str)> {
    let mut characters = text.chars();
    let (content, rest) = match characters.next()? {
        '"' => {
            while characters.find(|c| matches!(c, '"' | '\\'))? == '\\' {
                characters.next();
            }
            let rest = characters.as_str();
            let content = &text[1..text.len() - rest.len() - 1];
            return Some((unescape(content).unwrap_or_else(|| content.to_owned()), rest));
        }
        '“' => {
            let (content, rest) = split_while(characters.as_str(), |c| !"“”".contains(c));
            (content, rest.strip_prefix('”')?)
        }
        '\'' => {
            // SQL doubles a quote within a text.
            let mut rest = characters.as_str().split_once('\'')?.1;
            while let Some(after) = rest.strip_prefix('\'') {
                rest = after.split_once('\'')?.1;
            }
            let content = text[1..text.len() - rest.len() - 1].replace("''", "'");
            // Within a word, it is an apostrophe.
            return (!rest.starts_with(char::is_alphanumeric)).then_some((content, rest));
        }
        _ => return None,
    };
    Some((content.to_owned(), rest))
}

/// Resolves the escapes of JSON. `None` if there is another one, as in a path or a pattern.
fn unescape(content: &str) -> Option<String> {
    let (mut units, mut characters) = (Vec::new(), content.chars());
    while let Some(mut character) = characters.next() {
        if character == '\\' {
            character = match characters.next()? {
                'u' => {
                    let digits = String::from_iter(characters.by_ref().take(4));
                    units
                        .push(u16::from_str_radix(&digits, 16).ok().filter(|_| digits.len() == 4)?);
                    continue;
                }
                'b' => '\u{8}',
                'f' => '\u{c}',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                same @ ('"' | '\\' | '/') => same,
                _ => return None,
            };
        }
        units.extend_from_slice(character.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}

/// A name, of which the parts after a dot may be in quotes. With `colons`, it may contain these.
pub(crate) fn split_key(text: &str, colons: bool) -> Option<(&str, &str)> {
    if !text.starts_with(|c: char| c.is_alphabetic() || "_.@".contains(c)) {
        return None;
    }
    let (first, after) = split_while(text, |c| c.is_ascii_lowercase());
    let has_scope =
        after.starts_with('.') && (first == "any" || AttributeScope::from_word(first).is_some());
    let in_name = |c: char| {
        c.is_alphanumeric()
            || "_.@-".contains(c)
            || colons && c == ':'
            || has_scope && "/#$*".contains(c)
    };
    let mut rest = text;
    loop {
        let (part, after) = split_while(rest, in_name);
        let length = Some(text.len() - after.len()).filter(|length| *length <= KEY_BYTES_MAX)?;
        match (part.ends_with('.') && after.starts_with('"')).then(|| split_quoted(after)) {
            Some(Some((_, after))) => rest = after,
            _ => return Some(text.split_at(length)),
        }
    }
}

/// A key. As in SQL, one in quotes may have any characters.
pub(crate) fn split_column(text: &str) -> Option<(&str, &str)> {
    split_function(text).or_else(|| split_quoted_key(text)).or_else(|| split_key(text, true))
}

/// A field such as `json(span.order, "plan")`, as TraceQL writes it.
pub(crate) fn split_function(text: &str) -> Option<(&str, &str)> {
    let is_call = text.starts_with("json(") || text.starts_with("pattern(");
    let ends = text.bytes().take(if is_call { KEY_BYTES_MAX } else { 0 }).zip(1..);
    let mut splits = ends.filter(|(byte, _)| *byte == b')').map(|(_, end)| text.split_at(end));
    splits.find(|(key, _)| clew_traceql::parse_field(key).is_ok())
}

pub(crate) fn split_quoted_key(text: &str) -> Option<(&str, &str)> {
    let inside = text.strip_prefix(['"', '`'])?;
    let quote = text.as_bytes()[0];
    let length = inside.bytes().take(KEY_BYTES_MAX + 1).position(|byte| byte == quote)?;
    let key = &inside[..length];
    (!key.is_empty() && !key.ends_with('\\')).then(|| (key, &inside[length + 1..]))
}
