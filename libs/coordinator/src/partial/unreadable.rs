//! Remembers which blocks could not be read. So each is logged at most once a minute, however many
//! queries need it.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;

/// How often a block is logged.
const SAID_EVERY: Duration = Duration::from_secs(60);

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
        let mut known = self.0.lock();
        if let Some((said, times)) = known.get_mut(block) {
            *times += 1;
            if now.saturating_sub(*said) < SAID_EVERY {
                return None;
            }
            *said = now;
            return Some(std::mem::take(times));
        }
        if known.len() >= REMEMBERED_MAX {
            known.retain(|_, (said, _)| now.saturating_sub(*said) < SAID_EVERY);
            if known.len() >= REMEMBERED_MAX {
                return None;
            }
        }
        known.insert(block.to_owned(), (now, 0));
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
        let said = |at: u64| {
            let logged = |n: &usize| unreadable.record(&n.to_string(), Duration::from_secs(at));
            (0..2 * REMEMBERED_MAX).filter(|n| logged(n).is_some()).count()
        };
        assert_eq!(said(0), REMEMBERED_MAX);
        assert_eq!(said(0), 0);
        assert_eq!(unreadable.0.lock().len(), REMEMBERED_MAX);
    }
}
