//! The subcommands `soak` and `overload`.

use std::time::Duration;

use clap::Args;
use clew_runtime::Deps;

use crate::bench_command::LocalServerArgs;
use crate::cli::{CheckArgs, ReportArgs, duration, positive};
use crate::commands::{ProgressLine, finish};
use clew_loadtest::soak::{self, SoakProgress as Told};
use clew_loadtest::{LoadtestError, overload};

#[derive(Debug, Args)]
pub(crate) struct SoakArgs {
    #[command(flatten)]
    server: LocalServerArgs,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    report: ReportArgs,
    /// Number of nodes; in a cluster, all but the first are killed one after the other
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=9))]
    nodes: u8,
    /// How long to send; a single server is killed after half of this time
    #[arg(long, default_value = "10m", value_parser = duration)]
    duration: Duration,
    /// Number of tenants that take turns
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    tenants: u64,
    /// Spans per second
    #[arg(long, default_value = "5000", value_parser = positive)]
    rate: f64,
    /// Reads per second
    #[arg(long, default_value_t = 20.0)]
    reads: f64,
}

#[derive(Debug, Args)]
pub(crate) struct OverloadArgs {
    #[command(flatten)]
    server: LocalServerArgs,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    report: ReportArgs,
    /// How long to send at each rate: first as fast as the server accepts, then twice as fast
    #[arg(long, default_value = "1m", value_parser = duration)]
    duration: Duration,
    /// Maximum memory of the server, in MB
    #[arg(long, default_value_t = 3000)]
    memory_max: u64,
}

/// True if nothing was lost.
pub(crate) async fn soak(args: &SoakArgs, deps: &Deps) -> Result<bool, LoadtestError> {
    let options = soak::SoakOptions {
        setup: args.server.setup()?,
        nodes: args.nodes.into(),
        time: args.duration,
        tenants: args.tenants,
        rate: args.rate,
        reads: args.reads.max(0.0),
        depth: args.check.depth(),
    };
    let mut progress = ProgressLine::new(args.report.quiet);
    let report = soak::run(&options, deps, |told| tell(&mut progress, told)).await?;
    progress.end();
    finish(&report, &args.report)
}

/// True if the server kept its promises.
pub(crate) async fn overload(args: &OverloadArgs, deps: &Deps) -> Result<bool, LoadtestError> {
    let options = overload::OverloadOptions {
        setup: args.server.setup()?,
        time: args.duration,
        memory_max: args.memory_max.saturating_mul(1_000_000),
        depth: args.check.depth(),
    };
    let mut progress = ProgressLine::new(args.report.quiet);
    let report = overload::run(&options, deps, |told| tell(&mut progress, told)).await?;
    progress.end();
    finish(&report, &args.report)
}

fn tell(progress: &mut ProgressLine, told: Told<'_>) {
    match told {
        Told::Sent(point, in_flight, stats) => progress.point(point, in_flight, stats),
        Told::Checking(what) => progress.step(what),
    }
}
