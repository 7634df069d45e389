//! The address under which a client reaches Clew, possibly through proxies.

use http::request::Parts;
use http::uri::{Authority, Scheme};
use http::{Uri, header};

/// Longer hosts and prefixes are ignored, because they would become part of every response.
const HEADER_BYTES_MAX: usize = 260;

/// Whether a request comes from no web page, or from one of Clew's own site. Another site cannot
/// set `X-Forwarded-Host`, because its preflight request is refused here.
pub(super) fn is_allowed(head: &Parts, ui_url: &str) -> bool {
    let configured = ui_url.parse::<Uri>().ok().and_then(|url| url.authority().cloned());
    let own = [forwarded_host(head), host(head), configured];
    head.headers.get_all(header::ORIGIN).iter().all(|origin| {
        let Ok(origin) = Uri::try_from(origin.as_bytes()) else { return false };
        let default_port = match origin.scheme_str() {
            Some("http") => 80,
            Some("https") => 443,
            _ => return false,
        };
        own.iter().flatten().any(|own| {
            origin.host().is_some_and(|host| host.eq_ignore_ascii_case(own.host()))
                && origin.port_u16().unwrap_or(default_port)
                    == own.port_u16().unwrap_or(default_port)
        })
    })
}

/// The URL of the web UI, without a slash at the end.
pub(super) fn ui_base_url(head: &Parts, ui_url: &str, api_prefix: &str) -> String {
    if !ui_url.is_empty() {
        return ui_url.trim_end_matches('/').to_owned();
    }
    // The binary marks the requests of a port with TLS.
    let own = head.extensions.get::<Scheme>().or(head.uri.scheme()).map(Scheme::as_str);
    let is_https = first_value(head, "x-forwarded-proto").or(own) == Some("https");
    let scheme = if is_https { "https" } else { "http" };
    let host = forwarded_host(head).or_else(|| host(head));
    let host = host.as_ref().map_or("localhost", Authority::as_str);
    let prefix = first_value(head, "x-forwarded-prefix").filter(|path| path.starts_with('/'));
    format!("{scheme}://{host}{}{api_prefix}", prefix.unwrap_or_default().trim_end_matches('/'))
}

fn host(head: &Parts) -> Option<Authority> {
    // HTTP/2 has the host in the address.
    let in_address = head.uri.authority().map(Authority::as_str);
    let host = in_address.or_else(|| first_value(head, "host"));
    host.filter(|host| host.len() <= HEADER_BYTES_MAX)?.parse().ok()
}

fn forwarded_host(head: &Parts) -> Option<Authority> {
    first_value(head, "x-forwarded-host")?.parse().ok()
}

/// Each proxy may append a value. The first is the one that the client used.
fn first_value<'a>(head: &'a Parts, name: &str) -> Option<&'a str> {
    let value = head.headers.get(name)?.to_str().ok()?.split(',').next()?.trim();
    (value.len() <= HEADER_BYTES_MAX).then_some(value)
}
