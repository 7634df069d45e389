//! Keeps requests away from a bucket that has failed. All times are on the monotonic clock.

use std::time::Duration;

use clew_runtime::Backoff;

/// A single slow request is common, and the log costs money, so the first pause is short.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(30));

/// Only time shows that all is well again: a probe may pass while some leader cannot read payloads.
const RECOVERY_TIME: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BucketState {
    Working,
    Failing,
    /// The caller probes the bucket, and then calls [`CircuitBreaker::end_probe`].
    ProbeDue,
}

#[derive(Debug, Default)]
pub(super) struct CircuitBreaker {
    /// Set while the bucket is not used. During a probe, it is [`Duration::MAX`].
    probe_at: Option<Duration>,
    /// The failures so far, each within [`RECOVERY_TIME`] of the one before.
    failures: u32,
    failed_at: Duration,
}

impl CircuitBreaker {
    pub(super) fn poll(&mut self, now: Duration) -> BucketState {
        match self.probe_at {
            None => BucketState::Working,
            Some(probe_at) if now < probe_at => BucketState::Failing,
            Some(_) => {
                self.probe_at = Some(Duration::MAX);
                BucketState::ProbeDue
            }
        }
    }

    pub(super) fn end_probe(&mut self) {
        self.probe_at = None;
    }

    /// The payloads that were already on their way do not lengthen the pause.
    pub(super) fn record_failure(&mut self, now: Duration) {
        if self.probe_at.is_none() {
            if now >= std::mem::replace(&mut self.failed_at, now) + RECOVERY_TIME {
                self.failures = 0;
            }
            self.probe_at = Some(now + BACKOFF.delay(self.failures));
            self.failures = self.failures.saturating_add(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::BucketState::*;
    use super::*;

    #[test]
    fn one_probe_follows_each_pause_and_pauses_double() {
        let (mut breaker, at) = (CircuitBreaker::default(), Duration::from_millis);
        assert_eq!(breaker.poll(at(0)), Working);
        [0, 100].into_iter().for_each(|now| breaker.record_failure(at(now)));
        assert_eq!([249, 250, 900].map(|now| breaker.poll(at(now))), [Failing, ProbeDue, Failing]);
        breaker.end_probe();
        breaker.record_failure(at(1_000));
        assert_eq!([1_499, 1_500].map(|now| breaker.poll(at(now))), [Failing, ProbeDue]);
        breaker.end_probe();
        assert_eq!(breaker.poll(at(1_500)), Working);
        breaker.record_failure(at(61_000));
        assert_eq!(breaker.poll(at(61_250)), ProbeDue);
    }
}
