//! Measures the cost of queries. Each class is repeated, one query at a time, recording latency and
//! the server's CPU time, and checking every response.

use std::time::Duration;

use clew_runtime::Clock;
use clew_workload::TraceWave;
use serde::Serialize;

use crate::check::{
    ExpectedSummaryIndex, Mismatches, SearchOrder, compare_names, compare_search, compare_series,
    compare_trace, compare_values, is_absent,
};
use crate::drilldown::{DrilldownScreen, ExpectedScreen, screen_name};
use crate::error::LoadtestError;
use crate::expect::{ExpectedDurations, SeriesClass, VALUE_TAGS};
use crate::measure::{LatencyHistogram, LatencySummary, ProcessMonitor};
use crate::target::{QueryTransport, TempoClient, TempoResponse};
use crate::verify::{GroundTruth, VerifyOptions};

/// Steps per metrics query, about as many as Grafana requests.
const STEPS: u64 = 240;

/// How often each query class is repeated.
#[derive(Debug, Clone, Copy)]
pub struct RepeatCounts {
    /// The minimum number of queries.
    pub queries: u64,
    /// The minimum duration, because CPU time is only known in steps of 10 ms.
    pub time: Duration,
}

/// How queries are timed.
#[derive(Debug, Clone, Copy)]
pub struct QueryTimer<'a> {
    /// The server's process, if it runs on this machine.
    pub process: Option<&'a ProcessMonitor>,
    pub repeats: RepeatCounts,
    pub clock: &'a Clock,
}

/// What the queries of one class cost.
#[derive(Debug, Clone, Serialize)]
pub struct QueryClassCost {
    pub class: String,
    /// One of its queries.
    pub example: String,
    /// The number of results of the first query, such as traces or series.
    pub results: u64,
    pub latency: LatencySummary,
    /// CPU milliseconds of the server per query, if it was monitored.
    pub cpu_ms: Option<f64>,
    /// Bytes that the server read from files and sockets per query, if it was monitored.
    pub read_bytes: Option<f64>,
    /// The number of wrong responses.
    pub wrong: u64,
}

/// Measures every class that is compared between servers.
///
/// # Errors
/// [`LoadtestError::NoResponse`] if the server does not respond, or [`LoadtestError::File`] if its
/// process cannot be monitored.
pub async fn measure(
    truth: &GroundTruth,
    tempo: &TempoClient,
    timer: QueryTimer<'_>,
    verify_options: VerifyOptions,
    series: &[(SeriesClass, ExpectedDurations)],
    mut progress: impl FnMut(&str),
) -> Result<(Vec<QueryClassCost>, Mismatches), LoadtestError> {
    let mut bench = QueryBench { timer, costs: Vec::new(), findings: Mismatches::default() };
    progress("by id");
    measure_by_id(&mut bench, truth, tempo, verify_options.traces).await?;
    let ids: Vec<_> = truth.unknown_ids().collect();
    let look_up = async |position: usize| {
        let response = tempo.trace(0, ids[position]).await?;
        let absent = is_absent(response.status, &response.body);
        let wrong = if absent { Vec::new() } else { vec!["not absent".to_owned()] };
        Ok((response, String::new(), wrong))
    };
    bench.measure_class("trace by id, unknown", 0, ids.len(), look_up).await?;
    let index = ExpectedSummaryIndex::new(&truth.results.traces);
    for (class, hits) in truth.classes.iter().zip(&truth.results.hits) {
        if !class.timed || class.queries.is_empty() {
            continue;
        }
        progress(class.name);
        let results = hits[0].len().min(class.queries[0].limit) as u64;
        let search = async |position: usize| {
            let (query, order) = (&class.queries[position], verify_options.order);
            let text = query.criterion.to_traceql();
            let response = tempo.search(query.tenant, &text, query.limit, truth.range).await?;
            let (status, body) = (response.status, &response.body);
            let wrong = compare_search(&hits[position], &index, query.limit, order, status, body);
            Ok((response, text, wrong))
        };
        bench.measure_class(class.name, results, class.queries.len(), search).await?;
    }
    for (class, expected_durations) in series {
        progress(class.name);
        let text = &class.to_traceql();
        let step = (truth.range.end - truth.range.start).div_ceil(STEPS).max(1);
        let query = async |_| {
            let response = tempo.metrics(0, text, truth.range, step).await?;
            let (status, body) = (response.status, &response.body);
            let wrong = compare_series(class, expected_durations, step, status, body);
            Ok((response, text.clone(), wrong))
        };
        bench.measure_class(class.name, expected_durations.len() as u64, 1, query).await?;
    }
    progress("attribute names and values");
    measure_tags(&mut bench, truth, tempo).await?;
    Ok((bench.costs, bench.findings))
}

/// Measures the first screen of Traces Drilldown as one query, over each transport. Not every server
/// streams on the port of its API, so this is apart from [`measure`].
pub(crate) async fn measure_drilldown(
    truth: &GroundTruth,
    tempo: &TempoClient,
    timer: QueryTimer<'_>,
) -> Result<(Vec<QueryClassCost>, Mismatches), LoadtestError> {
    let mut bench = QueryBench { timer, costs: Vec::new(), findings: Mismatches::default() };
    let expected = &ExpectedScreen::new(truth);
    for transport in QueryTransport::ALL {
        let open = async |_| {
            let screen = DrilldownScreen::open(tempo, transport, truth.range).await?;
            let wrong = expected.compare(&screen, SearchOrder::Newest);
            Ok((screen.slowest().clone(), "the six requests of the first screen".to_owned(), wrong))
        };
        let services = expected.exact_counts() as u64;
        bench.measure_class(screen_name(transport), services, 1, open).await?;
    }
    Ok((bench.costs, bench.findings))
}

async fn measure_by_id(
    bench: &mut QueryBench<'_>,
    truth: &GroundTruth,
    tempo: &TempoClient,
    count: usize,
) -> Result<(), LoadtestError> {
    let data_set = &truth.ledger.data_set;
    let mut expected = Vec::new();
    for trace in truth.sample_traces(count) {
        let (number, position) = truth.locate_trace(trace);
        let wave = TraceWave::new(&truth.topology, data_set, number);
        let (tenant, id) = (data_set.wave_tenant(number), wave.traces[position].id);
        expected.push((tenant, id, truth.expected(&wave, position)?));
    }
    let look_up = async |position: usize| {
        let (tenant, id, expected) = &expected[position];
        let response = tempo.trace(*tenant, *id).await?;
        let wrong = compare_trace(expected, response.status, &response.body);
        Ok((response, String::new(), wrong))
    };
    bench.measure_class("trace by id", 1, expected.len(), look_up).await
}

async fn measure_tags(
    bench: &mut QueryBench<'_>,
    truth: &GroundTruth,
    tempo: &TempoClient,
) -> Result<(), LoadtestError> {
    let Some((&tenant, tags)) = truth.results.tags.iter().next() else { return Ok(()) };
    let closed = truth.results.closed;
    let names = tags.names.values().map(|names| names.len() as u64).sum();
    let list_names = async |_| {
        let response = tempo.tag_names(tenant, truth.range).await?;
        let wrong = compare_names(tags, closed, response.status, &response.body);
        Ok((response, String::new(), wrong))
    };
    bench.measure_class("attribute names", names, 1, list_names).await?;
    let (_, _, tag) = VALUE_TAGS[0];
    let Some(values) = tags.values.get(tag) else { return Ok(()) };
    let list_values = async |_| {
        let response = tempo.tag_values(tenant, tag, truth.range).await?;
        let wrong = compare_values(values, closed, response.status, &response.body);
        Ok((response, tag.to_owned(), wrong))
    };
    bench.measure_class("attribute values", values.len() as u64, 1, list_values).await
}

struct QueryBench<'a> {
    timer: QueryTimer<'a>,
    costs: Vec<QueryClassCost>,
    findings: Mismatches,
}

impl QueryBench<'_> {
    /// Runs the `count` queries of a class round-robin. `run_query` returns the response, the text
    /// of the query unless the URL shows it, and the differences from the expected result.
    async fn measure_class(
        &mut self,
        name: &str,
        results: u64,
        count: usize,
        run_query: impl AsyncFn(usize) -> Result<(TempoResponse, String, Vec<String>), LoadtestError>,
    ) -> Result<(), LoadtestError> {
        if count == 0 {
            return Ok(());
        }
        let before = self.timer.process.map(ProcessMonitor::usage).transpose()?;
        let read_before = self.timer.process.map(ProcessMonitor::read_bytes).transpose()?;
        let start = self.timer.clock.monotonic();
        let (mut latency, mut wrong_count, mut example) =
            (LatencyHistogram::default(), 0, String::new());
        let mut query_count: u64 = 0;
        // Only response times count towards the minimum duration, not the time spent comparing.
        let mut response_time = Duration::ZERO;
        while query_count < self.timer.repeats.queries || response_time < self.timer.repeats.time {
            let position = usize::try_from(query_count).unwrap_or(0) % count;
            let (response, text, wrong) = run_query(position).await?;
            latency.record(response.latency);
            response_time += response.latency;
            query_count += 1;
            if query_count == 1 {
                example = if text.is_empty() { response.uri.clone() } else { text };
            }
            if !self.findings.record(name, &response.uri, wrong) {
                wrong_count += 1;
            }
            // Bounds the wall time, in case responses are far quicker than comparing them.
            if self.timer.clock.monotonic().saturating_sub(start) > self.timer.repeats.time * 20
                && query_count >= self.timer.repeats.queries
            {
                break;
            }
        }
        let after = self.timer.process.map(ProcessMonitor::usage).transpose()?;
        let cpu_ms = before.zip(after).map(|(before, after)| {
            after.cpu.saturating_sub(before.cpu).as_secs_f64() * 1e3 / query_count as f64
        });
        let read_after = self.timer.process.map(ProcessMonitor::read_bytes).transpose()?;
        let read_bytes = read_before
            .zip(read_after)
            .map(|(before, after)| after.saturating_sub(before) as f64 / query_count as f64);
        self.costs.push(QueryClassCost {
            class: name.to_owned(),
            example,
            results,
            latency: latency.summary(),
            cpu_ms,
            read_bytes,
            wrong: wrong_count,
        });
        Ok(())
    }
}
