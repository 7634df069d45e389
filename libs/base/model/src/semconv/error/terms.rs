//! The numbers and quoted texts of a message that say what went wrong, and so are not values.

/// A quoted name after these words is part of the program or its schema.
const NAME_CUES: &[&str] = &[
    "argument",
    "attribute",
    "because",
    "column",
    "constraint",
    "field",
    "function",
    "invoke",
    "method",
    "module",
    "property",
    "reading",
    "relation",
    "setting",
    "table",
    "variable",
];

/// The keys of a structured error whose values describe it.
const TEXT_KEYS: &[&str] = &[
    "code", "desc", "detail", "details", "error", "expected", "message", "msg", "reason", "status",
    "type",
];

/// The keys under which validators list the field that they refused.
const FIELD_KEYS: &[&str] = &["loc", "path"];

/// A short number after these words is a code.
const CODE_CUES: &[&str] = &[
    "errno",
    "error_code",
    "errorcode",
    "http",
    "sqlstate",
    "status",
    "status_code",
    "statuscode",
];

/// So is one after `code`, if these words precede that. A coupon code is a value.
const CODE_KINDS: &[&str] = &["", "error", "exit", "response", "return", "status"];

/// A number after these words is a code if it is a common status of HTTP.
const STATUS_CUES: &[&str] =
    &["", "answered", "code", "error", "responded", "response", "returned", "with"];

const CODE_CHARS_MAX: usize = 5;

/// Common statuses of HTTP, with the start of their reason phrases.
const HTTP_STATUSES: &[(&str, &str)] = &[
    ("400", "Bad Request"),
    ("401", "Unauthorized"),
    ("402", "Payment"),
    ("403", "Forbidden"),
    ("404", "Not Found"),
    ("405", "Method"),
    ("408", "Request"),
    ("409", "Conflict"),
    ("410", "Gone"),
    ("412", "Precondition"),
    ("413", "Payload"),
    ("415", "Unsupported"),
    ("422", "Unprocessable"),
    ("429", "Too Many"),
    ("500", "Internal"),
    ("501", "Not Implemented"),
    ("502", "Bad Gateway"),
    ("503", "Service"),
    ("504", "Gateway"),
];

pub(super) const fn is_quote(c: char) -> bool {
    matches!(c, '"' | '\'' | '`')
}

pub(super) fn is_among(word: &str, words: &[&str]) -> bool {
    words.iter().any(|known| known.eq_ignore_ascii_case(word))
}

/// What precedes the last word of a text, that word, and the punctuation after it.
fn split_last_word(text: &str) -> (&str, &str, &str) {
    let is_word = |c: char| c.is_alphanumeric() || matches!(c, '_' | '*');
    let until_word = text.trim_end_matches(|c| !is_word(c));
    let before = until_word.trim_end_matches(is_word);
    (before, &until_word[before.len()..], &text[until_word.len()..])
}

pub(super) fn is_http_status(word: &str) -> bool {
    HTTP_STATUSES.iter().any(|(status, _)| *status == word)
}

fn has_reason_phrase(word: &str, after: &str) -> bool {
    let after = after.trim_start_matches([' ', '(', ':']);
    HTTP_STATUSES.iter().any(|(status, reason)| {
        *status == word
            && [*reason, "Client Error", "Server Error"].iter().any(|text| after.starts_with(text))
    })
}

/// Whether a message such as `HTTP 500` or `Bad Gateway` says no more than a status of HTTP.
pub(super) fn repeats_status(message: &str, status: &str) -> bool {
    let rest = message.trim_start_matches("HTTP ").trim_start_matches(status);
    rest.is_empty() || has_reason_phrase(status, rest) && rest.split_whitespace().count() <= 3
}

/// Whether a word with digits is the code of an error.
pub(super) fn is_code(before: &str, word: &str, after: &str) -> bool {
    if word.starts_with("ORA-") {
        return true;
    }
    let mut next = after.chars();
    let is_part =
        matches!(next.next(), Some('.' | ':' | '/')) && next.next().is_some_and(char::is_numeric);
    if is_part || word.len() > CODE_CHARS_MAX || word.contains(char::is_lowercase) {
        return false;
    }
    let (earlier, cue, gap) = split_last_word(before);
    // The drivers of MySQL write `(1062, "…")`, `1062 (23000): …` or `Error 1062: …`.
    let is_database_code = word.len() == 4
        && (gap.ends_with('(')
            && after.strip_prefix(", ").is_some_and(|text| text.starts_with(is_quote))
            || after.starts_with(" (") && after.get(7..9) == Some("):")
            || cue.eq_ignore_ascii_case("error") && matches!(gap, " " | " ["));
    let follows_code = cue.eq_ignore_ascii_case("code") && {
        let (_, kind, gap) = split_last_word(earlier);
        // A process exits with a short code, and a product with a code has a longer one.
        gap != " " || is_among(kind, CODE_KINDS) || kind == "with" && word.len() <= 3
    };
    is_database_code
        || follows_code
        || is_among(cue, CODE_CUES) && !gap.contains('/')
        || is_among(cue, STATUS_CUES) && is_http_status(word)
        || has_reason_phrase(word, after)
}

/// Whether a text in quotes describes the error. `after` follows the closing quote.
pub(super) fn is_descriptive(before: &str, quoted: &str, after: &str) -> bool {
    let (earlier, cue, gap) = split_last_word(before);
    let is_key = after.starts_with(':') && gap.trim_end().ends_with(['{', ',']);
    // In prose, as in `KeyError: 'x'` or `unknown code: "x"`, a colon precedes a value.
    let is_assigned = gap.contains('=') || gap.starts_with(is_quote) && gap.contains(':');
    let follows_code = gap == ", " && earlier.ends_with('(') && cue.parse::<u16>().is_ok();
    is_key
        || follows_code
        || gap == " " && is_among(cue, NAME_CUES)
        || is_assigned && is_among(cue, TEXT_KEYS)
        || is_assigned && gap.contains(['[', '(']) && is_among(cue, FIELD_KEYS)
        || quoted.split_once(' ').is_some_and(|(word, rest)| has_reason_phrase(word, rest))
}
