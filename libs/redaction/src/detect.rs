//! Recognizes the secrets that rules would remove, in spans that no rule has covered.

use std::sync::LazyLock;

use crate::mask::Mask;
use crate::presets::{find_credential_start, is_credential_header};
use crate::rewrite::{HASH_BYTES, MASKED};

/// How the names of other attributes than credential headers end, without their punctuation.
const SECRET_NAMES: [&str; 12] = [
    "password",
    "passwd",
    "passphrase",
    "secret",
    "secretkey",
    "secretaccesskey",
    "privatekey",
    "apikey",
    "accesstoken",
    "refreshtoken",
    "sessiontoken",
    "cookie",
];

/// Why a text looks like a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SecretKind {
    Token,
    UrlPassword,
    CardNumber,
    /// Only the name of its attribute tells.
    Named,
}

impl SecretKind {
    /// What follows `mask` in the rule that hides it.
    pub const fn preset(self) -> Option<&'static str> {
        match self {
            SecretKind::Token => Some("tokens"),
            SecretKind::UrlPassword => Some("url-passwords"),
            SecretKind::CardNumber => Some("card-numbers"),
            SecretKind::Named => None,
        }
    }
}

/// Whether attributes of this name usually hold a secret.
pub fn is_secret_name(name: &str) -> bool {
    let letters =
        || name.bytes().rev().filter(u8::is_ascii_alphanumeric).map(|it| it.to_ascii_lowercase());
    is_credential_header(name)
        || SECRET_NAMES.iter().any(|end| letters().take(end.len()).eq(end.bytes().rev()))
}

/// The secret in a text, which may be the value of the attribute `name`.
pub fn find_secret(name: &str, text: &str) -> Option<SecretKind> {
    static MASKS: LazyLock<Vec<(SecretKind, Mask)>> = LazyLock::new(|| {
        let compile = |kind: SecretKind| Some((kind, Mask::parse_prefix(kind.preset()?).ok()?.0));
        let kinds = [SecretKind::Token, SecretKind::UrlPassword, SecretKind::CardNumber];
        kinds.into_iter().filter_map(compile).collect()
    });
    if is_secret_name(name) {
        let is_hash = text.len() == 2 * HASH_BYTES && text.bytes().all(|it| it.is_ascii_hexdigit());
        let (kind, secret) = match is_credential_header(name) {
            true => (SecretKind::Token, &text[find_credential_start(text)..]),
            false => (SecretKind::Named, text),
        };
        return (!is_hash && !is_placeholder(secret)).then_some(kind);
    }
    MASKS.iter().find_map(|(kind, mask)| {
        let mut ranges = Vec::new();
        mask.find(text, &mut ranges);
        let mut secrets = ranges.into_iter().filter_map(|range| text.get(range));
        secrets.any(|secret| !is_placeholder(secret)).then_some(*kind)
    })
}

/// What libraries write in the place of a secret, and values that are none.
const PLACEHOLDER_WORDS: [&str; 17] = [
    "",
    "censored",
    "false",
    "filtered",
    "hidden",
    "masked",
    "nil",
    "none",
    "null",
    "obfuscated",
    "omitted",
    "redacted",
    "removed",
    "sanitized",
    "scrubbed",
    "true",
    "undefined",
];

/// Whether a text stands for a secret that was removed, or for the parameter of a statement.
fn is_placeholder(text: &str) -> bool {
    let word = text.trim_matches(|it: char| !it.is_alphanumeric());
    // psycopg2 writes `xxx`, and Go's URLs `xxxxx`.
    let is_crossed_out = word.len() <= 16 && word.bytes().all(|it| it.eq_ignore_ascii_case(&b'x'));
    is_crossed_out
        || text.contains(MASKED)
        || text.trim_start().starts_with(['?', '$', '%', ':', '@', '{', '<'])
        || PLACEHOLDER_WORDS.iter().any(|known| known.eq_ignore_ascii_case(word))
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
            ("user.Password", "hunter2", Some(Named)),
            ("user.password", "0123456789abcdef", None),
            ("password.policy", "strict", None),
        ] {
            assert_eq!(find_secret(name, text), kind, "{name}: {text}");
        }
    }
}
