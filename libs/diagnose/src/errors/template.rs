//! Message templates: error messages in which `*` stands for the parts that vary.
//!
//! Each `*` replaces at least one character, as in the names of operations, so
//! [`clew_rollup::id_pattern`] turns a template into an expression that matches its messages.

use std::net::Ipv6Addr;

/// Longer names and templates end with a `*` for the rest.
const TEXT_CHARS_MAX: usize = 256;

/// Only the start of a longer message is read.
const MESSAGE_CHARS_MAX: usize = 4 * TEXT_CHARS_MAX;

/// Words that have digits, but are not values.
const TERMS: [&str; 16] = [
    "base64", "float32", "float64", "http2", "i18n", "int32", "int64", "ipv4", "ipv6", "k8s",
    "oauth2", "s3", "sha256", "utf-8", "utf8", "x509",
];

const DATE_WORDS: [&str; 19] = [
    "Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun", "Jan", "Feb", "Mar", "Apr", "May", "Jun",
    "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

/// A word of this many hexadecimal digits is an ID, even if all are letters.
const HEX_ID_CHARS_MIN: usize = 8;

/// The first line of a message, with `*` for numbers, IDs, addresses, URLs, times and quoted values.
pub fn message_template(message: &str) -> String {
    let line = message.trim_start().lines().next().unwrap_or_default();
    let line = truncate(line.trim_end(), MESSAGE_CHARS_MAX);
    let (mut template, mut rest) = (String::new(), line.as_str());
    while let Some(first) = rest.chars().next() {
        let length = if let Some(inner) = quoted_length(rest, &template) {
            template.extend([first, '*', first]);
            inner + 2
        } else if let Some(length) = value_length(rest) {
            push_placeholder(&mut template);
            length
        } else {
            let length = word_length(rest).max(first.len_utf8());
            template.push_str(&rest[..length]);
            length
        };
        rest = &rest[length..];
    }
    truncate_name(&template)
}

/// Limits the length of a name. A `*` stands for the rest.
pub fn truncate_name(name: &str) -> String {
    truncate(name, TEXT_CHARS_MAX)
}

fn truncate(text: &str, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}*", text[..end].trim_end_matches('*')),
        None => text.to_owned(),
    }
}

/// Values with only punctuation between them are one value, such as an address, a time or a list.
fn push_placeholder(template: &mut String) {
    let before = template.trim_end_matches(['.', ':', '/', ',', '+', ' ']);
    // `*: *` is more likely the end of one clause and the start of another.
    if before.ends_with('*') && &template[before.len()..] != ": " {
        template.truncate(before.len());
    } else {
        template.push('*');
    }
}

fn prefix_length(text: &str, is_part: impl Fn(char) -> bool) -> usize {
    text.find(|c| !is_part(c)).unwrap_or(text.len())
}

/// Words are ASCII, because some scripts put no space between a number and the text around it.
fn word_length(text: &str) -> usize {
    prefix_length(text, |c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
}

/// The length of the text between the quotes at the start. An apostrophe is not a quote.
fn quoted_length(text: &str, before: &str) -> Option<usize> {
    let quote = text.chars().next().filter(|c| matches!(c, '"' | '\'' | '`'))?;
    let is_word = |c: char| c.is_ascii_alphanumeric();
    if before.ends_with(is_word) {
        return None;
    }
    let inner = &text[1..];
    let mut ends = inner.match_indices(quote).map(|(at, _)| at);
    let end =
        ends.find(|at| !inner[at + 1..].starts_with(is_word) && !inner[..*at].ends_with('\\'));
    end.filter(|length| *length > 0)
}

/// The length of the value at the start of `text`, if there is one.
fn value_length(text: &str) -> Option<usize> {
    let address = &text[..prefix_length(text, |c| c.is_ascii_hexdigit() || c == ':')];
    let has_digit = |text: &str| text.bytes().any(|byte| byte.is_ascii_digit());
    if has_digit(address) && address.parse::<Ipv6Addr>().is_ok() {
        return Some(address.len());
    }
    let (word, after) = text.split_at(word_length(text));
    if word.is_empty() {
        return None;
    }
    let local_part = prefix_length(text, |c| c.is_ascii_alphanumeric() || "-_.+".contains(c));
    if after.starts_with("://") || text[local_part..].starts_with('@') {
        let whole = &text[..prefix_length(text, |c| !c.is_whitespace() && !"\"'`<>()".contains(c))];
        return Some(whole.trim_end_matches(['.', ',', ':', ';']).len());
    }
    let is_value = if has_digit(word) {
        !TERMS.iter().any(|term| term.eq_ignore_ascii_case(word))
    } else {
        let is_hex = word.bytes().all(|byte| byte.is_ascii_hexdigit());
        (is_hex && word.len() >= HEX_ID_CHARS_MIN) || DATE_WORDS.contains(&word)
    };
    is_value.then_some(word.len())
}
