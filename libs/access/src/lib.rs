//! Who may do what on the public ports: credentials as their file has them, the right that each
//! route needs, and whether a request may pass.
//!
//! - [`Credentials::new`] checks the entries of the file; [`Token`] makes what goes into it.
//! - [`Routes`] is the table of rights. What is not in it is not served.
//! - [`Issuer::identify`] checks a JSON Web Token with the [`Keys`] of an identity provider.
//! - [`Credentials::identify`] tells who sends a request, or [`Authenticator`] if there is an
//!   identity provider. [`Credential::admit`] tells whether they may.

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
pub use credentials::{Credential, Credentials, Tenants};
pub use denial::Denial;
pub use discovery::{discovery_url, parse_jwks_uri};
pub use file::{Entry, FileError, Right};
pub use issuer::{Issuer, JwtConfig};
pub use keys::{Keys, KeysError};
pub use routes::{Need, Routes, of_otlp};
pub use site::check_site;
pub use token::{NotAHash, Token, TokenHash};
