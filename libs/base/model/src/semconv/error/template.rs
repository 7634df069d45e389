//! Message templates: error messages in which `*` stands for the parts that vary.
//!
//! Each `*` replaces at least one character, as in the names of operations, so
//! `clew_rollup::id_pattern` turns a template into an expression that matches its messages.

use std::net::Ipv6Addr;

use super::terms::{is_among, is_code, is_descriptive, is_http_status, is_quote};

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

/// A shorter word without digits is never taken for an ID.
const ID_CHARS_MIN: usize = 8;

/// Bundlers put a hash into the names of such files.
const BUNDLE_EXTENSIONS: [&str; 8] = ["css", "js", "mjs", "png", "svg", "wasm", "woff", "woff2"];

/// Quotes within quotes are read to this depth.
const QUOTE_DEPTH_MAX: usize = 3;

#[derive(Debug, Default)]
pub(super) struct MessageTemplate {
    pub(super) text: String,
    /// Whether it has kept a code, or a quoted name or description.
    pub(super) is_specific: bool,
    /// The last status of HTTP among its codes, if any.
    pub(super) http_status: String,
}

/// The [headline](message_headline) of a message, with `*` for numbers, IDs, addresses, URLs, times
/// and quoted values. Error codes and the names of fields stay.
pub fn message_template(message: &str) -> String {
    MessageTemplate::new(message).text
}

/// The first line of a message. If that only opens a structure or announces details, the following
/// lines are joined to it with spaces.
pub fn message_headline(message: &str) -> String {
    let mut lines = message.lines().map(str::trim).filter(|line| !line.is_empty());
    let first = lines.next().unwrap_or_default();
    if first.starts_with("Traceback (") {
        return truncate(lines.next_back().unwrap_or(first), MESSAGE_CHARS_MAX);
    }
    let mut headline = truncate(first, MESSAGE_CHARS_MAX);
    if first.ends_with([':', '[', '{', '(']) {
        // gRPC repeats its error for debugging, with fields in random order.
        let ends = ["at ", "Traceback (", "debug_error_string"];
        for line in lines.take_while(|line| !ends.iter().any(|end| line.starts_with(end))) {
            if headline.len() >= MESSAGE_CHARS_MAX {
                break;
            }
            headline.push(' ');
            headline.push_str(&truncate(line, MESSAGE_CHARS_MAX));
        }
    }
    headline
}

impl MessageTemplate {
    pub(super) fn new(message: &str) -> MessageTemplate {
        let headline = message_headline(message);
        let mut template = MessageTemplate::default();
        template.text.reserve(headline.len());
        template.append(&headline, 0);
        if template.text.len() > TEXT_CHARS_MAX {
            template.text = truncate_name(&template.text);
        }
        template
    }

    fn append(&mut self, mut rest: &str, depth: usize) {
        while let Some(first) = rest.chars().next() {
            let length = if first == ' ' {
                self.text.push(first);
                1
            } else if let Some(inner) = quoted_length(rest, &self.text) {
                self.append_quoted(first, &rest[1..=inner], &rest[inner + 2..], depth);
                inner + 2
            } else if let Some(length) = value_length(rest) {
                self.append_value(&rest[..length], &rest[length..]);
                length
            } else {
                let length = word_length(rest).max(first.len_utf8());
                self.text.push_str(&rest[..length]);
                length
            };
            rest = &rest[length..];
        }
    }

    fn append_quoted(&mut self, quote: char, quoted: &str, after: &str, depth: usize) {
        let is_kept = depth < QUOTE_DEPTH_MAX && is_descriptive(&self.text, quoted, after);
        self.is_specific |= is_kept;
        self.text.push(quote);
        if is_kept {
            self.append(quoted, depth + 1);
        } else {
            self.text.push('*');
        }
        self.text.push(quote);
    }

    fn append_value(&mut self, value: &str, after: &str) {
        if !is_code(&self.text, value, after) {
            return push_placeholder(&mut self.text);
        }
        self.is_specific = true;
        self.text.push_str(value);
        if is_http_status(value) {
            value.clone_into(&mut self.http_status);
        }
    }
}

/// Limits the length of a name. A `*` stands for the rest.
pub fn truncate_name(name: &str) -> String {
    truncate(name, TEXT_CHARS_MAX)
}

fn truncate(text: &str, chars_max: usize) -> String {
    match (text.len() > chars_max).then(|| text.char_indices().nth(chars_max)).flatten() {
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
    let quote = text.chars().next().filter(|c| is_quote(*c))?;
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
        !is_among(word, &TERMS)
    } else {
        DATE_WORDS.contains(&word) || word.len() >= ID_CHARS_MIN && is_id_of_letters(word, after)
    };
    is_value.then_some(word.len())
}

fn is_id_of_letters(word: &str, after: &str) -> bool {
    let extension = after.strip_prefix('.').map(|rest| &rest[..word_length(rest)]);
    word.bytes().all(|byte| byte.is_ascii_hexdigit())
        || extension.is_some_and(|extension| BUNDLE_EXTENSIONS.contains(&extension))
        || word.split(['-', '_']).any(is_random)
}

/// Random letters change their case more often than names in camel case, and have fewer vowels.
fn is_random(word: &str) -> bool {
    let letters = word.as_bytes();
    let humps = letters
        .windows(2)
        .filter(|pair| pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase());
    let capitals = letters.iter().filter(|letter| letter.is_ascii_uppercase());
    let vowels = letters.iter().filter(|letter| b"aeiou".contains(&letter.to_ascii_lowercase()));
    letters.len() >= ID_CHARS_MIN
        && 3 * capitals.count() > letters.len()
        && humps.count() >= 2
        && 4 * vowels.count() <= letters.len()
}
