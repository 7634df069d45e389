//! The subcommands `soak` and `overload`.

use std::time::Duration;

use clap::Args;
use clew_runtime::Deps;

use crate::args::{CheckArgs, LocalServerArgs, ProfileArgs, ReportArgs, duration, positive};
use crate::output::{ProgressLine, emit_report};
use clew_loadtest::soak::{self, TrialProgress};
use clew_loadtest::{LoadtestError, overload, production};

#[derive(Debug, Args)]
pub(crate) struct SoakArgs {
    #[command(flatten)]
    profile: ProfileArgs,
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
    /// Number of tenants that take turns (default: 3; in the profile production: 1)
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    tenants: Option<u64>,
    /// Spans per second
    #[arg(long, default_value = "5000", value_parser = positive)]
    rate: f64,
    /// Reads per second (default: 20; in the profile production: 2)
    #[arg(long)]
    reads: Option<f64>,
    /// Number of shards to add after the first crash
    #[arg(long, default_value_t = 0)]
    add_shards: u8,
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

/// Returns true if nothing was lost.
pub(crate) async fn soak(args: &SoakArgs, deps: &Deps) -> Result<bool, LoadtestError> {
    let (tenants, reads) =
        if args.profile.is_production() { (1, production::READS_DEFAULT) } else { (3, 20.0) };
    let options = soak::SoakOptions {
        setup: args.server.setup()?,
        nodes: args.nodes.into(),
        time: args.duration,
        tenants: args.tenants.unwrap_or(tenants),
        rate: args.rate,
        reads: args.reads.unwrap_or(reads).max(0.0),
        services: args.profile.services(),
        production: args.profile.production()?,
        added_shards: args.add_shards.into(),
        verify_options: args.check.verify_options(),
    };
    let mut progress = ProgressLine::new(args.report.quiet);
    let report =
        Box::pin(soak::run(&options, deps, |update| show_progress(&mut progress, update))).await?;
    progress.end();
    emit_report(&report, &args.report)
}

/// Returns true if the server kept its promises.
pub(crate) async fn overload(args: &OverloadArgs, deps: &Deps) -> Result<bool, LoadtestError> {
    let options = overload::OverloadOptions {
        setup: args.server.setup()?,
        time: args.duration,
        memory_max: args.memory_max.saturating_mul(1_000_000),
        verify_options: args.check.verify_options(),
    };
    let mut progress = ProgressLine::new(args.report.quiet);
    let report =
        overload::run(&options, deps, |update| show_progress(&mut progress, update)).await?;
    progress.end();
    emit_report(&report, &args.report)
}

fn show_progress(progress: &mut ProgressLine, update: TrialProgress<'_>) {
    match update {
        TrialProgress::Sent(point, in_flight, stats) => {
            progress.show_interval(point, in_flight, stats)
        }
        TrialProgress::Checking(what) => progress.show_step(what),
    }
}
