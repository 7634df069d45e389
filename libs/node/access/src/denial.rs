//! Reasons for denying a request, with messages for the client.

use std::time::Duration;

use http::StatusCode;

use crate::Permission;

/// Why a request was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AccessDenial {
    /// The request has no credentials.
    #[error(
        "this server needs credentials: send a token as `Authorization: Bearer TOKEN`, or use basic \
         authentication with the token as password"
    )]
    Missing,
    /// The request has no token, and its client certificate is not in the access file.
    #[error(
        "this server needs credentials: send a token, or have the certificate listed ({names})"
    )]
    UnknownCertificate {
        /// The names in the certificate.
        names: String,
    },
    /// The names in the client certificate match several credentials.
    #[error("several credentials fit the certificate, so it is unclear which counts ({names})")]
    Ambiguous {
        /// The names in the certificate.
        names: String,
    },
    /// The `Authorization` header cannot be parsed.
    #[error("invalid Authorization header: use `Bearer TOKEN`, or basic authentication")]
    Malformed,
    /// The token is not in the access file.
    #[error("unknown credentials: the token is wrong, or was removed")]
    Unknown,
    /// The token is unknown, and may be an opaque access token of the identity provider.
    #[error(
        "unknown credentials: the token is not in the access file, and it is no JSON Web Token. If it \
         is an access token of the identity provider, send the ID token as X-Id-Token"
    )]
    OpaqueToken,
    /// A JSON Web Token is not valid here.
    #[error("invalid JSON Web Token: {reason}")]
    Invalid {
        /// The check that failed.
        reason: String,
    },
    /// The issuer is not known to have the key that signed a JSON Web Token.
    #[error("invalid JSON Web Token: its issuer does not have the key that signed it")]
    UnknownKey,
    /// A JSON Web Token cannot be checked now.
    #[error(
        "cannot check the token now, because the keys of its issuer cannot be read: try again later"
    )]
    Unreachable {
        /// The time until the keys are fetched again.
        retry_after: Duration,
    },
    /// The credentials are not valid any more.
    #[error("the token of {name} has expired")]
    Expired {
        /// The name of the credential.
        name: String,
    },
    /// The credential lacks a permission.
    #[error("{name} does not have the permission to {action}", action = .permission.as_str())]
    MissingPermission {
        /// The name of the credential.
        name: String,
        /// The missing permission.
        permission: Permission,
    },
    /// The credentials are for other tenants.
    #[error("{name} has no access to this tenant, only to: {own}")]
    Tenant {
        /// The name of the credential.
        name: String,
        /// The tenants they are for.
        own: String,
    },
    /// The credentials are for no tenant at all.
    #[error("{name} has no access to any tenant")]
    NoTenant {
        /// The name of the credential.
        name: String,
    },
    /// A cross-site request from a browser (CSRF).
    #[error("pages of other websites may not do this")]
    OtherSite,
    /// Multitenancy is off, and the request names a second tenant.
    #[error(
        "multitenancy_enabled is off, so Clew cannot keep the tenant {named:?} apart from {alias:?}. \
         Turn it on, or leave out X-Scope-OrgID. If all senders have changed the name, run `clew \
         tenant alias NAME`"
    )]
    SecondTenant {
        /// The name in the request.
        named: String,
        /// The name of the only tenant.
        alias: String,
    },
    /// Multitenancy is off, and a request for a change names a tenant.
    #[error(
        "multitenancy_enabled is off, so this would apply to all data, and not only to the tenant \
         {named:?}. If you want that, leave out the tenant (X-Scope-OrgID, --tenant or CLEW_TENANT)"
    )]
    ChangeNamesTenant {
        /// The name in the request.
        named: String,
    },
    /// The first name of the only tenant cannot be stored now.
    #[error("cannot record the name of the tenant now, try again: {reason}")]
    AliasNotStored {
        /// The error of the metastore.
        reason: String,
    },
    /// Access control is off, and the request names a host that a stranger may control.
    #[error(
        "Clew does not answer to the name {host:?}, because a foreign web page could be using it. If \
         the name is yours, add it to access.allowed_hosts"
    )]
    UnknownHost {
        /// The host in the request.
        host: String,
    },
    /// Access control is off, and another machine needs more than the anonymous permissions.
    #[error(
        "from another machine, the permission to {action} needs the admin token. `clew token admin` \
         prints it on the server, and the Helm chart keeps it in a Secret. Send it as \
         `Authorization: Bearer TOKEN`, or set CLEW_TOKEN for commands",
        action = .permission.as_str()
    )]
    NeedsAdminToken {
        /// The missing permission.
        permission: Permission,
    },
}

impl AccessDenial {
    /// The value of the `reason` label in metrics.
    pub const fn reason(&self) -> &'static str {
        match self {
            AccessDenial::Missing | AccessDenial::UnknownCertificate { .. } => "missing",
            AccessDenial::Ambiguous { .. } => "ambiguous",
            AccessDenial::Malformed => "malformed",
            AccessDenial::Unknown | AccessDenial::OpaqueToken => "unknown",
            AccessDenial::Invalid { .. } | AccessDenial::UnknownKey => "invalid",
            AccessDenial::Unreachable { .. } => "unreachable",
            AccessDenial::Expired { .. } => "expired",
            AccessDenial::MissingPermission { .. } => "right",
            AccessDenial::Tenant { .. } | AccessDenial::NoTenant { .. } => "tenant",
            AccessDenial::OtherSite => "other_site",
            AccessDenial::SecondTenant { .. }
            | AccessDenial::ChangeNamesTenant { .. }
            | AccessDenial::AliasNotStored { .. } => "no_multitenancy",
            AccessDenial::UnknownHost { .. } => "host",
            AccessDenial::NeedsAdminToken { .. } => "admin_token",
        }
    }

    pub(crate) fn invalid(reason: impl Into<String>) -> AccessDenial {
        AccessDenial::Invalid { reason: reason.into() }
    }

    /// When a retry may succeed.
    pub const fn retry_after(&self) -> Option<Duration> {
        match self {
            AccessDenial::Unreachable { retry_after } => Some(*retry_after),
            AccessDenial::AliasNotStored { .. } => Some(Duration::from_secs(1)),
            _ => None,
        }
    }

    /// 401 if other credentials are needed, 403 if these do not suffice, 503 if they cannot be
    /// verified now.
    pub const fn status(&self) -> StatusCode {
        match self {
            AccessDenial::Missing
            | AccessDenial::UnknownCertificate { .. }
            | AccessDenial::Ambiguous { .. }
            | AccessDenial::Malformed
            | AccessDenial::Unknown
            | AccessDenial::OpaqueToken
            | AccessDenial::Invalid { .. }
            | AccessDenial::UnknownKey
            | AccessDenial::NeedsAdminToken { .. }
            | AccessDenial::Expired { .. } => StatusCode::UNAUTHORIZED,
            AccessDenial::Unreachable { .. } | AccessDenial::AliasNotStored { .. } => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            AccessDenial::MissingPermission { .. }
            | AccessDenial::Tenant { .. }
            | AccessDenial::NoTenant { .. }
            | AccessDenial::SecondTenant { .. }
            | AccessDenial::ChangeNamesTenant { .. }
            | AccessDenial::UnknownHost { .. }
            | AccessDenial::OtherSite => StatusCode::FORBIDDEN,
        }
    }
}
