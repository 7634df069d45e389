//! The subcommands `bench` and `compare`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clew_runtime::Deps;

use crate::args::{LocalServerArgs, duration};
use crate::output::{ProgressLine, print, write_json};
use clew_loadtest::LoadtestError;
use clew_loadtest::bench::{self, BenchOptions, REFERENCE_TRACES};
use clew_loadtest::files::read_json;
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
    /// Only compare text searches and aggregations with ClickHouse, on the same data
    #[arg(long)]
    clickhouse: bool,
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
    let (text, is_clean, written) = if args.clickhouse {
        let report = bench::run_clickhouse(&options, &args.python, deps, on_progress).await?;
        (report.to_string(), report.is_clean(), write_json(json, &report))
    } else {
        let report = bench::run(&options, deps, on_progress).await?;
        (report.to_string(), report.is_clean(), write_json(json, &report))
    };
    progress.end();
    print(&text)?;
    written.map(|()| is_clean)
}

pub(crate) fn compare(args: &CompareArgs) -> Result<bool, LoadtestError> {
    print(&bench::compare(&read_json(&args.before)?, &read_json(&args.after)?)?)?;
    Ok(true)
}
