//! The main costs of a server as ratios to those of a baseline: another program, on one node with
//! one shard. Many shards and nodes are held to the same baseline, because the cost per span should
//! not grow with the cluster.
//!
//! The speed of a virtual machine can change by half within a minute. So each cluster takes its load
//! at the same time as a baseline of its own, and searches alternate between the two programs.

mod report;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clew_runtime::Deps;

use self::report::{BaselineCosts, BaselinePair};
pub use self::report::{BaselineReport, CostRatio, IngestCost};
use super::scrape::ScrapedMetrics;
use super::{BenchOptions, BenchRun, SENDERS, build_data_set};
use crate::check::{ExpectedSummaryIndex, Mismatches, SearchOrder, compare_search};
use crate::error::LoadtestError;
use crate::ledger::Ledger;
use crate::local_cluster::LocalCluster;
use crate::local_server::{LocalServer, ServerSetup};
use crate::measure::{RunStats, metric_total};
use crate::send::SendRate;
use crate::verify::{GroundTruth, VerifyOptions, verify, verify_rollups};

/// The query class of the large search, and its limit.
const SEARCH_CLASS: &str = "method POST, all";
const SEARCH_LIMIT: usize = 20_000;

/// How long merging all flushes may take, and how often its progress is checked.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(900);
const COMPACTION_POLL: Duration = Duration::from_millis(500);

/// The size of a cluster, and the number of requests in flight to it.
#[derive(Debug, Clone, Copy)]
struct ClusterShape {
    nodes: usize,
    shards: usize,
    senders: usize,
}

const ONE_SHARD: ClusterShape = ClusterShape { nodes: 1, shards: 1, senders: SENDERS };
const MANY_SHARDS: ClusterShape = ClusterShape { nodes: 1, shards: 96, senders: 64 };
const THREE_NODES: ClusterShape = ClusterShape { nodes: 3, shards: 12, senders: 64 };

/// Benchmarks the server with one shard, with 96 shards, and on three nodes. In each case, `baseline`
/// runs the same workload at the same time, with one shard.
///
/// # Errors
/// [`LoadtestError::Server`] if a server does not start, replicate, flush or compact, or any error
/// from sending or querying. Wrong responses go into the report.
pub async fn run_baseline(
    options: &BenchOptions,
    baseline: &Path,
    deps: &Deps,
    progress: impl FnMut(&str),
) -> Result<BaselineReport, LoadtestError> {
    let data_set = build_data_set(options);
    data_set.validate()?;
    let mut run = BaselineRun {
        bench: BenchRun { options, deps, data_set },
        baseline: ServerSetup { program: baseline.to_owned(), ..options.setup.clone() },
        progress,
        findings: Mismatches::default(),
    };
    let mut loaded = run.load_beside_baseline("1 shard", ONE_SHARD).await?;
    let (search_millis, search_traces) = run.time_searches(&loaded).await?;
    let compacted_bytes_per_span = BaselinePair {
        baseline: run.measure_compacted(&mut loaded.baseline).await?,
        measured: run.measure_compacted(&mut loaded.measured).await?,
    };
    let costs = BaselineCosts {
        search_millis,
        search_traces,
        compacted_bytes_per_span,
        one_shard: loaded.stop().await,
        many_shards: run.load_beside_baseline("96 shards", MANY_SHARDS).await?.stop().await,
        three_nodes: run
            .load_beside_baseline("3 nodes, 12 shards", THREE_NODES)
            .await?
            .stop()
            .await,
    };
    Ok(BaselineReport::new(options.label.clone(), costs, run.findings))
}

/// A running cluster that has ingested and flushed the data set.
struct LoadedCluster {
    cluster: LocalCluster,
    cost: IngestCost,
    truth: GroundTruth,
}

impl BaselinePair<LoadedCluster> {
    async fn stop(mut self) -> BaselinePair<IngestCost> {
        self.baseline.cluster.kill().await;
        self.measured.cluster.kill().await;
        BaselinePair { baseline: self.baseline.cost, measured: self.measured.cost }
    }
}

struct BaselineRun<'a, P> {
    bench: BenchRun<'a>,
    baseline: ServerSetup,
    progress: P,
    findings: Mismatches,
}

impl<P: FnMut(&str)> BaselineRun<'_, P> {
    /// Starts a cluster and a baseline, sends the data set to both at once, and checks them.
    async fn load_beside_baseline(
        &mut self,
        name: &str,
        shape: ClusterShape,
    ) -> Result<BaselinePair<LoadedCluster>, LoadtestError> {
        (self.progress)(&format!("{name}: starting"));
        let baseline = self.start(&self.baseline, ONE_SHARD).await?;
        let measured = self.start(&self.bench.options.setup, shape).await?;
        (self.progress)(&format!("{name}: sending"));
        let (to_baseline, to_measured) = futures::try_join!(
            Box::pin(self.ingest("baseline, 1 shard", &baseline, ONE_SHARD)),
            Box::pin(self.ingest(name, &measured, shape)),
        )?;
        Ok(BaselinePair {
            baseline: self.check_ingested(baseline, to_baseline).await?,
            measured: self.check_ingested(measured, to_measured).await?,
        })
    }

    async fn start(
        &self,
        setup: &ServerSetup,
        shape: ClusterShape,
    ) -> Result<LocalCluster, LoadtestError> {
        let setup = setup.with(&[&format!("metastore.shards={}", shape.shards)]);
        LocalCluster::start(&setup, shape.nodes, &self.bench.deps.clock).await
    }

    /// Sends the data set and flushes it.
    async fn ingest(
        &self,
        name: &str,
        cluster: &LocalCluster,
        shape: ClusterShape,
    ) -> Result<(IngestCost, Ledger), LoadtestError> {
        let (cpu, written) = (cluster.cpu()?, cluster.written_bytes()?);
        let stats = Arc::new(RunStats::default());
        let (first, others) = (&cluster.first, &cluster.others);
        let sent =
            self.bench.send_to_all(first, others, shape.senders, SendRate::Unlimited, 0.0, &stats);
        let outcome = sent.await?;
        if !outcome.ledger.unknown.is_empty() {
            return Err(LoadtestError::Server("some requests were refused".to_owned()));
        }
        first.flush().await?;
        let cpu = cluster.cpu()?.saturating_sub(cpu);
        let written = cluster.written_bytes()?.saturating_sub(written);
        let peak_megabytes = cluster.peak_rss_bytes()? as f64 / 1e6;
        let mut pages = Vec::new();
        for server in cluster.servers() {
            pages.push(server.metrics().await?);
        }
        let total = |metric| pages.iter().map(|page| metric_total(page, metric)).sum::<f64>();
        let spans = stats.totals().spans_acked;
        let per_span = |value: f64| value / (spans as f64).max(1.0);
        let cost = IngestCost {
            name: name.to_owned(),
            spans,
            cpu_seconds_per_million: per_span(cpu.as_secs_f64()) * 1e6,
            written_bytes_per_span: per_span(written as f64),
            log_bytes_per_span: per_span(total("clew_ingester_log_bytes_total")),
            log_entries: total("clew_ingester_append_duration_seconds_count"),
            syncs: total("clew_raft_log_sync_seconds_count"),
            peak_megabytes,
        };
        Ok((cost, outcome.ledger))
    }

    async fn check_ingested(
        &mut self,
        cluster: LocalCluster,
        (cost, ledger): (IngestCost, Ledger),
    ) -> Result<LoadedCluster, LoadtestError> {
        let loaded = LoadedCluster { cluster, cost, truth: self.bench.ground_truth(ledger).await? };
        self.check(&loaded).await?;
        Ok(loaded)
    }

    async fn check(&mut self, loaded: &LoadedCluster) -> Result<(), LoadtestError> {
        let LoadedCluster { cluster, cost, truth } = loaded;
        (self.progress)(&format!("{}: checking", cost.name));
        let tempo = self.bench.tempo(cluster.others.last().unwrap_or(&cluster.first))?;
        let options =
            VerifyOptions { traces: self.bench.options.by_id, order: SearchOrder::Newest };
        self.findings.append(verify(truth, &tempo, options, |_| {}).await?.findings);
        verify_rollups(truth, &tempo, &mut self.findings).await
    }

    /// The median CPU times of the large search in milliseconds, and the number of its results.
    async fn time_searches(
        &mut self,
        loaded: &BaselinePair<LoadedCluster>,
    ) -> Result<(BaselinePair<f64>, usize), LoadtestError> {
        (self.progress)("searching");
        self.bench.wait_until_idle(&loaded.baseline.cluster.first).await?;
        self.bench.wait_until_idle(&loaded.measured.cluster.first).await?;
        let (mut baseline, mut measured, mut results) = (Vec::new(), Vec::new(), 0);
        for _ in 0..self.bench.options.repeats.queries.max(1) {
            baseline.push(self.time_search(&loaded.baseline).await?.0);
            let time;
            (time, results) = self.time_search(&loaded.measured).await?;
            measured.push(time);
        }
        let median = |mut times: Vec<Duration>| {
            times.sort();
            times[times.len() / 2].as_secs_f64() * 1e3
        };
        Ok((BaselinePair { baseline: median(baseline), measured: median(measured) }, results))
    }

    /// Runs and checks the large search. Returns its CPU time and the number of its results.
    async fn time_search(
        &mut self,
        LoadedCluster { cluster, truth, .. }: &LoadedCluster,
    ) -> Result<(Duration, usize), LoadtestError> {
        let mut classes = truth.classes.iter().zip(&truth.results.hits);
        let (query, hits) = classes
            .find(|(class, _)| class.name == SEARCH_CLASS)
            .and_then(|(class, hits)| class.queries.first().zip(hits.first()))
            .ok_or_else(|| LoadtestError::Usage(format!("no query class {SEARCH_CLASS}")))?;
        let server = &cluster.first;
        let (tempo, text) = (self.bench.tempo(server)?, query.criterion.to_traceql());
        let before = server.process().thread_times()?;
        let response = tempo.search(query.tenant, &text, SEARCH_LIMIT, truth.range).await?;
        let time = server.process().thread_times()?.since(&before);
        let index = ExpectedSummaryIndex::new(&truth.results.traces);
        let (status, body) = (response.status, &response.body);
        let differences =
            compare_search(hits, &index, SEARCH_LIMIT, SearchOrder::Newest, status, body);
        self.findings.record(SEARCH_CLASS, &response.uri, differences);
        Ok((time, hits.len().min(SEARCH_LIMIT)))
    }

    /// Compacts a single-node cluster and verifies its data. Returns the stored bytes per span.
    async fn measure_compacted(
        &mut self,
        loaded: &mut LoadedCluster,
    ) -> Result<f64, LoadtestError> {
        (self.progress)(&format!("{}: compacting", loaded.cost.name));
        self.compact(&mut loaded.cluster.first).await?;
        let bytes = self.bench.live_bytes(&loaded.cluster.first).await?;
        self.check(loaded).await?;
        Ok(bytes / (loaded.cost.spans as f64).max(1.0))
    }

    /// Compacts all flushed blocks in one job. Does nothing if there are fewer than two.
    async fn compact(&self, server: &mut LocalServer) -> Result<(), LoadtestError> {
        let flushes = ScrapedMetrics::read(server).await?.objects;
        if flushes < 2.0 {
            return Ok(());
        }
        let fan_in = format!("compactor.fan_in={:.0}", flushes.min(24.0));
        let settings = [&fan_in, "compactor.poll_interval=200ms", "compactor.cpu_share=1"];
        server.restart_with(&settings).await?;
        let clock = &self.bench.deps.clock;
        let until = clock.monotonic() + COMPACTION_TIMEOUT;
        while clock.monotonic() < until {
            let metrics = server.metrics().await?;
            if metric_total(&metrics, "clew_compactor_output_objects_total") > 0.0
                && metric_total(&metrics, "clew_compactor_jobs_running") == 0.0
            {
                return self.bench.wait_until_idle(server).await;
            }
            clock.sleep(COMPACTION_POLL).await;
        }
        Err(LoadtestError::Server("the flushes were not merged in time".to_owned()))
    }
}
