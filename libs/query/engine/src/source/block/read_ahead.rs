//! Reads ahead for queries that go through the pages of a block in order. They decode a few pages
//! at a time, which would otherwise take two small reads each time.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use clew_block::Block;
use clew_runtime::memory_budget::{self, MemoryReservation};
use parking_lot::Mutex;

use super::reader::BlockSource;
use crate::QueryError;

/// Number of windows that the blocks of one step keep. They share the size of its page budget.
const WINDOWS_MAX: usize = 8;

/// Access is still sequential if it skips this many pages.
const SKIPPED_PAGES_MAX: usize = 8;

/// Reading ahead begins after this many pages in sequence.
const SEQUENTIAL_PAGES_MIN: usize = 8;

/// Consecutive pages and their columns, which are not verified yet.
pub(super) struct PageWindow {
    source: Arc<str>,
    pub(super) pages: Range<usize>,
    /// Its ranges in the block.
    pub(super) run: PageRun,
    pub(super) bytes: Bytes,
    pub(super) columns: Bytes,
    _reservation: MemoryReservation,
}

/// The latest window of each block that is being read, oldest first.
#[derive(Default)]
pub(super) struct PageWindows(Mutex<VecDeque<Arc<PageWindow>>>);

impl std::fmt::Debug for PageWindows {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PageWindows")
    }
}

/// The order in which the pages of a block were read.
#[derive(Debug, Default)]
pub(super) struct AccessPattern {
    last: usize,
    /// Number of pages that were read in sequence, up to `last`.
    streak: usize,
}

impl AccessPattern {
    pub(super) fn record(&mut self, pages: &[usize]) {
        for page in pages {
            self.streak = if self.follows(*page) { self.streak } else { 0 };
            self.streak += usize::from(*page != self.last);
            self.last = *page;
        }
    }

    fn follows(&self, page: usize) -> bool {
        page.checked_sub(self.last).is_some_and(|step| step <= SKIPPED_PAGES_MAX)
    }

    fn is_sequential(&self, page: usize) -> bool {
        self.streak >= SEQUENTIAL_PAGES_MIN && self.follows(page)
    }
}

impl BlockSource {
    /// A window with the page `first`, if there is one or it is worth reading.
    pub(super) async fn read_ahead(
        &self,
        block: &Block,
        first: usize,
    ) -> Result<Option<Arc<PageWindow>>, QueryError> {
        let windows = &self.step.windows.0;
        let has_page = |window: &&Arc<PageWindow>| {
            window.source == self.info.name && window.pages.contains(&first)
        };
        if let Some(window) = windows.lock().iter().find(has_page) {
            return Ok(Some(Arc::clone(window)));
        }
        if self.reader.bucket.is_local() || !self.access.lock().is_sequential(first) {
            return Ok(None);
        }
        let entries = block.pages().entries().get(first..).unwrap_or_default();
        let Some(head) = entries.first() else { return Ok(None) };
        let end = head.bytes.start + self.step.page_budget.bytes() / WINDOWS_MAX as u64;
        let entries = &entries[..entries.partition_point(|entry| entry.bytes.end <= end)];
        let Some(tail) = entries.last() else { return Ok(None) };
        let run = PageRun {
            bytes: head.bytes.start..tail.bytes.end,
            columns: head.columns.start..tail.columns.end,
            pages: Vec::new(),
        };
        windows.lock().retain(|window| window.source != self.info.name);
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(run.length()).await?;
        let (bytes, columns) = self.fetch_pair(&run.bytes, &run.columns).await?;
        let window = Arc::new(PageWindow {
            source: Arc::clone(&self.info.name),
            pages: first..first + entries.len(),
            run,
            bytes,
            columns,
            _reservation: reservation,
        });
        let mut windows = windows.lock();
        if windows.len() >= WINDOWS_MAX {
            windows.pop_front();
        }
        windows.push_back(Arc::clone(&window));
        Ok(Some(window))
    }

    /// Forgets the window of this block, because it may be damaged.
    pub(super) fn discard_read_ahead(&self) {
        self.step.windows.0.lock().retain(|window| window.source != self.info.name);
    }
}

/// Pages that are read together.
#[derive(Clone)]
pub(super) struct PageRun {
    pub(super) bytes: Range<u64>,
    pub(super) columns: Range<u64>,
    pub(super) pages: Vec<usize>,
}

impl PageRun {
    /// The number of bytes in both ranges.
    pub(super) const fn length(&self) -> u64 {
        (self.bytes.end - self.bytes.start) + (self.columns.end - self.columns.start)
    }
}
