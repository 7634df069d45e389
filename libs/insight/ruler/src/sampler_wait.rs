//! How long alerts wait while the search for a tail sampler fails.

use std::time::Duration;

/// One damaged block or a slow bucket can make every search fail, and must not hide an outage.
const WAIT_MAX: Duration = Duration::from_secs(120);

/// The failed searches of a tenant that has shown no sampler, so that its shares are not known to be
/// wrong. A search that succeeds starts a new wait.
#[derive(Debug, Default)]
pub(crate) struct SamplerWait {
    /// On the monotonic clock.
    failing_since: Option<Duration>,
}

impl SamplerWait {
    /// Notes a failed search, and returns whether alerts still wait for the next.
    pub(crate) fn continues_after_failure(&mut self, now: Duration) -> bool {
        now < *self.failing_since.get_or_insert(now) + WAIT_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_ends_two_minutes_after_the_first_failure() {
        let mut wait = SamplerWait::default();
        let waits = [500, 619, 620, 9_000]
            .map(|now| wait.continues_after_failure(Duration::from_secs(now)));
        assert_eq!(waits, [true, true, false, false]);
    }
}
