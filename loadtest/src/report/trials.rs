//! The results that only the soak test and the overload test have.

use serde::Serialize;

/// How a server handled overload.
#[derive(Debug, Clone, Serialize)]
pub struct OverloadReport {
    /// Spans per second that it accepted from closed-loop senders.
    pub sustained: f64,
    /// Spans per second that it was offered during the overload.
    pub offered: f64,
    /// Spans per second that it accepted during the overload.
    pub taken: f64,
    /// Attempts that it refused with a retryable error.
    pub refused: u64,
    /// How many of these came with a retry delay.
    pub hinted: u64,
    /// Attempts that got no response within an exporter's timeout.
    pub unanswered: u64,
    pub peak_rss_bytes: u64,
    /// The limit for `peak_rss_bytes`.
    pub memory_max: u64,
}

impl OverloadReport {
    /// Whether the server kept its promises. The accepted rate is reported, but not checked.
    pub fn is_clean(&self) -> bool {
        let answered = self.refused == self.hinted && self.unanswered == 0;
        answered && self.peak_rss_bytes <= self.memory_max
    }
}

/// The timing of one injected crash.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct CrashReport {
    /// The time of the crash, since the start of sending.
    pub at_seconds: f64,
    /// The time from the crash until the server was ready again.
    pub away_seconds: f64,
    /// The longest time around this crash for which the queried node gave no complete response to a
    /// search.
    pub unanswered_seconds: f64,
}
