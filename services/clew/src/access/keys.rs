//! Where the keys of an identity provider come from: an address, a file, or the address in its
//! discovery document.
//!
//! The keys are fetched at startup, periodically, and when a token needs an unknown one. While that
//! fails, the last keys stay in use.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use clew_access::{JwtConfig, SigningKeys, discovery_url, parse_metadata};
use clew_config::ConfigError;
use clew_config::watched_file::read_small_file;
use clew_runtime::{Clock, Deps, StopToken};
use parking_lot::RwLock;
use prometheus::IntGauge;
use reqwest::Url;

use crate::http_client::FileFetcher;

/// The setting that says where they are.
const KEY: &str = "access.jwt.keys";

/// How often keys are fetched, so that revoked ones are dropped.
const ADDRESS_INTERVAL: Duration = Duration::from_secs(300);
const FILE_INTERVAL: Duration = Duration::from_secs(10);

/// The least time between two attempts. Anybody can send a token that needs an unknown key.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(10);

/// How long a provider may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The keys of a provider, as they were last read.
pub(super) struct JwksSource {
    location: JwksLocation,
    clock: Clock,
    keys: RwLock<Arc<SigningKeys>>,
    /// The last attempt; locked during one.
    attempt: tokio::sync::Mutex<Option<JwksFetchAttempt>>,
    failed: IntGauge,
}

enum JwksLocation {
    Address(Url, Arc<dyn FileFetcher>),
    File(String),
    /// Read again each time, because the provider may move its keys.
    Discovery {
        issuer: String,
        document: Url,
        http_client: Arc<dyn FileFetcher>,
    },
}

struct JwksFetchAttempt {
    ended: Duration,
    error: Option<String>,
}

impl JwksSource {
    /// The keys of the provider in `config`. Those at an address are not read yet.
    ///
    /// # Errors
    /// [`ConfigError`] if there can be none.
    pub(super) fn new(
        config: &JwtConfig,
        http_client: Arc<dyn FileFetcher>,
        deps: &Deps,
    ) -> Result<JwksSource, ConfigError> {
        let config_error = |message: String| ConfigError::Key { key: KEY.to_owned(), message };
        let location = JwksLocation::parse(config, http_client).map_err(config_error)?;
        let keys = match &location {
            JwksLocation::File(path) => {
                let keys = read_small_file(path).and_then(|text| parse_jwks(text.as_bytes()));
                keys.map_err(|message| config_error(format!("{path}: {message}")))?
            }
            JwksLocation::Address(..) | JwksLocation::Discovery { .. } => SigningKeys::default(),
        };
        let failed = deps.metrics.gauge(
            "clew_access_keys_failed",
            "Whether the keys of the identity provider cannot be read, so that the old ones still count.",
        );
        let (keys, attempt) = (RwLock::new(Arc::new(keys)), tokio::sync::Mutex::default());
        Ok(JwksSource { location, clock: deps.clock.clone(), keys, attempt, failed })
    }

    pub(super) fn current_keys(&self) -> Arc<SigningKeys> {
        self.keys.read().clone()
    }

    /// Refreshes the keys periodically until `stop`.
    pub(super) async fn watch(&self, stop: &StopToken) {
        loop {
            // What fails is logged, and tried again.
            let _ = self.refresh().await;
            let wait = match self.location {
                JwksLocation::Address(..) | JwksLocation::Discovery { .. }
                    if !self.current_keys().is_empty() =>
                {
                    ADDRESS_INTERVAL
                }
                _ => FILE_INTERVAL,
            };
            if stop.run_until_stopped(self.clock.sleep(wait)).await.is_none() {
                return;
            }
        }
    }

    /// Fetches the keys, unless the last attempt was recent.
    ///
    /// # Errors
    /// When the next attempt is due, if the last one failed.
    pub(super) async fn refresh(&self) -> Result<Arc<SigningKeys>, Duration> {
        let mut attempt = self.attempt.lock().await;
        let since = |last: &JwksFetchAttempt| self.clock.monotonic().saturating_sub(last.ended);
        if attempt.as_ref().is_none_or(|last| since(last) >= ATTEMPT_INTERVAL) {
            let error = self.read().await.err();
            self.failed.set(i64::from(error.is_some()));
            let before = attempt.take().and_then(|last| last.error);
            if let Some(error) = error.as_ref().filter(|error| before.as_ref() != Some(*error)) {
                let (location, known) = (self.location.to_string(), self.current_keys().len());
                tracing::warn!(
                    place = location,
                    error,
                    known,
                    "cannot read the keys for JSON Web Tokens"
                );
            }
            *attempt = Some(JwksFetchAttempt { ended: self.clock.monotonic(), error });
        }
        match attempt.as_ref().filter(|last| last.error.is_some()) {
            Some(last) => Err(ATTEMPT_INTERVAL.saturating_sub(since(last))),
            None => Ok(self.current_keys()),
        }
    }

    async fn read(&self) -> Result<(), String> {
        let text = match &self.location {
            JwksLocation::File(path) => read_small_file(path)?.into_bytes(),
            JwksLocation::Address(address, http_client) => {
                self.fetch(http_client.as_ref(), address).await?
            }
            JwksLocation::Discovery { issuer, document, http_client } => {
                let metadata = self.fetch(http_client.as_ref(), document).await?;
                let jwks_uri = parse_metadata(&metadata, issuer)?.jwks_uri;
                // Plain HTTP is for a provider on this machine only.
                let address = parse_secure_url(&jwks_uri, is_loopback(document));
                let address = address.map_err(|message| format!("jwks_uri {message}"))?;
                let fetched = self.fetch(http_client.as_ref(), &address).await;
                fetched.map_err(|message| format!("jwks_uri {address}: {message}"))?
            }
        };
        *self.keys.write() = Arc::new(parse_jwks(&text)?);
        Ok(())
    }

    async fn fetch(&self, http_client: &dyn FileFetcher, address: &Url) -> Result<Vec<u8>, String> {
        let fetched = self.clock.timeout(RESPONSE_TIMEOUT, http_client.get(address)).await;
        fetched.unwrap_or_else(|| Err("it does not respond".to_owned()))
    }
}

fn parse_jwks(text: &[u8]) -> Result<SigningKeys, String> {
    SigningKeys::parse(text).map_err(|error| error.to_string())
}

impl JwksLocation {
    fn parse(
        config: &JwtConfig,
        http_client: Arc<dyn FileFetcher>,
    ) -> Result<JwksLocation, String> {
        let JwtConfig { issuer, keys, .. } = config;
        if keys.is_empty() {
            let document = parse_secure_url(&discovery_url(issuer), true).map_err(|message| {
                format!(
                    "empty, and they cannot be discovered at {message}. You can also name a file"
                )
            })?;
            return Ok(JwksLocation::Discovery { issuer: issuer.clone(), document, http_client });
        }
        if !keys.contains("://") {
            return Ok(JwksLocation::File(keys.clone()));
        }
        let address = parse_secure_url(keys, true);
        let address = address.map_err(|message| format!("{message}. You can also name a file"))?;
        Ok(JwksLocation::Address(address, http_client))
    }
}

/// Parses an address whose responses nobody on the network can change.
pub(super) fn parse_secure_url(text: &str, allow_loopback_http: bool) -> Result<Url, String> {
    let url = Url::parse(text).map_err(|error| format!("{text:?}: {error}"))?;
    match url.scheme() {
        "https" => Ok(url),
        "http" if allow_loopback_http && is_loopback(&url) => Ok(url),
        _ => Err(format!(
            "{text:?}: use an https:// address, because whoever can change its responses has access"
        )),
    }
}

pub(super) fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

impl std::fmt::Display for JwksLocation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            JwksLocation::Address(address, _)
            | JwksLocation::Discovery { document: address, .. } => f.write_str(address.as_str()),
            JwksLocation::File(path) => f.write_str(path),
        }
    }
}
