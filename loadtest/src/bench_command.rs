//! The subcommands `bench` and `compare`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use clew_runtime::Deps;

use crate::args::{LocalServerArgs, duration};
use crate::output::{ProgressLine, file_error, print, write_json};
use clew_loadtest::LoadtestError;
use clew_loadtest::bench::{self, BenchOptions, BenchReport, REFERENCE_TRACES};
use clew_loadtest::queries::RepeatCounts;

#[derive(Debug, Args)]
pub(crate) struct BenchArgs {
    #[command(flatten)]
    server: LocalServerArgs,
    /// Number of traces to send; the goals are for the default
    #[arg(long, default_value_t = REFERENCE_TRACES)]
    traces: u64,
    /// Give some spans long SQL statements, and others LLM prompts of a few kilobytes
    #[arg(long)]
    long_texts: bool,
    /// Only measure the cost of ingest with this number of nodes, compared with one
    #[arg(long, value_parser = clap::value_parser!(u8).range(2..=9))]
    nodes: Option<u8>,
    /// Only measure the cost of queries with a smaller cache, compared with everything cached: 10
    /// means a tenth of the indexes. The full size is `--traces 500000`, 10 million spans
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..), conflicts_with = "nodes")]
    cache_share: Option<u64>,
    /// Only measure what sampling rules keep, and what compaction costs with them and without;
    /// takes five minutes longer than sending twice
    #[arg(long, conflicts_with_all = ["nodes", "cache_share"])]
    sampling: bool,
    /// Only measure the cost of diagnosing a fault that lasts for all these traces
    #[arg(long, conflicts_with_all = ["nodes", "cache_share", "sampling"])]
    diagnose: bool,
    /// Only compare text searches and aggregations with ClickHouse, on the same data
    #[arg(long, conflicts_with_all = ["nodes", "cache_share", "sampling", "diagnose"])]
    clickhouse: bool,
    /// Only measure the main costs, also with many shards and nodes, as ratios to those of this
    /// other program with one shard
    #[arg(long, conflicts_with_all = ["nodes", "cache_share", "sampling", "diagnose", "clickhouse"])]
    baseline: Option<PathBuf>,
    /// A Python interpreter that has the package `chdb`, for --clickhouse
    #[arg(long, default_value = "python3")]
    python: PathBuf,
    /// Minimum number of queries of each class
    #[arg(long, default_value_t = 5)]
    repeat: u64,
    /// Minimum time for the queries of each class
    #[arg(long, default_value = "2s", value_parser = duration)]
    class_time: Duration,
    /// Number of traces to read by ID
    #[arg(long, default_value_t = 500)]
    sample: usize,
    /// Write the result as JSON to this file
    #[arg(long)]
    json: Option<PathBuf>,
    /// Name of the result in comparisons, such as a commit
    #[arg(long, default_value = "clew")]
    label: String,
    /// Show no progress
    #[arg(long)]
    quiet: bool,
}

#[derive(Debug, Args)]
pub(crate) struct CompareArgs {
    /// The result to compare with, as written by `bench --json`
    before: PathBuf,
    /// The other result
    after: PathBuf,
}

/// Returns true if every response was right.
pub(crate) async fn bench(args: &BenchArgs, deps: &Deps) -> Result<bool, LoadtestError> {
    let options = BenchOptions {
        setup: args.server.setup()?,
        traces: args.traces,
        long_texts: args.long_texts,
        repeats: RepeatCounts { queries: args.repeat, time: args.class_time },
        by_id: args.sample,
        label: args.label.clone(),
    };
    let progress = ProgressLine::new(args.quiet);
    let (on_progress, json) = (|what: &str| progress.show(what), args.json.as_deref());
    let (text, is_clean, written) = if let Some(nodes) = args.nodes {
        let report = bench::run_nodes(&options, nodes.into(), deps, on_progress).await?;
        (report.to_string(), report.is_clean(), write_json(json, &report))
    } else if let Some(share) = args.cache_share {
        let report = bench::run_cache(&options, share, deps, on_progress).await?;
        (report.to_string(), report.is_clean(), write_json(json, &report))
    } else if let Some(baseline) = &args.baseline {
        let report = Box::pin(bench::run_baseline(&options, baseline, deps, on_progress)).await?;
        (report.to_string(), report.is_clean(), write_json(json, &report))
    } else if args.sampling {
        let report = bench::run_sampling(&options, deps, on_progress).await?;
        (report.to_string(), report.is_clean(), write_json(json, &report))
    } else if args.diagnose {
        let report = bench::run_diagnose(&options, deps, on_progress).await?;
        (report.to_string(), report.is_clean(), write_json(json, &report))
    } else if args.clickhouse {
        let report = bench::run_clickhouse(&options, &args.python, deps, on_progress).await?;
        (report.to_string(), report.is_clean(), write_json(json, &report))
    } else {
        let report = bench::run(&options, deps, on_progress).await?;
        (bench::to_table(&report), report.is_clean(), write_json(json, &report))
    };
    progress.end();
    print(&text)?;
    written.map(|()| is_clean)
}

pub(crate) fn compare(args: &CompareArgs) -> Result<bool, LoadtestError> {
    print(&bench::compare(&load(&args.before)?, &load(&args.after)?)?)?;
    Ok(true)
}

fn load(path: &Path) -> Result<BenchReport, LoadtestError> {
    let text = std::fs::read(path).map_err(|error| file_error(path, &error))?;
    serde_json::from_slice(&text).map_err(|error| file_error(path, &error))
}
