//! Who may do what on the public ports: credentials as their file has them, the right that each
//! route needs, and whether a request may pass.
//!
//! - [`Credentials::new`] checks the entries of the file; [`ApiToken`] makes what goes into it.
//! - [`RouteTable`] is the table of rights. What is not in it is not served.
//! - [`JwtIssuer::identify`] checks a JSON Web Token with the [`SigningKeys`] of an identity provider.
//! - [`Credentials::identify`] tells who sends a request, or [`Authenticator`] if there is an
//!   identity provider. [`Credential::authorize`] tells whether they may.

mod authentication;
mod claims;
mod credentials;
mod denial;
mod discovery;
mod file;
mod issuer;
mod keys;
mod mapping;
mod routes;
mod site;
mod token;

pub use authentication::Authenticator;
pub use credentials::{Credential, Credentials, TenantScope};
pub use denial::AccessDenial;
pub use discovery::{discovery_url, parse_jwks_uri};
pub use file::{AccessFileError, CredentialEntry, Permission};
pub use issuer::{JwtConfig, JwtIssuer};
pub use keys::{JwksError, SigningKeys};
pub use routes::{AccessRequirement, RouteTable, otlp_requirement};
pub use site::check_site;
pub use token::{ApiToken, TokenHash, TokenHashError};
