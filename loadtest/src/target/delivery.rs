//! Retries an export request until its result is known, for all workloads.

use std::time::Duration;

use bytes::Bytes;
use clew_runtime::{Backoff, Clock, Rng};

use super::{ExportOutcome, OtlpExporter};

/// The pause before a retry, unless the server names one.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(5));

/// Sends requests as an SDK does.
pub(crate) struct RetryingExporter<'a> {
    pub(crate) otlp: &'a OtlpExporter,
    pub(crate) clock: &'a Clock,
    pub(crate) rng: &'a Rng,
    /// How long a request is retried before it is abandoned.
    pub(crate) retry_for: Duration,
}

impl RetryingExporter<'_> {
    /// Returns the outcome of the last attempt, and how long that took. `on_retry` sees the
    /// outcomes of the earlier ones.
    pub(crate) async fn deliver(
        &self,
        connection: usize,
        tenant: u64,
        body: &Bytes,
        mut on_retry: impl FnMut(&ExportOutcome),
    ) -> (ExportOutcome, Duration) {
        let (first, mut failures) = (self.clock.monotonic(), 0);
        loop {
            let sent = self.clock.monotonic();
            let outcome = self.otlp.send(connection, tenant, body.clone()).await;
            let now = self.clock.monotonic();
            let has_time = now.saturating_sub(first) < self.retry_for;
            let after = match outcome {
                ExportOutcome::Retry { after, .. } if has_time => after,
                ExportOutcome::Unanswered { .. } if has_time => None,
                _ => return (outcome, now.saturating_sub(sent)),
            };
            on_retry(&outcome);
            self.clock.sleep(after.unwrap_or_else(|| self.jittered(BACKOFF.delay(failures)))).await;
            failures += 1;
        }
    }

    /// A random time between half of `pause` and all of it, so that senders do not retry in
    /// lockstep.
    fn jittered(&self, pause: Duration) -> Duration {
        let half = pause / 2;
        let nanos = u64::try_from(half.as_nanos()).unwrap_or(u64::MAX);
        half + Duration::from_nanos(self.rng.below(nanos))
    }
}
