//! Who may do what while access control is off: this machine and whoever has the admin token may do
//! everything, and all others have the anonymous permissions.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use http::request::Parts;

use crate::credentials::bearer_token;
use crate::host::{is_loopback_host, requested_host};
use crate::{AccessDenial, AccessRequirement, Permission, TokenHash};

/// A proxy on this machine passes on the requests of others, and says so in one of these.
const PROXY_HEADERS: [&str; 5] =
    ["forwarded", "via", "x-forwarded-for", "x-forwarded-host", "x-real-ip"];

/// The rules for a process without an access file and an identity provider.
#[derive(Debug, Clone)]
pub struct AnonymousAccess {
    /// What clients on other machines may do.
    pub permissions: Vec<Permission>,
}

impl AnonymousAccess {
    /// Checks a request without the admin token that has come from `peer`.
    ///
    /// # Errors
    /// [`AccessDenial::NeedsAdminToken`].
    pub fn authorize(
        &self,
        requirement: AccessRequirement,
        peer: Option<IpAddr>,
        head: &Parts,
    ) -> Result<(), AccessDenial> {
        let (AccessRequirement::Tenant(permission) | AccessRequirement::Cluster(permission)) =
            requirement
        else {
            return Ok(());
        };
        let is_granted = self.permissions.iter().any(|granted| granted.includes(permission));
        if is_granted || peer.is_some_and(|peer| is_from_this_machine(peer, head)) {
            return Ok(());
        }
        Err(AccessDenial::NeedsAdminToken { permission })
    }
}

/// Whether a request has the admin token. Other credentials are ignored, because they may be meant
/// for a proxy.
pub fn has_admin_token(head: &Parts, admin_token: &TokenHash) -> bool {
    bearer_token(&head.headers).is_some_and(|token| TokenHash::from_token(&token) == *admin_token)
}

fn is_from_this_machine(peer: IpAddr, head: &Parts) -> bool {
    // Other loopback addresses do not count: Istio passes on the calls of all pods from 127.0.0.6.
    let own: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    // Clients often connect to the address on which the process says that it listens.
    let is_own_name =
        |host: String| is_loopback_host(&host) || matches!(&*host, "0.0.0.0" | "[::]");
    own.contains(&peer.to_canonical())
        && !PROXY_HEADERS.iter().any(|name| head.headers.contains_key(*name))
        && requested_host(head).is_none_or(is_own_name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DELETE, MUTE, READ};

    fn head(headers: &[(&str, &str)]) -> Parts {
        let request = headers.iter().fold(http::Request::get("/"), |it, (k, v)| it.header(*k, *v));
        request.body(()).unwrap().into_parts().0
    }

    #[test]
    fn only_direct_requests_from_this_machine_may_do_everything() {
        let access = AnonymousAccess { permissions: vec![Permission::Read] };
        let local = ("host", "localhost:3200");
        for (peer, headers, expected) in [
            ("127.0.0.1", vec![local], true),
            ("::1", vec![("host", "[::1]:3200")], true),
            ("::ffff:127.0.0.1", vec![("host", "0.0.0.0:3200")], true),
            ("10.0.0.7", vec![local], false),
            ("127.0.0.6", vec![local], false),
            ("127.0.0.1", vec![local, ("x-forwarded-for", "10.0.0.7")], false),
            ("127.0.0.1", vec![("host", "clew.monitoring.svc")], false),
        ] {
            let may = |needs| access.authorize(needs, peer.parse().ok(), &head(&headers)).is_ok();
            assert_eq!(
                [READ, MUTE, DELETE].map(may),
                [true, expected, expected],
                "{peer} {headers:?}"
            );
        }
    }

    #[test]
    fn only_the_admin_token_makes_an_admin() {
        let admin_token = TokenHash::from_token("abc");
        for (headers, expected) in [
            (vec![("authorization", "Bearer abc")], true),
            (vec![("authorization", "Bearer abd")], false),
            (vec![("authorization", "Bearer ")], false),
            (vec![], false),
        ] {
            assert_eq!(has_admin_token(&head(&headers), &admin_token), expected, "{headers:?}");
        }
    }
}
