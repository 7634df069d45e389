//! The cost of replication: the CPU time of one node for the workload of the benchmark, compared
//! with that of a whole cluster. Every replica writes the log, but everything else is done once, so
//! three nodes should cost far less than three times as much as one.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_runtime::Deps;
use serde::Serialize;

use super::scrape::ScrapedMetrics;
use super::{BenchOptions, BenchRun, build_data_set};
use crate::check::{Mismatches, SearchOrder};
use crate::error::LoadtestError;
use crate::local_cluster::LocalCluster;
use crate::measure::RunStats;
use crate::report::put_findings;
use crate::send::SendRate;
use crate::verify::{VerifyOptions, verify};

/// The highest acceptable CPU time of the cluster, relative to that of one node.
const RATIO_MAX: f64 = 1.9;

/// The cost of the same spans on one node and on several.
#[derive(Debug, Clone, Serialize)]
pub struct NodesReport {
    /// Identifies the report in comparisons.
    pub label: String,
    pub one: NodesCost,
    pub many: NodesCost,
    #[serde(skip)]
    pub findings: Mismatches,
}

/// The resources that a cluster of some size used for the workload.
#[derive(Debug, Clone, Serialize)]
pub struct NodesCost {
    pub nodes: usize,
    /// Acknowledged spans.
    pub spans: u64,
    /// CPU seconds of all processes per million spans, until all spans were in blocks.
    pub cpu_seconds_per_million: f64,
    /// The same by phase, as far as the servers report it.
    pub phases: BTreeMap<String, f64>,
    /// The peak memory of the largest process.
    pub peak_rss_bytes: u64,
}

impl NodesReport {
    /// CPU time of the cluster, relative to that of one node.
    pub fn ratio(&self) -> f64 {
        self.many.cpu_seconds_per_million / self.one.cpu_seconds_per_million.max(1e-9)
    }

    /// Whether every response was right.
    pub fn is_clean(&self) -> bool {
        self.findings.total() == 0
    }
}

impl std::fmt::Display for NodesReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for cost in [&self.one, &self.many] {
            writeln!(
                f,
                "{} node{}: {:.2} CPU seconds per million spans ({} spans), at most {} MB each",
                cost.nodes,
                if cost.nodes == 1 { "" } else { "s" },
                cost.cpu_seconds_per_million,
                cost.spans,
                cost.peak_rss_bytes / 1_000_000,
            )?;
            for (phase, seconds) in &cost.phases {
                writeln!(f, "  {phase:<10}{seconds:>8.2}")?;
            }
        }
        let verdict = if self.ratio() <= RATIO_MAX { "holds" } else { "misses" };
        writeln!(f, "ratio {:.2}, required {RATIO_MAX}: {verdict}", self.ratio())?;
        let mut text = String::new();
        put_findings(&mut text, &self.findings);
        f.write_str(&text)
    }
}

/// Runs the workload against one node, then against `nodes`.
///
/// # Errors
/// [`LoadtestError::Server`] if a server does not start, replicate or flush, or any error from
/// sending or querying. Wrong responses go into the report.
pub async fn run_nodes(
    options: &BenchOptions,
    nodes: usize,
    deps: &Deps,
    mut progress: impl FnMut(&str),
) -> Result<NodesReport, LoadtestError> {
    let data_set = build_data_set(options);
    data_set.validate()?;
    let bench = BenchRun { options, deps, data_set };
    let (one, mut findings) = cost(&bench, 1, &mut progress).await?;
    let (many, more) = cost(&bench, nodes, &mut progress).await?;
    findings.append(more);
    Ok(NodesReport { label: options.label.clone(), one, many, findings })
}

async fn cost(
    bench: &BenchRun<'_>,
    nodes: usize,
    progress: &mut impl FnMut(&str),
) -> Result<(NodesCost, Mismatches), LoadtestError> {
    progress(&format!("starting {nodes}"));
    let mut cluster = LocalCluster::start(&bench.options.setup, nodes, &bench.deps.clock).await?;
    progress("sending");
    let before = cluster.cpu()?;
    let stats = Arc::new(RunStats::default());
    let outcome = bench.send(&cluster.first, SendRate::Unlimited, 0.0, &stats).await?;
    progress("flushing");
    cluster.first.flush().await?;
    let used = cluster.cpu()?.saturating_sub(before);
    let spans = stats.totals().spans_acked;
    let per_million = |seconds: f64| seconds * 1e6 / (spans as f64).max(1.0);
    let mut phases = BTreeMap::new();
    for server in cluster.servers() {
        let scraped = ScrapedMetrics::read(server).await?;
        let database = ("database".to_owned(), scraped.database_seconds);
        for (phase, seconds) in scraped.phases.into_iter().chain([database]) {
            *phases.entry(phase).or_default() += per_million(seconds);
        }
    }
    progress("checking");
    let truth = bench.ground_truth(outcome.ledger).await?;
    let verify_options = VerifyOptions { traces: bench.options.by_id, order: SearchOrder::Newest };
    let asked = cluster.others.last().unwrap_or(&cluster.first);
    let verified = verify(&truth, &bench.tempo(asked)?, verify_options, |_| {}).await?;
    let peak_rss_bytes = cluster.peak_rss_bytes()?;
    cluster.kill().await;
    let cpu_seconds_per_million = per_million(used.as_secs_f64());
    let other = cpu_seconds_per_million - phases.values().sum::<f64>();
    phases.insert("other".to_owned(), other.max(0.0));
    let cost = NodesCost { nodes, spans, cpu_seconds_per_million, phases, peak_rss_bytes };
    Ok((cost, verified.findings))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cost(nodes: usize, cpu_seconds_per_million: f64) -> NodesCost {
        let phases = BTreeMap::from([("log".to_owned(), 0.25)]);
        NodesCost { nodes, spans: 1, cpu_seconds_per_million, phases, peak_rss_bytes: 7_000_000 }
    }

    #[test]
    fn the_ratio_is_shown_with_its_goal() {
        let mut report = NodesReport {
            label: String::new(),
            one: cost(1, 10.0),
            many: cost(3, 15.0),
            findings: Mismatches::default(),
        };
        assert!(report.to_string().contains("ratio 1.50, required 1.9: holds"), "{report}");
        assert!(report.to_string().contains("  log           0.25"), "{report}");
        report.many = cost(3, 20.0);
        assert!(report.to_string().contains("ratio 2.00, required 1.9: misses"), "{report}");
        assert!(report.is_clean());
    }
}
