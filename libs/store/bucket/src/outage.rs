//! A circuit breaker: while the store does not respond, requests fail at once.
//!
//! Timeouts and retries suit a flush, which has nothing better to do than to wait. A query does:
//! it can answer from memory, and say what is missing. But it reads in several steps, and each would
//! wait on its own. So the requests of a bucket share what they know about an outage.
//!
//! A slow request is no outage. When no request has had a response for a while, a read of one byte
//! decides.

use std::sync::Arc;
use std::time::Duration;

use clew_runtime::{Clock, TaskSpawner};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::backend::{ReadRange, StorageBackend};
use crate::error::BucketError;

/// The bounds of the timeout of a health check, which is a quarter of the patience.
const CHECK_TIMEOUT_MIN: Duration = Duration::from_secs(1);
const CHECK_TIMEOUT_MAX: Duration = Duration::from_secs(3);

/// Requests stop waiting for a health check long before this, but a late response still ends the outage.
const LATE_RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// The shortest time for which a failed health check holds.
const RECHECK_DELAY_MIN: Duration = Duration::from_millis(50);

pub(crate) struct OutageDetector {
    backend: Arc<dyn StorageBackend>,
    clock: Clock,
    tasks: TaskSpawner,
    /// How long the store may be silent before its health is checked.
    patience: Duration,
    /// The object that health checks read. It need not exist.
    key: String,
    state: Arc<Mutex<StoreHealth>>,
    /// Held during a health check, whose result all waiting requests use.
    check_lock: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct StoreHealth {
    responded_at: Duration,
    outage: Option<Outage>,
}

struct Outage {
    reason: String,
    recheck_at: Duration,
}

impl std::fmt::Debug for OutageDetector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("OutageDetector")
    }
}

impl OutageDetector {
    pub(crate) fn new(
        backend: Arc<dyn StorageBackend>,
        clock: Clock,
        tasks: TaskSpawner,
        patience: Duration,
        key: String,
    ) -> OutageDetector {
        let (state, check_lock) = Default::default();
        OutageDetector { backend, clock, tasks, patience, key, state, check_lock }
    }

    /// Records the result of an attempt. An error such as "not found" is a response, too.
    pub(crate) fn record<T>(&self, result: &Result<T, BucketError>) {
        if !result.as_ref().is_err_and(BucketError::is_transient) {
            *self.state.lock() = StoreHealth { responded_at: self.clock.monotonic(), outage: None };
        }
    }

    /// Why a new request should not be sent, if an outage is known and goes on.
    pub(crate) async fn known_outage(&self) -> Option<String> {
        self.state.lock().outage.as_ref()?;
        self.check_health(self.clock.monotonic()).await
    }

    /// Completes with the reason when the store is found to be down. Runs beside a request.
    pub(crate) async fn wait_for_outage(&self) -> String {
        let mut silent_since = self.clock.monotonic();
        loop {
            let silence = self.clock.monotonic().saturating_sub(silent_since);
            self.clock.sleep(self.patience.saturating_sub(silence)).await;
            if let Some(reason) = self.check_health(silent_since).await {
                return reason;
            }
            silent_since = self.state.lock().responded_at;
        }
    }

    async fn ping_in_background(&self, timeout: Duration) -> Result<(), String> {
        let (backend, state) = (Arc::clone(&self.backend), Arc::clone(&self.state));
        let (clock, key, (sender, receiver)) =
            (self.clock.clone(), self.key.clone(), oneshot::channel());
        self.tasks.spawn(async move {
            let result = ping(&*backend, &clock, &key, LATE_RESPONSE_TIMEOUT).await;
            if result.is_ok() {
                *state.lock() = StoreHealth { responded_at: clock.monotonic(), outage: None };
            }
            drop(sender.send(result));
        });
        let result = self.clock.timeout(timeout, receiver).await.and_then(Result::ok);
        result.unwrap_or_else(|| Err(format!("no response within {timeout:?}")))
    }

    /// Why the store is down, unless it has responded after `since`.
    async fn check_health(&self, since: Duration) -> Option<String> {
        let _only_check = self.check_lock.lock().await;
        let began = self.clock.monotonic();
        match &*self.state.lock() {
            StoreHealth { outage: Some(outage), .. } if began < outage.recheck_at => {
                return Some(outage.reason.clone());
            }
            StoreHealth { outage: None, responded_at } if *responded_at > since => {
                return None;
            }
            _ => {}
        }
        let timeout = (self.patience / 4).clamp(CHECK_TIMEOUT_MIN, CHECK_TIMEOUT_MAX);
        let failure = self.ping_in_background(timeout).await.err();
        let (now, mut state) = (self.clock.monotonic(), self.state.lock());
        let Some(reason) = failure.filter(|_| state.responded_at <= began) else {
            *state = StoreHealth { responded_at: now, outage: None };
            return None;
        };
        // So requests wait for health checks for at most a third of the time.
        let recheck_at = now + (2 * now.saturating_sub(began)).max(RECHECK_DELAY_MIN);
        state.outage = Some(Outage { reason: reason.clone(), recheck_at });
        Some(reason)
    }
}

/// Reads one byte, without retries.
pub(crate) async fn ping(
    backend: &dyn StorageBackend,
    clock: &Clock,
    key: &str,
    timeout: Duration,
) -> Result<(), String> {
    match clock.timeout(timeout, backend.read(key, ReadRange::Range(0..1))).await {
        None => Err(format!("no response within {timeout:?}")),
        Some(Err(
            BucketError::Unavailable { message, .. } | BucketError::Throttled { message, .. },
        )) => Err(message),
        Some(_) => Ok(()),
    }
}
