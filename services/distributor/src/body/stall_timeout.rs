//! Detects stalled senders long before the body timeout. The minimum rate is one that would deliver
//! the bytes received so far within that timeout, and a body may fall below it only for a while.

use std::time::Duration;

use super::BodyLimits;

/// How long to wait for more of a body.
pub(super) struct StallTimeout {
    limits: BodyLimits,
    /// The deadline for the whole body.
    end: Duration,
    /// The deadline for the next chunk.
    due: Duration,
    bytes: usize,
}

impl StallTimeout {
    /// For a body that begins at the monotonic time `now`.
    pub(super) fn new(limits: BodyLimits, now: Duration) -> StallTimeout {
        let (end, due) = (now.saturating_add(limits.timeout), now.saturating_add(limits.stall_max));
        StallTimeout { limits, end, due, bytes: 0 }
    }

    /// The time left for the next chunk.
    pub(super) fn remaining(&self, now: Duration) -> Duration {
        self.due.min(self.end).saturating_sub(now)
    }

    /// Extends the deadline for a new chunk, by the chunk's fraction of the body so far times the
    /// body timeout.
    pub(super) fn extend(&mut self, bytes: usize, now: Duration) {
        if bytes == 0 {
            return;
        }
        self.bytes += bytes;
        #[allow(clippy::cast_precision_loss, reason = "a share need not be exact")]
        let earned = self.limits.timeout.mul_f64(bytes as f64 / self.bytes as f64);
        let latest = now.saturating_add(self.limits.stall_max);
        self.due = self.due.saturating_add(earned).min(latest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: BodyLimits = BodyLimits {
        bytes_max: 1 << 30,
        timeout: Duration::from_secs(60),
        stall_max: Duration::from_secs(10),
        retry_after: Duration::from_secs(1),
    };

    /// The second at which a body times out that grows by these bytes each second.
    fn ends_after(bytes: impl Fn(u64) -> usize) -> u64 {
        let mut stall_timeout = StallTimeout::new(LIMITS, Duration::ZERO);
        for second in 0.. {
            let now = Duration::from_secs(second);
            if stall_timeout.remaining(now).is_zero() {
                return second;
            }
            stall_timeout.extend(bytes(second), now);
        }
        unreachable!("there is an end to all bodies")
    }

    #[test]
    fn a_steady_body_has_all_the_time_and_one_that_stops_or_trickles_does_not() {
        assert_eq!(ends_after(|_| 1), 60);
        assert_eq!(ends_after(|_| 1 << 20), 60);
        assert_eq!(ends_after(|_| 0), 10);
        let stops = ends_after(|second| if second < 5 { 4 << 20 } else { 0 });
        assert_eq!(stops, 14);
        let trickles = ends_after(|second| if second < 5 { 4 << 20 } else { 1_000 });
        assert_eq!(trickles, 15);
        let pauses = ends_after(|second| if second % 9 == 0 { 4 << 20 } else { 0 });
        assert_eq!(pauses, 60);
    }
}
