//! Recognizes the secrets that rules would remove, and the places where they have masked one.

use std::ops::Range;

use crate::mask::{CARD_NUMBERS, MASKED, TOKENS, URL_PASSWORDS};
use crate::presets::{SecretAttribute, is_placeholder};
use crate::rewrite::HASH_BYTES;

/// A text that every pattern takes for a secret: it looks generated, and is the Base64 of `user:password`.
const SAMPLE_SECRET: &str = "c3RhbmQtaW46c2VjcmV0MTIz";

/// Why a text looks like a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SecretKind {
    Token,
    UrlPassword,
    CardNumber,
}

impl SecretKind {
    /// What follows `mask` in the rule that hides it.
    pub const fn preset(self) -> &'static str {
        match self {
            SecretKind::Token => "tokens",
            SecretKind::UrlPassword => "url-passwords",
            SecretKind::CardNumber => "card-numbers",
        }
    }
}

/// Whether attributes of this name usually hold a secret.
pub fn is_secret_name(name: &str) -> bool {
    SecretAttribute::from_name(name).is_some()
}

/// The secret in a text, which may be the value of the attribute `name`.
pub fn find_secret(name: &str, text: &str) -> Option<SecretKind> {
    if let Some(attribute) = SecretAttribute::from_name(name) {
        let is_hash = text.len() == 2 * HASH_BYTES && text.bytes().all(|it| it.is_ascii_hexdigit());
        let mut ranges = Vec::new();
        attribute.find(text, &mut ranges);
        return (!is_hash && has_secret(text, ranges)).then_some(SecretKind::Token);
    }
    let masks = [
        (SecretKind::Token, &TOKENS),
        (SecretKind::UrlPassword, &URL_PASSWORDS),
        (SecretKind::CardNumber, &CARD_NUMBERS),
    ];
    masks.into_iter().find_map(|(kind, mask)| {
        let mut ranges = Vec::new();
        mask.find(text, &mut ranges);
        has_secret(text, ranges).then_some(kind)
    })
}

/// The secret that was masked in a text in which [`find_secret`] finds none. Only its place shows that
/// it was one, as in `password=***`.
pub fn find_masked_secret(name: &str, text: &str) -> Option<SecretKind> {
    // More stars are the sender's own mask.
    if !text.contains(MASKED) || text.contains("****") {
        return None;
    }
    find_secret(name, &text.replace(MASKED, SAMPLE_SECRET))
        .filter(|kind| *kind != SecretKind::CardNumber)
}

fn has_secret(text: &str, ranges: Vec<Range<usize>>) -> bool {
    ranges.into_iter().filter_map(|range| text.get(range)).any(|secret| !is_harmless(secret))
}

/// Whether a text is probably a placeholder. A false report costs more than a false mask, so this
/// accepts more than [`is_placeholder`].
fn is_harmless(text: &str) -> bool {
    let word = text.trim_matches(|it: char| !it.is_alphanumeric());
    word.eq_ignore_ascii_case("x")
        || is_placeholder(word)
        || is_placeholder(text)
        || text.contains(MASKED)
        || text.trim_start().starts_with(['?', '$', '%', ':', '@', '{', '<'])
}

#[cfg(test)]
mod tests {
    use super::SecretKind::*;
    use super::*;

    #[test]
    fn secrets_are_found_unless_they_were_removed() {
        for (name, text, kind) in [
            ("http.request.header.authorization", "Bearer abc", Some(Token)),
            ("http.request.header.authorization", "Bearer ***", None),
            ("url.full", "https://a/?sig=Zm9v", Some(Token)),
            ("url.full", "https://a/?sig=REDACTED", None),
            ("db.url", "postgres://shop:hunter2@db", Some(UrlPassword)),
            ("db.statement", "UPDATE users SET password=$1", None),
            ("card", "4111 1111 1111 1111", Some(CardNumber)),
            ("card.score", "0.5392234688708106", None),
            ("db.dsn", "user=shop password=xxx dbname=shop", None),
            ("message", "<connection object; dsn: 'user=shop password=xxx', closed: 0>", None),
            ("db.url", "postgres://shop:xxxxx@db", None),
            ("url.path", "/bot123456789:AAHdqTcvCH1vGWJxfSeofSAs0K5PALDsaw/getMe", Some(Token)),
            ("user.Password", "hunter2", Some(Token)),
            ("user.password", "***", None),
            ("http.request.header.cookie", "lang=en; sid=a1", Some(Token)),
            ("http.request.header.cookie", "lang=en", None),
            ("user.password", "0123456789abcdef", None),
            ("password.policy", "strict", None),
        ] {
            assert_eq!(find_secret(name, text), kind, "{name}: {text}");
        }
    }

    #[test]
    fn a_mask_in_the_place_of_a_secret_is_found() {
        for (name, text, kind) in [
            ("process.command_args", "--spring.datasource.password=***", Some(UrlPassword)),
            ("db.url", "postgres://shop:***@db", Some(UrlPassword)),
            ("http.request.header.authorization", "Bearer ***", Some(Token)),
            ("user.password", "***", Some(Token)),
            ("", "GET /login?token=***", Some(Token)),
            ("user.password", "********", None),
            ("db.dsn", "user=shop password=xxx dbname=shop", None),
            ("message", "*** starting ***", None),
            ("user.email", "***", None),
        ] {
            assert_eq!(find_masked_secret(name, text), kind, "{name}: {text}");
        }
    }
}
