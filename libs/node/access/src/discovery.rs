//! OpenID Connect Discovery: from the issuer to the address of its keys.

use serde::Deserialize;

/// What Clew needs of a provider's discovery document.
#[derive(Deserialize)]
struct ProviderMetadata {
    issuer: String,
    jwks_uri: String,
}

/// The address of the discovery document. Some issuers end with a slash (Auth0).
pub fn discovery_url(issuer: &str) -> String {
    format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))
}

/// The address of the keys in the discovery document of `issuer`.
///
/// # Errors
/// If the document is invalid, or that of another issuer.
pub fn parse_jwks_uri(document: &[u8], issuer: &str) -> Result<String, String> {
    let metadata: ProviderMetadata = serde_json::from_slice(document)
        .map_err(|error| format!("invalid discovery document: {error}"))?;
    if metadata.issuer != issuer {
        return Err(format!(
            "the discovery document is for the issuer {:?}, but access.jwt.issuer is {issuer:?}",
            metadata.issuer
        ));
    }
    Ok(metadata.jwks_uri)
}
