//! Why a request may not pass, in words for the one who sent it.

use std::time::Duration;

use http::StatusCode;

use crate::Permission;

/// Why a request was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AccessDenial {
    /// It has no credentials.
    #[error(
        "this server needs credentials: send a token as `Authorization: Bearer TOKEN`, or use basic \
         authentication with the token as password"
    )]
    Missing,
    /// It has none, and its client has a certificate that nobody is known by.
    #[error(
        "this server needs credentials: send a token, or have the certificate listed ({names})"
    )]
    Stranger {
        /// In the certificate.
        names: String,
    },
    /// Several are known by the names in its certificate.
    #[error("several credentials fit the certificate, so it is unclear which counts ({names})")]
    Ambiguous {
        /// In the certificate.
        names: String,
    },
    /// It has credentials of an unknown form.
    #[error("invalid Authorization header: use `Bearer TOKEN`, or basic authentication")]
    Malformed,
    /// Nobody has these credentials.
    #[error("unknown credentials: the token is wrong, or was removed")]
    Unknown,
    /// Nobody has this token, and it may be an access token that only its provider can read.
    #[error(
        "unknown credentials: the token is not in the access file, and it is no JSON Web Token. If it \
         is an access token of the identity provider, send the ID token as X-Id-Token"
    )]
    OpaqueToken,
    /// A JSON Web Token is not valid here.
    #[error("invalid JSON Web Token: {reason}")]
    Invalid {
        /// Why.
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
        /// When the issuer is asked again.
        retry_after: Duration,
    },
    /// The credentials are not valid any more.
    #[error("the token of {name} has expired")]
    Expired {
        /// Whose they are.
        name: String,
    },
    /// The credentials are not for this.
    #[error("{name} does not have the right to {right}", right = .right.as_str())]
    Right {
        /// Whose they are.
        name: String,
        /// What they would have to allow.
        right: Permission,
    },
    /// The credentials are for other tenants.
    #[error("{name} has no access to this tenant, only to: {own}")]
    Tenant {
        /// Whose they are.
        name: String,
        /// The tenants they are for.
        own: String,
    },
    /// The credentials are for no tenant at all.
    #[error("{name} has no access to any tenant")]
    NoTenant {
        /// Whose they are.
        name: String,
    },
    /// A page of another website makes the browser of a user send this.
    #[error("pages of other websites may not do this")]
    OtherSite,
}

impl AccessDenial {
    /// A word for metrics.
    pub const fn reason(&self) -> &'static str {
        match self {
            AccessDenial::Missing | AccessDenial::Stranger { .. } => "missing",
            AccessDenial::Ambiguous { .. } => "ambiguous",
            AccessDenial::Malformed => "malformed",
            AccessDenial::Unknown | AccessDenial::OpaqueToken => "unknown",
            AccessDenial::Invalid { .. } | AccessDenial::UnknownKey => "invalid",
            AccessDenial::Unreachable { .. } => "unreachable",
            AccessDenial::Expired { .. } => "expired",
            AccessDenial::Right { .. } => "right",
            AccessDenial::Tenant { .. } | AccessDenial::NoTenant { .. } => "tenant",
            AccessDenial::OtherSite => "other_site",
        }
    }

    pub(crate) fn invalid(reason: impl Into<String>) -> AccessDenial {
        AccessDenial::Invalid { reason: reason.into() }
    }

    /// When the same request may pass.
    pub const fn retry_after(&self) -> Option<Duration> {
        match self {
            AccessDenial::Unreachable { retry_after } => Some(*retry_after),
            _ => None,
        }
    }

    /// 401 if other credentials are needed, 403 if these do not suffice, 503 if nobody knows yet.
    pub const fn status(&self) -> StatusCode {
        match self {
            AccessDenial::Missing
            | AccessDenial::Stranger { .. }
            | AccessDenial::Ambiguous { .. }
            | AccessDenial::Malformed
            | AccessDenial::Unknown
            | AccessDenial::OpaqueToken
            | AccessDenial::Invalid { .. }
            | AccessDenial::UnknownKey
            | AccessDenial::Expired { .. } => StatusCode::UNAUTHORIZED,
            AccessDenial::Unreachable { .. } => StatusCode::SERVICE_UNAVAILABLE,
            AccessDenial::Right { .. }
            | AccessDenial::Tenant { .. }
            | AccessDenial::NoTenant { .. }
            | AccessDenial::OtherSite => StatusCode::FORBIDDEN,
        }
    }
}
