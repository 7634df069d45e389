//! The cookies of a sign-in. They hold the provider's tokens, so nodes share no state and no key.

use axum::http::header::{AUTHORIZATION, COOKIE, SET_COOKIE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use reqwest::Url;

pub(super) const ID_TOKEN: &str = "clew_id";

/// Browsers drop a cookie of more than 4 KiB, and a token with many groups is larger.
const CHUNK_BYTES: usize = 3_800;

/// Marks a request whose credentials come from a cookie.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SessionCookie;

/// Makes the ID token in the cookies the credentials of a request that has no others.
pub(super) fn use_session_cookie(head: &mut Parts) {
    if !head.headers.contains_key(AUTHORIZATION)
        && let Some(token) = read_cookie(&head.headers, ID_TOKEN)
        && let Ok(mut value) = HeaderValue::try_from(format!("Bearer {token}"))
    {
        value.set_sensitive(true);
        head.headers.insert(AUTHORIZATION, value);
        head.extensions.insert(SessionCookie);
    }
}

fn chunks<'a>(request: &'a HeaderMap, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
    (0..).map_while(move |number| {
        // Cookies of other programs on the host need not be text.
        let all = request.get_all(COOKIE).iter().flat_map(|of| of.as_bytes().split(|c| *c == b';'));
        let prefix = format!("{name}_{number}=");
        all.map(<[u8]>::trim_ascii).find_map(|cookie| cookie.strip_prefix(prefix.as_bytes()))
    })
}

pub(super) fn read_cookie(request: &HeaderMap, name: &str) -> Option<String> {
    let encoded = Vec::from_iter(chunks(request, name)).concat();
    form_urlencoded::parse(&encoded).next().map(|(value, _)| value.into_owned())
}

/// The headers that set a cookie for the addresses below `scope`, or remove it if `value` is empty.
/// Without `seconds`, it lasts until the browser is closed.
pub(super) fn write_cookie(
    request: &HeaderMap,
    scope: &Url,
    (name, value): (&str, &str),
    seconds: Option<u32>,
) -> Vec<(HeaderName, String)> {
    let encoded = String::from_iter(form_urlencoded::byte_serialize(value.as_bytes()));
    let mut parts = Vec::from_iter(encoded.as_bytes().chunks(CHUNK_BYTES));
    parts.resize(parts.len().max(chunks(request, name).count()), &[]);
    let secure = if scope.scheme() == "https" { "; Secure" } else { "" };
    let path = scope.path().replace(';', "%3B");
    let header = |(number, part): (usize, &[u8])| {
        let seconds = if part.is_empty() { Some(0) } else { seconds };
        let age = seconds.map(|seconds| format!("; Max-Age={seconds}")).unwrap_or_default();
        let part = String::from_utf8_lossy(part);
        let attributes = format!("Path={path}; HttpOnly; SameSite=Lax{secure}{age}");
        (SET_COOKIE, format!("{name}_{number}={part}; {attributes}"))
    };
    parts.into_iter().enumerate().map(header).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_value_is_split_and_leaves_nothing_behind() {
        let (scope, long) = (Url::parse("https://a/b/").unwrap(), "a;= é+".repeat(400));
        let mut request = HeaderMap::new();
        request.append(COOKIE, HeaderValue::from_bytes(b"other=\xff; other_t_0=1").unwrap());
        for (_, header) in write_cookie(&request, &scope, ("t", &long), None) {
            let (cookie, attributes) = header.split_once("; ").unwrap();
            assert!(header.len() < 4_096);
            assert_eq!(attributes, "Path=/b/; HttpOnly; SameSite=Lax; Secure");
            request.append(COOKIE, cookie.parse().unwrap());
        }
        assert_eq!(read_cookie(&request, "t"), Some(long));
        assert_eq!(read_cookie(&request, "u"), None);
        let replaced = write_cookie(&request, &scope, ("t", "short"), None);
        let is_removed = replaced.iter().map(|(_, header)| header.ends_with("Max-Age=0"));
        assert_eq!(Vec::from_iter(is_removed), [false, true]);
    }
}
