//! Protection against cross-site request forgery (CSRF).

use http::Method;
use http::header::ORIGIN;
use http::request::Parts;

use crate::host::requested_authority;
use crate::{AccessDenial, AccessRequirement};

/// Refuses cross-site requests that change state, because browsers send them from the user's
/// machine, and with the user's credentials. Reads are harmless, as the other site does not get the
/// response. `ui_url` is the address of the web UI behind a proxy, or empty.
///
/// # Errors
/// [`AccessDenial::OtherSite`].
pub fn check_site(
    requirement: AccessRequirement,
    head: &Parts,
    ui_url: &str,
) -> Result<(), AccessDenial> {
    let changes = requirement.is_change() && head.method != Method::GET;
    let Some(origin) = head.headers.get(ORIGIN).filter(|_| changes) else { return Ok(()) };
    let origin = origin.as_bytes();
    let from = [&b"https://"[..], b"http://"].into_iter().find_map(|s| origin.strip_prefix(s));
    // No page can set this header, and it holds even if a proxy has replaced `Host`.
    let is_own = head.headers.get("sec-fetch-site").is_some_and(|site| site == "same-origin");
    let ui_path = ui_url.as_bytes().strip_prefix(origin);
    let is_ui = ui_path.is_some_and(|path| path.is_empty() || path.starts_with(b"/"));
    if from.is_some() && (is_own || is_ui || from == requested_authority(head)) {
        return Ok(());
    }
    Err(AccessDenial::OtherSite)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DELETE, OPERATE, Permission, READ};

    fn check(
        needs: AccessRequirement,
        method: Method,
        uri: &str,
        headers: &[(&str, &str)],
    ) -> bool {
        let request = http::Request::builder().method(method).uri(uri).header("host", "clew:3200");
        let request = headers.iter().fold(request, |it, (name, value)| it.header(*name, *value));
        let head = request.body(()).unwrap().into_parts().0;
        check_site(needs, &head, "https://traces.example/clew").is_ok()
    }

    #[test]
    fn cross_site_writes_are_refused() {
        let delete = |origin| check(DELETE, Method::POST, "/api/deletions", &[("origin", origin)]);
        assert!(check(DELETE, Method::POST, "/api/deletions", &[]));
        for own in ["http://clew:3200", "https://clew:3200", "https://traces.example"] {
            assert!(delete(own), "{own}");
        }
        for other in [
            "http://clew",
            "http://evil.example",
            "null",
            "",
            "ftp://clew:3200",
            "https://traces.ex",
        ] {
            assert!(!delete(other), "{other}");
        }
        let other = [("origin", "http://evil.example")];
        assert!(!check(OPERATE, Method::PUT, "/api/sampling", &other));
        let flush = AccessRequirement::Cluster(Permission::Operate);
        assert!(!check(flush, Method::POST, "/flush", &[("origin", "null")]));
        assert!(check(READ, Method::POST, "/api/search", &other));
        assert!(check(DELETE, Method::GET, "/api/deletions", &other));
        // HTTP/2 has the host in the address.
        assert!(!check(OPERATE, Method::POST, "http://b/flush", &[("origin", "http://clew:3200")]));
        assert!(check(OPERATE, Method::POST, "http://b/flush", &[("origin", "http://b")]));
    }

    #[test]
    fn the_browser_vouches_for_a_page_behind_a_proxy() {
        for (site, expected) in [("same-origin", true), ("same-site", false), ("cross-site", false)]
        {
            let headers = [("origin", "https://proxy.example"), ("sec-fetch-site", site)];
            assert_eq!(check(DELETE, Method::POST, "/api/deletions", &headers), expected, "{site}");
        }
    }
}
