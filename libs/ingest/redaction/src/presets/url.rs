//! The user information of URLs (RFC 3986 section 3.2.1), as people write it: `/`, `?`, `#` and `@`
//! in passwords are often not escaped.

use std::ops::Range;

use super::ordinary::looks_generated;

pub(super) const SCHEME_END: &str = "://";

/// The characters that end the authority of a well-formed URL.
const AUTHORITY_END: [char; 3] = ['/', '?', '#'];

/// Web schemes, whose paths often contain an `@`.
const WEB_SCHEMES: [&str; 4] = ["http", "https", "ws", "wss"];

/// Other schemes in which a user without a password is a credential.
const TOKEN_SCHEMES: [&str; 3] = ["redis", "rediss", "nats"];

/// A generated user name of this length is probably a token.
const TOKEN_BYTES_MIN: usize = 16;

/// The password of the URL whose `://` is at `separator`.
pub(super) fn find_password(text: &str, separator: Range<usize>) -> Option<Range<usize>> {
    let UserInfo { user, password, .. } = UserInfo::parse(text, &separator)?;
    let start = separator.end + user.len() + 1;
    Some(start..start + password?.len())
}

/// The user of that URL, if it is a token, as in `https://TOKEN@host`.
pub(super) fn find_token(text: &str, separator: Range<usize>) -> Option<Range<usize>> {
    let UserInfo { scheme, user, password } = UserInfo::parse(text, &separator)?;
    let is_token = match password {
        None => {
            is_one_of(scheme, &WEB_SCHEMES)
                || is_one_of(scheme, &TOKEN_SCHEMES)
                || (user.len() >= TOKEN_BYTES_MIN && looks_generated(user))
        }
        // Placeholders for the password, where the user is the secret.
        Some("" | "x" | "X" | "x-oauth-basic" | "api_token") => is_one_of(scheme, &WEB_SCHEMES),
        Some(_) => false,
    };
    is_token.then_some(separator.end..separator.end + user.len())
}

struct UserInfo<'a> {
    scheme: &'a str,
    user: &'a str,
    password: Option<&'a str>,
}

impl<'a> UserInfo<'a> {
    fn parse(text: &'a str, separator: &Range<usize>) -> Option<UserInfo<'a>> {
        let scheme = text[..separator.start].rsplit(|c: char| !c.is_ascii_alphanumeric()).next()?;
        // Stopping at the next URL also keeps the time linear in the length of the text.
        let url = text[separator.end..].split(SCHEME_END).next()?;
        let url = url.split(char::is_whitespace).next()?;
        // The digest of a container image follows an `@`, too.
        let url = url.split("@sha256:").next()?;
        let authority = url.split(AUTHORITY_END).next()?;
        // The URL has ended before the `@`, as in `"http://shop","jo@example.org"`.
        if authority.split([':', '@']).next()?.contains(['"', ',', '<', '>']) {
            return None;
        }
        let at = authority.rfind('@');
        let without_password = || Some(UserInfo { scheme, user: &url[..at?], password: None });
        let Some(colon) = authority.find(':') else { return without_password() };
        let (user, rest) = (&url[..colon], &url[colon + 1..]);
        // An IPv6 address, or a Windows drive letter.
        if user.contains('[') || scheme.eq_ignore_ascii_case("file") {
            return without_password();
        }
        match find_password_end(rest) {
            Some(end) if !starts_with_port(scheme, user, &rest[..end]) => {
                Some(UserInfo { scheme, user, password: Some(&rest[..end]) })
            }
            _ if at.is_some_and(|at| at < colon) => without_password(),
            _ => None,
        }
    }
}

/// The position of the `@` that ends the password at the start of `rest`. It is the last one,
/// unless an earlier one is clearly followed by a host.
fn find_password_end(rest: &str) -> Option<usize> {
    let mut end = rest.find('@')?;
    while let Some((between, _)) = rest[end + 1..].split_once('@') {
        if let Some((host, path)) = between.split_once(AUTHORITY_END)
            && (host.contains(['.', ':']) || host == "localhost" || path.contains(['=', '"']))
        {
            break;
        }
        end += between.len() + 1;
    }
    Some(end)
}

/// Whether `user:password` is really `host:port`, followed by a path or a query with an `@`.
fn starts_with_port(scheme: &str, user: &str, password: &str) -> bool {
    let rest = password.trim_start_matches(|c: char| c.is_ascii_digit());
    let is_port = password[..password.len() - rest.len()].parse::<u16>().is_ok();
    let has_parameters = rest.contains('=');
    match rest.chars().next() {
        _ if !is_port => false,
        Some('/' | '?') => has_parameters || user.contains('.') || is_one_of(scheme, &WEB_SCHEMES),
        Some(';' | ',' | '#') => has_parameters,
        Some('"') => true,
        Some('\'' | '\\') => rest.contains(','),
        _ => false,
    }
}

fn is_one_of(scheme: &str, schemes: &[&str]) -> bool {
    schemes.iter().any(|known| scheme.eq_ignore_ascii_case(known))
}
