//! The secrets in the values of headers: credentials and cookies.

use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;

use super::ordinary::{is_placeholder, looks_generated};

/// Parts of the names of cookies that identify a session.
const SESSION_COOKIES: [&str; 8] =
    ["sess", "sid", "auth", "token", "jwt", "remember", "csrf", "xsrf"];

/// A generated value of this length is taken for a secret, whatever its cookie is called.
const COOKIE_BYTES_MIN: usize = 16;

/// Where the credential begins in the value of a header: after its scheme, if it has one.
pub(super) fn find_credential_start(value: &str) -> usize {
    let is_scheme = |word: &str| {
        word.len() <= 20 && word.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'-')
    };
    value.split_once(' ').filter(|(word, _)| is_scheme(word)).map_or(0, |(word, _)| word.len() + 1)
}

/// Appends the byte ranges of the secret values among the cookies at `list`. Commas separate the
/// values of a repeated header.
pub(crate) fn find_secret_cookies(
    text: &str,
    list: Range<usize>,
    secret_ranges: &mut Vec<Range<usize>>,
) {
    let mut pair_start = list.start;
    for pair in text[list].split([';', ',']) {
        if let Some((name, rest)) = pair.split_once('=') {
            let value = rest.split(char::is_whitespace).next().unwrap_or_default();
            if is_secret_cookie(name, value) {
                let start = pair_start + name.len() + 1;
                secret_ranges.push(start..start + value.len());
            }
        }
        pair_start += pair.len() + 1;
    }
}

fn is_secret_cookie(name: &str, value: &str) -> bool {
    let name = name.trim().to_ascii_lowercase();
    if SESSION_COOKIES.iter().any(|part| name.contains(part)) {
        return !is_placeholder(value);
    }
    let is_attribute = matches!(name.as_str(), "path" | "domain");
    !is_attribute && value.len() >= COOKIE_BYTES_MIN && looks_generated(value)
}

/// Whether what follows `Basic` is the Base64 of a text, which words hardly ever are. It may have
/// been truncated.
pub(super) fn is_basic_credential(value: &str) -> bool {
    let digits = value.trim_end_matches('=').as_bytes();
    let Ok(decoded) = STANDARD_NO_PAD.decode(&digits[..digits.len() / 4 * 4]) else { return false };
    // The last character may be incomplete.
    let is_utf8 = str::from_utf8(&decoded).err().is_none_or(|error| error.error_len().is_none());
    is_utf8 && !decoded.iter().any(u8::is_ascii_control)
}
