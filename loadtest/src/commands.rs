//! What the subcommands do.

use std::io::{IsTerminal, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use clew_runtime::Deps;

use crate::cli::{
    LoadtestCli, LoadtestCommand, QueriesArgs, ReportArgs, RunArgs, TargetArgs, VerifyArgs,
};
use crate::{bench_command, trial_commands};
use clew_loadtest::LoadtestError;
use clew_loadtest::measure::{IntervalStats, ProcessMonitor, RunStats};
use clew_loadtest::queries::{QueryTimer, RepeatCounts, measure};
use clew_loadtest::report::{LoadtestReport, to_text};
use clew_loadtest::send::{RunContext, SendLimit, SendPlan};
use clew_loadtest::target::{OtlpExporter, TempoClient};
use clew_loadtest::verify::{GroundTruth, verify};

/// Runs a command. True if nothing was wrong with the server.
pub(crate) async fn run(cli: LoadtestCli) -> Result<bool, LoadtestError> {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let deps = Deps::system(cores);
    match cli.command {
        LoadtestCommand::Run(args) => send(&args, &deps).await,
        LoadtestCommand::Verify(args) => check(&args, &deps).await,
        LoadtestCommand::Queries(args) => run_queries(&args, &deps).await,
        LoadtestCommand::Bench(args) => bench_command::bench(&args, &deps).await,
        LoadtestCommand::Compare(args) => bench_command::compare(&args),
        LoadtestCommand::Soak(args) => trial_commands::soak(&args, &deps).await,
        LoadtestCommand::Overload(args) => trial_commands::overload(&args, &deps).await,
    }
}

/// Says something on standard error.
pub(crate) fn complain(message: &str) {
    // There is nobody to tell when standard error is closed.
    let _ = writeln!(std::io::stderr(), "clew-loadtest: {message}");
}

async fn send(args: &RunArgs, deps: &Deps) -> Result<bool, LoadtestError> {
    let tenant_header = args.workload.tenants > 0;
    let data_set = args.workload.data_set(deps.clock.now_unix(), args.send.rate)?;
    let extent = args.workload.extent();
    if args.send.make_ahead && matches!(extent, SendLimit::Time(_)) {
        return Err(LoadtestError::Usage("--make-ahead needs --traces or --spans".to_owned()));
    }
    let manners = args.target.manners(tenant_header);
    let otlp = OtlpExporter::new(
        &args.send.otlp_url(),
        args.send.protocol,
        args.send.compression,
        usize::from(args.send.connections),
        manners,
        deps.clock.clone(),
    )?;
    let tempo = connect(&args.target, tenant_header, deps)?;
    let plan = SendPlan {
        data_set,
        extent,
        pace: args.send.pace(),
        connections: usize::from(args.send.connections),
        in_flight: usize::from(args.send.in_flight),
        make_ahead: args.send.make_ahead,
        makers: 2,
        retry_for: args.send.retry_for,
        reads_per_second: args.send.reads.max(0.0),
        found_within: args.send.found_within,
        tenant_header,
    };
    let process = args.target.pid.map(ProcessMonitor::new);
    let stats = Arc::new(RunStats::default());
    let mut progress = ProgressLine::new(args.report.quiet);
    let cast = RunContext {
        otlp,
        tempo: tempo.clone(),
        process: process.as_ref(),
        stats: Arc::clone(&stats),
        interrupted: listen_for_interrupt(deps),
    };
    let sent = clew_loadtest::send::run(&plan, cast, deps, |point, in_flight| {
        progress.point(point, in_flight, &stats);
    });
    let outcome = sent.await?;
    progress.end();
    if let Some(path) = &args.ledger {
        outcome.ledger.save(path)?;
    }
    let report = LoadtestReport::about(&args.target.query_url, &outcome.ledger.data_set);
    let mut report = report.sent(&outcome, &stats);
    if args.verify {
        deps.clock.sleep(args.settle).await;
        let truth = GroundTruth::new(outcome.ledger, &deps.tasks).await?;
        let depth = args.check.depth();
        report.verified = Some(verify(&truth, &tempo, depth, |what| progress.step(what)).await?);
        progress.end();
    }
    finish(&report, &args.report)
}

async fn check(args: &VerifyArgs, deps: &Deps) -> Result<bool, LoadtestError> {
    let ledger = args.sent.ledger()?;
    let tempo = connect(&args.target, ledger.tenant_header, deps)?;
    let mut progress = ProgressLine::new(args.report.quiet);
    progress.step("computing the expected responses");
    let truth = GroundTruth::new(ledger, &deps.tasks).await?;
    let verified = verify(&truth, &tempo, args.check.depth(), |what| progress.step(what)).await?;
    progress.end();
    let about = LoadtestReport::about(&args.target.query_url, &truth.ledger.data_set);
    let report = LoadtestReport { verified: Some(verified), ..about };
    finish(&report, &args.report)
}

async fn run_queries(args: &QueriesArgs, deps: &Deps) -> Result<bool, LoadtestError> {
    let ledger = args.sent.ledger()?;
    let tempo = connect(&args.target, ledger.tenant_header, deps)?;
    let mut progress = ProgressLine::new(args.report.quiet);
    progress.step("computing the expected responses");
    let truth = GroundTruth::new(ledger, &deps.tasks).await?;
    let series = truth.series(&deps.tasks).await?;
    let process = args.target.pid.map(ProcessMonitor::new);
    let repeats = RepeatCounts { queries: args.repeat, time: args.class_time };
    let watch = QueryTimer { process: process.as_ref(), repeats, clock: &deps.clock };
    let depth = args.check.depth();
    let told = |what: &str| progress.step(what);
    let (queries, findings) = measure(&truth, &tempo, watch, depth, &series, told).await?;
    progress.end();
    let about = LoadtestReport::about(&args.target.query_url, &truth.ledger.data_set);
    let report = LoadtestReport { queries, findings, ..about };
    finish(&report, &args.report)
}

fn connect(
    target: &TargetArgs,
    tenant_header: bool,
    deps: &Deps,
) -> Result<TempoClient, LoadtestError> {
    TempoClient::new(&target.query_url, target.manners(tenant_header), deps.clock.clone())
}

pub(crate) fn print(text: &str) -> Result<(), LoadtestError> {
    std::io::stdout().write_all(text.as_bytes()).map_err(|error| LoadtestError::File {
        path: "standard output".to_owned(),
        reason: error.to_string(),
    })
}

/// Prints and writes the report.
pub(crate) fn finish(report: &LoadtestReport, args: &ReportArgs) -> Result<bool, LoadtestError> {
    print(&to_text(report))?;
    let save = |path: &Option<std::path::PathBuf>,
                write: fn(&LoadtestReport, &Path) -> Result<(), LoadtestError>| {
        path.as_deref().map_or(Ok(()), |path| write(report, path))
    };
    save(&args.json, LoadtestReport::save_json)?;
    save(&args.html, LoadtestReport::save_html)?;
    Ok(report.is_clean())
}

/// A flag that is set by the first Ctrl-C; the second one ends the process.
fn listen_for_interrupt(deps: &Deps) -> Arc<AtomicBool> {
    let interrupted = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&interrupted);
    deps.tasks.spawn(async move {
        if tokio::signal::ctrl_c().await.is_ok() {
            flag.store(true, Ordering::Relaxed);
            complain("finishing the current wave; press Ctrl-C again to stop at once");
        }
        if tokio::signal::ctrl_c().await.is_ok() {
            std::process::exit(130);
        }
    });
    interrupted
}

/// The line that shows how far a command is.
pub(crate) struct ProgressLine {
    shown: bool,
    terminal: bool,
    ticks: u64,
}

impl ProgressLine {
    pub(crate) fn new(quiet: bool) -> ProgressLine {
        ProgressLine { shown: !quiet, terminal: std::io::stderr().is_terminal(), ticks: 0 }
    }

    pub(crate) fn point(&mut self, point: &IntervalStats, in_flight: u64, stats: &RunStats) {
        self.ticks += 1;
        // A log is not a terminal: a line every ten seconds is enough there.
        if !self.terminal && !self.ticks.is_multiple_of(10) {
            return;
        }
        let totals = stats.totals();
        let server = match (point.cpu_cores, point.rss_bytes) {
            (Some(cores), Some(bytes)) => {
                format!(", server {cores:.2} cores {:.0} MB", bytes as f64 / 1e6)
            }
            _ => String::new(),
        };
        self.show(&format!(
            "{:>5.0} s  {:>8.0} spans/s  {:>10} spans  ack p99 {:.1} ms  {in_flight} in flight  {} \
             retried  {} unknown{server}",
            point.at_seconds,
            point.spans_per_second,
            totals.spans_acked,
            point.ack.p99_ms,
            totals.attempts_retried,
            totals.requests_unknown,
        ));
    }

    pub(crate) fn step(&mut self, what: &str) {
        self.show(&format!("checking: {what}"));
    }

    pub(crate) fn show(&self, text: &str) {
        if !self.shown {
            return;
        }
        // Progress is of no use once standard error is closed.
        let _ = match self.terminal {
            true => write!(std::io::stderr(), "\r\x1b[2K{text}"),
            false => writeln!(std::io::stderr(), "{text}"),
        };
    }

    pub(crate) fn end(&self) {
        if self.shown && self.terminal {
            let _ = write!(std::io::stderr(), "\r\x1b[2K");
        }
    }
}
