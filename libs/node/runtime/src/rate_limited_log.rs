//! Logs a problem once, and then not for a while, for problems that recur with every connection or
//! flush.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;

use crate::Clock;

/// How long a logged message is suppressed.
const SUPPRESSION_PERIOD: Duration = Duration::from_secs(600);

/// The maximum number of tracked messages. Beyond it, all are forgotten and may be logged again.
const REMEMBERED_MAX: usize = 1_024;

/// Remembers when each message was last logged.
#[derive(Debug)]
pub struct RateLimitedLog {
    clock: Clock,
    logged_at: Mutex<BTreeMap<String, Duration>>,
}

impl RateLimitedLog {
    pub fn new(clock: &Clock) -> RateLimitedLog {
        RateLimitedLog { clock: clock.clone(), logged_at: Mutex::default() }
    }

    /// Whether the message was not logged recently. If so, records it as logged.
    pub fn should_log(&self, what: &str) -> bool {
        let now = self.clock.monotonic();
        let mut logged_at = self.logged_at.lock();
        if logged_at.get(what).is_some_and(|at| now.saturating_sub(*at) < SUPPRESSION_PERIOD) {
            return false;
        }
        if logged_at.len() >= REMEMBERED_MAX {
            logged_at.clear();
        }
        logged_at.insert(what.to_owned(), now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::ManualTime;

    #[test]
    fn repeated_messages_are_suppressed_for_a_while() {
        let time = ManualTime::default();
        let log_limiter = RateLimitedLog::new(&time.clock());
        assert!(log_limiter.should_log("a"));
        assert!(!log_limiter.should_log("a"));
        assert!(log_limiter.should_log("b"));
        time.advance(SUPPRESSION_PERIOD);
        assert!(log_limiter.should_log("a"));
        for other in 0..REMEMBERED_MAX * 2 {
            log_limiter.should_log(&other.to_string());
        }
        assert!(log_limiter.logged_at.lock().len() <= REMEMBERED_MAX);
    }
}
