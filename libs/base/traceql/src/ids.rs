//! Removes IDs from the names of operations. Otherwise, every `GET /user/8123` would be a separate
//! series.

use std::borrow::Cow;

use crate::conditions::escape_regex;

/// The operations of generative AI, which the conventions name `{operation} {model}`.
const MODEL_OPERATIONS: [&str; 4] = ["chat", "text_completion", "embeddings", "generate_content"];

/// Replaces each part of an operation's name that looks like an ID with `*`: `GET /user/8123`
/// becomes `GET /user/*`. Versions and the names of models stay, as in `chat gpt-4.1`.
pub fn without_ids(name: &str) -> Cow<'_, str> {
    if matches!(stored_pattern(name), Cow::Borrowed(_)) || names_model(name) {
        return Cow::Borrowed(name);
    }
    let is_between = |c: char| !c.is_alphanumeric() && !matches!(c, '-' | '.');
    let mut plain = String::with_capacity(name.len());
    for part in name.split_inclusive(is_between) {
        match is_version(part.trim_end_matches(is_between)) {
            true => plain.push_str(part),
            false => plain.push_str(&stored_pattern(part)),
        }
    }
    if plain == name { Cow::Borrowed(name) } else { Cow::Owned(plain) }
}

/// Whether the `operation` of a series, or of a result, stands for spans of this name.
pub fn stands_for(operation: &str, name: &str) -> bool {
    operation == name || operation == without_ids(name) || operation == stored_pattern(name)
}

/// The name that a rollup keeps if a setting or a limit makes it replace IDs. Unlike [`without_ids`],
/// it takes any number for an ID. Traces are subtracted by these names, so this never changes.
pub fn stored_pattern(name: &str) -> Cow<'_, str> {
    let is_between = |c: char| !c.is_alphanumeric() && c != '-';
    if !name.bytes().any(|byte| byte.is_ascii_digit()) || !name.split(is_between).any(is_id) {
        return Cow::Borrowed(name);
    }
    let mut plain = String::with_capacity(name.len());
    for part in name.split_inclusive(is_between) {
        let word = part.trim_end_matches(is_between);
        plain.push_str(if is_id(word) { "*" } else { word });
        plain.push_str(&part[word.len()..]);
    }
    Cow::Owned(plain)
}

/// A regular expression that matches all names that become `name`, and `name` itself. `None` if it
/// has no `*`.
pub fn id_pattern(name: &str) -> Option<String> {
    name.contains('*').then(|| Vec::from_iter(name.split('*').map(escape_regex)).join(".+"))
}

/// Numbers, words with at least four digits, and longer ones of digits and letters up to f. `v2`
/// and `s3` are not IDs.
fn is_id(word: &str) -> bool {
    let digits = word.bytes().filter(u8::is_ascii_digit).count();
    let is_hex = word.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
    digits > 0 && (digits == word.len() || digits >= 4 || (is_hex && word.len() >= 8))
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn digit_runs(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_digit()).filter(|run| !run.is_empty())
}

/// Whether some digits are a day, such as `20241022`.
fn is_day(digits: &str) -> bool {
    digits.len() == 8 && digits.starts_with("20") && is_number(digits)
}

/// A word such as `gpt`, `llama3`, `405B` or `8x7b`, as opposed to a hash.
fn is_plain_word(word: &str) -> bool {
    let runs_max = if word.len() <= 5 { 2 } else { 1 };
    digit_runs(word).count() <= runs_max && digit_runs(word).all(|run| run.len() <= 3)
}

/// The names of models also end in a bare year and month, as in `chat mistral-large-2411`.
fn names_model(name: &str) -> bool {
    name.split_once(' ').is_some_and(|(operation, model)| {
        let is_stamp = |word: &str| is_day(word) || word.len() == 4 && is_number(word);
        let mut words = model.split(|c: char| !c.is_alphanumeric());
        MODEL_OPERATIONS.contains(&operation)
            && model.starts_with(char::is_alphabetic)
            && !model.contains(' ')
            && words.all(|word| is_plain_word(word) || is_stamp(word))
    })
}

/// Whether words that are joined by `-` and `.` are a name with a version, such as `v1.2`, `llama3.1`
/// or `claude-3-5-sonnet-20241022`: a few small numbers, which a date may follow.
fn is_version(token: &str) -> bool {
    if matches!(token.as_bytes(), [b'0'..=b'9', b'.', b'0'..=b'9']) {
        return true;
    }
    let words = Vec::from_iter(token.split('-'));
    let is_pair = |text: &str| text.len() == 2 && is_number(text);
    let name = match words.as_slice() {
        [name @ .., day] if is_day(day) => name,
        [name @ .., year, month, day]
            if is_day(&[*year, *month, *day].concat()) && is_pair(month) && is_pair(day) =>
        {
            name
        }
        name => name,
    };
    let is_dotted_version = |word: &&str| {
        let parts = Vec::from_iter(word.split('.'));
        let follows_number =
            |pair: &[&str]| !is_number(pair[1]) || pair[0].ends_with(|c: char| c.is_ascii_digit());
        parts.iter().all(|part| is_plain_word(part))
            && parts.iter().skip(1).filter(|part| is_number(part)).count() <= 2
            && parts.windows(2).all(follows_number)
    };
    let loose_digits: usize = name.iter().filter(|word| is_number(word)).map(|of| of.len()).sum();
    token.starts_with(char::is_alphabetic)
        && name.iter().any(|word| digit_runs(word).next().is_some())
        && name.iter().all(is_dotted_version)
        && loose_digits <= 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_that_look_like_ids_are_replaced() {
        for (name, plain) in [
            ("GetCart", "GetCart"),
            ("GET /user/8123", "GET /user/*"),
            ("GET /user/8123/cart?x=1", "GET /user/*/cart?x=*"),
            ("/api/v1/orders/{id}", "/api/v1/orders/{id}"),
            ("/t/4bf92f35-77b3-4da6-a3ce-929d0e0e4736", "/t/*"),
            ("lock order-20261", "lock *"),
            ("s3.Put ü7", "s3.Put ü7"),
        ] {
            assert_eq!(without_ids(name), plain);
            assert_eq!(without_ids(plain), plain);
        }
        assert_eq!(id_pattern("GET /a.b/*/c").unwrap(), r"GET /a\.b/.+/c");
        assert_eq!(id_pattern("GET /"), None);
    }

    #[test]
    fn a_version_is_not_an_id() {
        for name in [
            "chat gpt-4.1",
            "route gpt-4.1-2025-04-14",
            "route claude-3-5-sonnet-20241022",
            "route gpt-4o-2024-08-06",
            "POST /models/llama3.1:8b/run",
            "load Llama-3.1-405B-Instruct",
            "chat mistral-large-2411",
            "chat anthropic.claude-3-sonnet-20240229-v1:0",
            "GET /api/v1.2/orders",
            "GET /api/2.0/jobs",
            "install python-3.12.4",
        ] {
            assert_eq!(without_ids(name), name);
        }
        for (name, plain) in [
            ("GET /v1.2/user/8123", "GET /v1.2/user/*"),
            ("chat 8123", "chat *"),
            ("chat abf92f35-77b3-4da6-a3ce-929d0e0e4736", "chat *"),
            ("ping ip-10-0-3-7", "ping *"),
            ("ping host-10.0.3.7", "ping host-10.*.*.*"),
            ("build report-2024-08-06", "build *"),
            ("get user.17 v1:42", "get user.* v1:*"),
            ("exec web-7d9f8b6c5-x2v4q", "exec *"),
        ] {
            assert_eq!(without_ids(name), plain);
            assert_eq!(without_ids(plain), plain);
        }
        assert_eq!(stored_pattern("chat gpt-4.1"), "chat gpt-4.*");
        assert!(stands_for("chat gpt-4.*", "chat gpt-4.1"));
        assert!(!stands_for("chat gpt-4.5", "chat gpt-4.1"));
    }
}
