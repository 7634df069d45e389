//! The report of a run: one structure, printed as a table, as JSON and as a page with plots.

mod html;
mod plot;
mod table;
mod trials;

use std::collections::BTreeMap;

use clew_workload::DataSet;
use serde::Serialize;

pub use self::html::to_html;
pub use self::trials::{CrashReport, OverloadReport};
use crate::check::Mismatches;
use crate::measure::{IntervalStats, LatencySummary, ReadKind, RunStats, RunTotals};
use crate::production::DashboardReport;
use crate::queries::QueryClassCost;
use crate::send::SendOutcome;
use crate::verify::VerifyReport;

/// All results of a run.
#[derive(Debug, Serialize)]
pub struct LoadtestReport {
    /// The version of this program.
    pub version: &'static str,
    /// The URL of the query API.
    pub server: String,
    /// What was sent.
    pub data_set: DataSet,
    pub sending: Option<SendReport>,
    /// The crashes that were injected during the run.
    pub crashes: Vec<CrashReport>,
    /// The number of shards before and after some were added during the run.
    pub shards: Option<(usize, usize)>,
    /// Only present for the overload test.
    pub overload: Option<OverloadReport>,
    /// Reads while sending, by kind.
    pub reads: BTreeMap<ReadKind, LatencySummary>,
    /// Only present in the profile `production`.
    pub dashboard: Option<DashboardReport>,
    pub verified: Option<VerifyReport>,
    pub queries: Vec<QueryClassCost>,
    /// Wrong responses to measured queries.
    pub findings: Mismatches,
    /// The run second by second.
    pub points: Vec<IntervalStats>,
}

/// Throughput, latencies and errors of the exports.
#[derive(Debug, Serialize)]
pub struct SendReport {
    /// From the first request to the last response, in seconds.
    pub seconds: f64,
    pub totals: RunTotals,
    /// Acknowledged spans per second.
    pub spans_per_second: f64,
    /// Acknowledged bytes per second, before compression.
    pub bytes_per_second: f64,
    /// Mean size of a span, its share of resource and scope included, in bytes.
    pub bytes_per_span: f64,
    /// From sending a request to its ack.
    pub ack: LatencySummary,
    /// From when a request was due to when it was sent.
    pub lag: LatencySummary,
    /// Error messages, with their counts.
    pub messages: BTreeMap<String, u64>,
    /// The server's resource usage, if it was monitored.
    pub server: Option<ServerUsage>,
}

/// What the server used while spans were sent.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct ServerUsage {
    /// CPU time, in seconds.
    pub cpu_seconds: f64,
    /// CPU time per million acknowledged spans, in seconds.
    pub cpu_seconds_per_million_spans: f64,
    /// The most memory since the server started, in bytes.
    pub peak_rss_bytes: u64,
}

impl SendReport {
    /// Summarises the run that `stats` measured.
    pub fn new(outcome: &SendOutcome, stats: &RunStats) -> SendReport {
        let totals = stats.totals();
        let seconds = outcome.elapsed.as_secs_f64().max(1e-9);
        let (spans, bytes) = (totals.spans_acked as f64, totals.bytes_acked as f64);
        let server = outcome.usage.map(|(before, after)| {
            let cpu_seconds = after.cpu.saturating_sub(before.cpu).as_secs_f64();
            ServerUsage {
                cpu_seconds,
                cpu_seconds_per_million_spans: cpu_seconds / (spans / 1e6).max(1e-9),
                peak_rss_bytes: after.peak_rss_bytes,
            }
        });
        SendReport {
            seconds,
            totals,
            spans_per_second: spans / seconds,
            bytes_per_second: bytes / seconds,
            bytes_per_span: bytes / spans.max(1.0),
            ack: stats.ack_summary(),
            lag: stats.lag_summary(),
            messages: stats.messages(),
            server,
        }
    }
}

impl LoadtestReport {
    /// An empty report for `data_set` and the server at a URL.
    pub fn new(server: &str, data_set: &DataSet) -> LoadtestReport {
        LoadtestReport {
            version: env!("CARGO_PKG_VERSION"),
            server: server.to_owned(),
            data_set: data_set.clone(),
            sending: None,
            crashes: Vec::new(),
            shards: None,
            overload: None,
            reads: BTreeMap::new(),
            dashboard: None,
            verified: None,
            queries: Vec::new(),
            findings: Mismatches::default(),
            points: Vec::new(),
        }
    }

    /// Adds the measurements of sending.
    #[must_use]
    pub fn with_sending(self, outcome: &SendOutcome, stats: &RunStats) -> LoadtestReport {
        LoadtestReport {
            sending: Some(SendReport::new(outcome, stats)),
            reads: stats.read_summaries(),
            points: stats.points(),
            dashboard: outcome.dashboard.clone(),
            ..self
        }
    }

    /// Whether the server did what it promised: nothing wrong, nothing lost, nothing refused.
    pub fn is_clean(&self) -> bool {
        let sent = self.sending.as_ref().is_none_or(|sending| {
            let totals = &sending.totals;
            // Under overload, it is expected that requests are refused and finally abandoned.
            let unknown = self.overload.is_none() && totals.requests_unknown > 0;
            !unknown && totals.never_found == 0
        });
        let sent = sent && self.overload.as_ref().is_none_or(OverloadReport::is_clean);
        let verified = self.verified.as_ref().is_none_or(|v| v.findings.total() == 0);
        let dashboard = self.dashboard.as_ref().is_none_or(|dashboard| {
            // While a node is down, a response may be incomplete if it says so.
            let is_available = dashboard.incomplete.total() == 0 || !self.crashes.is_empty();
            is_available && dashboard.findings.total() == 0
        });
        sent && verified && dashboard && self.findings.total() == 0
    }
}

/// The name of a kind of read in reports.
fn read_name(kind: ReadKind) -> &'static str {
    match kind {
        ReadKind::ById => "read by id",
        ReadKind::Search => "search",
        ReadKind::FoundById => "ack to found by id",
        ReadKind::FoundBySearch => "ack to found by search",
    }
}
