//! JSON Web Tokens of a provider that changes its keys, and that cannot always be reached.

use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clew_model::UnixNanos;
use clew_runtime::clock::ManualTime;
use reqwest::Url;

use super::*;

/// 2027-01-15.
const NOW: u64 = 1_800_000_000;

/// Signs tokens with a key of its own.
pub(super) struct TokenSigner {
    id: &'static str,
    pair: Vec<u8>,
}

impl TokenSigner {
    pub(super) fn new(id: &'static str) -> TokenSigner {
        let pair = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).unwrap();
        TokenSigner { id, pair: pair.as_ref().to_vec() }
    }

    /// What the provider publishes.
    pub(super) fn keys(&self) -> String {
        let pair = Ed25519KeyPair::from_pkcs8(&self.pair).unwrap();
        let x = URL_SAFE_NO_PAD.encode(pair.public_key());
        json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": self.id, "x": x}]}).to_string()
    }

    /// The header with a token that has these claims besides the usual ones.
    pub(super) fn token(&self, claims: Value) -> String {
        // In the year 2100.
        let mut all = json!({"iss": "https://id.example", "aud": "clew", "exp": 4_102_444_800_u64});
        all.as_object_mut().unwrap().extend(claims.as_object().unwrap().clone());
        let header = json!({"alg": "EdDSA", "kid": self.id});
        let parts = [header, all].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
        let signed = parts.join(".");
        let signature = Ed25519KeyPair::from_pkcs8(&self.pair).unwrap().sign(signed.as_bytes());
        format!("Bearer {signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

/// Settings for the tokens of [`TokenSigner`].
pub(super) fn settings() -> JwtConfig {
    JwtConfig {
        issuer: "https://id.example".to_owned(),
        audience: vec!["clew".to_owned()],
        keys: "https://id.example/keys".to_owned(),
        ..JwtConfig::default()
    }
}

/// A mock identity provider that serves keys or is unreachable.
#[derive(Default)]
pub(super) struct MockProvider {
    keys: Mutex<Option<String>>,
    asked: AtomicUsize,
}

#[async_trait]
impl FileFetcher for MockProvider {
    async fn get(&self, url: &Url) -> Result<Vec<u8>, String> {
        assert_eq!(url.as_str(), settings().keys);
        self.asked.fetch_add(1, Ordering::Relaxed);
        self.keys.lock().clone().map(String::into_bytes).ok_or_else(|| "no route".to_owned())
    }
}

#[tokio::test]
async fn keys_rotate_and_survive_provider_outages() {
    let (time, provider) = (ManualTime::at(UnixNanos::from_seconds(NOW)), MockProvider::default());
    let provider = Arc::new(provider);
    let mut config = Config::default();
    config.access.jwt = JwtConfig { rights: vec!["read".to_owned()], ..settings() };
    let deps = Deps { clock: time.clock(), ..Deps::system(1) };
    let access =
        AccessControl::load(&config, provider.clone(), WriteGate::default(), &deps).unwrap();
    let router = access.guard(PortKind::Api, reached());
    let [first, second] = ["first", "second"].map(TokenSigner::new);
    let [old, new] = [&first, &second].map(|signer| signer.token(json!({})));
    let search =
        async |token: &str| request_status(&router, "/api/search", false, Some(token)).await;

    // The token may be good, so the client is to try again.
    assert_eq!(search(&old).await, 503);
    let request = Request::get("/api/search").header("authorization", &old);
    time.advance(Duration::from_millis(2_500));
    let response = router.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
    assert_eq!(response.headers()["retry-after"], "8");
    assert_eq!(request_status(&router, "/ready", false, None).await, 200);
    // The keys are fetched only once for all these requests.
    assert_eq!(provider.asked.load(Ordering::Relaxed), 1);

    *provider.keys.lock() = Some(first.keys());
    time.advance(Duration::from_secs(10));
    assert_eq!(search(&old).await, 200);
    *provider.keys.lock() = None;
    time.advance(Duration::from_secs(3_600));
    assert_eq!([search(&old).await, search(&new).await], [200, 503]);
    *provider.keys.lock() = Some(second.keys());
    time.advance(Duration::from_secs(10));
    assert_eq!([search(&new).await, search(&old).await], [200, 401]);
    // Without a file, tokens of Clew are unknown.
    assert_eq!(search(&bearer(1)).await, 401);
}

#[test]
fn key_urls_need_https_or_loopback() {
    let load = |keys: &str| {
        let mut config = Config::default();
        config.access.jwt = JwtConfig { keys: keys.to_owned(), ..settings() };
        super::load(&config).err()
    };
    for good in ["https://id.example/keys", "http://127.0.0.1/keys", "http://[::1]/"] {
        assert!(load(good).is_none(), "{good}");
    }
    for wrong in ["http://id.example/keys", "ftp://id.example/keys", "https://", "no-keys.json"] {
        let error = load(wrong).unwrap().to_string();
        assert!(error.starts_with("config key access.jwt.keys: "), "{error}");
    }
}
