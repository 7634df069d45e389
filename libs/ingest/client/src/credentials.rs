//! Removes the credentials of a request from what a server or a proxy says about it. Error pages
//! often repeat headers, which may be decoded, escaped or cut short.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use reqwest::Url;
use reqwest::header::HeaderMap;

/// Shorter values are no secrets, and hiding them would garble messages.
const SECRET_BYTES_MIN: usize = 4;

/// A part of a secret is hidden from this length on.
const PART_BYTES_MIN: usize = 12;

/// Shorter segments of a path are words such as `alertmanager`.
const PATH_TOKEN_BYTES_MIN: usize = 16;

/// The secrets that were sent with a request.
#[derive(Default)]
pub struct SentCredentials {
    /// Short secrets, and all windows of the longer ones.
    parts: BTreeSet<Vec<u8>>,
}

impl SentCredentials {
    /// Adds the headers that are marked as sensitive.
    pub(crate) fn add_headers(&mut self, headers: &HeaderMap) {
        for value in headers.values().filter(|value| value.is_sensitive()) {
            let value = String::from_utf8_lossy(value.as_bytes());
            let (scheme, token) = match value.split_once(' ') {
                Some((scheme, token)) if scheme.chars().all(char::is_alphabetic) => (scheme, token),
                _ => ("", &*value),
            };
            self.add(token.trim());
            // Cookies and some schemes have several values.
            for pair in token.split([' ', ';', ',']) {
                self.add(pair.split_once('=').map_or(pair, |(_, value)| value).trim_matches('"'));
            }
            if scheme.eq_ignore_ascii_case("basic")
                && let Ok(login) = STANDARD.decode(token.trim())
            {
                self.add_login(&String::from_utf8_lossy(&login));
            }
        }
    }

    /// Adds the login in an address, which may lack its scheme.
    pub(crate) fn add_userinfo(&mut self, address: &str) {
        let address = address.split_once("://").map_or(address, |(_, rest)| rest);
        if let Some((login, _)) = address.rsplit_once('@') {
            self.add_login(&percent_decode_str(login).decode_utf8_lossy());
        }
    }

    /// Adds what may be a token in the path or the query of a receiver's URL.
    pub fn add_url_tokens(&mut self, url: &Url) {
        for segment in url.path().split('/').filter(|it| it.len() >= PATH_TOKEN_BYTES_MIN) {
            self.add(&percent_decode_str(segment).decode_utf8_lossy());
        }
        for pair in url.query().unwrap_or_default().split('&') {
            let value = pair.split_once('=').map_or(pair, |(_, value)| value);
            self.add(&percent_decode_str(value).decode_utf8_lossy());
        }
    }

    fn add_login(&mut self, login: &str) {
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        self.add(&STANDARD.encode(format!("{user}:{password}")));
        self.add(password);
        // Some services take their key as the user.
        if password.len() < SECRET_BYTES_MIN {
            self.add(user);
        }
    }

    fn add(&mut self, secret: &str) {
        if secret.len() >= SECRET_BYTES_MIN {
            let windows = secret.as_bytes().windows(secret.len().min(PART_BYTES_MIN));
            self.parts.extend(windows.map(<[u8]>::to_vec));
        }
    }

    /// The text with `<secret>` in the place of credentials.
    pub fn redact(&self, text: &str) -> String {
        let is_secret = self.find_secrets(text.as_bytes());
        let (mut redacted, mut follows_secret) = (String::new(), false);
        for (at, character) in text.char_indices() {
            if !is_secret[at] {
                redacted.push(character);
            } else if !follows_secret {
                redacted.push_str("<secret>");
            }
            follows_secret = is_secret[at];
        }
        redacted
    }

    /// Overwrites credentials with `*`. The length stays, so Protobuf can still be decoded.
    pub(crate) fn mask(&self, body: &mut [u8]) {
        let is_secret = self.find_secrets(body);
        for (byte, is_secret) in body.iter_mut().zip(is_secret) {
            if is_secret {
                *byte = b'*';
            }
        }
    }

    /// Whether each byte belongs to a secret.
    fn find_secrets(&self, text: &[u8]) -> Vec<bool> {
        let mut is_secret = vec![false; text.len()];
        let lengths: BTreeSet<usize> = self.parts.iter().map(Vec::len).collect();
        // One kind of escape at a time, because a secret may contain what looks like another.
        for escape in [None, Some(b'%'), Some(b'\\'), Some(b'&')] {
            let (decoded, offsets) = unescape(text, escape);
            for &length in &lengths {
                for (at, window) in decoded.windows(length).enumerate() {
                    if self.parts.contains(window) {
                        is_secret[offsets[at]..offsets[at + length]].fill(true);
                    }
                }
            }
        }
        is_secret
    }
}

/// Decodes the escapes that begin with `escape`. Also returns the offset in `text` of each byte,
/// and of the end.
fn unescape(text: &[u8], escape: Option<u8>) -> (Vec<u8>, Vec<usize>) {
    let (mut decoded, mut offsets, mut at) = (Vec::new(), vec![0], 0);
    while let Some(&first) = text.get(at) {
        let escaped = if Some(first) == escape { read_escape(&text[at..]) } else { None };
        let (byte, length) = escaped.unwrap_or((first, 1));
        at += length;
        decoded.push(byte);
        offsets.push(at);
    }
    (decoded, offsets)
}

/// The value and the length of the URL, JSON or HTML escape at the start of `text`.
fn read_escape(text: &[u8]) -> Option<(u8, usize)> {
    match text {
        [b'%', rest @ ..] => Some((parse_byte(rest.get(..2)?, 16)?, 3)),
        [b'\\', b'u', rest @ ..] => Some((parse_byte(rest.get(..4)?, 16)?, 6)),
        [b'\\', byte, ..] => Some((*byte, 2)),
        [b'&', rest @ ..] => {
            let end = rest.iter().take(8).position(|byte| *byte == b';')?;
            let byte = match &rest[..end] {
                b"amp" => b'&',
                b"lt" => b'<',
                b"gt" => b'>',
                b"quot" => b'"',
                b"apos" => b'\'',
                [b'#', b'x', digits @ ..] => parse_byte(digits, 16)?,
                [b'#', digits @ ..] => parse_byte(digits, 10)?,
                _ => return None,
            };
            Some((byte, end + 2))
        }
        _ => None,
    }
}

fn parse_byte(digits: &[u8], radix: u32) -> Option<u8> {
    u8::from_str_radix(std::str::from_utf8(digits).ok()?, radix).ok()
}

#[cfg(test)]
mod tests {
    use reqwest::header::{AUTHORIZATION, HeaderValue};

    use super::*;

    fn sent(header: &'static str) -> SentCredentials {
        let mut value = HeaderValue::from_static(header);
        value.set_sensitive(true);
        let mut credentials = SentCredentials::default();
        credentials.add_headers(&HeaderMap::from_iter([(AUTHORIZATION, value)]));
        credentials
    }

    #[test]
    fn a_header_is_hidden_however_it_is_repeated() {
        for (header, repeated) in [
            ("Bearer ab/cd+ef", "ab/cd+ef"),
            ("Bearer ab/cd+ef", "ab%2Fcd%2bef"),
            ("Bearer ab/cd+ef", r"ab\/cd\u002Bef"),
            ("Bearer ab/cd+e&f", "ab&#x2F;cd&#43;e&amp;f"),
            ("Bearer 0123456789abcdefghij", "0123456789abc"),
            ("Basic dXNlcjpwYXNz", "dXNlcjpwYXNz"),
            ("Basic dXNlcjpwYXNz", "pass"),
            ("id=first; key=second", "first"),
        ] {
            let redacted = sent(header).redact(&format!("Bearer «{repeated}» is 100% wrong &"));
            assert_eq!(redacted, "Bearer «<secret>» is 100% wrong &", "{header}");
        }
    }

    #[test]
    fn the_secrets_in_addresses_are_hidden() {
        let mut credentials = SentCredentials::default();
        credentials.add_userinfo("http://user:p%61ss@proxy.example:3128");
        let url = Url::parse("https://hooks.example/push/0123456789abcdef?key=sesame").unwrap();
        credentials.add_url_tokens(&url);
        assert_eq!(
            credentials.redact("user:pass dXNlcjpwYXNz /push/0123456789abcdef?key=sesame"),
            "user:<secret> <secret> /push/<secret>?key=<secret>"
        );
    }

    #[test]
    fn masking_keeps_the_length() {
        let mut body = b"\x12\x0abad sesame".to_vec();
        sent("Bearer sesame").mask(&mut body);
        assert_eq!(body, b"\x12\x0abad ******");
    }
}
