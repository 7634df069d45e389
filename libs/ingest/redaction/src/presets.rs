//! What `mask tokens`, `mask url-passwords` and `mask card-numbers` look for.
//!
//! The expressions use ASCII classes (`-u`): secrets are ASCII, and Unicode word boundaries make
//! the regex engine many times slower. Where a text is ambiguous, too much is masked rather than
//! too little.

mod attribute;
mod connection_string;
mod header;
mod ordinary;
mod url;

use std::ops::Range;

#[cfg(test)]
pub(crate) use attribute::SECRET_NAMES;
pub(crate) use attribute::{NAME_TRIGGERS, SecretAttribute, is_secret_value};
pub(crate) use header::find_secret_cookies;
use header::is_basic_credential;
pub(crate) use ordinary::is_placeholder;
use ordinary::{is_bearer_token, is_not_a_placeholder, is_not_prose, looks_generated};

use crate::matcher::SecretMatcher::{self, AfterMatch, Checked, Cookies, WholeMatch};
use crate::matcher::{PrefilterTrigger, SecretPattern};

/// After the last word of a name, but not in `input_tokens` or `api_key.hash`.
const NAME_END: &str = "[^s_.]|$";

/// Between a key and its value.
const SEPARATOR: &str = r#"\\?["']?\s*(?:[=:]|$)"#;

const fn trigger(keywords: &'static str, then: &'static str) -> PrefilterTrigger {
    PrefilterTrigger { keywords, then }
}

const BEARER: PrefilterTrigger = trigger("bearer", r"\s");
const TOKEN: PrefilterTrigger = trigger("token apikey api-key api_key", NAME_END);
const AUTHORIZATION: PrefilterTrigger = trigger("authorization", SEPARATOR);
const USER_INFO: PrefilterTrigger = trigger(url::SCHEME_END, r"[^\s@]*(?:@|$)");

/// The user of a URL, if it is a token.
const URL_TOKEN: SecretPattern = SecretPattern {
    expression: url::SCHEME_END,
    matcher: AfterMatch(url::find_token),
    triggers: &[USER_INFO],
};

/// Texts that look like credentials.
pub(crate) const TOKENS: &[SecretPattern] = &[
    // The value of an `Authorization` header, alone and within a longer text. Some schemes are also
    // ordinary words, as in `Token expired`.
    SecretPattern {
        expression: r"(?i-u)^\s*bearer\s+((?u:\S)+)\s*$|\bbearer\s+([\w.~+/=-]{16,})",
        matcher: Checked(is_bearer_token),
        triggers: &[BEARER],
    },
    SecretPattern {
        expression: r"(?ix-u) ^ \s* (?:token|api-?key|ssws|splunk|ntlm) \s+ ((?u:\S)+) \s* $
            | \b (?:token|api-?key|ssws|ntlm|negotiate) \s+ ([\w.~+/=:-]{16,})",
        matcher: Checked(looks_generated),
        triggers: &[TOKEN, trigger("ssws splunk ntlm negotiate", r"\s")],
    },
    // Unlike Base64, words have no capitals or digits after their first letter.
    SecretPattern {
        expression: r"(?-u)\b(?i:basic)\s+([A-Za-z0-9+/][a-z+/]*[A-Z0-9][A-Za-z0-9+/]{5,}=*)",
        matcher: Checked(is_basic_credential),
        triggers: &[trigger("basic", r"\s")],
    },
    // Headers with their names, also in JSON: schemes with parameters, other known schemes, and any
    // scheme in a line of HTTP.
    SecretPattern {
        expression: r#"(?ix-u) authorization \\?["']? \s* [:=] [\s\[\\"']*
            (?: (?:digest|oauth|hawk|signature|aws4-[\w-]+) \x20+ (\w+ = (?u:[^\r\n])+)
              | (?:bearer|basic|token|api-?key) \x20+ ((?u:[^\s\\"'])+)
              | [a-z-]{2,20} \x20+ ((?u:\S)+) \r\n )"#,
        matcher: Checked(is_not_a_placeholder),
        triggers: &[AUTHORIZATION],
    },
    // With another scheme or none, or without quotes, it may be a sentence.
    SecretPattern {
        expression: r#"(?ix-u) authorization \\?["']? \s* [:=] [\s\[\\"']* (?:[a-z-]{2,20} \x20+)?
            ( \w+ = ["'] (?u:[^\s"'])* ["']? | (?u:[^\s\\"'])+ )"#,
        matcher: Checked(is_not_prose),
        triggers: &[AUTHORIZATION],
    },
    SecretPattern {
        expression: r#"(?ix-u) (?: api[-_]?key | (?:access|refresh|auth|private|security)[-_]?token )
            \\?["']? \s* : [\s\[]* ((?u:[^\s\\"',])+)"#,
        matcher: Checked(is_not_prose),
        triggers: &[TOKEN],
    },
    SecretPattern {
        expression: r#"(?ix-u) (?: api[-_]?key | (?:access|refresh|auth|private|security)[-_]?token )
            \\?["']? \s* : [\s\[]* \\?["'] ((?u:[^\s\\"',])+)"#,
        matcher: Checked(is_not_a_placeholder),
        triggers: &[TOKEN],
    },
    // Language models and parsers have tokens, too, but short ones.
    SecretPattern {
        expression: r#"(?ix-u) ["'] (?:id_?|session_?)? token \\?["'] \s* : \s* \\?["']
            ([\w.~+/=-]{16,})"#,
        matcher: Checked(looks_generated),
        triggers: &[TOKEN],
    },
    SecretPattern {
        expression: r#"(?ix-u) cookie \\?["']? \s* [:=] [\s\[\\"']*
            ( (?: =" (?u:[^\s",])+ " | (?u:[^\r\n\\"']) )+ )"#,
        matcher: Cookies,
        triggers: &[trigger("cookie", SEPARATOR)],
    },
    // JSON web tokens.
    SecretPattern {
        expression: r"(?-u)\beyJ[\w-]{5,}\.[\w-]{5,}\.[\w-]*",
        matcher: WholeMatch,
        triggers: &[trigger("eyj", r"[\w-]{5}")],
    },
    // Tokens with a well-known prefix, which names of metrics and variables can have as well.
    SecretPattern {
        expression: r"(?x-u)\b(?: gh[opsur]_\w{20,} | github_pat_\w{20,} | glpat-[\w-]{20,}
            | npm_\w{30,} | xox[a-z]-[\w-]{10,} | (?:AKIA|ASIA)[A-Z0-9]{16}\b | AIza[\w-]{35}
            | [rs]k_(?:live|test)_\w{16,} | sk-(?:proj|ant)-[\w-]{20,} | clew_[\w-]{40,} )",
        matcher: Checked(looks_generated),
        triggers: &[
            trigger("gho_ ghp_ ghs_ ghu_ ghr_ github_pat_ glpat- npm_ clew_", r"[\w-]{20}"),
            trigger("akia asia aiza k_live_ k_test_ sk-proj- sk-ant-", r"[\w-]{16}"),
            trigger("xox", "[a-z]-"),
        ],
    },
    // Parameters of URLs, of command lines and of log lines. Other names that end with `token`,
    // such as `page_token`, are no credentials. Outside of URLs, methods have signatures, too.
    SecretPattern {
        expression: r#"(?ix-u)
            (?: (?: ^ | [?&;,\#\s] ) -{0,2} (?:id[-_]?)? token
              | (?:access|refresh|auth|private|api|security) [-_]? token
              | api[-_]?key
              | (?: ^ | [?&] ) (?: sig | (?:x-amz-|x-goog-)? signature ) )
            = (?:\\?["'])? ((?u:[^&;\#\s\\"'])+)
          | ;jsessionid= ([\w.!-]+)"#,
        matcher: Checked(is_not_a_placeholder),
        triggers: &[TOKEN, trigger("sig= signature= jsessionid=", "")],
    },
    URL_TOKEN,
    // Bots and webhooks whose path is the credential. Without hosts, since `url.path` has none.
    SecretPattern {
        expression: r"(?x-u)
            /bot([0-9]{5,}(?::|%3[Aa])[\w-]{20,})                                # Telegram
          | /(?:services|workflows|triggers|commands|actions)
                /[TE][A-Z0-9]{2,}(?:/[A-Z0-9]+){1,2}/([A-Za-z0-9]{20,})          # Slack
          | /api/(?:v[0-9]+/)?webhooks/[0-9]{15,}/([\w-]{20,})                   # Discord
          | /IncomingWebhook/([0-9a-f]{32}[\w/-]*)                               # Teams
          | /open-apis/bot/v2/hook/([\w-]{20,})                                  # Lark
          | /integration/([0-9A-Za-z]{32})/enqueue                               # PagerDuty
          | /trigger/[\w-]+/(?:json/)?with/key/([\w-]{20,})                      # IFTTT
        ",
        matcher: WholeMatch,
        triggers: &[
            trigger("/bot", "[0-9]{5}|/v2/"),
            trigger("/services/ /workflows/ /triggers/ /commands/ /actions/", "[TE][A-Z0-9]{2}"),
            trigger("webhook", "s?/[0-9a-f]{15}"),
            trigger("/enqueue /with/key/", ""),
        ],
    },
];

/// Passwords in URLs and in connection strings.
pub(crate) const URL_PASSWORDS: &[SecretPattern] = &[
    SecretPattern {
        expression: url::SCHEME_END,
        matcher: AfterMatch(url::find_password),
        triggers: &[USER_INFO],
    },
    URL_TOKEN,
    SecretPattern {
        expression: connection_string::PASSWORD_KEY,
        matcher: AfterMatch(connection_string::find_password),
        triggers: &[
            trigger("password passwd passphrase pwd secret secretkey secret_key", SEPARATOR),
            trigger("accountkey account_key accesskey access_key", SEPARATOR),
        ],
    },
    // The MySQL driver of Go, and the JDBC driver of Oracle.
    SecretPattern {
        expression: r"(?-u)\w:((?u:\S)+)@(?:tcp|unix)\(",
        matcher: WholeMatch,
        triggers: &[trigger("@tcp( @unix(", "")],
    },
    SecretPattern {
        expression: r"(?i-u)jdbc:oracle:\w+:[\w$#]+/((?u:\S)+)@",
        matcher: WholeMatch,
        triggers: &[trigger(":oracle:", "")],
    },
];

/// Numbers with the length of a payment card number, with or without separators. They have no
/// keyword for the prefilter.
pub(crate) const CARD_NUMBERS: (&str, SecretMatcher) = (
    r"(?-u)\b(?:[2-6][0-9]{12,18}|[2-6][0-9]{3}(?:[ -][0-9]{4}){3}|3[0-9]{3}[ -][0-9]{6}[ -][0-9]{5})\b",
    AfterMatch(find_card_number),
);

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
