//! The benchmark's result as named measurements, so that two results can be compared.

use clew_workload::DataSet;
use serde::{Deserialize, Serialize};

use super::FLUSHES_METRIC;
use super::goals::{self, Goal};
use super::results::{FlushedResults, UnflushedResults};
use crate::measure::{LatencySummary, metric_total, sum_by_label};
use crate::queries::QueryClassCost;

/// The result of a benchmark run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct BenchReport {
    /// Identifies the report in comparisons, such as by a commit.
    pub label: String,
    /// Reports are only comparable if their data sets are equal.
    pub data_set: DataSet,
    /// Spans that were sent.
    pub spans: u64,
    /// Costs of ingest and storage.
    pub figures: Vec<Measurement>,
    /// Costs of queries.
    pub queries: Vec<QueryMeasurement>,
    /// Descriptions of wrong responses.
    pub wrong: Vec<String>,
}

/// A named value. Lower is better unless the name says otherwise.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Measurement {
    /// Includes the unit. A leading space marks a component of the preceding measurement.
    pub name: String,
    pub measured: f64,
    /// The required upper limit, if there is one.
    pub must: Option<f64>,
    pub aim: Option<f64>,
}

/// The cost of one query class, in the head and in blocks.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct QueryMeasurement {
    pub class: String,
    /// One of its queries.
    pub example: String,
    /// How many results its first query has.
    pub results: u64,
    /// While everything is in the head.
    pub fresh: QueryCost,
    /// While everything is in blocks.
    pub flushed: QueryCost,
    /// The required upper limit of CPU milliseconds, if there is one.
    pub must: Option<f64>,
    pub aim: Option<f64>,
}

/// Milliseconds per query.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct QueryCost {
    /// CPU time of the server.
    pub cpu_ms: f64,
    /// Median latency, up to the last byte of the response.
    pub p50_ms: f64,
    pub p99_ms: f64,
    /// The number of queries.
    pub asked: u64,
    /// The number of wrong responses.
    pub wrong: u64,
}

impl BenchReport {
    /// Whether every response was right.
    pub fn is_clean(&self) -> bool {
        self.wrong.is_empty()
    }
}

pub(super) fn assemble(
    label: &str,
    data_set: &DataSet,
    flushed: FlushedResults,
    fresh: UnflushedResults,
) -> BenchReport {
    let mut wrong = Vec::new();
    for (source, findings) in [("blocks", &flushed.findings), ("head", &fresh.findings)] {
        for finding in &findings.kept {
            let details = finding.details.join("; ");
            wrong.push(format!("{source}: {}: {}: {details}", finding.subject, finding.asked));
        }
    }
    if fresh.never_found > 0 {
        wrong.push(format!("{} acknowledged spans were never found", fresh.never_found));
    }
    let queries = flushed.costs.iter().zip(&fresh.costs).map(|(flushed, fresh)| {
        let goal = goals::query_goal(&flushed.class);
        QueryMeasurement {
            class: flushed.class.clone(),
            example: flushed.example.clone(),
            results: flushed.results,
            fresh: cost(fresh),
            flushed: cost(flushed),
            must: goal.map(|goal| goal.must),
            aim: goal.map(|goal| goal.aim),
        }
    });
    BenchReport {
        label: label.to_owned(),
        data_set: data_set.clone(),
        spans: flushed.spans,
        figures: figures(&flushed, &fresh.found_by_search, &fresh.found_by_id),
        queries: queries.collect(),
        wrong,
    }
}

fn cost(cost: &QueryClassCost) -> QueryCost {
    QueryCost {
        cpu_ms: cost.cpu_ms.unwrap_or(0.0),
        p50_ms: cost.latency.p50_ms,
        p99_ms: cost.latency.p99_ms,
        asked: cost.latency.count,
        wrong: cost.wrong,
    }
}

fn figures(
    flushed: &FlushedResults,
    by_search: &LatencySummary,
    by_id: &LatencySummary,
) -> Vec<Measurement> {
    let spans = (flushed.spans as f64).max(1.0);
    let per_million = |seconds: f64| seconds / spans * 1e6;
    let mut figures = MeasurementList::default();
    let used = flushed.used.cpu.as_secs_f64();
    figures.push("CPU seconds per million spans", per_million(used), goals::CPU_SECONDS);
    let phases = sum_by_label(&flushed.metrics, "clew_cpu_seconds_total", Some("phase"));
    let mut attributed_seconds = 0.0;
    // In the order in which a span passes them. Phases that the server does not report count as 0.
    for phase in ["receive", "log", "index", "build", "upload"] {
        let seconds = phases.get(phase).copied().unwrap_or(0.0);
        attributed_seconds += seconds;
        figures.push_component(phase, per_million(seconds));
        if phase == "log" {
            attributed_seconds += flushed.database_seconds;
            let seconds = per_million(flushed.database_seconds);
            figures.push_component("log: flushes and compactions of its database", seconds);
        }
    }
    figures.push_component(
        "other (network, runtime, consensus)",
        per_million((used - attributed_seconds).max(0.0)),
    );
    let stored = metric_total(&flushed.metrics, "clew_ingester_flushed_bytes_total");
    figures.push("bytes per span in the bucket", stored / spans, goals::BYTES);
    let sections = sum_by_label(
        &flushed.metrics,
        "clew_ingester_flushed_section_bytes_total",
        Some("section"),
    );
    let mut sections = Vec::from_iter(&sections);
    sections.sort_by(|a, b| b.1.total_cmp(a.1));
    for (section, bytes) in sections {
        figures.push_component(section, bytes / spans);
    }
    let megabytes = flushed.used.peak_rss_bytes as f64 / 1e6;
    figures.push("peak memory, MB", megabytes, goals::PEAK_MEGABYTES);
    figures.push("ack to found by search, p99 ms", by_search.p99_ms, goals::FOUND_MILLIS);
    figures.push_component("p50", by_search.p50_ms);
    figures.push_component("by id, p99", by_id.p99_ms);
    figures.push("spans per second (more is better)", flushed.spans_per_second, None);
    figures.push("objects in the bucket", metric_total(&flushed.metrics, FLUSHES_METRIC), None);
    figures.push("CPU of an idle server, % of a core", flushed.idle_cores * 100.0, None);
    figures.0
}

#[derive(Default)]
struct MeasurementList(Vec<Measurement>);

impl MeasurementList {
    fn push(&mut self, name: &str, measured: f64, goal: Option<Goal>) {
        let (must, aim) = (goal.map(|goal| goal.must), goal.map(|goal| goal.aim));
        self.0.push(Measurement { name: name.to_owned(), measured, must, aim });
    }

    /// Adds a component of the preceding measurement.
    fn push_component(&mut self, name: &str, measured: f64) {
        self.push(&format!("  {name}"), measured, None);
    }
}
