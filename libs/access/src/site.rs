//! Protection against cross-site request forgery (CSRF).

use http::header::{HOST, ORIGIN};
use http::{HeaderMap, HeaderValue, Method, Uri};

use crate::{AccessDenial, AccessRequirement};

/// Refuses cross-site requests that change state, because browsers add the user's credentials to
/// them. Reads are harmless, as the other site does not get the response.
///
/// # Errors
/// [`AccessDenial::OtherSite`].
pub fn check_site(
    requirement: AccessRequirement,
    method: &Method,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<(), AccessDenial> {
    let changes = requirement.is_change();
    let Some(origin) = headers.get(ORIGIN).filter(|_| changes && method != Method::GET) else {
        return Ok(());
    };
    let own = uri.authority().map(|authority| authority.as_str().as_bytes());
    let own = own.or_else(|| headers.get(HOST).map(HeaderValue::as_bytes));
    let origin = origin.as_bytes();
    let from = [&b"https://"[..], b"http://"].into_iter().find_map(|s| origin.strip_prefix(s));
    if from.is_some() && from == own { Ok(()) } else { Err(AccessDenial::OtherSite) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Permission;

    fn check(
        permission: Permission,
        method: Method,
        uri: &str,
        origin: Option<&'static str>,
    ) -> bool {
        let mut headers = HeaderMap::new();
        headers.insert(HOST, HeaderValue::from_static("clew:3200"));
        headers.extend(origin.map(|origin| (ORIGIN, HeaderValue::from_static(origin))));
        check_site(AccessRequirement::Tenant(permission), &method, &uri.parse().unwrap(), &headers)
            .is_ok()
    }

    #[test]
    fn cross_site_writes_are_refused() {
        let delete = |origin| check(Permission::Delete, Method::POST, "/api/deletions", origin);
        assert!(
            delete(None) && delete(Some("http://clew:3200")) && delete(Some("https://clew:3200"))
        );
        for other in ["http://clew", "http://evil.example", "null", "", "ftp://clew:3200"] {
            assert!(!delete(Some(other)), "{other}");
        }
        let other = Some("http://evil.example");
        assert!(!check(Permission::Operate, Method::PUT, "/api/sampling", other));
        let headers = HeaderMap::from_iter([(ORIGIN, HeaderValue::from_static("null"))]);
        let (flush, uri) =
            (AccessRequirement::Cluster(Permission::Operate), Uri::from_static("/flush"));
        assert_eq!(check_site(flush, &Method::POST, &uri, &headers), Err(AccessDenial::OtherSite));
        assert!(check(Permission::Read, Method::POST, "/api/search", other));
        assert!(check(Permission::Delete, Method::GET, "/api/deletions", other));
        // HTTP/2 has the host in the address.
        assert!(!check(
            Permission::Operate,
            Method::POST,
            "http://b/flush",
            Some("http://clew:3200")
        ));
        assert!(check(Permission::Operate, Method::POST, "http://b/flush", Some("http://b")));
    }
}
