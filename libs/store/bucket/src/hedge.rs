//! Hedged reads: a slow read is sent a second time, and the first good response wins.
//!
//! A few requests to an object store take many times as long as most. A second request is nearly
//! always faster than the rest of the first. This is the hedged request of Dean and Barroso, "The
//! Tail at Scale" (Communications of the ACM 56:2, 2013). A budget limits the cost, because when
//! everything is slow, asking twice makes it slower.

use std::pin::pin;
use std::time::Duration;

use clew_runtime::Clock;
use futures::future::{Either, select};

use crate::budget::RetryBudget;
use crate::error::BucketError;
use crate::metrics::{HedgedReadGuard, StorageMetrics};

/// The burst size of the hedging budget.
const HEDGES_SAVED_MAX: u32 = 20;

/// The assumed transfer speed in bytes per second, so that a large read does not count as slow.
const BYTES_PER_SECOND: u64 = 16 << 20;

/// Hedges reads. Clones share the budget.
#[derive(Debug, Clone)]
pub(crate) struct Hedger {
    after: Duration,
    clock: Clock,
    budget: RetryBudget,
    metrics: StorageMetrics,
}

impl Hedger {
    /// Reads are hedged after `after` plus their expected transfer time.
    pub(crate) fn new(after: Duration, clock: Clock, metrics: StorageMetrics) -> Hedger {
        Hedger { after, clock, budget: RetryBudget::new(HEDGES_SAVED_MAX), metrics }
    }

    /// Runs `read`, and a second copy if it is slow. If one fails with a transient error, the other
    /// is awaited; any other error is final.
    pub(crate) async fn run<T, F>(&self, bytes: u64, read: impl Fn() -> F) -> Result<T, BucketError>
    where
        F: Future<Output = Result<T, BucketError>>,
    {
        self.budget.earn();
        let transfer = Duration::from_millis(bytes.saturating_mul(1_000) / BYTES_PER_SECOND);
        let hedge_delay = self.after.saturating_add(transfer);
        let mut first = pin!(read());
        if let Some(result) = self.clock.timeout(hedge_delay, first.as_mut()).await {
            return result;
        }
        if !self.budget.spend() {
            self.metrics.hedge("refused");
            return first.await;
        }
        // The caller's metrics count one request; the guard counts the other.
        let mut extra = HedgedReadGuard::new(&self.metrics);
        let second = pin!(read());
        let (result, is_second) = match select(first, second).await {
            Either::Left((Err(error), second)) if error.is_transient() => {
                extra.failed(&error);
                (second.await, true)
            }
            Either::Right((Err(error), first)) if error.is_transient() => {
                extra.failed(&error);
                (first.await, false)
            }
            Either::Left((result, _)) => (result, false),
            Either::Right((result, _)) => (result, true),
        };
        self.metrics.hedge(if is_second && result.is_ok() { "won" } else { "lost" });
        result
    }
}
