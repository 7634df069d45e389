//! Counters and latencies of a run, shared by everything that sends and reads.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;

use super::histogram::{LatencyHistogram, LatencySummary};
use super::process::ResourceUsage;
use crate::target::ExportOutcome;

/// How many different error messages are kept.
const MESSAGES_MAX: usize = 20;

/// What a read latency measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ReadKind {
    /// A trace by its ID.
    ById,
    /// The newest traces of something.
    Search,
    /// From the ack to the first read by ID that finds the span.
    FoundById,
    /// From the ack to the first search that finds the trace.
    FoundBySearch,
}

/// Counts since the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct RunTotals {
    /// Spans in requests that were acknowledged.
    pub spans_acked: u64,
    /// Bytes of these requests, before compression.
    pub bytes_acked: u64,
    /// Requests that were acknowledged.
    pub requests_acked: u64,
    /// Attempts that the server refused with a retryable error.
    pub attempts_put_off: u64,
    /// How many of these came with a retry delay.
    pub attempts_hinted: u64,
    /// Attempts that got no response in time.
    pub attempts_unanswered: u64,
    /// Attempts that were retried.
    pub attempts_retried: u64,
    /// Requests with an unknown result: abandoned, or refused permanently.
    pub requests_unknown: u64,
    /// Spans that the server rejected in a partial success.
    pub spans_rejected: u64,
    pub reads_failed: u64,
    /// Spans that became visible later than allowed.
    pub found_late: u64,
    /// Spans that were not found before the timeout.
    pub never_found: u64,
    /// Reads that were skipped because too many were in flight.
    pub reads_skipped: u64,
}

/// One interval of the run.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct IntervalStats {
    /// End of the interval, in seconds since the start.
    pub at_seconds: f64,
    /// Spans acknowledged, per second.
    pub spans_per_second: f64,
    /// Attempts that were retried during the interval.
    pub retried: u64,
    /// Latency of acknowledgements.
    pub ack: LatencySummary,
    /// Latency of reads of all kinds.
    pub read: LatencySummary,
    /// From an ack to the first read that finds the span.
    pub found: LatencySummary,
    /// CPU usage of the server, in cores.
    pub cpu_cores: Option<f64>,
    /// Memory of the server, in bytes.
    pub rss_bytes: Option<u64>,
}

/// The shared measurements of a run.
#[derive(Debug, Default)]
pub struct RunStats(Mutex<RunStatsInner>);

#[derive(Debug, Default)]
struct RunStatsInner {
    totals: RunTotals,
    ack: LatencyHistogram,
    lag: LatencyHistogram,
    reads: BTreeMap<ReadKind, LatencyHistogram>,
    messages: BTreeMap<String, u64>,
    interval: OpenInterval,
    points: Vec<IntervalStats>,
}

#[derive(Debug, Default)]
struct OpenInterval {
    start: Duration,
    spans: u64,
    retried: u64,
    ack: LatencyHistogram,
    read: LatencyHistogram,
    found: LatencyHistogram,
    usage: Option<ResourceUsage>,
}

impl RunStats {
    /// A request was acknowledged `latency` after it was sent, and sent `lag` after it was due.
    pub fn record_acked(&self, spans: u64, bytes: u64, latency: Duration, lag: Duration) {
        let inner = &mut *self.0.lock();
        inner.totals.spans_acked += spans;
        inner.totals.bytes_acked += bytes;
        inner.totals.requests_acked += 1;
        inner.ack.record(latency);
        inner.lag.record(lag);
        inner.interval.spans += spans;
        inner.interval.ack.record(latency);
    }

    /// Records an attempt to export, unless it was acknowledged.
    pub fn record_failure(&self, outcome: &ExportOutcome) {
        let inner = &mut *self.0.lock();
        let totals = &mut inner.totals;
        let reason = match outcome {
            ExportOutcome::Acked => return,
            ExportOutcome::Retry { after, reason } => {
                totals.attempts_put_off += 1;
                totals.attempts_hinted += u64::from(after.is_some());
                reason
            }
            ExportOutcome::Unanswered { reason } => {
                totals.attempts_unanswered += 1;
                reason
            }
            ExportOutcome::Rejected { spans, reason } => {
                totals.spans_rejected += spans;
                totals.requests_unknown += 1;
                reason
            }
            ExportOutcome::Refused { reason } => {
                totals.requests_unknown += 1;
                reason
            }
        };
        inner.record_message(reason);
    }

    pub fn record_retried(&self) {
        let inner = &mut *self.0.lock();
        inner.totals.attempts_retried += 1;
        inner.interval.retried += 1;
    }

    /// Records that a request is no longer retried.
    pub fn record_abandoned(&self) {
        self.0.lock().totals.requests_unknown += 1;
    }

    /// Records a successful read.
    pub fn record_read(&self, kind: ReadKind, latency: Duration) {
        let inner = &mut *self.0.lock();
        inner.reads.entry(kind).or_default().record(latency);
        match kind {
            ReadKind::ById | ReadKind::Search => inner.interval.read.record(latency),
            ReadKind::FoundById | ReadKind::FoundBySearch => inner.interval.found.record(latency),
        }
    }

    pub fn record_read_failed(&self, reason: &str) {
        let inner = &mut *self.0.lock();
        inner.totals.reads_failed += 1;
        inner.record_message(reason);
    }

    /// Records a span that was found late, or `never`.
    pub fn record_late(&self, never: bool, what: &str) {
        let inner = &mut *self.0.lock();
        if never {
            inner.totals.never_found += 1;
            inner.record_message(what);
        } else {
            inner.totals.found_late += 1;
        }
    }

    pub fn record_read_skipped(&self) {
        self.0.lock().totals.reads_skipped += 1;
    }

    /// Ends an interval at `now` and returns it.
    pub fn tick(&self, now: Duration, usage: Option<ResourceUsage>) -> IntervalStats {
        let inner = &mut *self.0.lock();
        let last = std::mem::take(&mut inner.interval);
        inner.interval.start = now;
        inner.interval.usage = usage;
        let seconds = now.saturating_sub(last.start).as_secs_f64().max(1e-9);
        let cpu_cores = usage
            .zip(last.usage)
            .map(|(new, old)| new.cpu.saturating_sub(old.cpu).as_secs_f64() / seconds);
        let point = IntervalStats {
            at_seconds: now.as_secs_f64(),
            spans_per_second: last.spans as f64 / seconds,
            retried: last.retried,
            ack: last.ack.summary(),
            read: last.read.summary(),
            found: last.found.summary(),
            cpu_cores,
            rss_bytes: usage.map(|usage| usage.rss_bytes),
        };
        inner.points.push(point);
        point
    }

    /// Starts the first interval of a run.
    pub fn start(&self, usage: Option<ResourceUsage>) {
        self.0.lock().interval = OpenInterval { usage, ..OpenInterval::default() };
    }

    /// Counts since the start.
    pub fn totals(&self) -> RunTotals {
        self.0.lock().totals
    }

    /// Latency of acknowledgements.
    pub fn ack_summary(&self) -> LatencySummary {
        self.0.lock().ack.summary()
    }

    /// How much later than due requests were sent.
    pub fn lag_summary(&self) -> LatencySummary {
        self.0.lock().lag.summary()
    }

    /// Latencies of reads by kind.
    pub fn read_summaries(&self) -> BTreeMap<ReadKind, LatencySummary> {
        self.0.lock().reads.iter().map(|(kind, latency)| (*kind, latency.summary())).collect()
    }

    /// The intervals so far.
    pub fn points(&self) -> Vec<IntervalStats> {
        self.0.lock().points.clone()
    }

    /// Error messages, with their counts.
    pub fn messages(&self) -> BTreeMap<String, u64> {
        self.0.lock().messages.clone()
    }
}

impl RunStatsInner {
    fn record_message(&mut self, message: &str) {
        let mut key = without_numbers(message);
        if self.messages.len() >= MESSAGES_MAX && !self.messages.contains_key(&key) {
            "others".clone_into(&mut key);
        }
        *self.messages.entry(key).or_default() += 1;
    }
}

/// Replaces every word that contains a digit with `#`, so that messages that differ only in
/// numbers, IDs or addresses count together. HTTP status codes are kept.
fn without_numbers(message: &str) -> String {
    let mut out = String::with_capacity(message.len());
    let mut rest = message;
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_alphanumeric()).unwrap_or(rest.len());
        let (word, after) = rest.split_at(end);
        let is_number = word.contains(|c: char| c.is_ascii_digit()) && !out.ends_with("HTTP ");
        out.push_str(if is_number { "#" } else { word });
        let mut after = after.chars();
        out.extend(after.next());
        rest = after.as_str();
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn throttled(reason: &str) -> ExportOutcome {
        ExportOutcome::Retry { after: Some(Duration::ZERO), reason: reason.to_owned() }
    }

    #[test]
    fn an_interval_holds_what_happened_since_the_last() {
        let stats = RunStats::default();
        let usage = |seconds| {
            Some(ResourceUsage {
                cpu: Duration::from_secs(seconds),
                rss_bytes: 5,
                peak_rss_bytes: 5,
            })
        };
        stats.start(usage(10));
        stats.record_acked(100, 5000, Duration::from_millis(3), Duration::ZERO);
        stats.record_failure(&throttled("busy"));
        stats.record_retried();
        stats.record_read(ReadKind::Search, Duration::from_millis(2));
        stats.record_read(ReadKind::FoundBySearch, Duration::from_millis(5));
        let first = stats.tick(Duration::from_secs(2), usage(13));
        assert_eq!((first.spans_per_second, first.retried, first.ack.count), (50.0, 1, 1));
        assert_eq!((first.read.count, first.found.count), (1, 1));
        assert_eq!(first.cpu_cores, Some(1.5));
        let second = stats.tick(Duration::from_secs(3), None);
        assert_eq!((second.spans_per_second, second.retried), (0.0, 0));
        assert_eq!(second.cpu_cores, None);
        assert_eq!(stats.totals().spans_acked, 100);
        assert_eq!(stats.points().len(), 2);
    }

    #[test]
    fn messages_are_bounded() {
        let stats = RunStats::default();
        for number in 0..100 {
            stats.record_failure(&ExportOutcome::Refused { reason: "x".repeat(number) });
        }
        let messages = stats.messages();
        assert_eq!(messages.len(), MESSAGES_MAX + 1);
        assert_eq!(messages["others"], 80);
        assert_eq!(stats.totals().requests_unknown, 100);
    }

    #[test]
    fn messages_that_differ_in_numbers_count_together() {
        let stats = RunStats::default();
        stats.record_failure(&throttled("queue of shard 3 holds 33554100 bytes, HTTP 429"));
        stats.record_failure(&throttled("queue of shard 11 holds 33554417 bytes, HTTP 429"));
        let reason = "queue of shard 11 holds 33554417 bytes, HTTP 503".to_owned();
        stats.record_failure(&ExportOutcome::Unanswered { reason });
        let messages = stats.messages();
        assert_eq!(messages["queue of shard # holds # bytes, HTTP 429"], 2);
        assert_eq!(messages.len(), 2);
        assert_eq!(without_numbers("trace 00ab-12: é 10s"), "trace #-#: é #");
    }
}
