//! Hosts and ports in URLs.

/// The names of the caller's own machine. There, only the port tells servers apart.
pub const LOCAL_HOSTS: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// The index truncates values to this length, so counting rules must not read beyond it.
const INDEXED_BYTES: usize = 256;

/// The start of a text that every source knows.
pub(super) fn indexed_prefix(text: &str) -> &str {
    (0..=INDEXED_BYTES.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}

/// The host and port of a URL, without credentials. The scheme and the path are optional.
pub(super) fn authority(url: &str) -> Option<&str> {
    let url = indexed_prefix(url);
    let end_of = |text: &str| text.bytes().position(|byte| matches!(byte, b'/' | b'?' | b'#'));
    let rest = match end_of(url).map(|at| url.split_at(at)) {
        Some((scheme, rest)) if scheme.ends_with(':') => rest.strip_prefix("//")?,
        _ => url,
    };
    // If it was cut within its credentials, these would pass for the host.
    let end = end_of(rest).or((url.len() + 4 <= INDEXED_BYTES).then_some(rest.len()))?;
    let start = rest[..end].bytes().rposition(|byte| byte == b'@').map_or(0, |at| at + 1);
    Some(&rest[start..end]).filter(|found| !found.is_empty())
}

/// The database in a URL such as `jdbc:mysql://db:3306/shop?useSSL=false`.
pub(super) fn jdbc_database(url: &str) -> Option<&str> {
    let (_, rest) = indexed_prefix(url).strip_prefix("jdbc:")?.split_once("://")?;
    let (_, name) = rest.split(['?', ';']).next()?.split_once('/')?;
    // A password may have a slash in it.
    Some(name).filter(|name| !name.is_empty() && !name.contains(['/', '@', ':']))
}

/// Divides `shop:80` or `[::1]:80` into host and port.
pub fn split_authority(authority: &str) -> (&str, Option<&str>) {
    if let Some((host, rest)) = authority.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return (host, rest.strip_prefix(':'));
    }
    match authority.split_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => (host, Some(port)),
        _ => (authority, None),
    }
}

pub(super) fn join_authority(host: &str, port: &str) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
