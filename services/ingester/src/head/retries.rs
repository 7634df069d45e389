//! Recognises the spans that a head has recently taken (docs/design/flushes.md#retries).

use std::time::Duration;

use hashbrown::HashSet;

/// So many fingerprints fill a table of 9 MB.
const GENERATION_SPANS_MAX: usize = 450_000;

/// The fingerprints of spans, in two generations. Forgetting them is always safe.
#[derive(Debug, Default)]
pub(super) struct RetryFilter {
    current: HashSet<u128>,
    previous: HashSet<u128>,
    /// When the current generation began, on the monotonic clock.
    since: Duration,
}

impl RetryFilter {
    /// Returns whether the span is new. A retry is not remembered for longer than its original.
    pub(super) fn insert(&mut self, fingerprint: u128) -> bool {
        !self.previous.contains(&fingerprint) && self.current.insert(fingerprint)
    }

    /// Forgets spans after one to two windows, or earlier if there are too many.
    pub(super) fn expire(&mut self, now: Duration, window: Duration) {
        let age = now.saturating_sub(self.since);
        if age >= window.saturating_mul(2) {
            *self = RetryFilter { since: now, ..RetryFilter::default() };
        } else if age >= window || self.current.len() >= GENERATION_SPANS_MAX {
            self.previous = std::mem::take(&mut self.current);
            self.current.reserve(self.previous.len());
            self.since += age.min(window);
        }
    }
}
