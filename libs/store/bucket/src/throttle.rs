//! Limits concurrent reads while the store throttles them.
//!
//! As in TCP's congestion control, throttling halves the limit, and each round of other responses
//! raises it by one. There is no limit once the store has not throttled for a while.

use std::time::Duration;

use clew_runtime::Clock;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The lowest limit. With less, a few stalled reads would hold up all others.
const CONCURRENCY_MIN: usize = 4;

/// The limit ends this long after the last throttled read.
const RECOVERY_TIME: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(crate) struct ReadLimiter {
    clock: Clock,
    state: Mutex<LimiterState>,
    has_room: Notify,
}

#[derive(Debug, Default)]
struct LimiterState {
    in_flight: usize,
    limit: usize,
    /// When the limit ends, on the monotonic clock.
    limited_until: Duration,
    /// The number of decreases. Reads that were sent before the last one do not cause another.
    generation: u64,
    /// The reads that were served since the limit changed.
    served: usize,
    /// Since when no read has been served.
    throttled_since: Option<Duration>,
}

/// Allows one read, until it is dropped.
pub(crate) struct ReadPermit<'a> {
    limiter: &'a ReadLimiter,
    generation: u64,
}

impl ReadLimiter {
    pub(crate) fn new(clock: Clock) -> ReadLimiter {
        ReadLimiter { clock, state: Mutex::default(), has_room: Notify::new() }
    }

    pub(crate) fn is_limiting(&self) -> bool {
        self.clock.monotonic() < self.state.lock().limited_until
    }

    pub(crate) async fn acquire(&self) -> ReadPermit<'_> {
        loop {
            match self.try_acquire() {
                Ok(permit) => return permit,
                // Boxed, because this is rare, and would enlarge the future of every read.
                Err(wait) => Box::pin(self.clock.timeout(wait, self.has_room.notified())).await,
            };
        }
    }

    /// A permit, or the time until the limit ends.
    fn try_acquire(&self) -> Result<ReadPermit<'_>, Duration> {
        let mut state = self.state.lock();
        let remaining = state.limited_until.saturating_sub(self.clock.monotonic());
        if !remaining.is_zero() && state.in_flight >= state.limit {
            return Err(remaining);
        }
        state.in_flight += 1;
        if state.in_flight < state.limit {
            self.has_room.notify_one();
        }
        Ok(ReadPermit { limiter: self, generation: state.generation })
    }
}

impl ReadPermit<'_> {
    pub(crate) fn record_served(&self) {
        let mut state = self.limiter.state.lock();
        state.throttled_since = None;
        state.served += 1;
        if state.served >= state.limit {
            (state.limit, state.served) = (state.limit + 1, 0);
        }
    }

    /// Lowers the limit, and returns since when the store has served no read.
    pub(crate) fn record_throttled(&self) -> Duration {
        let (now, mut state) = (self.limiter.clock.monotonic(), self.limiter.state.lock());
        if now >= state.limited_until {
            (state.limit, state.throttled_since) = (state.in_flight.max(CONCURRENCY_MIN), None);
        }
        if self.generation == state.generation {
            (state.limit, state.served) = ((state.limit / 2).max(CONCURRENCY_MIN), 0);
            state.generation += 1;
        }
        state.limited_until = now.saturating_add(RECOVERY_TIME);
        *state.throttled_since.get_or_insert(now)
    }
}

impl Drop for ReadPermit<'_> {
    fn drop(&mut self) {
        let mut state = self.limiter.state.lock();
        state.in_flight -= 1;
        if state.in_flight < state.limit {
            self.limiter.has_room.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use clew_model::UnixNanos;
    use clew_runtime::clock::ManualTime;

    use super::*;

    #[test]
    fn the_limit_halves_once_per_round_and_recovers() {
        let time = ManualTime::at(UnixNanos(1));
        let limiter = ReadLimiter::new(time.clock());
        let round = |is_throttled: bool| {
            let permits = Vec::from_iter((0..40).map_while(|_| limiter.try_acquire().ok()));
            for permit in &permits {
                if is_throttled {
                    permit.record_throttled();
                } else {
                    permit.record_served();
                }
            }
            permits.len()
        };
        assert_eq!([true; 5].map(round), [40, 20, 10, 5, 4]);
        assert_eq!([false; 3].map(round), [4, 5, 6]);
        time.advance(RECOVERY_TIME);
        assert_eq!(round(false), 40);
    }
}
