//! Retries transient failures, limited by attempts, by time, and by a budget for the whole bucket,
//! so that a struggling store does not get much more load.
//!
//! Throttling is no failure: stores do it after any burst, to all requests at once. These retries
//! are limited by time alone, and the [`ReadLimiter`] keeps their load low.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use clew_runtime::{Backoff, Clock, Rng};
use futures::future::{Either, select};

use crate::budget::RetryBudget;
use crate::error::{BucketError, BucketOperation};
use crate::metrics::StorageMetrics;
use crate::outage::OutageDetector;
use crate::throttle::{ReadLimiter, ReadPermit};
use crate::write_failures::WriteFailures;

/// The retry limits and timeouts of a bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetryPolicy {
    /// The maximum number of attempts, at least one.
    pub attempts_max: u32,
    /// The delay before the second attempt; it doubles from there. Half of each delay is random.
    pub delay_first: Duration,
    /// The longest delay.
    pub delay_max: Duration,
    /// How long one attempt may take, in addition to the time for its bytes.
    pub attempt_time_max: Duration,
    /// The slowest transfer that does not time out, in bytes per second.
    pub bytes_per_second_min: u64,
    /// How long all attempts of a request may take together.
    pub request_time_max: Duration,
    /// How long to wait for a store that throttles. After that, throttling counts as a failure.
    pub throttled_time_max: Duration,
}

impl Default for RetryPolicy {
    fn default() -> Self {
        RetryPolicy {
            attempts_max: 5,
            delay_first: Duration::from_millis(50),
            delay_max: Duration::from_secs(5),
            attempt_time_max: Duration::from_secs(15),
            bytes_per_second_min: 1 << 20,
            request_time_max: Duration::from_secs(300),
            throttled_time_max: Duration::from_secs(10),
        }
    }
}

/// The burst size of the retry budget.
const RETRIES_SAVED_MAX: u32 = 50;

/// The longest delay after throttling, so that queries go on soon after it ends.
const THROTTLED_DELAY_MAX: Duration = Duration::from_secs(1);

/// Runs attempts under a policy.
#[derive(Debug, Clone)]
pub(crate) struct Retrier {
    pub(crate) policy: RetryPolicy,
    pub(crate) clock: Clock,
    pub(crate) rng: Rng,
    pub(crate) reads: Arc<ReadLimiter>,
    /// Without one, requests wait for as long as the policy allows.
    pub(crate) outages: Option<Arc<OutageDetector>>,
    pub(crate) write_failures: WriteFailures,
    budget: RetryBudget,
    pub(crate) metrics: StorageMetrics,
}

impl Retrier {
    pub(crate) fn new(clock: Clock, rng: Rng, metrics: StorageMetrics) -> Retrier {
        Retrier {
            policy: RetryPolicy::default(),
            reads: Arc::new(ReadLimiter::new(clock.clone())),
            clock,
            rng,
            outages: None,
            write_failures: WriteFailures::default(),
            budget: RetryBudget::new(RETRIES_SAVED_MAX),
            metrics,
        }
    }

    /// Returns the first success of `attempt`, or the last failure. `bytes` is the expected
    /// transfer size, and `measure` gives the actual size of a success.
    pub(crate) async fn run<T, F: Future<Output = Result<T, BucketError>>>(
        &self,
        operation: BucketOperation,
        key: &str,
        bytes: u64,
        measure: impl Fn(&T) -> u64,
        attempt: impl Fn() -> F,
    ) -> Result<T, BucketError> {
        let attempts = pin!(self.run_attempts(operation, key, bytes, measure, attempt));
        let Some(outages) = &self.outages else { return attempts.await };
        // Boxed, because these futures would enlarge those of all callers.
        let reason = match Box::pin(outages.known_outage()).await {
            Some(reason) => reason,
            None => match select(attempts, Box::pin(outages.wait_for_outage())).await {
                Either::Left((result, _)) => return result,
                Either::Right((reason, _)) => reason,
            },
        };
        Err(BucketError::unavailable(operation, key, reason))
    }

    async fn run_attempts<T, F: Future<Output = Result<T, BucketError>>>(
        &self,
        operation: BucketOperation,
        key: &str,
        bytes: u64,
        measure: impl Fn(&T) -> u64,
        attempt: impl Fn() -> F,
    ) -> Result<T, BucketError> {
        let started = self.clock.monotonic();
        let deadline = started.saturating_add(self.policy.request_time_max);
        let transfer = Duration::from_secs(bytes / self.policy.bytes_per_second_min.max(1));
        let limit = self.policy.attempt_time_max.saturating_add(transfer);
        let backoff = Backoff::new(self.policy.delay_first, self.policy.delay_max);
        let (mut failures, mut throttles) = (0, 0);
        loop {
            // Writes are few, and need reads to check the owner of the bucket.
            let permit = match operation {
                BucketOperation::Get | BucketOperation::Head => Some(self.reads.acquire().await),
                BucketOperation::Put | BucketOperation::List | BucketOperation::Delete => None,
            };
            let begun = self.clock.monotonic();
            let limit = limit.min(deadline.saturating_sub(begun));
            let result = self.clock.timeout(limit, attempt()).await.unwrap_or_else(|| {
                let message = format!("no response within {limit:?}");
                Err(BucketError::unavailable(operation, key, message))
            });
            let now = self.clock.monotonic();
            self.metrics.attempt(operation, now.saturating_sub(begun), &result, &measure);
            self.outages.iter().for_each(|outages| outages.record(&result));
            self.write_failures.record(operation, bytes, result.as_ref().err(), now);
            let error = match result {
                Ok(value) => {
                    self.budget.earn();
                    permit.iter().for_each(ReadPermit::record_served);
                    return Ok(value);
                }
                Err(error) => error,
            };
            if let BucketError::Throttled { .. } = error {
                // Reads share their patience, or each step of a query would wait for an outage.
                let since =
                    permit.as_ref().map_or(started, ReadPermit::record_throttled).min(started);
                if now < since.saturating_add(self.policy.throttled_time_max).min(deadline) {
                    let pause = self.jitter(backoff.delay(throttles).min(THROTTLED_DELAY_MAX));
                    throttles += 1;
                    // Refusals are quick, so concurrency alone would not limit their rate.
                    let with_permit = pause.min(self.policy.delay_first);
                    self.clock.sleep(with_permit).await;
                    drop(permit);
                    self.clock.sleep(pause.saturating_sub(with_permit)).await;
                    continue;
                }
            }
            drop(permit);
            let pause = self.jitter(backoff.delay(failures));
            failures += 1;
            let again = error.is_transient()
                && failures < self.policy.attempts_max
                && now.saturating_add(pause) < deadline
                && self.budget.spend();
            if !again {
                return Err(error);
            }
            tracing::debug!(%operation, key, %error, attempt = failures, "retrying a storage request");
            self.clock.sleep(pause).await;
        }
    }

    /// Half of the delay, and a random part of the other half.
    fn jitter(&self, delay: Duration) -> Duration {
        let half = delay / 2;
        let nanos = u64::try_from(half.as_nanos()).unwrap_or(u64::MAX);
        half + Duration::from_nanos(self.rng.below(nanos.saturating_add(1)))
    }
}
