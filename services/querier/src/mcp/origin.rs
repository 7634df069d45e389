//! The address under which a client reaches Clew, possibly through proxies.

use std::net::IpAddr;

use http::request::Parts;
use http::uri::{Authority, Scheme};
use http::{Uri, header};

use crate::config::QuerierConfig;

/// Longer hosts and prefixes are ignored, because they would become part of every response.
const HEADER_BYTES_MAX: usize = 260;

/// Whether a request comes from no web page, or from one that the settings name.
///
/// The host of the request only counts if no DNS server controls it. Otherwise, a foreign page
/// could point its own name at Clew (DNS rebinding), and would then match `Host`.
pub(super) fn is_allowed(head: &Parts, config: &QuerierConfig) -> bool {
    let configured = config.mcp_allowed_origins.iter().chain([&config.slo.ui_url]);
    let own = [forwarded_host(head), host(head)].into_iter().flatten().filter(is_fixed_address);
    let own = own.flat_map(|host| [format!("http://{host}"), format!("https://{host}")]);
    let allowed =
        Vec::from_iter(configured.cloned().chain(own).filter_map(|url| parse_origin(&url)));
    head.headers.get_all(header::ORIGIN).iter().all(|origin| {
        origin.to_str().ok().and_then(parse_origin).is_some_and(|origin| allowed.contains(&origin))
    })
}

/// The scheme, host and port of a URL.
pub(crate) fn parse_origin(url: &str) -> Option<(Scheme, String, u16)> {
    let url: Uri = url.parse().ok()?;
    let default_port = match url.scheme_str()? {
        "http" => 80,
        "https" => 443,
        _ => return None,
    };
    let host = url.host().filter(|host| !host.contains('*'))?.to_ascii_lowercase();
    Some((url.scheme()?.clone(), host, url.port_u16().unwrap_or(default_port)))
}

fn is_fixed_address(authority: &Authority) -> bool {
    let host = authority.host();
    host.eq_ignore_ascii_case("localhost")
        || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
}

/// The URL of the web UI, without a slash at the end.
pub(crate) fn ui_base_url(head: &Parts, ui_url: &str, api_prefix: &str) -> String {
    match ui_url {
        "" => requested_base_url(head, api_prefix),
        _ => ui_url.trim_end_matches('/').to_owned(),
    }
}

/// The URL under which this client reaches the API, without a slash at the end. If it uses the host
/// of `ui_url`, that also tells the scheme and the path which a proxy may have hidden.
pub fn api_base_url(head: &Parts, ui_url: &str, api_prefix: &str) -> String {
    let requested = forwarded_host(head).or_else(|| host(head));
    let is_same_host = ui_url.parse::<Uri>().is_ok_and(|url| url.authority() == requested.as_ref());
    ui_base_url(head, if is_same_host { ui_url } else { "" }, api_prefix)
}

fn requested_base_url(head: &Parts, api_prefix: &str) -> String {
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
