//! Where the keys of an identity provider come from: an address or a file.
//!
//! They are read at the start, now and then, and when a token needs one that is not known. While
//! that fails, the last known ones still count.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use clew_access::Keys;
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
}

struct Attempt {
    ended: Duration,
    problem: Option<String>,
}

impl Source {
    /// The keys at `place`. Those at an address are not read yet.
    ///
    /// # Errors
    /// [`ConfigError`] if there can be none.
    pub(super) fn new(
        place: &str,
        outside: Arc<dyn Fetch>,
        deps: &Deps,
    ) -> Result<Source, ConfigError> {
        let wrong = |message: String| ConfigError::Key { key: KEY.to_owned(), message };
        let place = Place::of(place, outside).map_err(wrong)?;
        let keys = match &place {
            Place::File(path) => {
                let keys = read_small(path).and_then(|text| parsed(text.as_bytes()));
                keys.map_err(|message| wrong(format!("{path}: {message}")))?
            }
            Place::Address(..) => Keys::default(),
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
                Place::Address(..) if !self.known().is_empty() => ADDRESS_INTERVAL,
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
            Place::Address(address, outside) => {
                let fetched = self.clock.timeout(RESPONSE_TIMEOUT, outside.get(address)).await;
                fetched.unwrap_or_else(|| Err("it does not respond".to_owned()))?
            }
        };
        *self.keys.write() = Arc::new(parsed(&text)?);
        Ok(())
    }
}

fn parsed(text: &[u8]) -> Result<Keys, String> {
    Keys::parse(text).map_err(|error| error.to_string())
}

impl Place {
    fn of(text: &str, outside: Arc<dyn Fetch>) -> Result<Place, String> {
        if !text.contains("://") {
            return Ok(Place::File(text.to_owned()));
        }
        let url = Url::parse(text).map_err(|error| format!("{text:?}: {error}"))?;
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let is_here = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        match url.scheme() {
            "https" => Ok(Place::Address(url, outside)),
            "http" if is_here => Ok(Place::Address(url, outside)),
            _ => Err(format!(
                "{text:?}: use an https:// address or a file, because whoever can change the keys \
                 has access"
            )),
        }
    }
}

impl std::fmt::Display for Place {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Place::Address(address, _) => f.write_str(address.as_str()),
            Place::File(path) => f.write_str(path),
        }
    }
}
