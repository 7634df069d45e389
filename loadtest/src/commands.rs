//! Runs the subcommands.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use clew_runtime::Deps;

use crate::args::TargetArgs;
use crate::cli::{LoadtestCli, LoadtestCommand, QueriesArgs, RunArgs, VerifyArgs};
use crate::output::{ProgressLine, emit_report, print_error};
use crate::{bench_command, fleet_command, incident_command, trial_commands};
use clew_loadtest::LoadtestError;
use clew_loadtest::measure::ProcessMonitor;
use clew_loadtest::queries::{QueryTimer, RepeatCounts, measure};
use clew_loadtest::report::LoadtestReport;
use clew_loadtest::send::{RunContext, SendLimit, SendPlan};
use clew_loadtest::target::{OtlpExporter, TempoClient};
use clew_loadtest::verify::{GroundTruth, verify};

/// Runs a command. Returns true if the server passed all checks.
pub(crate) async fn run(cli: LoadtestCli) -> Result<bool, LoadtestError> {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let deps = Deps::system(cores);
    match cli.command {
        LoadtestCommand::Run(args) => run_send(&args, &deps).await,
        LoadtestCommand::Verify(args) => run_verify(&args, &deps).await,
        LoadtestCommand::Queries(args) => run_queries(&args, &deps).await,
        LoadtestCommand::Bench(args) => Box::pin(bench_command::bench(&args, &deps)).await,
        LoadtestCommand::Compare(args) => bench_command::compare(&args),
        LoadtestCommand::Fleet(args) => Box::pin(fleet_command::run(&args, &deps)).await,
        LoadtestCommand::Incident(args) => incident_command::run(&args),
        LoadtestCommand::Soak(args) => trial_commands::soak(&args, &deps).await,
        LoadtestCommand::Overload(args) => trial_commands::overload(&args, &deps).await,
    }
}

async fn run_send(args: &RunArgs, deps: &Deps) -> Result<bool, LoadtestError> {
    let tenant_header = args.workload.tenants > 0;
    let data_set = args.workload.data_set(deps.clock.now_unix(), args.send.rate)?;
    let send_limit = args.workload.send_limit();
    if args.send.make_ahead && matches!(send_limit, SendLimit::Time(_)) {
        return Err(LoadtestError::Usage("--make-ahead needs --traces or --spans".to_owned()));
    }
    let request_options = args.target.request_options(tenant_header);
    let otlp = OtlpExporter::new(
        &args.send.otlp_url(),
        args.send.protocol,
        args.send.compression,
        usize::from(args.send.connections),
        request_options,
        deps.clock.clone(),
    )?;
    let tempo = connect(&args.target, tenant_header, deps)?;
    let plan = SendPlan {
        data_set,
        send_limit,
        pace: args.pace()?,
        connections: usize::from(args.send.connections),
        in_flight: usize::from(args.send.in_flight),
        make_ahead: args.send.make_ahead,
        retry_for: args.send.retry_for,
        reads_per_second: args.reads(),
        found_within: args.send.found_within,
        tenant_header,
    };
    let process = args.target.pid.map(ProcessMonitor::new);
    let mut progress = ProgressLine::new(args.report.quiet);
    let context = RunContext {
        process: process.as_ref(),
        interrupted: listen_for_interrupt(deps),
        ..RunContext::new(otlp, tempo.clone())
    };
    let stats = Arc::clone(&context.stats);
    let sent = clew_loadtest::send::run(&plan, context, deps, |point, in_flight| {
        progress.show_interval(point, in_flight, &stats);
    });
    let outcome = sent.await?;
    progress.end();
    if let Some(path) = &args.ledger {
        outcome.ledger.save(path)?;
    }
    let report = LoadtestReport::new(&args.target.query_url, &outcome.ledger.data_set);
    let mut report = report.with_sending(&outcome, &stats);
    if args.verify || args.workload.profile.is_production() {
        deps.clock.sleep(args.settle).await;
        let truth = GroundTruth::new(outcome.ledger, &deps.tasks).await?;
        let verify_options = args.check.verify_options();
        report.verified =
            Some(verify(&truth, &tempo, verify_options, |what| progress.show_step(what)).await?);
        progress.end();
    }
    emit_report(&report, &args.report)
}

async fn run_verify(args: &VerifyArgs, deps: &Deps) -> Result<bool, LoadtestError> {
    let ledger = args.sent.ledger()?;
    let tempo = connect(&args.target, ledger.tenant_header, deps)?;
    let mut progress = ProgressLine::new(args.report.quiet);
    progress.show_step("computing the expected responses");
    let truth = GroundTruth::new(ledger, &deps.tasks).await?;
    let verified =
        verify(&truth, &tempo, args.check.verify_options(), |what| progress.show_step(what))
            .await?;
    progress.end();
    let empty_report = LoadtestReport::new(&args.target.query_url, &truth.ledger.data_set);
    let report = LoadtestReport { verified: Some(verified), ..empty_report };
    emit_report(&report, &args.report)
}

async fn run_queries(args: &QueriesArgs, deps: &Deps) -> Result<bool, LoadtestError> {
    let ledger = args.sent.ledger()?;
    let tempo = connect(&args.target, ledger.tenant_header, deps)?;
    let mut progress = ProgressLine::new(args.report.quiet);
    progress.show_step("computing the expected responses");
    let truth = GroundTruth::new(ledger, &deps.tasks).await?;
    let series = truth.series(&deps.tasks).await?;
    let process = args.target.pid.map(ProcessMonitor::new);
    let repeats = RepeatCounts { queries: args.repeat, time: args.class_time };
    let timer = QueryTimer { process: process.as_ref(), repeats, clock: &deps.clock };
    let verify_options = args.check.verify_options();
    let on_progress = |what: &str| progress.show_step(what);
    let (queries, findings) =
        measure(&truth, &tempo, timer, verify_options, &series, on_progress).await?;
    progress.end();
    let empty_report = LoadtestReport::new(&args.target.query_url, &truth.ledger.data_set);
    let report = LoadtestReport { queries, findings, ..empty_report };
    emit_report(&report, &args.report)
}

fn connect(
    target: &TargetArgs,
    tenant_header: bool,
    deps: &Deps,
) -> Result<TempoClient, LoadtestError> {
    TempoClient::new(&target.query_url, target.request_options(tenant_header), deps.clock.clone())
}

/// A flag that is set by the first Ctrl-C; the second one ends the process.
fn listen_for_interrupt(deps: &Deps) -> Arc<AtomicBool> {
    let interrupted = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&interrupted);
    deps.tasks.spawn(async move {
        if tokio::signal::ctrl_c().await.is_ok() {
            flag.store(true, Ordering::Relaxed);
            print_error("finishing the current wave; press Ctrl-C again to stop at once");
        }
        if tokio::signal::ctrl_c().await.is_ok() {
            std::process::exit(130);
        }
    });
    interrupted
}
