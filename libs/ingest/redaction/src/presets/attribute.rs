//! Attributes that are known by their name to hold secrets.

use std::ops::Range;

use super::header::{find_credential_start, find_secret_cookies};
use super::ordinary::is_placeholder;
use super::trigger;
use crate::matcher::PrefilterTrigger;

/// What the value of such an attribute holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SecretAttribute {
    /// A credential, perhaps after a scheme, as in an `Authorization` header.
    Credential,
    /// A password or a key. It has no scheme, so its first word is secret, too.
    Password,
    Cookies,
}

/// How their names end, in any case. `_` also stands for `-`, `.` or nothing.
pub(crate) const SECRET_NAMES: [(&str, SecretAttribute); 18] = [
    ("authorization", SecretAttribute::Credential),
    ("api_key", SecretAttribute::Credential),
    ("access_token", SecretAttribute::Credential),
    ("api_token", SecretAttribute::Credential),
    ("auth_token", SecretAttribute::Credential),
    ("bearer_token", SecretAttribute::Credential),
    ("private_token", SecretAttribute::Credential),
    ("refresh_token", SecretAttribute::Credential),
    ("security_token", SecretAttribute::Credential),
    ("session_token", SecretAttribute::Credential),
    ("password", SecretAttribute::Password),
    ("passwd", SecretAttribute::Password),
    ("passphrase", SecretAttribute::Password),
    ("secret", SecretAttribute::Password),
    ("secret_key", SecretAttribute::Password),
    ("secret_access_key", SecretAttribute::Password),
    ("private_key", SecretAttribute::Password),
    ("cookie", SecretAttribute::Cookies),
];

/// Exceptions: the name of a Secret of Kubernetes, and the type of a request to Kafka.
const ORDINARY_NAMES: [&str; 4] =
    ["k8s_secret", "kubernetes_secret", "image_pull_secret", "kafka_api_key"];

/// What follows the name of an attribute: a tag of protobuf, which `s`, `_` and `.` never are. A
/// quote must end a key of JSON, or be the tag of a link's next attribute. So the quoted columns of
/// SQL statements are no triggers.
const KEY_END: &str = r#"[^s_."]|$|"\s*(?::|$)|"[\x80-\xff]*[\x00-\x7f][\n\x12]"#;

/// Finds each of [`SECRET_NAMES`]. In the JSON of an annotation, a name can also hide behind escapes.
pub(crate) const NAME_TRIGGERS: &[PrefilterTrigger] = &[
    trigger("authorization apikey api_key api-key api.key token cookie", KEY_END),
    trigger("password passwd passphrase secret", KEY_END),
    trigger("secret private", "(?i:[-_.]?(?:access[-_.]?)?key)"),
    trigger(r"\u00", "[4-7]|2[dDeE]"),
];

impl SecretAttribute {
    /// `None` for an ordinary name.
    pub(crate) fn from_name(name: &str) -> Option<SecretAttribute> {
        // As in the field `user[password]` of a form.
        let name = name.strip_suffix(']').unwrap_or(name);
        let (_, attribute) = SECRET_NAMES.iter().find(|(end, _)| ends_with_words(name, end))?;
        let is_ordinary = ORDINARY_NAMES.iter().any(|end| ends_with_words(name, end));
        (!is_ordinary).then_some(*attribute)
    }

    /// Appends the byte ranges of the secrets in the attribute's value.
    pub(crate) fn find(self, value: &str, secret_ranges: &mut Vec<Range<usize>>) {
        let start = match self {
            SecretAttribute::Credential => find_credential_start(value),
            SecretAttribute::Password => 0,
            SecretAttribute::Cookies => {
                return find_secret_cookies(value, 0..value.len(), secret_ranges);
            }
        };
        if is_secret_value(&value[start..]) {
            secret_ranges.push(start..value.len());
        }
    }
}

/// Whether a value is neither a placeholder nor a flag, as that of `user.has_password` is.
pub(crate) fn is_secret_value(value: &str) -> bool {
    let is_flag = ["0", "1", "yes", "no"].iter().any(|flag| flag.eq_ignore_ascii_case(value));
    !is_flag && !is_placeholder(value)
}

fn ends_with_words(name: &str, words: &str) -> bool {
    let mut rest = name.bytes().rev().peekable();
    words.bytes().rev().all(|expected| {
        if expected == b'_' {
            rest.next_if(|byte| matches!(*byte, b'_' | b'-' | b'.'));
            return true;
        }
        rest.next().is_some_and(|byte| byte.eq_ignore_ascii_case(&expected))
    })
}
