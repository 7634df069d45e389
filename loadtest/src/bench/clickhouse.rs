//! Clew beside ClickHouse on the same spans: the CPU time of text searches and aggregations, and
//! whether both give the same answers.

mod answers;
mod exact_match;
mod otel_traces;
mod queries;
mod report;
mod session;
mod terms;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clew_runtime::{Clock, Deps};

use self::answers::{SpanCounts, list_differences, parse_response, parse_rows};
use self::exact_match::ExactMatches;
use self::queries::{ComparedClass, ComparedQuery, QueryKind, build_classes};
pub use self::report::ClickHouseReport;
use self::report::{ClassComparison, CpuTarget, ExactMatchCost, QueryComparison, QueryFailure};
use self::session::ClickHouseSession;
use super::{BenchOptions, BenchRun, build_data_set};
use crate::error::LoadtestError;
use crate::measure::{ProcessMonitor, RunStats};
use crate::send::SendRate;
use crate::target::{SecondsRange, TempoClient, TempoResponse};

/// The highest limit of a search that Clew accepts by default.
const LIMIT_MAX: usize = 262_144;
/// How far the time range of queries reaches beyond the starts of traces, in seconds. No trace
/// lasts that long.
const RANGE_MARGIN_SECONDS: u64 = 300;
/// The kernel adds up the time of a running thread only now and then, but always when it sleeps.
/// This pause also takes in what the server does after it has responded.
const SETTLE_TIME: Duration = Duration::from_millis(5);

/// Sends the workload to a new server, loads it into ClickHouse, and queries both. `python` is an
/// interpreter that has the package `chdb`.
///
/// # Errors
/// [`LoadtestError::ClickHouse`], [`LoadtestError::Server`] if the server does not start or flush,
/// or any error from sending or querying. Refused queries and different answers go into the report.
pub async fn run_clickhouse(
    options: &BenchOptions,
    python: &Path,
    deps: &Deps,
    mut progress: impl FnMut(&str),
) -> Result<ClickHouseReport, LoadtestError> {
    let data_set = build_data_set(options);
    data_set.validate()?;
    let bench = BenchRun { options, deps, data_set: data_set.clone() };
    let mut session = ClickHouseSession::start(python, options.setup.core).await?;
    let clickhouse_version = session.execute("SELECT version()").await?.rows.concat().concat();
    progress("sending to Clew");
    let (mut server, stats) = (bench.start(&[]).await?, Arc::new(RunStats::default()));
    if !bench.send(&server, SendRate::Unlimited, 0.0, &stats).await?.ledger.unknown.is_empty() {
        return Err(LoadtestError::Server("it did not accept all spans".to_owned()));
    }
    server.flush().await?;
    progress("loading ClickHouse");
    let clickhouse_load = otel_traces::load_table(&mut session, &data_set, &deps.tasks).await?;
    progress("choosing the queries");
    let exact_matches = ExactMatches::load(&mut session).await?;
    let repeats = usize::try_from(options.repeats.queries).unwrap_or(usize::MAX).max(1);
    let sampled = data_set.clone();
    let compared = deps.tasks.compute(move || build_classes(&sampled, repeats.saturating_add(1)));
    let compared = compared.await?;
    bench.wait_until_idle(&server).await?;

    let last_start = data_set.base_unix_nanos + data_set.traces * data_set.interval_nanos;
    let starts = SecondsRange::around(&(data_set.base_unix_nanos..last_start));
    let mut runner = ComparisonRunner {
        session,
        exact_matches,
        tempo: bench.tempo(&server)?,
        process: server.process(),
        clock: &deps.clock,
        range: SecondsRange { end: starts.end + RANGE_MARGIN_SECONDS, ..starts },
    };
    let mut classes = Vec::new();
    for class in compared {
        progress(&format!("querying: {}", class.name));
        classes.push(runner.compare_class(class).await?);
    }
    server.kill().await;
    let (label, spans) = (options.label.clone(), stats.totals().spans_acked);
    Ok(ClickHouseReport { label, clickhouse_version, data_set, spans, clickhouse_load, classes })
}

/// Runs queries on both sides, one at a time.
struct ComparisonRunner<'a> {
    session: ClickHouseSession,
    exact_matches: ExactMatches,
    tempo: TempoClient,
    process: &'a ProcessMonitor,
    clock: &'a Clock,
    /// Covers all spans.
    range: SecondsRange,
}

impl ComparisonRunner<'_> {
    async fn compare_class(
        &mut self,
        class: ComparedClass,
    ) -> Result<ClassComparison, LoadtestError> {
        let (mut queries, mut first_failure) = (Vec::new(), None);
        for query in class.queries {
            let (comparison, failure) = self.compare_query(query, class.target).await?;
            queries.push(comparison);
            first_failure = first_failure.or(failure);
        }
        Ok(ClassComparison {
            class: class.name,
            target: class.target,
            queries: queries.into_iter().skip(1).collect(),
            failure: first_failure,
        })
    }

    async fn compare_query(
        &mut self,
        ComparedQuery { traceql, sql, kind }: ComparedQuery,
        target: CpuTarget,
    ) -> Result<(QueryComparison, Option<QueryFailure>), LoadtestError> {
        let mut result = self.session.execute(&sql).await?;
        let clickhouse_ms = result.cpu().as_secs_f64() * 1e3;
        let mut limit = LIMIT_MAX;
        if let QueryKind::SearchNewest { limit: newest, reference_sql } = &kind {
            (limit, result) = (*newest, self.session.execute(reference_sql).await?);
        }
        let rows = parse_rows(result.rows)
            .ok_or_else(|| LoadtestError::ClickHouse(format!("unexpected columns in {sql}")))?;
        let matches = rows.len();
        let expected: SpanCounts = rows.into_iter().take(limit).collect();

        let (response, clew_ms) = if matches!(kind, QueryKind::Metrics) {
            // These queries have no text to vary, so their range does.
            self.range.end += 1;
            let step = self.range.end - self.range.start;
            self.measure(self.tempo.metrics(0, &traceql, self.range, step)).await?
        } else {
            self.measure(self.tempo.search(0, &traceql, limit, self.range)).await?
        };
        let differences = match parse_response(response.status, &response.body) {
            Ok(found) => list_differences(&found, &expected),
            Err(reason) => vec![reason],
        };
        let failure = (!differences.is_empty()).then(|| QueryFailure {
            traceql: traceql.clone(),
            is_refused: !response.status.is_success(),
            reason: differences.join("; ").trim_end().to_owned(),
        });
        let results = expected.len();
        let exact_match = match target {
            CpuTarget::Text => Some(self.measure_exact_match(matches, results).await?),
            CpuTarget::Scan => None,
        };
        Ok((
            QueryComparison { traceql, sql, results, clickhouse_ms, clew_ms, exact_match },
            failure,
        ))
    }

    /// Measures a search for a value in about `matches` traces that returns `results` of them.
    async fn measure_exact_match(
        &mut self,
        matches: usize,
        results: usize,
    ) -> Result<ExactMatchCost, LoadtestError> {
        let traceql = self.exact_matches.next_query(matches as u64);
        let search = self.tempo.search(0, &traceql, results.max(1), self.range);
        let (response, clew_ms) = self.measure(search).await?;
        let found = parse_response(response.status, &response.body)
            .map_err(|reason| LoadtestError::Server(format!("{traceql}: {reason}")))?;
        Ok(ExactMatchCost { traceql, results: found.len(), clew_ms })
    }

    /// The response to a request, and the CPU milliseconds that the server used for it.
    async fn measure(
        &self,
        request: impl Future<Output = Result<TempoResponse, LoadtestError>>,
    ) -> Result<(TempoResponse, f64), LoadtestError> {
        let before = self.process.thread_times()?;
        let response = request.await?;
        self.clock.sleep(SETTLE_TIME).await;
        Ok((response, self.process.thread_times()?.since(&before).as_secs_f64() * 1e3))
    }
}
