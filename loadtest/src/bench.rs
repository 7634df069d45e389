//! The benchmark: a fixed workload against a new server, with the costs per span and per query next
//! to the goals. `loadtest/README.md` explains the numbers.
//!
//! Two servers run one after the other. The first has the default settings. It shows the CPU time
//! until every span is in blocks, the bytes in the bucket, the memory, and queries of blocks. The
//! second keeps all spans in memory. It shows how soon a span is found, and queries of recent data.

mod clickhouse;
mod compare;
mod goals;
mod report;
mod results;
mod table;

use std::sync::Arc;
use std::time::Duration;

use clew_runtime::Deps;
use clew_workload::DataSet;

pub use self::clickhouse::{ClickHouseReport, run_clickhouse};
pub use self::compare::compare;
pub use self::report::{BenchReport, Measurement, QueryMeasurement};
use self::results::{FlushedResults, UnflushedResults};
use crate::check::{Mismatches, SearchOrder};
use crate::error::LoadtestError;
use crate::local_server::{LocalServer, ServerSetup};
use crate::measure::{ReadKind, ResourceUsage, RunStats, metric_total};
use crate::queries::{QueryClassCost, QueryTimer, RepeatCounts, measure, measure_drilldown};
use crate::send::{RunContext, SendLimit, SendOutcome, SendPlan, SendRate};
use crate::target::{RequestOptions, TempoClient};
use crate::verify::{GroundTruth, VerifyOptions};

/// The number of traces that the goals apply to: about a million spans.
pub const REFERENCE_TRACES: u64 = 50_000;
/// Reads per second while fresh data is sent.
const READS_PER_SECOND: f64 = 20.0;

/// Counts the objects that a server has written to its bucket.
const FLUSHES_METRIC: &str = "clew_ingester_flushes_total";

/// Settings that keep a million spans in the head.
const KEEP_FRESH: [&str; 5] = [
    "ingester.flush.spans_max=100000000",
    "ingester.flush.bytes_max=3GiB",
    "ingester.flush.age_target=24h",
    "ingester.flush.age_max=24h",
    "ingester.head_bytes_max=12GiB",
];

/// Parameters of a benchmark run.
#[derive(Debug, Clone)]
pub struct BenchOptions {
    pub setup: ServerSetup,
    pub traces: u64,
    /// See [`DataSet::long_texts`].
    pub long_texts: bool,
    /// How often each query class is repeated.
    pub repeats: RepeatCounts,
    /// The number of traces to fetch by ID.
    pub by_id: usize,
    /// Identifies the report in comparisons.
    pub label: String,
}

/// Runs the benchmark, calling `progress` at each step.
///
/// # Errors
/// [`LoadtestError::Server`] if a server does not start or flush, or any error from sending or
/// querying. Wrong responses go into the report.
pub async fn run(
    options: &BenchOptions,
    deps: &Deps,
    mut progress: impl FnMut(&str),
) -> Result<BenchReport, LoadtestError> {
    let data_set = build_data_set(options);
    data_set.validate()?;
    let bench = BenchRun { options, deps, data_set };
    let flushed = bench.measure_flushed(&mut progress).await?;
    let fresh = bench
        .measure_unflushed(flushed.spans_per_second / 2.0, &flushed.truth, &mut progress)
        .await?;
    Ok(report::assemble(&options.label, &bench.data_set, flushed, fresh))
}

/// Timestamps are fixed, so that every run sends the same bytes.
fn build_data_set(options: &BenchOptions) -> DataSet {
    DataSet { long_texts: options.long_texts, ..DataSet::reference(options.traces) }
}

struct BenchRun<'a> {
    options: &'a BenchOptions,
    deps: &'a Deps,
    data_set: DataSet,
}

impl BenchRun<'_> {
    async fn measure_flushed(
        &self,
        progress: &mut impl FnMut(&str),
    ) -> Result<FlushedResults, LoadtestError> {
        progress("starting a server");
        let mut server = self.start(&[]).await?;
        let idle_cores = self.idle_cores(&server).await?;
        progress("sending");
        let before = server.process().usage()?;
        let stats = Arc::new(RunStats::default());
        let outcome = self.send(&server, SendRate::Unlimited, 0.0, &stats).await?;
        progress("flushing");
        server.flush().await?;
        let after = server.process().usage()?;
        let (metrics, threads) = (server.metrics().await?, server.process().threads()?);
        let database = threads.iter().filter(|(name, _)| name.starts_with("rocksdb:"));
        let spans = stats.totals().spans_acked;
        progress("computing the expected responses");
        let seconds = outcome.elapsed.as_secs_f64().max(1e-9);
        let truth = GroundTruth::new(outcome.ledger, &self.deps.tasks).await?;
        let (costs, findings) = self.run_queries(&server, &truth, "blocks", progress).await?;
        server.kill().await;
        Ok(FlushedResults {
            spans,
            spans_per_second: spans as f64 / seconds,
            used: ResourceUsage { cpu: after.cpu.saturating_sub(before.cpu), ..after },
            idle_cores,
            metrics,
            database_seconds: database.map(|(_, time)| time.as_secs_f64()).sum(),
            costs,
            findings,
            truth,
        })
    }

    /// Sends the same data at a `rate` that leaves room for reads, and queries it in the head.
    async fn measure_unflushed(
        &self,
        rate: f64,
        truth: &GroundTruth,
        progress: &mut impl FnMut(&str),
    ) -> Result<UnflushedResults, LoadtestError> {
        progress("starting a server that keeps all spans in memory");
        let mut server = self.start(&KEEP_FRESH).await?;
        progress("sending at half the rate, with reads");
        let stats = Arc::new(RunStats::default());
        let pace = SendRate::Rate { spans_per_second: rate.max(1.0), ramp: Duration::ZERO };
        let outcome = self.send(&server, pace, READS_PER_SECOND, &stats).await?;
        if !outcome.ledger.unknown.is_empty() {
            return Err(LoadtestError::Server(
                "some requests were refused at half the rate".to_owned(),
            ));
        }
        let (costs, findings) = self.run_queries(&server, truth, "the head", progress).await?;
        if metric_total(&server.metrics().await?, FLUSHES_METRIC) > 0.0 {
            return Err(LoadtestError::Server(
                "the server flushed spans that should stay in memory".to_owned(),
            ));
        }
        server.kill().await;
        let reads = stats.read_summaries();
        let summary = |kind| reads.get(&kind).copied().unwrap_or_default();
        Ok(UnflushedResults {
            found_by_search: summary(ReadKind::FoundBySearch),
            found_by_id: summary(ReadKind::FoundById),
            never_found: stats.totals().never_found,
            costs,
            findings,
        })
    }

    async fn start(&self, settings: &[&str]) -> Result<LocalServer, LoadtestError> {
        LocalServer::start(self.options.setup.with(settings), &self.deps.clock).await
    }

    /// CPU usage over two seconds without requests, in cores.
    async fn idle_cores(&self, server: &LocalServer) -> Result<f64, LoadtestError> {
        const SAMPLE_TIME: Duration = Duration::from_secs(2);
        let before = server.process().usage()?;
        self.deps.clock.sleep(SAMPLE_TIME).await;
        let after = server.process().usage()?;
        Ok(after.cpu.saturating_sub(before.cpu).as_secs_f64() / SAMPLE_TIME.as_secs_f64())
    }

    /// Waits for flushes and merges to end, so that their CPU time is not attributed to queries.
    async fn wait_until_idle(&self, server: &LocalServer) -> Result<(), LoadtestError> {
        const IDLE_CORES: f64 = 0.05;
        const SAMPLES_MAX: usize = 300;
        for _ in 0..SAMPLES_MAX {
            if self.idle_cores(server).await? < IDLE_CORES {
                break;
            }
        }
        Ok(())
    }

    async fn send(
        &self,
        server: &LocalServer,
        pace: SendRate,
        reads_per_second: f64,
        stats: &Arc<RunStats>,
    ) -> Result<SendOutcome, LoadtestError> {
        let plan = SendPlan::new(self.data_set.clone(), SendLimit::Traces);
        let plan = SendPlan { pace, make_ahead: true, reads_per_second, ..plan };
        let otlp = server.otlp(plan.connections, request_options())?;
        let context = RunContext::new(otlp, self.tempo(server)?);
        let context = RunContext { stats: Arc::clone(stats), ..context };
        crate::send::run(&plan, context, self.deps, |_, _| {}).await
    }

    async fn run_queries(
        &self,
        server: &LocalServer,
        truth: &GroundTruth,
        source: &str,
        progress: &mut impl FnMut(&str),
    ) -> Result<(Vec<QueryClassCost>, Mismatches), LoadtestError> {
        let tempo = self.tempo(server)?;
        let verify_options =
            VerifyOptions { traces: self.options.by_id, order: SearchOrder::Newest };
        let (process, repeats) = (Some(server.process()), self.options.repeats);
        let timer = QueryTimer { process, repeats, clock: &self.deps.clock };
        let on_progress = |class: &str| progress(&format!("querying {source}: {class}"));
        let series = truth.series(&self.deps.tasks).await?;
        let (mut costs, mut findings) =
            measure(truth, &tempo, timer, verify_options, &series, on_progress).await?;
        progress(&format!("querying {source}: Traces Drilldown"));
        let (screen_costs, screen_findings) =
            Box::pin(measure_drilldown(truth, &tempo, timer)).await?;
        costs.extend(screen_costs);
        findings.append(screen_findings);
        Ok((costs, findings))
    }

    fn tempo(&self, server: &LocalServer) -> Result<TempoClient, LoadtestError> {
        server.tempo(request_options())
    }
}

fn request_options() -> RequestOptions {
    RequestOptions::new(Duration::from_secs(60))
}
