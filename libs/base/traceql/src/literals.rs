//! Removes the literals from statements and URLs, so that those which do the same become equal.

use crate::ids::without_ids;

const SQL_VERBS: [&str; 12] = [
    "select", "insert", "update", "delete", "with", "merge", "replace", "upsert", "call", "exec",
    "execute", "set",
];

/// A text with `*` for its IDs, for the literals of SQL and for the values in the query of a URL.
pub fn text_pattern(text: &str) -> String {
    let plain = match text.split_once('?') {
        _ if is_sql(text) => without_sql_literals(text),
        Some((path, query)) if !query.contains(char::is_whitespace) => {
            let pair =
                |pair: &str| pair.split_once('=').map_or(pair.into(), |of| format!("{}=*", of.0));
            format!("{path}?{}", Vec::from_iter(query.split('&').map(pair)).join("&"))
        }
        _ => return without_ids(text).into_owned(),
    };
    without_ids(&plain).into_owned()
}

fn is_sql(text: &str) -> bool {
    let text = text.trim_start_matches(|c: char| c.is_whitespace() || c == '(');
    let word = text.split(char::is_whitespace).next().unwrap_or_default();
    text.starts_with("/*")
        || text.starts_with("--")
        || SQL_VERBS.iter().any(|verb| verb.eq_ignore_ascii_case(word))
}

/// Also drops comments, which may have a trace ID, and keeps one element of a list of values. This is
/// no parser: there are many dialects, and instrumentations cut statements.
fn without_sql_literals(mut rest: &str) -> String {
    let mut plain = String::with_capacity(rest.len());
    while let Some(first) = rest.chars().next() {
        let run = |is_part: fn(char) -> bool| rest.find(|c| !is_part(c)).unwrap_or(rest.len());
        let until = |end: &str| rest.find(end).map_or(rest.len(), |at| at + end.len());
        let precedes_digit = matches!(rest.as_bytes(), [_, b'0'..=b'9', ..]);
        let (length, replacement) = match first {
            '\'' => (string_length(rest), Some("*")),
            '$' if precedes_digit => (run(|c| c == '$' || c.is_ascii_digit()), Some("$*")),
            '0'..='9' => (run(|c| c.is_ascii_alphanumeric() || c == '.'), Some("*")),
            '/' if rest.starts_with("/*") => (until("*/"), Some(" ")),
            '-' if rest.starts_with("--") => (until("\n"), Some(" ")),
            '-' if precedes_digit && plain.trim_end().ends_with(['(', ',', '=', '<', '>']) => {
                (1, Some(""))
            }
            _ if first.is_whitespace() => (run(char::is_whitespace), Some(" ")),
            _ => (code_length(rest.as_bytes()).max(first.len_utf8()), None),
        };
        let token = replacement.unwrap_or(&rest[..length]);
        if token != " " || !(plain.is_empty() || plain.ends_with(' ')) {
            plain.push_str(token);
        }
        match token {
            "*" | "$*" | "?" => drop_repetition(&mut plain, token.len()),
            // The rows after `VALUES`, which may have calls such as `now()`.
            ")" => {
                group_length(&plain).into_iter().for_each(|row| drop_repetition(&mut plain, row))
            }
            _ => {}
        }
        rest = &rest[length..];
    }
    plain.truncate(plain.trim_end().len());
    plain
}

/// The length of the words and signs at the start of a statement that stay as they are.
const fn code_length(bytes: &[u8]) -> usize {
    let (mut at, mut is_in_word, mut is_after_space) = (0, false, true);
    while at < bytes.len() {
        is_in_word = match bytes[at] {
            b'a'..=b'z' | b'A'..=b'Z' | b'_' | 0x80.. => true,
            b'0'..=b'9' if is_in_word => true,
            b'.' | b',' | b'=' | b'(' | b'"' => false,
            b' ' if !is_after_space => false,
            _ => break,
        };
        (is_after_space, at) = (bytes[at] == b' ', at + 1);
    }
    at
}

/// The length of the string at the start of a text, in which `''` and `\'` are quotes.
fn string_length(text: &str) -> usize {
    let (bytes, mut at) = (text.as_bytes(), 1);
    loop {
        at += match bytes.get(at..).unwrap_or_default() {
            [] => return text.len(),
            [b'\\', _, ..] | [b'\'', b'\'', ..] => 2,
            [b'\'', ..] => return at + 1,
            _ => 1,
        };
    }
}

/// The length of the parentheses at the end of a text. The limit keeps the time linear.
fn group_length(text: &str) -> Option<usize> {
    const ROW_BYTES_MAX: usize = 256;
    let mut depth = 0;
    let opens = |byte: u8| {
        depth += i32::from(byte == b')') - i32::from(byte == b'(');
        depth == 0
    };
    Some(text.bytes().rev().take(ROW_BYTES_MAX).position(opens)? + 1)
}

/// Removes the last `length` bytes if the same ones stand before them, with a comma in between.
fn drop_repetition(text: &mut String, length: usize) {
    let (before, last) = text.split_at(text.len() - length);
    let earlier = before.trim_end().strip_suffix(',').map(str::trim_end);
    if let Some(end) = earlier.filter(|earlier| earlier.ends_with(last)).map(str::len) {
        text.truncate(end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_that_differ_in_their_values_have_one_pattern() {
        for (text, pattern) in [
            (
                "SELECT * FROM t WHERE a = 'it''s' AND b > -1.5",
                "SELECT * FROM t WHERE a = * AND b > *",
            ),
            (r"select a from t2 where b = 'x\'y' limit 10", "select a from t2 where b = * limit *"),
            (
                "SELECT a FROM t WHERE id IN (1, 2,3) AND b IN ('ü')",
                "SELECT a FROM t WHERE id IN (*) AND b IN (*)",
            ),
            (
                "SELECT a FROM t WHERE id IN ($1, $2) AND b = $3",
                "SELECT a FROM t WHERE id IN ($*) AND b = $*",
            ),
            (
                "INSERT INTO t (a, b) VALUES (?, now()), (?, now())",
                "INSERT INTO t (a, b) VALUES (?, now())",
            ),
            ("/* job=x */ UPDATE t\n   SET n = n - 1 -- why\n", "UPDATE t SET n = n - *"),
            ("DELETE FROM logs_20260101 WHERE a = 'cut of", "DELETE FROM logs_* WHERE a = *"),
            (
                "https://shop.example/v2/users/8123?q=shoes&all",
                "https://shop.example/v2/users/*?q=*&all",
            ),
            ("GET cart:4bf92f3577b34da6", "GET cart:*"),
            ("what? it's a = b", "what? it's a = b"),
            ("", ""),
        ] {
            assert_eq!(text_pattern(text), pattern);
        }
    }

    proptest::proptest! {
        #[test]
        fn any_statement_has_a_pattern(text in r"(SELECT )?[ ,()'$*/?&=.\\0-9aü\n-]{0,40}") {
            proptest::prop_assert!(text_pattern(&text).len() <= 2 * text.len());
        }
    }
}
