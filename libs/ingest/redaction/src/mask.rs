//! Finds secrets inside strings.

use std::ops::Range;
use std::sync::{Arc, LazyLock};

use regex::{Regex, RegexSet};
use serde_json::Value;

use crate::matcher::{SecretMatcher, SecretPattern};
use crate::presets::{self, find_secret_cookies};

/// The replacement for a secret.
pub(crate) const MASKED: &str = "***";

/// A longer match that was rejected is not searched again, which would take quadratic time.
const RETRIED_BYTES_MAX: usize = 128;

// Rules share the presets, so a preset that two rules name is recognized by its address.
pub(crate) static TOKENS: LazyLock<Arc<Mask>> = LazyLock::new(|| {
    Arc::new(Mask { hides_attributes: true, ..Mask::prefiltered(presets::TOKENS) })
});
pub(crate) static URL_PASSWORDS: LazyLock<Arc<Mask>> =
    LazyLock::new(|| Arc::new(Mask::prefiltered(presets::URL_PASSWORDS)));
pub(crate) static CARD_NUMBERS: LazyLock<Arc<Mask>> =
    LazyLock::new(|| Arc::new(Mask::preset(&[presets::CARD_NUMBERS])));

/// A set of regular expressions that locate secrets.
#[derive(Debug)]
pub(crate) struct Mask {
    patterns: Vec<(Regex, SecretMatcher)>,
    /// All expressions as one set. Most strings have no secret, which a single pass shows.
    any: RegexSet,
    /// Whether it also masks attributes that are named like secrets.
    pub(crate) hides_attributes: bool,
    /// Whether it only finds secrets where the [prefilter](crate::prefilter) has found a trigger.
    pub(crate) is_prefiltered: bool,
}

impl Mask {
    /// Parses the name of a preset, or an expression between slashes. Also returns the remaining
    /// text.
    pub(crate) fn parse_prefix(text: &str) -> Result<(Arc<Mask>, &str), String> {
        if let Some(rest) = text.strip_prefix('/') {
            let end = rest.rfind('/').ok_or("end the expression with `/`")?;
            let mask = Mask::compile(&[(&rest[..end], SecretMatcher::WholeMatch)])?;
            if mask.any.is_match("") {
                return Err(
                    "the expression matches everywhere: it must not match an empty text".into()
                );
            }
            return Ok((Arc::new(mask), rest[end + 1..].trim()));
        }
        let (name, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        let mask = match name {
            "tokens" => Arc::clone(&TOKENS),
            "url-passwords" => Arc::clone(&URL_PASSWORDS),
            "card-numbers" => Arc::clone(&CARD_NUMBERS),
            _ => {
                return Err("say what to mask: `tokens`, `card-numbers`, `url-passwords`, or an expression \
                            such as `/sess_[0-9a-f]+/`"
                    .to_owned());
            }
        };
        Ok((mask, rest.trim()))
    }

    fn prefiltered(patterns: &[SecretPattern]) -> Mask {
        let patterns = Vec::from_iter(patterns.iter().map(|it| (it.expression, it.matcher)));
        Mask { is_prefiltered: true, ..Mask::preset(&patterns) }
    }

    #[allow(clippy::expect_used, reason = "presets are constants, which tests compile")]
    fn preset(patterns: &[(&str, SecretMatcher)]) -> Mask {
        Mask::compile(patterns).expect("valid expressions")
    }

    fn compile(patterns: &[(&str, SecretMatcher)]) -> Result<Mask, String> {
        let compiled = patterns.iter().map(|(text, matcher)| Ok((Regex::new(text)?, *matcher)));
        Ok(Mask {
            patterns: compiled.collect::<Result<_, _>>().map_err(regex_error_message)?,
            any: RegexSet::new(patterns.iter().map(|(text, _)| text))
                .map_err(regex_error_message)?,
            hides_attributes: false,
            is_prefiltered: false,
        })
    }

    /// Appends the byte ranges of the secrets in `text`.
    pub(crate) fn find(&self, text: &str, secret_ranges: &mut Vec<Range<usize>>) {
        if !self.any.is_match(text) {
            return;
        }
        let matching = self.any.matches(text);
        for (expression, matcher) in matching.iter().filter_map(|at| self.patterns.get(at)) {
            let mut from = 0;
            while let Some(found) = expression.captures_at(text, from) {
                let Some(whole) = found.get(0) else { break };
                let group = found.iter().skip(1).flatten().next().unwrap_or(whole);
                let secret = match matcher {
                    SecretMatcher::WholeMatch => Some(group.range()),
                    SecretMatcher::Checked(is_secret) => {
                        is_secret(group.as_str()).then(|| group.range())
                    }
                    SecretMatcher::AfterMatch(find) => find(text, whole.range()),
                    SecretMatcher::Cookies => {
                        find_secret_cookies(text, group.range(), secret_ranges);
                        from = whole.end();
                        continue;
                    }
                };
                if let Some(secret) = secret.filter(|secret| !secret.is_empty()) {
                    from = whole.end().max(secret.end);
                    secret_ranges.push(secret);
                } else if whole.len() > RETRIED_BYTES_MAX {
                    from = whole.end();
                } else {
                    // A secret may begin inside a rejected match.
                    let next = text[whole.start()..].chars().next().map_or(1, char::len_utf8);
                    from = whole.start() + next;
                }
                if from > text.len() {
                    break;
                }
            }
        }
    }
}

/// Replaces the secrets in a text, and counts them. Overlapping ones are merged.
pub(crate) fn replace_secrets(text: &str, secret_ranges: &mut [Range<usize>]) -> (String, u64) {
    secret_ranges.sort_unstable_by_key(|range| range.start);
    let (mut masked, mut from, mut count) = (String::with_capacity(text.len()), 0, 0);
    for Range { start, end } in &*secret_ranges {
        if *start >= from {
            masked.push_str(&text[from..*start]);
            masked.push_str(MASKED);
            count += 1;
        }
        from = from.max(*end);
    }
    masked.push_str(&text[from..]);
    (masked, count)
}

/// Masks the tokens and passwords in all strings of a JSON value.
pub fn mask_secrets_in_json(value: &mut Value) {
    match value {
        Value::String(text) => {
            let mut secret_ranges = Vec::new();
            TOKENS.find(text, &mut secret_ranges);
            URL_PASSWORDS.find(text, &mut secret_ranges);
            if !secret_ranges.is_empty() {
                *text = replace_secrets(text, &mut secret_ranges).0;
            }
        }
        Value::Array(items) => items.iter_mut().for_each(mask_secrets_in_json),
        Value::Object(members) => members.values_mut().for_each(mask_secrets_in_json),
        _ => {}
    }
}

fn regex_error_message(error: regex::Error) -> String {
    let error = error.to_string();
    let cause = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
    format!("invalid regular expression: {cause}")
}
