//! What `mask tokens`, `mask url-passwords` and `mask card-numbers` look for.
//!
//! The expressions use ASCII classes (`-u`): secrets are ASCII, and Unicode word boundaries make
//! the regex engine many times slower. Where a text is ambiguous, too much is masked rather than
//! too little.

mod connection_string;
mod url;

use std::ops::Range;

use crate::matcher::SecretMatcher::{self, AfterMatch, Checked, WholeMatch};

/// Regular expressions, each with the way to locate its secret.
pub(crate) type PresetPatterns = &'static [(&'static str, SecretMatcher)];

/// Texts that look like credentials.
pub(crate) const TOKENS: PresetPatterns = &[
    // The value of an `Authorization` header, alone and within a longer text. Some schemes are also
    // ordinary words, as in `Token expired`.
    (r"(?i)^\s*bearer\s+(\S+)\s*$", WholeMatch),
    (r"(?i)^\s*(?:token|api-?key|ssws|splunk|ntlm)\s+(\S+)\s*$", Checked(is_not_a_word)),
    (r"(?i-u)\b(?:bearer|negotiate)\s+([\w.~+/=-]{16,})", WholeMatch),
    (r"(?i-u)\b(?:token|api-?key|ssws|ntlm)\s+([\w.~+/=:-]{16,})", Checked(is_not_a_word)),
    // Unlike Base64, words have no capitals or digits after their first letter.
    (r"(?-u)\b(?i:basic)\s+([A-Za-z0-9+/][a-z+/]*[A-Z0-9][A-Za-z0-9+/]{5,}=*)", WholeMatch),
    // Headers with their names, also in JSON: schemes with parameters, other schemes, and none.
    (
        r#"(?ix-u) authorization \\?["']? \s* [:=] [\s\[\\"']*
            (?: (?:digest|oauth|hawk|signature|aws4-[\w-]+) \x20+ ((?u:[^\r\n])+)
              | (?:[a-z-]{2,20} \x20+)? ((?:\w+=["'])? (?u:[^\s\\"'])+) )"#,
        WholeMatch,
    ),
    (
        r#"(?ix-u) (?: api[-_]?key | (?:access|refresh|auth|private|security)[-_]token )
            \\?["']? \s* : [\s\[\\"']* ((?u:[^\s\\"',])+)"#,
        WholeMatch,
    ),
    // JSON web tokens.
    (r"(?-u)\beyJ[\w-]{5,}\.[\w-]{5,}\.[\w-]*", WholeMatch),
    // Tokens with a well-known prefix.
    (
        r"(?x-u)\b(?: gh[opsur]_\w{20,} | github_pat_\w{20,} | glpat-[\w-]{20,} | npm_\w{30,}
            | xox[a-z]-[\w-]{10,} | (?:AKIA|ASIA)[A-Z0-9]{16} | AIza[\w-]{35}
            | [rs]k_(?:live|test)_\w{16,} | clew_[\w-]{40,} )",
        WholeMatch,
    ),
    // Parameters of URLs, of command lines and of log lines.
    (
        r#"(?ix-u) (?: ^ | [?&;,\#\s] ) -{0,2}
            (?: (?:(?:access|refresh|id|auth|private|api)[-_]?)?token | api[-_]?key | sig
              | (?:x-amz-)?signature | x-amz-security-token )
            = ((?u:[^&;\#\s])+)"#,
        WholeMatch,
    ),
    (url::SCHEME_END, AfterMatch(url::find_token)),
    // Bots and webhooks whose path is the credential. Without hosts, since `url.path` has none.
    (
        r"(?x-u)
            /bot([0-9]{5,}(?::|%3[Aa])[\w-]{20,})                                # Telegram
          | /(?:services|workflows|triggers|commands|actions)
                /[TE][A-Z0-9]{2,}(?:/[A-Z0-9]+){1,2}/([A-Za-z0-9]{20,})          # Slack
          | /api/(?:v[0-9]+/)?webhooks/[0-9]{15,}/([\w-]{20,})                   # Discord
          | /IncomingWebhook/([0-9a-f]{32}[\w/-]*)                               # Teams
          | /open-apis/bot/v2/hook/([\w-]{20,})                                  # Lark
          | /integration/([0-9A-Za-z]{32})/enqueue                               # PagerDuty
          | /trigger/[\w-]+/(?:json/)?with/key/([\w-]{20,})                      # IFTTT
        ",
        WholeMatch,
    ),
];

/// Passwords in URLs and in connection strings.
pub(crate) const URL_PASSWORDS: PresetPatterns = &[
    (url::SCHEME_END, AfterMatch(url::find_password)),
    (url::SCHEME_END, AfterMatch(url::find_token)),
    (connection_string::PASSWORD_KEY, AfterMatch(connection_string::find_password)),
    // The MySQL driver of Go, and the JDBC driver of Oracle.
    (r"(?-u)\w:((?u:\S)+)@(?:tcp|unix)\(", WholeMatch),
    (r"(?i-u)jdbc:oracle:\w+:[\w$#]+/((?u:\S)+)@", WholeMatch),
];

/// Numbers with the length of a payment card number, with or without separators.
pub(crate) const CARD_NUMBERS: PresetPatterns = &[(
    r"(?-u)\b(?:[2-6][0-9]{12,18}|[2-6][0-9]{3}(?:[ -][0-9]{4}){3}|3[0-9]{3}[ -][0-9]{6}[ -][0-9]{5})\b",
    AfterMatch(find_card_number),
)];

/// Name suffixes of attributes that hold a credential header. `_` also matches `-`.
const CREDENTIAL_HEADERS: [&str; 5] =
    ["authorization", "api_key", "apikey", "auth_token", "private_token"];

/// Whether an attribute is named like a credential header.
pub(crate) fn is_credential_header(name: &str) -> bool {
    let normalise = |byte: u8| if byte == b'-' { b'_' } else { byte.to_ascii_lowercase() };
    CREDENTIAL_HEADERS
        .iter()
        .any(|end| name.bytes().rev().take(end.len()).map(normalise).eq(end.bytes().rev()))
}

/// Where the credential begins in the value of such a header: after its scheme, if it has one.
pub(crate) fn find_credential_start(value: &str) -> usize {
    let is_scheme = |word: &str| {
        word.len() <= 20 && word.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'-')
    };
    value.split_once(' ').filter(|(word, _)| is_scheme(word)).map_or(0, |(word, _)| word.len() + 1)
}

/// Whether a text is more than a word, or words joined by punctuation.
fn is_not_a_word(text: &str) -> bool {
    let is_word = |word: &str| {
        let mut letters = word.chars();
        word.len() < 16
            && letters.next().is_none_or(char::is_alphabetic)
            && letters.all(char::is_lowercase)
    };
    !text.split(['_', '-', '.', ':', '/', '!']).all(is_word)
}

/// The digits at `found`, unless their check digit is wrong or they are part of a decimal fraction.
fn find_card_number(text: &str, found: Range<usize>) -> Option<Range<usize>> {
    let (before, digits, after) = (&text[..found.start], &text[found.clone()], &text[found.end..]);
    // After a word, a point ends a sentence. A comma usually separates fields, but not in `0,5`.
    let is_fraction = match (before.strip_suffix('.'), before.strip_suffix("0,")) {
        (Some(whole), _) => !whole.ends_with(|it: char| it.is_alphabetic() || it == '.'),
        (_, Some(earlier)) => !earlier.ends_with(|it: char| it.is_alphanumeric() || it == ','),
        _ => false,
    };
    // A card number that went through a float ends with `.0`.
    let has_fraction = after.strip_prefix('.').is_some_and(|decimals| {
        decimals.trim_start_matches('0').starts_with(|it: char| it.is_ascii_digit())
    });
    let is_decimal = (is_fraction || has_fraction) && !digits.contains([' ', '-']);
    (!is_decimal && has_check_digit(digits)).then_some(found)
}

/// Whether the Luhn check digit is valid (ISO/IEC 7812-1, annex B).
fn has_check_digit(text: &str) -> bool {
    let digits = text.bytes().rev().filter(u8::is_ascii_digit).map(|digit| u32::from(digit - b'0'));
    let sum: u32 = digits
        .zip([1, 2].into_iter().cycle())
        .map(|(digit, weight)| digit * weight)
        .map(|product| product / 10 + product % 10)
        .sum();
    sum.is_multiple_of(10)
}
