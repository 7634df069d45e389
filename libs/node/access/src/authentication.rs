//! Chooses between the credentials of a request when an identity provider is configured.

use std::sync::Arc;

use clew_model::UnixNanos;
use http::{HeaderMap, HeaderName};

use crate::credentials::{bearer_token, single_value};
use crate::token::PREFIX;
use crate::{AccessDenial, Credential, Credentials, JwtIssuer, SigningKeys};

/// Where Grafana puts the ID token of its user. `Authorization` then has the access token, which is
/// usually meant for another service, or no JSON Web Token at all.
const ID_TOKEN_HEADER: HeaderName = HeaderName::from_static("x-id-token");

/// All sources of identity: the access file and the identity provider.
#[derive(Debug, Clone, Copy)]
pub struct Authenticator<'a> {
    /// From the access file.
    pub credentials: &'a Credentials,
    /// The identity provider.
    pub issuer: &'a JwtIssuer,
    /// The keys of the identity provider.
    pub keys: &'a SigningKeys,
}

impl Authenticator<'_> {
    /// Authenticates a request by `Authorization` if that is valid, and otherwise by `X-Id-Token`.
    /// The names in the client certificate are used if the request has neither.
    ///
    /// # Errors
    /// [`AccessDenial::UnknownKey`] if newer keys may help. Otherwise, what is wrong with the last
    /// credentials that were tried.
    pub fn authenticate(
        &self,
        headers: &HeaderMap,
        certificate_names: &[String],
        now: UnixNanos,
    ) -> Result<Arc<Credential>, AccessDenial> {
        let verify = |token: &str| self.issuer.identify(token, self.keys, now).map(Arc::new);
        let id_token = single_value(headers, &ID_TOKEN_HEADER).filter(|token| !token.is_empty());
        let names = if id_token.is_some() { &[] } else { certificate_names };
        let bearer = bearer_token(headers);
        let authorization = match &bearer {
            // Tokens of Clew have no dots.
            Some(token) if token.matches('.').count() == 2 => verify(token),
            _ => self.credentials.identify(headers, names, now),
        };
        let is_foreign = bearer.is_some_and(|token| !token.starts_with(PREFIX));
        match (authorization, id_token) {
            (Err(first), Some(token)) => verify(token).map_err(|denial| match denial {
                _ if first == AccessDenial::UnknownKey => first,
                AccessDenial::Invalid { reason } => {
                    AccessDenial::invalid(format!("X-Id-Token: {reason}"))
                }
                other => other,
            }),
            (Err(AccessDenial::Unknown), None) if is_foreign => Err(AccessDenial::OpaqueToken),
            (result, _) => result,
        }
    }
}
