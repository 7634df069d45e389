//! The main costs of a server as ratios to those of a baseline: another program, on one node with
//! one shard. Many shards and nodes are held to the same baseline, because the cost per span should
//! not grow with the cluster.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clew_runtime::Deps;
use serde::Serialize;

use super::scrape::ScrapedMetrics;
use super::table::format_number;
use super::{BenchOptions, BenchRun, SENDERS, build_data_set};
use crate::check::{ExpectedSummaryIndex, Mismatches, SearchOrder, compare_search};
use crate::error::LoadtestError;
use crate::local_cluster::LocalCluster;
use crate::local_server::{LocalServer, ServerSetup};
use crate::measure::{RunStats, metric_total};
use crate::report::put_findings;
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

/// The costs of a server, compared with those of the baseline.
#[derive(Debug, Clone, Serialize)]
pub struct BaselineReport {
    /// Identifies the report in comparisons.
    pub label: String,
    pub ratios: Vec<CostRatio>,
    /// What the ratios of ingest are calculated from.
    pub runs: Vec<IngestCost>,
    #[serde(skip)]
    pub findings: Mismatches,
}

/// One cost of both programs. Lower is better.
#[derive(Debug, Clone, Serialize)]
pub struct CostRatio {
    /// Includes the unit.
    pub name: String,
    pub baseline: f64,
    pub measured: f64,
    /// The required upper limit of the ratio.
    pub must: f64,
    pub aim: f64,
}

/// What a cluster used from the first request until all spans were in blocks.
#[derive(Debug, Clone, Serialize)]
pub struct IngestCost {
    pub name: String,
    /// Acknowledged spans.
    pub spans: u64,
    /// Of all nodes together.
    pub cpu_seconds_per_million: f64,
    /// Of all nodes together, the local bucket included.
    pub written_bytes_per_span: f64,
    /// Bytes of log entries, without their replicas.
    pub log_bytes_per_span: f64,
    pub log_entries: f64,
    pub syncs: f64,
    /// The peak memory of the largest process.
    pub peak_megabytes: f64,
}

/// The costs of a program on one node with one shard.
struct SingleShardCost {
    ingest: IngestCost,
    search_millis: f64,
    search_traces: usize,
    compacted_bytes_per_span: f64,
}

impl CostRatio {
    /// `None` if the baseline's cost could not be measured, such as writes to a disk in memory.
    pub fn ratio(&self) -> Option<f64> {
        (self.baseline > 0.0).then(|| self.measured / self.baseline)
    }

    fn verdict(&self) -> &'static str {
        match self.ratio() {
            None => "not measured",
            Some(ratio) if ratio <= self.aim => "meets the aim",
            Some(ratio) if ratio <= self.must => "holds",
            Some(_) => "misses",
        }
    }
}

impl BaselineReport {
    /// Whether every response was right.
    pub fn is_clean(&self) -> bool {
        self.findings.total() == 0
    }
}

impl std::fmt::Display for BaselineReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let titles = ["CPU s/M", "disk B/span", "log B/span", "log entries", "syncs", "peak MB"];
        writeln!(f, "{:<32}{}", "", titles.map(|title| format!("{title:>13}")).concat())?;
        for run in &self.runs {
            let cells = [
                format_number(run.cpu_seconds_per_million),
                format_number(run.written_bytes_per_span),
                format_number(run.log_bytes_per_span),
                format!("{:.0}", run.log_entries),
                format!("{:.0}", run.syncs),
                format!("{:.0}", run.peak_megabytes),
            ];
            writeln!(f, "{:<32}{}", run.name, cells.map(|cell| format!("{cell:>13}")).concat())?;
        }
        let titles = ["baseline", "measured", "ratio", "must", "aim"];
        writeln!(f, "\n{:<52}{}", "", titles.map(|title| format!("{title:>10}")).concat())?;
        for cost in &self.ratios {
            let values = [
                Some(cost.baseline),
                Some(cost.measured),
                cost.ratio(),
                Some(cost.must),
                Some(cost.aim),
            ];
            let cells = values.map(|value| value.map_or_else(|| "-".to_owned(), format_number));
            let cells = cells.map(|cell| format!("{cell:>10}")).concat();
            writeln!(f, "{:<52}{cells}  {}", cost.name, cost.verdict())?;
        }
        let mut text = String::new();
        put_findings(&mut text, &self.findings);
        f.write_str(&text)
    }
}

/// Runs the workload against `baseline` with one shard, then against the server of `options` with
/// one shard, with many, and on three nodes.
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
    let bench = BenchRun { options, deps, data_set };
    let mut run = BaselineRun { bench, progress, findings: Mismatches::default() };
    let baseline = ServerSetup { program: baseline.to_owned(), ..options.setup.clone() };
    let old = run.measure_single_shard("baseline, 1 shard", &baseline).await?;
    let new = run.measure_single_shard("1 shard", &options.setup).await?;
    let shards = run.measure_cluster("96 shards", MANY_SHARDS).await?;
    let nodes = run.measure_cluster("3 nodes, 12 shards", THREE_NODES).await?;
    Ok(BaselineReport {
        label: options.label.clone(),
        ratios: calculate_ratios(&old, &new, &shards, &nodes),
        runs: vec![old.ingest, new.ingest, shards, nodes],
        findings: run.findings,
    })
}

fn calculate_ratios(
    old: &SingleShardCost,
    new: &SingleShardCost,
    shards: &IngestCost,
    nodes: &IngestCost,
) -> Vec<CostRatio> {
    let row = |name: &str, (baseline, measured), must, aim| CostRatio {
        name: name.to_owned(),
        baseline,
        measured,
        must,
        aim,
    };
    let cpu =
        |cost: &IngestCost| (old.ingest.cpu_seconds_per_million, cost.cpu_seconds_per_million);
    let bytes = (old.compacted_bytes_per_span, new.compacted_bytes_per_span);
    let memory = (old.ingest.peak_megabytes, new.ingest.peak_megabytes);
    let written = (old.ingest.written_bytes_per_span, shards.written_bytes_per_span);
    let search = format!("CPU ms of a search that returns {} traces", new.search_traces);
    vec![
        row("CPU seconds per million spans until in blocks", cpu(&new.ingest), 0.75, 0.5),
        row("bytes per span after compaction", bytes, 1.0, 0.8),
        row("peak memory, MB", memory, 0.7, 0.55),
        row(&search, (old.search_millis, new.search_millis), 0.5, 0.25),
        row("96 shards: CPU seconds per million spans", cpu(shards), 1.05, 0.7),
        row("96 shards: bytes written to disk per span", written, 1.5, 1.2),
        row("3 nodes, 12 shards: CPU seconds per million spans", cpu(nodes), 1.7, 1.3),
    ]
}

struct BaselineRun<'a, P> {
    bench: BenchRun<'a>,
    progress: P,
    findings: Mismatches,
}

impl<P: FnMut(&str)> BaselineRun<'_, P> {
    async fn measure_single_shard(
        &mut self,
        name: &str,
        setup: &ServerSetup,
    ) -> Result<SingleShardCost, LoadtestError> {
        let (mut cluster, ingest, truth) = self.ingest(name, setup, ONE_SHARD).await?;
        (self.progress)(&format!("{name}: searching"));
        let (search_millis, search_traces) = self.time_search(&cluster.first, &truth).await?;
        (self.progress)(&format!("{name}: compacting"));
        self.compact(&mut cluster.first).await?;
        let bytes = self.bench.live_bytes(&cluster.first).await?;
        self.check(name, &cluster.first, &truth).await?;
        cluster.kill().await;
        let compacted_bytes_per_span = bytes / (ingest.spans as f64).max(1.0);
        Ok(SingleShardCost { ingest, search_millis, search_traces, compacted_bytes_per_span })
    }

    async fn measure_cluster(
        &mut self,
        name: &str,
        shape: ClusterShape,
    ) -> Result<IngestCost, LoadtestError> {
        let options = self.bench.options;
        let (mut cluster, cost, _) = self.ingest(name, &options.setup, shape).await?;
        cluster.kill().await;
        Ok(cost)
    }

    /// Starts a cluster, sends the data set, flushes it and checks it.
    async fn ingest(
        &mut self,
        name: &str,
        setup: &ServerSetup,
        shape: ClusterShape,
    ) -> Result<(LocalCluster, IngestCost, GroundTruth), LoadtestError> {
        (self.progress)(&format!("{name}: starting"));
        let setup = setup.with(&[&format!("metastore.shards={}", shape.shards)]);
        let cluster = LocalCluster::start(&setup, shape.nodes, &self.bench.deps.clock).await?;
        (self.progress)(&format!("{name}: sending"));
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
        let truth = self.bench.ground_truth(outcome.ledger).await?;
        self.check(name, others.last().unwrap_or(first), &truth).await?;
        Ok((cluster, cost, truth))
    }

    async fn check(
        &mut self,
        name: &str,
        server: &LocalServer,
        truth: &GroundTruth,
    ) -> Result<(), LoadtestError> {
        (self.progress)(&format!("{name}: checking"));
        let tempo = self.bench.tempo(server)?;
        let options =
            VerifyOptions { traces: self.bench.options.by_id, order: SearchOrder::Newest };
        self.findings.append(verify(truth, &tempo, options, |_| {}).await?.findings);
        verify_rollups(truth, &tempo, &mut self.findings).await
    }

    /// The median CPU time of the large search in milliseconds, and the number of its results.
    async fn time_search(
        &mut self,
        server: &LocalServer,
        truth: &GroundTruth,
    ) -> Result<(f64, usize), LoadtestError> {
        let mut classes = truth.classes.iter().zip(&truth.results.hits);
        let (query, hits) = classes
            .find(|(class, _)| class.name == SEARCH_CLASS)
            .and_then(|(class, hits)| class.queries.first().zip(hits.first()))
            .ok_or_else(|| LoadtestError::Usage(format!("no query class {SEARCH_CLASS}")))?;
        let (tempo, text) = (self.bench.tempo(server)?, query.criterion.to_traceql());
        let index = ExpectedSummaryIndex::new(&truth.results.traces);
        self.bench.wait_until_idle(server).await?;
        let mut times = Vec::new();
        for _ in 0..self.bench.options.repeats.queries.max(1) {
            let before = server.process().thread_times()?;
            let response = tempo.search(query.tenant, &text, SEARCH_LIMIT, truth.range).await?;
            times.push(server.process().thread_times()?.since(&before));
            let (status, body) = (response.status, &response.body);
            let differences =
                compare_search(hits, &index, SEARCH_LIMIT, SearchOrder::Newest, status, body);
            self.findings.record(SEARCH_CLASS, &response.uri, differences);
        }
        times.sort();
        Ok((times[times.len() / 2].as_secs_f64() * 1e3, hits.len().min(SEARCH_LIMIT)))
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

#[cfg(test)]
mod tests {
    use super::*;

    fn ingest(cpu_seconds_per_million: f64, written_bytes_per_span: f64) -> IngestCost {
        IngestCost {
            name: String::new(),
            spans: 1,
            cpu_seconds_per_million,
            written_bytes_per_span,
            log_bytes_per_span: 0.0,
            log_entries: 0.0,
            syncs: 0.0,
            peak_megabytes: 100.0,
        }
    }

    fn single_shard(ingest: IngestCost) -> SingleShardCost {
        SingleShardCost {
            ingest,
            search_millis: 8.0,
            search_traces: 7,
            compacted_bytes_per_span: 50.0,
        }
    }

    #[test]
    fn every_cluster_is_compared_with_the_single_shard_of_the_baseline() {
        let (old, new) = (single_shard(ingest(10.0, 0.0)), single_shard(ingest(5.0, 0.0)));
        let ratios = calculate_ratios(&old, &new, &ingest(10.0, 9.0), &ingest(18.0, 9.0));
        let findings = Mismatches::default();
        let report = BaselineReport { label: String::new(), ratios, runs: Vec::new(), findings };
        let table = report.to_string();
        for (name, end) in [
            ("CPU seconds", "0.50 0.75 0.50 meets the aim"),
            ("96 shards: CPU", "1.00 1.05 0.70 holds"),
            ("96 shards: bytes", "- 1.50 1.20 not measured"),
            ("3 nodes", "1.80 1.70 1.30 misses"),
        ] {
            let line = table.lines().find(|line| line.starts_with(name)).unwrap();
            assert!(Vec::from_iter(line.split_whitespace()).join(" ").ends_with(end), "{table}");
        }
    }
}
