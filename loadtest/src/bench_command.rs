//! The subcommands `bench` and `compare`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use clew_runtime::Deps;

use crate::cli::duration;
use crate::commands::{ProgressLine, print};
use clew_loadtest::LoadtestError;
use clew_loadtest::bench::{self, BenchOptions, BenchReport, REFERENCE_TRACES};
use clew_loadtest::local_server::ServerSetup;
use clew_loadtest::queries::RepeatCounts;

/// The server that a command starts for itself.
#[derive(Debug, Args)]
pub(crate) struct LocalServerArgs {
    /// The program of the server (default: `clew` next to this program)
    #[arg(long)]
    server: Option<PathBuf>,
    /// The core for the server, set with `taskset` (default: all)
    #[arg(long)]
    core: Option<usize>,
    /// A setting of the server, as key=value; repeat for several
    #[arg(long = "set")]
    settings: Vec<String>,
}

impl LocalServerArgs {
    pub(crate) fn setup(&self) -> Result<ServerSetup, LoadtestError> {
        let program = match &self.server {
            Some(program) => program.clone(),
            None => std::env::current_exe()
                .map_err(|error| LoadtestError::Usage(error.to_string()))?
                .with_file_name("clew"),
        };
        Ok(ServerSetup { program, core: self.core, settings: self.settings.clone() })
    }
}

#[derive(Debug, Args)]
pub(crate) struct BenchArgs {
    #[command(flatten)]
    server: LocalServerArgs,
    /// Number of traces to send; the goals are for the default
    #[arg(long, default_value_t = REFERENCE_TRACES)]
    traces: u64,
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

/// True if every answer was right.
pub(crate) async fn bench(args: &BenchArgs, deps: &Deps) -> Result<bool, LoadtestError> {
    let options = BenchOptions {
        setup: args.server.setup()?,
        traces: args.traces,
        repeats: RepeatCounts { queries: args.repeat, time: args.class_time },
        by_id: args.sample,
        label: args.label.clone(),
    };
    let progress = ProgressLine::new(args.quiet);
    let (told, json) = (|what: &str| progress.show(what), args.json.as_deref());
    let (text, is_clean, written) = if let Some(nodes) = args.nodes {
        let report = bench::run_nodes(&options, nodes.into(), deps, told).await?;
        (report.to_string(), report.is_clean(), write_json(json, &report))
    } else if let Some(share) = args.cache_share {
        let report = bench::run_cache(&options, share, deps, told).await?;
        (report.to_string(), report.is_clean(), write_json(json, &report))
    } else if args.sampling {
        let report = bench::run_sampling(&options, deps, told).await?;
        (report.to_string(), report.is_clean(), write_json(json, &report))
    } else if args.diagnose {
        let report = bench::run_diagnose(&options, deps, told).await?;
        (report.to_string(), report.is_clean(), write_json(json, &report))
    } else {
        let report = bench::run(&options, deps, told).await?;
        (bench::to_table(&report), report.is_clean(), write_json(json, &report))
    };
    progress.end();
    print(&text)?;
    written.map(|()| is_clean)
}

fn write_json(path: Option<&Path>, report: &impl serde::Serialize) -> Result<(), LoadtestError> {
    let Some(path) = path else { return Ok(()) };
    let text = serde_json::to_vec_pretty(report).map_err(|error| broken(path, &error))?;
    std::fs::write(path, text).map_err(|error| broken(path, &error))
}

pub(crate) fn compare(args: &CompareArgs) -> Result<bool, LoadtestError> {
    print(&bench::compare(&load(&args.before)?, &load(&args.after)?)?)?;
    Ok(true)
}

fn load(path: &Path) -> Result<BenchReport, LoadtestError> {
    let text = std::fs::read(path).map_err(|error| broken(path, &error))?;
    serde_json::from_slice(&text).map_err(|error| broken(path, &error))
}

fn broken(path: &Path, error: &dyn std::fmt::Display) -> LoadtestError {
    LoadtestError::File { path: path.display().to_string(), reason: error.to_string() }
}
