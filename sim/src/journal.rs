//! The event journal. Every event goes into one hash, and the latest are kept for the report.
//!
//! The number of times that tasks have run counts as well. If anything depends on real time or on
//! an address, this shows it long before it makes a visible difference.

use std::collections::VecDeque;
use std::fmt::{Arguments, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clew_model::hash::{FNV_OFFSET_BASIS, fnv1a};
use clew_runtime::Clock;
use parking_lot::Mutex;

/// Events kept for the report of a failure.
const KEPT_EVENTS: usize = 400;

/// Counts the task polls of a run. Clones share the count.
#[derive(Debug, Clone, Default)]
pub(crate) struct PollCounter(Arc<AtomicU64>);

impl PollCounter {
    /// Called by tokio's poll hook, which only exists with `tokio_unstable`.
    #[cfg_attr(not(tokio_unstable), expect(dead_code, reason = "nobody tells of polls"))]
    pub(crate) fn count(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The events of a run. Cheap to clone.
#[derive(Clone)]
pub(crate) struct EventJournal(Arc<EventJournalInner>);

struct EventJournalInner {
    clock: Clock,
    polls: PollCounter,
    print_events: bool,
    state: Mutex<EventJournalState>,
}

#[derive(Default)]
struct EventJournalState {
    hash: u64,
    count: u64,
    kept: VecDeque<String>,
    violations: Vec<String>,
}

impl EventJournal {
    /// An empty journal; `print_events` prints every event as it comes.
    pub(crate) fn new(clock: Clock, polls: PollCounter, print_events: bool) -> EventJournal {
        let state = Mutex::new(EventJournalState { hash: FNV_OFFSET_BASIS, ..Default::default() });
        EventJournal(Arc::new(EventJournalInner { clock, polls, print_events, state }))
    }

    pub(crate) fn record(&self, event: Arguments<'_>) {
        self.write(event, true);
    }

    /// Records an event that is hashed, but not kept for the report.
    pub(crate) fn record_quietly(&self, event: Arguments<'_>) {
        self.write(event, false);
    }

    #[allow(clippy::print_stderr, reason = "what a replay is for")]
    fn write(&self, event: Arguments<'_>, is_kept: bool) {
        let at = self.0.clock.monotonic();
        let mut state = self.0.state.lock();
        state.count += 1;
        state.hash = fnv1a(state.hash, &self.0.polls.get().to_le_bytes());
        // Writing into a hash or a text cannot fail.
        if !is_kept && !self.0.print_events {
            let _ = write!(HashingWriter(&mut state.hash), "{} {event}", ElapsedDisplay(at));
            return;
        }
        let mut line = String::with_capacity(80);
        let _ = write!(line, "{} {event}", ElapsedDisplay(at));
        let _ = HashingWriter(&mut state.hash).write_str(&line);
        if self.0.print_events {
            eprintln!("{line}");
        }
        if is_kept {
            if state.kept.len() == KEPT_EVENTS {
                state.kept.pop_front();
            }
            state.kept.push_back(line);
        }
    }

    /// Records a violation of the promise or invariant `id`.
    pub(crate) fn violation(&self, id: &str, what: Arguments<'_>) {
        self.record(format_args!("VIOLATION {id}: {what}"));
        let at = ElapsedDisplay(self.0.clock.monotonic());
        self.0.state.lock().violations.push(format!("{id} at {at}: {what}"));
    }

    /// The promises that were broken so far.
    pub(crate) fn violations(&self) -> Vec<String> {
        self.0.state.lock().violations.clone()
    }

    /// Whether there are no violations.
    pub(crate) fn is_clean(&self) -> bool {
        self.0.state.lock().violations.is_empty()
    }

    /// The hash of all events, and how many they were.
    pub(crate) fn hash(&self) -> (u64, u64) {
        let state = self.0.state.lock();
        (state.hash, state.count)
    }

    /// The last events.
    pub(crate) fn recent_events(&self) -> Vec<String> {
        self.0.state.lock().kept.iter().cloned().collect()
    }
}

/// Hashes text with FNV-1a, which gives the same result on every machine.
struct HashingWriter<'a>(&'a mut u64);

impl std::fmt::Write for HashingWriter<'_> {
    fn write_str(&mut self, text: &str) -> std::fmt::Result {
        *self.0 = fnv1a(*self.0, text.as_bytes());
        Ok(())
    }
}

struct ElapsedDisplay(Duration);

impl std::fmt::Display for ElapsedDisplay {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:4}.{:06}", self.0.as_secs(), self.0.subsec_micros())
    }
}
