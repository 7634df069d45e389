//! Access control for the public ports: credentials, the permission that each route requires, and
//! authorization.
//!
//! - [`Credentials::new`] checks the entries of the file; [`ApiToken`] makes what goes into it.
//! - [`RouteTable`] is the table of required permissions. Other routes are not served.
//! - [`JwtIssuer::identify`] checks a JSON Web Token with the [`SigningKeys`] of an identity
//!   provider.
//! - [`Credentials::identify`] authenticates a request, as does [`Authenticator`] if there is an
//!   identity provider. [`Credential::authorize`] checks the permission.
//! - [`AnonymousAccess`] and [`AllowedHosts`] decide while access control is off.

mod anonymous;
mod audit;
mod authentication;
mod claims;
mod credentials;
mod denial;
mod discovery;
mod file;
mod host;
mod issuer;
mod keys;
mod mapping;
mod routes;
mod site;
mod token;

pub use anonymous::{AnonymousAccess, has_admin_token};
pub use audit::ChangedValues;
pub use authentication::Authenticator;
pub use credentials::{Credential, Credentials, TenantScope};
pub use denial::AccessDenial;
pub use discovery::{ProviderMetadata, discovery_url, parse_metadata};
pub use file::{AccessFileError, CredentialEntry, Permission};
pub use host::{AllowedHosts, is_loopback_host, requested_host};
pub use issuer::{JwtConfig, JwtIssuer};
pub use keys::{JwksError, SigningKeys};
pub use routes::{
    ANNOTATE, AccessRequirement, DELETE, MONITOR, MUTE, OPERATE, READ, Route, RouteAccess,
    RouteTable, WRITE, otlp_requirement, zipkin_requirement,
};
pub use site::check_site;
pub use token::{ApiToken, TokenHash, TokenHashError};
