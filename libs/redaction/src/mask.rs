//! Finds secrets inside texts.

use std::ops::Range;

use regex::{Regex, RegexSet};

use crate::presets::{CARD_NUMBERS, TOKENS, URL_PASSWORDS};

/// How a match of an expression leads to a secret.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SecretMatcher {
    /// The match is the secret or, if the expression has groups, the first group that matches.
    Always,
    /// The same if a function agrees.
    Checked(fn(&str) -> bool),
    /// The secret follows the match. A function finds it, given the text and the match.
    Followed(fn(&str, Range<usize>) -> Option<Range<usize>>),
}

/// Hides what some expressions match.
#[derive(Debug)]
pub(crate) struct Mask {
    patterns: Vec<(Regex, SecretMatcher)>,
    /// All expressions together. Most texts have no secret, and one pass shows that.
    any: RegexSet,
    /// Whether it also hides attributes whose names say that they are credentials.
    pub(crate) hides_headers: bool,
}

impl Mask {
    /// Reads the name of a kind of secrets, or an expression between slashes. Also gives what
    /// follows.
    pub(crate) fn read(text: &str) -> Result<(Mask, &str), String> {
        if let Some(rest) = text.strip_prefix('/') {
            let end = rest.rfind('/').ok_or("end the expression with `/`")?;
            let mask = Mask::compile(&[(&rest[..end], SecretMatcher::Always)])?;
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
            patterns: compiled.collect::<Result<_, _>>().map_err(describe)?,
            any: RegexSet::new(patterns.iter().map(|(text, _)| text)).map_err(describe)?,
            hides_headers: false,
        })
    }

    /// Adds the places of secrets in `text`.
    pub(crate) fn find(&self, text: &str, places: &mut Vec<Range<usize>>) {
        if !self.any.is_match(text) {
            return;
        }
        for (expression, matcher) in &self.patterns {
            let mut from = 0;
            while let Some(found) = expression.captures_at(text, from) {
                let Some(whole) = found.get(0) else { break };
                let group = found.iter().skip(1).flatten().next().unwrap_or(whole);
                let secret = match matcher {
                    SecretMatcher::Always => Some(group.range()),
                    SecretMatcher::Checked(is_secret) => {
                        is_secret(group.as_str()).then(|| group.range())
                    }
                    SecretMatcher::Followed(find) => find(text, whole.range()),
                };
                if let Some(secret) = secret.filter(|secret| !secret.is_empty()) {
                    from = whole.end().max(secret.end);
                    places.push(secret);
                } else {
                    // A secret may begin within what is none.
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

fn describe(error: regex::Error) -> String {
    let error = error.to_string();
    let cause = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
    format!("invalid regular expression: {cause}")
}
