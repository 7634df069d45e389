//! OpenID Connect Discovery: from the issuer to the address of its keys and endpoints.

use serde::Deserialize;

/// What Clew needs of a provider's discovery document.
#[derive(Debug, Deserialize)]
pub struct ProviderMetadata {
    issuer: String,
    pub jwks_uri: String,
    /// A provider that only issues tokens to machines, such as Kubernetes, has no endpoints.
    pub authorization_endpoint: Option<String>,
    pub token_endpoint: Option<String>,
    pub revocation_endpoint: Option<String>,
    pub scopes_supported: Option<Vec<String>>,
}

/// The address of the discovery document. Some issuers end with a slash (Auth0).
pub fn discovery_url(issuer: &str) -> String {
    format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))
}

/// Reads the discovery document of `issuer`.
///
/// # Errors
/// If the document is invalid, or that of another issuer.
pub fn parse_metadata(document: &[u8], issuer: &str) -> Result<ProviderMetadata, String> {
    let metadata: ProviderMetadata = serde_json::from_slice(document)
        .map_err(|error| format!("invalid discovery document: {error}"))?;
    if metadata.issuer != issuer {
        return Err(format!(
            "the discovery document is for the issuer {:?}, but access.jwt.issuer is {issuer:?}",
            metadata.issuer
        ));
    }
    Ok(metadata)
}
