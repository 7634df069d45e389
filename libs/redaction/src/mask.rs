//! Finds secrets inside strings.

use std::ops::Range;

use regex::{Regex, RegexSet};

use crate::matcher::SecretMatcher;
use crate::presets::{CARD_NUMBERS, TOKENS, URL_PASSWORDS};

/// A set of regular expressions that locate secrets.
#[derive(Debug)]
pub(crate) struct Mask {
    patterns: Vec<(Regex, SecretMatcher)>,
    /// All expressions as one set. Most strings have no secret, which a single pass shows.
    any: RegexSet,
    /// Whether it also masks attributes that are named like credential headers.
    pub(crate) hides_headers: bool,
}

impl Mask {
    /// Parses the name of a preset, or an expression between slashes. Also returns the remaining
    /// text.
    pub(crate) fn parse_prefix(text: &str) -> Result<(Mask, &str), String> {
        if let Some(rest) = text.strip_prefix('/') {
            let end = rest.rfind('/').ok_or("end the expression with `/`")?;
            let mask = Mask::compile(&[(&rest[..end], SecretMatcher::WholeMatch)])?;
            if mask.any.is_match("") {
                return Err(
                    "the expression matches everywhere: it must not match an empty text".into()
                );
            }
            return Ok((mask, rest[end + 1..].trim()));
        }
        let (name, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        let mask = match name {
            "tokens" => Mask { hides_headers: true, ..Mask::compile(TOKENS)? },
            "url-passwords" => Mask::compile(URL_PASSWORDS)?,
            "card-numbers" => Mask::compile(CARD_NUMBERS)?,
            _ => {
                return Err("say what to mask: `tokens`, `card-numbers`, `url-passwords`, or an expression \
                            such as `/sess_[0-9a-f]+/`"
                    .to_owned());
            }
        };
        Ok((mask, rest.trim()))
    }

    fn compile(patterns: &[(&str, SecretMatcher)]) -> Result<Mask, String> {
        let compiled = patterns.iter().map(|(text, matcher)| Ok((Regex::new(text)?, *matcher)));
        Ok(Mask {
            patterns: compiled.collect::<Result<_, _>>().map_err(regex_error_message)?,
            any: RegexSet::new(patterns.iter().map(|(text, _)| text))
                .map_err(regex_error_message)?,
            hides_headers: false,
        })
    }

    /// Appends the byte ranges of the secrets in `text`.
    pub(crate) fn find(&self, text: &str, secret_ranges: &mut Vec<Range<usize>>) {
        if !self.any.is_match(text) {
            return;
        }
        for (expression, matcher) in &self.patterns {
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
                };
                if let Some(secret) = secret.filter(|secret| !secret.is_empty()) {
                    from = whole.end().max(secret.end);
                    secret_ranges.push(secret);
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

fn regex_error_message(error: regex::Error) -> String {
    let error = error.to_string();
    let cause = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
    format!("invalid regular expression: {cause}")
}
