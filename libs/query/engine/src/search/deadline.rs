//! The time at which a search for the newest traces stops, and returns what it has.

use std::time::Duration;

use clew_runtime::Clock;

/// Up to this many blocks can be slow by themselves. If more are, it is the bucket that is slow.
pub const SLOW_BLOCKS_MAX: usize = 4;

#[derive(Debug, Clone)]
pub struct SearchDeadline {
    clock: Clock,
    /// On the monotonic clock.
    at: Duration,
}

impl SearchDeadline {
    pub fn after(clock: &Clock, limit: Duration) -> SearchDeadline {
        SearchDeadline { at: clock.monotonic().saturating_add(limit), clock: clock.clone() }
    }

    /// The deadline for the `time_limit_nanos` of a request, if it has one.
    pub fn from_request(clock: &Clock, time_limit_nanos: u64) -> Option<SearchDeadline> {
        let limit = Duration::from_nanos(time_limit_nanos);
        (!limit.is_zero()).then(|| SearchDeadline::after(clock, limit))
    }

    /// The `time_limit_nanos` of a request to another process.
    pub fn time_limit_nanos(&self) -> u64 {
        u64::try_from(self.remaining().as_nanos()).unwrap_or(u64::MAX).max(1)
    }

    pub fn remaining(&self) -> Duration {
        self.at.saturating_sub(self.clock.monotonic())
    }

    /// An earlier deadline, after this share of the remaining time.
    #[must_use]
    pub fn share(&self, share: f64) -> SearchDeadline {
        SearchDeadline::after(&self.clock, self.remaining().mul_f64(share))
    }

    /// The output of `future`, or `None` if the deadline comes first.
    pub async fn run<F: Future>(&self, future: F) -> Option<F::Output> {
        self.clock.timeout(self.remaining(), future).await
    }
}
