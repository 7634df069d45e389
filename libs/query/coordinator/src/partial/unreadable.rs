//! Rate-limits the log of unreadable blocks: each is logged at most once a minute, however many
//! queries need it.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;

/// How often a block is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Maximum number of remembered blocks. If there are more, for example because the whole bucket is
/// unavailable, the others are not logged.
const REMEMBERED_MAX: usize = 256;

/// For each block, when it was logged, and the number of failures since.
#[derive(Debug, Default)]
pub(crate) struct UnreadableBlockLog(Mutex<BTreeMap<String, (Duration, u64)>>);

impl UnreadableBlockLog {
    /// Counts a failure. If it should be logged now, returns the number of failures since the last
    /// time.
    pub(crate) fn record(&self, block: &str, now: Duration) -> Option<u64> {
        let mut blocks = self.0.lock();
        if let Some((logged_at, times)) = blocks.get_mut(block) {
            *times += 1;
            if now.saturating_sub(*logged_at) < LOG_INTERVAL {
                return None;
            }
            *logged_at = now;
            return Some(std::mem::take(times));
        }
        if blocks.len() >= REMEMBERED_MAX {
            blocks.retain(|_, (logged_at, _)| now.saturating_sub(*logged_at) < LOG_INTERVAL);
            if blocks.len() >= REMEMBERED_MAX {
                return None;
            }
        }
        blocks.insert(block.to_owned(), (now, 0));
        Some(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_is_logged_once_a_minute_with_a_count() {
        let (unreadable, second) = (UnreadableBlockLog::default(), Duration::from_secs);
        assert_eq!(unreadable.record("a", second(1)), Some(1));
        assert_eq!(unreadable.record("b", second(1)), Some(1));
        for at in 2..61 {
            assert_eq!(unreadable.record("a", second(at)), None);
        }
        assert_eq!(unreadable.record("a", second(61)), Some(60));
        assert_eq!(unreadable.record("a", second(62)), None);
        assert_eq!(unreadable.record("b", second(100)), Some(1));
    }

    #[test]
    fn memory_is_bounded() {
        let unreadable = UnreadableBlockLog::default();
        let logged_at = |at: u64| {
            let logged = |n: &usize| unreadable.record(&n.to_string(), Duration::from_secs(at));
            (0..2 * REMEMBERED_MAX).filter(|n| logged(n).is_some()).count()
        };
        assert_eq!(logged_at(0), REMEMBERED_MAX);
        assert_eq!(logged_at(0), 0);
        assert_eq!(unreadable.0.lock().len(), REMEMBERED_MAX);
    }
}
