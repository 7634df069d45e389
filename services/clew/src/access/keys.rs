//! Where the keys of an identity provider come from: an address, a file, or the address in its
//! discovery document.
//!
//! They are read at the start, now and then, and when a token needs one that is not known. While
//! that fails, the last known ones still count.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use clew_access::{JwtConfig, Keys, discovery_url, parse_jwks_uri};
use clew_node::config::ConfigError;
use clew_node::followed::read_small;
use clew_node::{Clock, Deps, Stop};
use parking_lot::RwLock;
use prometheus::IntGauge;
use reqwest::Url;

use crate::outside::Fetch;

/// The setting that says where they are.
const KEY: &str = "access.jwt.keys";

/// How often to read them, so that withdrawn ones stop counting.
const ADDRESS_INTERVAL: Duration = Duration::from_secs(300);
const FILE_INTERVAL: Duration = Duration::from_secs(10);

/// The least time between two attempts. Anybody can send a token that needs an unknown key.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(10);

/// How long a provider may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The keys of a provider, as they were last read.
pub(super) struct Source {
    place: Place,
    clock: Clock,
    keys: RwLock<Arc<Keys>>,
    /// The last attempt; locked during one.
    attempt: tokio::sync::Mutex<Option<Attempt>>,
    failed: IntGauge,
}

enum Place {
    Address(Url, Arc<dyn Fetch>),
    File(String),
    /// Read again each time, because the provider may move its keys.
    Discovery {
        issuer: String,
        document: Url,
        outside: Arc<dyn Fetch>,
    },
}

struct Attempt {
    ended: Duration,
    problem: Option<String>,
}

impl Source {
    /// The keys of the provider in `config`. Those at an address are not read yet.
    ///
    /// # Errors
    /// [`ConfigError`] if there can be none.
    pub(super) fn new(
        config: &JwtConfig,
        outside: Arc<dyn Fetch>,
        deps: &Deps,
    ) -> Result<Source, ConfigError> {
        let wrong = |message: String| ConfigError::Key { key: KEY.to_owned(), message };
        let place = Place::of(config, outside).map_err(wrong)?;
        let keys = match &place {
            Place::File(path) => {
                let keys = read_small(path).and_then(|text| parsed(text.as_bytes()));
                keys.map_err(|message| wrong(format!("{path}: {message}")))?
            }
            Place::Address(..) | Place::Discovery { .. } => Keys::default(),
        };
        let failed = deps.metrics.gauge(
            "clew_access_keys_failed",
            "Whether the keys of the identity provider cannot be read, so that the old ones still count.",
        );
        let (keys, attempt) = (RwLock::new(Arc::new(keys)), tokio::sync::Mutex::default());
        Ok(Source { place, clock: deps.clock.clone(), keys, attempt, failed })
    }

    pub(super) fn known(&self) -> Arc<Keys> {
        self.keys.read().clone()
    }

    /// Reads the keys now and then until `stop`.
    pub(super) async fn follow(&self, stop: &Stop) {
        loop {
            // What fails is logged, and tried again.
            let _ = self.refresh().await;
            let wait = match self.place {
                Place::Address(..) | Place::Discovery { .. } if !self.known().is_empty() => {
                    ADDRESS_INTERVAL
                }
                _ => FILE_INTERVAL,
            };
            if stop.or(self.clock.sleep(wait)).await.is_none() {
                return;
            }
        }
    }

    /// Reads the keys, unless somebody just did.
    ///
    /// # Errors
    /// When the next attempt is due, if the last one failed.
    pub(super) async fn refresh(&self) -> Result<Arc<Keys>, Duration> {
        let mut attempt = self.attempt.lock().await;
        let since = |last: &Attempt| self.clock.monotonic().saturating_sub(last.ended);
        if attempt.as_ref().is_none_or(|last| since(last) >= ATTEMPT_INTERVAL) {
            let problem = self.read().await.err();
            self.failed.set(i64::from(problem.is_some()));
            let before = attempt.take().and_then(|last| last.problem);
            if let Some(error) =
                problem.as_ref().filter(|problem| before.as_ref() != Some(*problem))
            {
                let (place, known) = (self.place.to_string(), self.known().len());
                tracing::warn!(place, error, known, "cannot read the keys for JSON Web Tokens");
            }
            *attempt = Some(Attempt { ended: self.clock.monotonic(), problem });
        }
        match attempt.as_ref().filter(|last| last.problem.is_some()) {
            Some(last) => Err(ATTEMPT_INTERVAL.saturating_sub(since(last))),
            None => Ok(self.known()),
        }
    }

    async fn read(&self) -> Result<(), String> {
        let text = match &self.place {
            Place::File(path) => read_small(path)?.into_bytes(),
            Place::Address(address, outside) => self.fetch(outside.as_ref(), address).await?,
            Place::Discovery { issuer, document, outside } => {
                let metadata = self.fetch(outside.as_ref(), document).await?;
                let jwks_uri = parse_jwks_uri(&metadata, issuer)?;
                // Plain HTTP is for a provider on this machine only.
                let address = parse_secure_url(&jwks_uri, is_loopback(document));
                let address = address.map_err(|message| format!("jwks_uri {message}"))?;
                let fetched = self.fetch(outside.as_ref(), &address).await;
                fetched.map_err(|message| format!("jwks_uri {address}: {message}"))?
            }
        };
        *self.keys.write() = Arc::new(parsed(&text)?);
        Ok(())
    }

    async fn fetch(&self, outside: &dyn Fetch, address: &Url) -> Result<Vec<u8>, String> {
        let fetched = self.clock.timeout(RESPONSE_TIMEOUT, outside.get(address)).await;
        fetched.unwrap_or_else(|| Err("it does not respond".to_owned()))
    }
}

fn parsed(text: &[u8]) -> Result<Keys, String> {
    Keys::parse(text).map_err(|error| error.to_string())
}

impl Place {
    fn of(config: &JwtConfig, outside: Arc<dyn Fetch>) -> Result<Place, String> {
        let JwtConfig { issuer, keys, .. } = config;
        if keys.is_empty() {
            let document = parse_secure_url(&discovery_url(issuer), true).map_err(|message| {
                format!(
                    "empty, and they cannot be discovered at {message}. You can also name a file"
                )
            })?;
            return Ok(Place::Discovery { issuer: issuer.clone(), document, outside });
        }
        if !keys.contains("://") {
            return Ok(Place::File(keys.clone()));
        }
        let address = parse_secure_url(keys, true);
        let address = address.map_err(|message| format!("{message}. You can also name a file"))?;
        Ok(Place::Address(address, outside))
    }
}

/// Parses an address whose responses nobody on the network can change.
fn parse_secure_url(text: &str, allow_loopback_http: bool) -> Result<Url, String> {
    let url = Url::parse(text).map_err(|error| format!("{text:?}: {error}"))?;
    match url.scheme() {
        "https" => Ok(url),
        "http" if allow_loopback_http && is_loopback(&url) => Ok(url),
        _ => Err(format!(
            "{text:?}: use an https:// address, because whoever can change the keys has access"
        )),
    }
}

fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

impl std::fmt::Display for Place {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Place::Address(address, _) | Place::Discovery { document: address, .. } => {
                f.write_str(address.as_str())
            }
            Place::File(path) => f.write_str(path),
        }
    }
}
