//! Other spellings in which a typed value may be stored.

use clew_traceql::conditions::escape_regex;

/// The characters of mail addresses and phone numbers that are escaped in a URL.
const URL_ESCAPES: [(&str, &str); 2] = [("@", "%40"), ("+", "%2B")];

/// Shorter hexadecimal text may be a word or a code in which case matters.
const HEX_ID_DIGITS_MIN: usize = 12;

/// An address as it stands in a URL or, if it was copied from one, as it stands elsewhere.
pub(crate) fn url_spelling(text: &str) -> Option<String> {
    let (mut encoded, mut decoded) = (text.to_owned(), text.to_owned());
    for (plain, escape) in URL_ESCAPES {
        encoded = encoded.replace(plain, escape);
        decoded = decoded.replace(escape, plain).replace(&escape.to_lowercase(), plain);
    }
    [encoded, decoded].into_iter().find(|other| other != text && !text.contains(' '))
}

/// A regular expression for a part of a value, which may be a URL.
pub(crate) fn part_pattern(part: &str) -> String {
    URL_ESCAPES.iter().fold(escape_regex(part), |pattern, (plain, escape)| {
        let plain = escape_regex(plain);
        pattern.replace(&plain, &format!("(?:{plain}|(?i:{escape}))"))
    })
}

/// A UUID or another hexadecimal ID in the other cases. Databases and libraries disagree on them.
pub(crate) fn other_cases(text: &str) -> Vec<String> {
    let digits = text.bytes().filter(u8::is_ascii_hexdigit).count();
    let is_id = digits >= HEX_ID_DIGITS_MIN && digits + text.matches('-').count() == text.len();
    let cases = [text.to_ascii_lowercase(), text.to_ascii_uppercase()];
    cases.into_iter().filter(|other| is_id && other != text).collect()
}
