//! Finds secrets inside texts.

use std::ops::Range;

use regex::Regex;

/// Texts that look like credentials.
const TOKENS: [&str; 6] = [
    // Headers: alone, and within a longer text.
    r"(?i)^bearer\s+(\S+)$",
    r"(?i)\b(?:bearer|negotiate)\s+([\w.~+/=-]{16,})",
    // Words do not have capitals or digits after their first letter, as Base64 has.
    r"\b[Bb]asic\s+([A-Za-z0-9+/][a-z+/]*[A-Z0-9][A-Za-z0-9+/]{5,}=*)",
    // JSON web tokens.
    r"\beyJ[\w-]{5,}\.[\w-]{5,}\.[\w-]*",
    // Tokens that can be told by how they begin.
    r"(?x)\b(?: gh[opsur]_\w{20,} | github_pat_\w{20,} | glpat-[\w-]{20,} | npm_\w{30,}
        | xox[a-z]-[\w-]{10,} | (?:AKIA|ASIA)[A-Z0-9]{16} | AIza[\w-]{35}
        | [rs]k_(?:live|test)_\w{16,} | clew_[\w-]{40,} )",
    // Parameters of URLs.
    r"(?i)(?:^|[?&;])(?:(?:access|refresh|id|auth)_token|token|api_?key|sig|(?:x-amz-)?signature|x-amz-security-token)=([^&;\#\s]+)",
];

/// Passwords in URLs: of the user, and as a parameter.
const URL_PASSWORDS: [&str; 2] = [
    r"(?i)\b[a-z][a-z0-9+.-]*://[^/\s:@?\#]*:([^/\s?\#]+)@",
    r"(?i)(?:^|[?&;])(?:password|passwd|pwd|client_secret|secret)=([^&;\#\s]+)",
];

/// Numbers with as many digits as payment cards have, together or in groups.
const CARD_NUMBERS: [&str; 1] = [
    r"\b(?:[2-6][0-9]{12,18}|[2-6][0-9]{3}(?:[ -][0-9]{4}){3}|3[0-9]{3}[ -][0-9]{6}[ -][0-9]{5})\b",
];

/// Hides what some expressions match. If an expression has groups, it hides the first group that
/// matches.
#[derive(Debug)]
pub(crate) struct Mask {
    expressions: Vec<Regex>,
    /// Whether a match is really a secret.
    is_secret: fn(&str) -> bool,
}

impl Mask {
    /// Reads the name of a kind of secrets, or an expression between slashes. Also gives what
    /// follows.
    pub(crate) fn read(text: &str) -> Result<(Mask, &str), String> {
        if let Some(rest) = text.strip_prefix('/') {
            let end = rest.rfind('/').ok_or("end the expression with `/`")?;
            let expression = compile(&rest[..end])?;
            if expression.is_match("") {
                return Err(
                    "the expression matches everywhere: it must not match an empty text".into()
                );
            }
            return Ok((
                Mask { expressions: vec![expression], is_secret: |_| true },
                rest[end + 1..].trim(),
            ));
        }
        let (name, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        let (expressions, is_secret): (&[&str], fn(&str) -> bool) = match name {
            "tokens" => (&TOKENS, |_| true),
            "url-passwords" => (&URL_PASSWORDS, |_| true),
            "card-numbers" => (&CARD_NUMBERS, is_card_number),
            _ => {
                return Err("say what to mask: `tokens`, `card-numbers`, `url-passwords`, or an expression \
                            such as `/sess_[0-9a-f]+/`"
                    .to_owned());
            }
        };
        let expressions = expressions.iter().map(|expression| compile(expression));
        Ok((Mask { expressions: expressions.collect::<Result<_, _>>()?, is_secret }, rest.trim()))
    }

    /// Adds the places of secrets in `text`.
    pub(crate) fn find(&self, text: &str, places: &mut Vec<Range<usize>>) {
        for expression in &self.expressions {
            let mut from = 0;
            while let Some(found) = expression.captures_at(text, from) {
                let group = found.iter().skip(1).flatten().next().or(found.get(0));
                let (Some(whole), Some(secret)) = (found.get(0), group) else { break };
                if !secret.is_empty() && (self.is_secret)(secret.as_str()) {
                    places.push(secret.range());
                    from = whole.end();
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

fn compile(expression: &str) -> Result<Regex, String> {
    Regex::new(expression).map_err(|error| {
        let error = error.to_string();
        let cause = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
        format!("invalid regular expression: {cause}")
    })
}

/// Whether the check digit is right (ISO/IEC 7812-1, annex B).
fn is_card_number(text: &str) -> bool {
    let digits = text.bytes().rev().filter(u8::is_ascii_digit).map(|digit| u32::from(digit - b'0'));
    let sum: u32 = digits
        .zip([1, 2].into_iter().cycle())
        .map(|(digit, weight)| digit * weight)
        .map(|product| product / 10 + product % 10)
        .sum();
    sum.is_multiple_of(10)
}
