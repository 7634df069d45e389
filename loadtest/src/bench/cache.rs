//! The cost of queries when the indexes do not fit into the cache: the workload of the benchmark in
//! blocks, first with everything cached, and then with a cache for a part of the indexes. The cost
//! should grow with what a query needs, not with what does not fit.

use std::sync::Arc;

use clew_runtime::Deps;
use serde::Serialize;

use super::scrape::ScrapedMetrics;
use super::{BenchOptions, BenchRun, build_data_set};
use crate::check::Mismatches;
use crate::error::LoadtestError;
use crate::measure::RunStats;
use crate::queries::QueryClassCost;
use crate::report::put_findings;
use crate::send::SendRate;

/// The highest acceptable CPU time, relative to that with everything cached.
const RATIO_MAX: f64 = 2.0;

/// A cache that holds everything.
const LARGE_CACHE: &str = "querier.cache_bytes=64GiB";

/// The cost of the same queries with everything cached and with a small cache.
#[derive(Debug, Clone, Serialize)]
pub struct CacheReport {
    /// Identifies the report in comparisons.
    pub label: String,
    pub spans: u64,
    /// Stored bytes that queries read in addition to pages.
    pub index_bytes: u64,
    /// The size of the small cache.
    pub cache_bytes: u64,
    /// One entry per query class.
    pub queries: Vec<CacheCost>,
    #[serde(skip)]
    pub findings: Mismatches,
}

/// The cost of one query class with both cache sizes.
#[derive(Debug, Clone, Serialize)]
pub struct CacheCost {
    pub class: String,
    /// With everything cached.
    pub cached: QueryClassCost,
    /// With the small cache.
    pub small: QueryClassCost,
}

impl CacheCost {
    /// CPU time with the small cache, relative to that with everything cached.
    pub fn ratio(&self) -> f64 {
        let [cached, small] = [&self.cached, &self.small].map(|cost| cost.cpu_ms.unwrap_or(0.0));
        small / cached.max(0.01)
    }
}

impl CacheReport {
    /// Whether every response was right.
    pub fn is_clean(&self) -> bool {
        self.findings.total() == 0
    }
}

impl std::fmt::Display for CacheReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let megabytes = |bytes: u64| bytes / 1_000_000;
        writeln!(
            f,
            "{} spans, {} MB of indexes, all cached and with a cache of {} MB; per query:",
            self.spans,
            megabytes(self.index_bytes),
            megabytes(self.cache_bytes),
        )?;
        let head = ["CPU ms", "CPU ms", "ratio", "MB read", "MB read"];
        write!(f, "{:<46}", "")?;
        head.iter().try_for_each(|name| write!(f, "{name:>10}"))?;
        writeln!(f)?;
        for query in &self.queries {
            let [cached, small] = [&query.cached, &query.small];
            let cpu = |cost: &QueryClassCost| cost.cpu_ms.unwrap_or(0.0);
            let read = |cost: &QueryClassCost| cost.read_bytes.unwrap_or(0.0) / 1e6;
            let verdict = if query.ratio() <= RATIO_MAX { "" } else { "  misses" };
            writeln!(
                f,
                "{:<46}{:>10.2}{:>10.2}{:>10.2}{:>10.2}{:>10.2}{verdict}",
                query.class,
                cpu(cached),
                cpu(small),
                query.ratio(),
                read(cached),
                read(small),
            )?;
        }
        writeln!(f, "the ratio must not exceed {RATIO_MAX}")?;
        let mut text = String::new();
        put_findings(&mut text, &self.findings);
        f.write_str(&text)
    }
}

/// Sends the workload, then queries it with everything cached, and with a cache of 1/`share` of the
/// index bytes.
///
/// # Errors
/// [`LoadtestError::Server`] if a server does not start or flush, or any error from sending or
/// querying. Wrong responses go into the report.
pub async fn run_cache(
    options: &BenchOptions,
    share: u64,
    deps: &Deps,
    mut progress: impl FnMut(&str),
) -> Result<CacheReport, LoadtestError> {
    let data_set = build_data_set(options);
    data_set.validate()?;
    let bench = BenchRun { options, deps, data_set };
    progress("starting a server");
    let mut server = bench.start(&[LARGE_CACHE]).await?;
    progress("sending");
    let stats = Arc::new(RunStats::default());
    let outcome = bench.send(&server, SendRate::Unlimited, 0.0, &stats).await?;
    progress("flushing");
    server.flush().await?;
    let sections = ScrapedMetrics::read(&server).await?.sections;
    let indexes = sections.iter().filter(|(section, _)| *section != "pages");
    let index_bytes = indexes.map(|(_, bytes)| *bytes).sum::<f64>();
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a sum of lengths")]
    let index_bytes = index_bytes as u64;
    let cache_bytes = index_bytes / share.max(1);
    progress("computing the expected responses");
    let truth = bench.ground_truth(outcome.ledger).await?;
    bench.wait_until_idle(&server).await?;
    // Once to fill the cache, once to measure.
    bench.run_queries(&server, &truth, "blocks, to fill the cache", &mut progress).await?;
    let (cached, mut findings) =
        bench.run_queries(&server, &truth, "blocks, all cached", &mut progress).await?;
    progress("restarting it with a smaller cache");
    server.restart_with(&[&format!("querier.cache_bytes={cache_bytes}")]).await?;
    bench.run_queries(&server, &truth, "blocks, to fill the cache", &mut progress).await?;
    let (small, more) =
        bench.run_queries(&server, &truth, "blocks, with a smaller cache", &mut progress).await?;
    findings.append(more);
    server.kill().await;
    let queries = cached.into_iter().zip(small).map(|(cached, small)| CacheCost {
        class: cached.class.clone(),
        cached,
        small,
    });
    Ok(CacheReport {
        label: options.label.clone(),
        spans: stats.totals().spans_acked,
        index_bytes,
        cache_bytes,
        queries: queries.collect(),
        findings,
    })
}
