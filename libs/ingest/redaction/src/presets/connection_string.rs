//! Passwords among key-value pairs: in the query of a URL, and in the connection strings of libpq
//! (`host=db password=x`), of ADO.NET, ODBC and JDBC (`Server=db; Password=x`), and in JSON.

use std::ops::Range;

use super::ordinary::is_placeholder;

/// The end of a key, and what separates it from its value.
pub(super) const PASSWORD_KEY: &str = r#"(?ix-u)
    (?: password | passwd | passphrase | pwd | secret | (?:account|access|secret)_?key )
    (?:\\?["'])? [\x20\t]* (?: => | [=:] ) [\x20\t]*"#;

/// The value after a match of [`PASSWORD_KEY`].
pub(super) fn find_password(text: &str, key: Range<usize>) -> Option<Range<usize>> {
    let (start, value) = (key.end, &text[key.end..]);
    let name = &text[key.clone()];
    let quoted = |close: u8| start + 1..start + 1 + find_closing(&value[1..], close);
    let unquoted = || start..start + unquoted_len(&text[..key.start], value);
    let password = match value.as_bytes() {
        [quote @ (b'"' | b'\''), ..] => quoted(*quote),
        // JSON inside of a JSON string.
        [b'\\', b'"', ..] => {
            start + 2..value[2..].find("\\\"").map_or(text.len(), |length| start + 2 + length)
        }
        // A colon without quotes is prose, as in `wrong password: try again`.
        _ if !name.contains('=') => return None,
        // A comparison in source code.
        [b'=', b' ' | b'=', ..] => return None,
        // The working directory in an environment.
        [b'/', ..] if name == "PWD=" && !text[..key.start].ends_with(';') => return None,
        // Checked before the end of the value is looked for, which keeps the time linear.
        _ if is_placeholder(value.split_inclusive('=').next()?) => return None,
        [b'{', ..] if !is_placeholder(value.split_inclusive('}').next()?) => quoted(b'}'),
        _ => unquoted(),
    };
    (!is_placeholder(&text[password.clone()])).then_some(password)
}

/// The end of a quoted value, in which quotes are escaped by a backslash or by doubling. If there
/// is no closing quote, the string was truncated inside the value.
fn find_closing(value: &str, close: u8) -> usize {
    let (bytes, mut at) = (value.as_bytes(), 0);
    while let Some(byte) = bytes.get(at) {
        let is_doubled = *byte == close && bytes.get(at + 1) == Some(&close);
        if *byte == close && !is_doubled {
            return at;
        }
        at += if is_doubled || *byte == b'\\' { 2 } else { 1 };
    }
    bytes.len()
}

/// The length of an unquoted value. The separator before its key determines the syntax.
fn unquoted_len(before_key: &str, value: &str) -> usize {
    let is_in_key = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-');
    let before = before_key.trim_end_matches(is_in_key).trim_end_matches([' ', '\t']);
    let until = |is_end: fn(char) -> bool| value.find(is_end).unwrap_or(value.len());
    match before.chars().next_back() {
        Some('?' | '&') => until(|c| matches!(c, '&' | '"') || c.is_whitespace()),
        Some(';') => until(|c| matches!(c, ';' | '\r' | '\n')),
        // The first pair, or libpq syntax: the separator before the next key decides.
        _ => {
            let to_next_pair = &value[..until(|c| matches!(c, '=' | '\r' | '\n'))];
            let has_next_pair = value[to_next_pair.len()..].starts_with('=');
            // Only keys such as `User Id` have spaces.
            let is_key = |key: &str| {
                key.chars().all(is_in_key)
                    || key.split(' ').all(|word| word.starts_with(char::is_uppercase))
            };
            match to_next_pair.rsplit_once([';', '&']) {
                Some((password, key))
                    if key.is_empty() || (has_next_pair && is_key(key.trim())) =>
                {
                    password.len()
                }
                _ => until(char::is_whitespace),
            }
        }
    }
}
