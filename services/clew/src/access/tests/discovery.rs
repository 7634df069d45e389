//! Keys that are found by OpenID Connect Discovery. Nothing leaves the process.

use async_trait::async_trait;
use reqwest::Url;

use super::*;

/// Serves files by their address.
struct MockWebsite(HashMap<String, String>);

#[async_trait]
impl FileFetcher for MockWebsite {
    async fn get(&self, url: &Url) -> Result<Vec<u8>, String> {
        let file = self.0.get(url.as_str()).ok_or("it returned status 404")?;
        Ok(file.clone().into_bytes())
    }
}

fn load(issuer: &str, website: MockWebsite) -> Result<AccessControl, ConfigError> {
    let mut config = Config::default();
    config.access.jwt = JwtConfig {
        issuer: issuer.to_owned(),
        keys: String::new(),
        rights: vec!["read".to_owned()],
        ..sign_on::settings()
    };
    AccessControl::load(&config, Arc::new(website), WriteGate::default(), &Deps::system(1))
}

#[tokio::test]
async fn keys_are_discovered_from_the_issuer() {
    const REALM: &str = "https://id.example/main";
    let signer = TokenSigner::new("first");
    for (issuer, announced, jwks_uri, expected) in [
        (REALM, REALM, "https://keys.example/certs", 200),
        ("https://id.example/main/", "https://id.example/main/", "https://id.example/certs", 200),
        (REALM, "https://id.example/other", "https://id.example/certs", 503),
        (REALM, REALM, "http://id.example/certs", 503),
        (REALM, REALM, "http://127.0.0.1/certs", 503),
    ] {
        let document = json!({"issuer": announced, "jwks_uri": jwks_uri, "claims_supported": []});
        let website = MockWebsite(HashMap::from([
            (format!("{REALM}/.well-known/openid-configuration"), document.to_string()),
            (jwks_uri.to_owned(), signer.keys()),
        ]));
        let router = load(issuer, website).unwrap().guard(PortKind::Api, reached());
        let token = signer.token(json!({"iss": issuer}));
        let status = request_status(&router, "/api/search", false, Some(&token)).await;
        assert_eq!(status, expected, "{document}");
    }
}

#[test]
fn discovery_needs_https() {
    for issuer in ["http://id.example", "kubernetes/serviceaccount"] {
        let error = load(issuer, MockWebsite(HashMap::new())).err().unwrap().to_string();
        assert!(error.starts_with("config key access.jwt.keys: empty"), "{error}");
    }
}
