//! Runs queries on both sides, one at a time.

use std::time::Duration;

use clew_model::TraceId;
use clew_runtime::Clock;

use super::answers::{SpanCounts, list_differences, parse_response, parse_rows};
use super::exact_match::ExactMatches;
use super::queries::{ComparedClass, ComparedQuery, QueryKind};
use super::report::{ClassComparison, CpuTarget, ExactMatchCost, QueryComparison, QueryFailure};
use super::screen::{panel_statements, parse_root_counts, root_count_statements};
use super::session::ClickHouseSession;
use crate::check::count_spans;
use crate::drilldown::DrilldownScreen;
use crate::error::LoadtestError;
use crate::measure::ProcessMonitor;
use crate::target::{QueryTransport, SecondsRange, TempoClient};

/// The highest limit of a search that Clew accepts by default.
const LIMIT_MAX: usize = 262_144;
/// The kernel adds up the time of a running thread only now and then, but always when it sleeps.
/// This pause also takes in what the server does after it has responded.
const SETTLE_TIME: Duration = Duration::from_millis(5);

pub(super) struct ComparisonRunner<'a> {
    pub(super) session: ClickHouseSession,
    pub(super) exact_matches: ExactMatches,
    pub(super) tempo: TempoClient,
    pub(super) process: &'a ProcessMonitor,
    pub(super) clock: &'a Clock,
    /// Covers all spans.
    pub(super) range: SecondsRange,
}

/// What both sides made of one query.
struct QueryOutcome {
    results: usize,
    clickhouse_ms: f64,
    clew_ms: f64,
    /// How the answers differ, or why Clew gave none.
    differences: Result<Vec<String>, String>,
}

impl ComparisonRunner<'_> {
    pub(super) async fn compare_class(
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
        query: ComparedQuery,
        target: CpuTarget,
    ) -> Result<(QueryComparison, Option<QueryFailure>), LoadtestError> {
        let (outcome, matches) = match query.kind {
            QueryKind::TraceById(id) => (self.compare_trace(id, &query.sql).await?, 1),
            QueryKind::Drilldown => (self.compare_screen().await?, 1),
            _ => self.compare_counts(&query).await?,
        };
        let QueryOutcome { results, clickhouse_ms, clew_ms, differences } = outcome;
        let ComparedQuery { traceql, sql, .. } = query;
        let is_refused = differences.is_err();
        let differences = differences.unwrap_or_else(|reason| vec![reason]);
        let failure = (!differences.is_empty()).then(|| QueryFailure {
            traceql: traceql.clone(),
            is_refused,
            reason: differences.join("; ").trim_end().to_owned(),
        });
        let exact_match = match target {
            CpuTarget::Text => Some(self.measure_exact_match(matches, results).await?),
            CpuTarget::Scan => None,
        };
        Ok((
            QueryComparison { traceql, sql, results, clickhouse_ms, clew_ms, exact_match },
            failure,
        ))
    }

    /// For a search or a metrics query. Also returns the number of matches without a limit.
    async fn compare_counts(
        &mut self,
        ComparedQuery { traceql, sql, kind }: &ComparedQuery,
    ) -> Result<(QueryOutcome, usize), LoadtestError> {
        let mut result = self.session.execute(sql).await?;
        let clickhouse_ms = result.cpu_ms();
        let mut limit = LIMIT_MAX;
        if let QueryKind::SearchNewest { limit: newest, reference_sql } = kind {
            (limit, result) = (*newest, self.session.execute(reference_sql).await?);
        }
        let rows = parse_rows(result.rows).ok_or_else(|| unexpected_columns(sql))?;
        let matches = rows.len();
        let expected: SpanCounts = rows.into_iter().take(limit).collect();
        let (response, clew_ms) = if matches!(kind, QueryKind::Metrics) {
            // These queries have no text to vary, so their range does.
            self.range.end += 1;
            let step = self.range.end - self.range.start;
            self.measure(self.tempo.metrics(0, traceql, self.range, step)).await?
        } else {
            self.measure(self.tempo.search(0, traceql, limit, self.range)).await?
        };
        let differences = parse_response(response.status, &response.body)
            .map(|found| list_differences(&found, &expected));
        Ok((QueryOutcome { results: expected.len(), clickhouse_ms, clew_ms, differences }, matches))
    }

    async fn compare_trace(
        &mut self,
        id: TraceId,
        sql: &str,
    ) -> Result<QueryOutcome, LoadtestError> {
        let result = self.session.execute(sql).await?;
        let (response, clew_ms) = self.measure(self.tempo.trace(0, id)).await?;
        let counts = |spans: usize| SpanCounts::from([(id.to_string(), spans as u64)]);
        let differences = count_spans(response.status, &response.body)
            .map(|spans| list_differences(&counts(spans), &counts(result.rows.len())));
        Ok(QueryOutcome { results: 1, clickhouse_ms: result.cpu_ms(), clew_ms, differences })
    }

    async fn compare_screen(&mut self) -> Result<QueryOutcome, LoadtestError> {
        // Other steps keep Clew from using what it has cached.
        self.range.end += 192;
        let (statements, mut clickhouse_ms) = (panel_statements(self.range), 0.0);
        for sql in &statements {
            clickhouse_ms += self.session.execute(sql).await?.cpu_ms();
        }
        let [all, failed] = root_count_statements();
        let results = (self.session.execute(&all).await?, self.session.execute(&failed).await?);
        let roots =
            parse_root_counts(results.0, results.1).ok_or_else(|| unexpected_columns(&all))?;
        let opened = DrilldownScreen::open(&self.tempo, QueryTransport::Http, self.range);
        let (screen, clew_ms) = self.measure(opened).await?;
        let differences = screen.compare_counts(&roots, &roots);
        Ok(QueryOutcome { results: statements.len(), clickhouse_ms, clew_ms, differences })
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
    async fn measure<T>(
        &self,
        request: impl Future<Output = Result<T, LoadtestError>>,
    ) -> Result<(T, f64), LoadtestError> {
        let before = self.process.thread_times()?;
        let response = request.await?;
        self.clock.sleep(SETTLE_TIME).await;
        Ok((response, self.process.thread_times()?.since(&before).as_secs_f64() * 1e3))
    }
}

fn unexpected_columns(sql: &str) -> LoadtestError {
    LoadtestError::ClickHouse(format!("unexpected columns in {sql}"))
}
