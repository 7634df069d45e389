//! Delays between attempts that fail.

use std::time::Duration;

/// A delay that doubles with each failure in a row, up to a maximum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    first: Duration,
    max: Duration,
}

impl Backoff {
    pub const fn new(first: Duration, max: Duration) -> Backoff {
        Backoff { first, max }
    }

    /// The delay before the next attempt, if this many attempts failed before the last one.
    pub fn delay(self, earlier_failures: u32) -> Duration {
        let factor = 1u32.checked_shl(earlier_failures).unwrap_or(u32::MAX);
        self.first.saturating_mul(factor).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_the_maximum() {
        let backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
        let delays = [0, 1, 2, 5, 6, 31, 32, u32::MAX].map(|failures| backoff.delay(failures));
        assert_eq!(
            delays.map(|delay| delay.as_millis()),
            [100, 200, 400, 3_200, 5_000, 5_000, 5_000, 5_000]
        );
    }
}
