//! The names by which clients without credentials may call Clew.
//!
//! A web page can point its own name at any address (DNS rebinding). The browser then lets it read
//! the responses, and only `Host` gives it away.

use std::net::IpAddr;

use http::header::HOST;
use http::request::Parts;
use http::uri::Authority;

/// The ends of names that nobody can register in the public DNS.
const PRIVATE_SUFFIXES: [&str; 4] = [".local", ".internal", ".svc", ".home.arpa"];

/// The hosts that a request may name.
#[derive(Debug, Clone)]
pub struct AllowedHosts {
    /// In lower case. A `*` at the beginning stands for any text.
    patterns: Vec<String>,
    allows_private_names: bool,
}

impl AllowedHosts {
    /// Allows addresses, `localhost` and `patterns`. A process that `is_exposed` to other machines
    /// also has the names of a private network.
    pub fn new<'a>(patterns: impl IntoIterator<Item = &'a str>, is_exposed: bool) -> AllowedHosts {
        let patterns = patterns.into_iter().map(|pattern| {
            // People copy an address with its scheme and port.
            let url = pattern.trim().parse::<http::Uri>().ok();
            normalize(url.as_ref().and_then(http::Uri::host).unwrap_or(pattern.trim()))
        });
        AllowedHosts { patterns: patterns.collect(), allows_private_names: is_exposed }
    }

    pub fn allows(&self, host: &str) -> bool {
        let host = normalize(host);
        let is_private =
            || !host.contains('.') || PRIVATE_SUFFIXES.iter().any(|end| host.ends_with(end));
        let matches = |pattern: &String| match pattern.strip_prefix('*') {
            Some(end) => host.ends_with(end),
            None => *pattern == host,
        };
        is_loopback_host(&host)
            || parse_ip(&host).is_some()
            || self.allows_private_names && is_private()
            || self.patterns.iter().any(matches)
    }
}

fn normalize(host: &str) -> String {
    host.trim_end_matches('.').to_ascii_lowercase()
}

fn parse_ip(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

/// Whether a name or address always means the machine on which it is used.
pub fn is_loopback_host(host: &str) -> bool {
    let host = normalize(host);
    host == "localhost"
        || host.ends_with(".localhost")
        || parse_ip(&host).is_some_and(|ip| ip.is_loopback())
}

/// The host and port that a request names. HTTP/2 has them in the address.
pub(crate) fn requested_authority(head: &Parts) -> Option<&[u8]> {
    let in_address = head.uri.authority().map(|authority| authority.as_str().as_bytes());
    in_address.or_else(|| Some(head.headers.get(HOST)?.as_bytes()))
}

/// The host that a request names, without its port.
pub fn requested_host(head: &Parts) -> Option<String> {
    let named = requested_authority(head)?;
    Some(Authority::try_from(named).map_or_else(
        |_| String::from_utf8_lossy(named).into_owned(),
        |authority| authority.host().to_owned(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_no_stranger_controls_are_allowed() {
        let named =
            ["Traces.Example.com", "*.corp.example", "https://ui.example:8443/clew", "b.io:1"];
        let [local, exposed] = [false, true].map(|it| AllowedHosts::new(named, it));
        for (host, expected) in [
            ("localhost", [true, true]),
            ("LOCALHOST.", [true, true]),
            ("10.1.2.3", [true, true]),
            ("[::1]", [true, true]),
            ("traces.example.com", [true, true]),
            ("a.corp.example", [true, true]),
            ("ui.example", [true, true]),
            ("b.io", [true, true]),
            ("clew", [false, true]),
            ("clew.monitoring.svc", [false, true]),
            ("clew.monitoring.svc.cluster.local.", [false, true]),
            ("clew-0.internal", [false, true]),
            ("other.example", [false, false]),
            ("evilcorp.example", [false, false]),
            ("localhost.other.example", [false, false]),
            ("127.0.0.1.other.example", [false, false]),
            ("clew.svc.other.example", [false, false]),
        ] {
            assert_eq!([local.allows(host), exposed.allows(host)], expected, "{host}");
        }
        assert!(AllowedHosts::new(["*"], false).allows("other.example"));
        assert!(!AllowedHosts::new([""], false).allows("other.example"));
    }
}
