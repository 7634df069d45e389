//! Accounts for the memory that the heads of a process share.

use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

/// The memory budget of all heads of a process.
#[derive(Debug, Default)]
pub(crate) struct HeadMemory {
    /// By spans that are not flushed yet.
    pub(super) used: AtomicUsize,
    /// By flushed segments that queries still read. They only get what the others leave.
    leased: AtomicUsize,
    max: usize,
    pub(super) active: Mutex<ActiveSegments>,
}

/// The active segments of all heads, as far as they have spans.
#[derive(Debug, Default)]
pub(super) struct ActiveSegments {
    pub(super) count: usize,
    pub(super) bytes: usize,
}

impl HeadMemory {
    pub(crate) fn new(max: usize) -> HeadMemory {
        HeadMemory { max, ..HeadMemory::default() }
    }

    /// Records that a head's active segment has changed its size.
    pub(super) fn resize_active(&self, recorded: &AtomicUsize, bytes: usize) {
        let mut active = self.active.lock();
        let before = recorded.swap(bytes, Ordering::Relaxed);
        active.bytes = active.bytes + bytes - before;
        active.count = active.count + usize::from(bytes > 0) - usize::from(before > 0);
    }

    /// Bytes in use and the bound, if the bound is reached.
    pub(crate) fn exceeded(&self) -> Option<(usize, usize)> {
        let used = self.used();
        (used >= self.max).then_some((used, self.max))
    }

    /// As [`HeadMemory::exceeded`], for log records. They leave the last eighth to spans.
    pub(crate) fn exceeded_for_logs(&self) -> Option<(usize, usize)> {
        Some((self.used(), self.max - self.max / 8)).filter(|(used, max)| used >= max)
    }

    /// Whether the reserve above the limit is used up as well. It is for entries that were on their
    /// way into the log when the limit was reached. Reads wait for them, so they have to be added.
    pub(crate) fn exhausted(&self) -> bool {
        self.used() >= self.max.saturating_add(self.max / 4)
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// From this many bytes in active segments on, heads seal early. That leaves room for drains.
    pub(super) fn active_limit(&self) -> usize {
        self.max / 2
    }

    /// From this many bytes on, drains end early.
    pub(super) fn soft_limit(&self) -> usize {
        self.max - self.max / 4
    }

    pub(crate) fn leased(&self) -> usize {
        self.leased.load(Ordering::Relaxed)
    }

    pub(super) fn add_leased(&self, bytes: usize) {
        self.leased.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(super) fn remove_leased(&self, bytes: usize) {
        self.leased.fetch_sub(bytes, Ordering::Relaxed);
    }

    pub(super) fn exceeded_with_leases(&self) -> bool {
        self.used() + self.leased() > self.max
    }
}
