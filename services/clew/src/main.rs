//! The `clew` program: parses the command line and runs the command.

mod access;
mod allocator;
mod cli;
mod demo;
mod http_client;
mod import;
mod jaeger_udp;
mod log_repair;
mod node_gauges;
mod protocol_ports;
mod serve;
mod serve_error;
mod session;
mod skewed_clock;
mod status;
mod zipkin_port;

use std::io::{IsTerminal as _, Write as _};
use std::process::ExitCode;

use clap::CommandFactory as _;
use clew_config::LoadedConfig;
use clew_tools::cli::{
    ChangesCommand, DemoArgs, MigrateConfigArgs, ProbeArgs, SloCheckArgs, SloCommand,
};
use clew_tools::health::{self, CommandOutput};
use clew_tools::query::{self, QueryCommandError, QueryReport, ResultStatus};
use clew_tools::terminal::TerminalEscaper;
use clew_tools::{
    blocks, catalog, cluster, delete, diagnose, explain, fsck, migrate, pin, probe, rollback, slo,
    tenant, token,
};

use crate::cli::{ClewCommand, Cli};
use crate::serve_error::ServeError;

/// Exit code for an invalid command line or setting (`EX_USAGE` in sysexits.h).
const EXIT_USAGE: u8 = 64;

/// Printed below the settings.
const ACCESS_SETUPS: &str = "
# Common set-ups of access control (docs/operations/security.md has the details):
#
# Tokens for collectors and Grafana, created with `clew token new`:
#   access: {file: /etc/clew/access.yaml}
#
# Single sign-on, for the web UI, `clew login` and Grafana:
#   access:
#     file: /etc/clew/access.yaml
#     jwt: {issuer: https://login.example.com, audience: [grafana], rights: [read]}
#     sign_in: {client_id: clew}
#
# Mutual TLS between everything:
#   access: {file: /etc/clew/access.yaml}
#   server: {tls: {cert_file: server.crt, key_file: server.key, client_ca_file: clients.crt}}
#   rpc: {tls: {cert_file: node.crt, key_file: node.key, ca_file: nodes.crt}}
";

/// Parsers recurse up to their limits on nesting. Without optimisation, as in `make run`, that takes
/// all of the usual 2 MiB. Pages that are never touched cost no memory.
const THREAD_STACK_BYTES: usize = 8 << 20;

fn main() -> ExitCode {
    match Cli::from_process_args().command {
        ClewCommand::Serve(options) => match options.load() {
            Ok(LoadedConfig { config, warnings }) => serve(serve::run(config, &warnings)),
            Err(error) => usage_error(&error.to_string()),
        },
        ClewCommand::Demo(args) if args.has_server() => {
            run_streaming(async |out| clew_tools::demo::run(args, out).await)
        }
        ClewCommand::Demo(args) => run_demo_with_server(args),
        ClewCommand::Config(options) => {
            let text = options.settings().and_then(|c| c.to_yaml().map_err(|e| e.to_string()));
            text.map_or_else(|error| usage_error(&error), |text| print(&(text + ACCESS_SETUPS)))
        }
        ClewCommand::Cluster(command) => run_with_exit_code(cluster::run(command)),
        ClewCommand::Search(search) => run_query(async |out| query::search::run(search, out).await),
        ClewCommand::Trace(trace) => run_query(async |out| query::trace::run(trace, out).await),
        ClewCommand::Metrics(metrics) => {
            run_query(async |out| query::metrics::run(metrics, out).await)
        }
        ClewCommand::Explain(explain) => run_report(explain::run(explain)),
        ClewCommand::Changes(args) => match args.command {
            Some(ChangesCommand::Check(check)) => {
                run_with_exit_code(clew_tools::changes::check(check))
            }
            None => run_report(clew_tools::changes::run(args.comparison)),
        },
        ClewCommand::Document(args) => {
            run_streaming(async |out| clew_tools::documents::run(args, out).await)
        }
        ClewCommand::Alerts(args) => run_report(clew_tools::alerts::run(args)),
        ClewCommand::Mark(args) => run_and_print(clew_tools::mark::run(args)),
        ClewCommand::Diagnose(diagnose) => run_report(diagnose::run(diagnose)),
        ClewCommand::Incidents(args) => run_report(clew_tools::incidents::run(args)),
        ClewCommand::LlmUsage(args) => run_report(clew_tools::llm_usage::run(args)),
        ClewCommand::Operations(args) => run_report(clew_tools::operations::run(args)),
        ClewCommand::Errors(args) => run_report(clew_tools::errors::run(args)),
        ClewCommand::Usage(args) => run_report(clew_tools::usage::run(args)),
        ClewCommand::Export(command) => {
            run_writing(async |out| clew_tools::export::run(command, out).await)
        }
        ClewCommand::Import(args) => {
            run_query(async |out| clew_tools::import::run(args, out).await)
        }
        ClewCommand::Slo(args) => match args.command {
            SloCommand::Check(command) => check_slo(command),
            SloCommand::List(command) => run_report(slo::list(command)),
        },
        ClewCommand::Mute(command) => run_and_print(clew_tools::mute::run(command)),
        ClewCommand::Receivers(args) => run_with_exit_code(clew_tools::receivers::run(args)),
        ClewCommand::Pin(command) => run_and_print(pin::run(command)),
        ClewCommand::Delete(command) => run_and_print(delete::run(command)),
        ClewCommand::Tenant(command) => run_and_print(tenant::run(command)),
        ClewCommand::Token(command) => run_and_print(async { token::run(command) }),
        ClewCommand::Login(args) => run_and_print(clew_tools::login::sign_in(args)),
        ClewCommand::Logout(args) => run_and_print(clew_tools::login::sign_out(args)),
        ClewCommand::Sampling(command) => run_report(clew_tools::sampling::run(command)),
        ClewCommand::Block(command) => run_writing(async |out| blocks::run(command, out).await),
        ClewCommand::Analyse(command) => {
            run_streaming(async |out| blocks::analyse(command, out).await)
        }
        ClewCommand::Catalog(command) => {
            run_streaming(async |out| catalog::run(command, out).await)
        }
        ClewCommand::Fsck(command) => run_streaming(async |out| fsck::run(command, out).await),
        ClewCommand::Log(args) => run_streaming(async |out| log_repair::run(args, out)),
        ClewCommand::Probe(options) => probe(options),
        ClewCommand::Health(options) => run_with_exit_code(health::run(options)),
        ClewCommand::CheckRollback(options) => run_and_print(async { rollback::check(&options) }),
        ClewCommand::MigrateConfig(options) => migrate(options),
        ClewCommand::Completion(options) => completion(options.shell),
        ClewCommand::Version => print(&format!("clew {}\n", env!("CARGO_PKG_VERSION"))),
    }
}

fn run_demo_with_server(mut args: DemoArgs) -> ExitCode {
    serve(demo::run_with_server(args.server_settings(), async |url| {
        args.url = Some(url);
        clew_tools::demo::wait_for_server(&args).await?;
        // If standard output is closed, the shop goes on without it.
        let print = &mut |text: &str| drop(std::io::stdout().write_all(text.as_bytes()));
        clew_tools::demo::run(args, print).await.map_err(|error| error.to_string())
    }))
}

fn serve(server: impl Future<Output = Result<(), ServeError>>) -> ExitCode {
    allocator::set_up();
    // Lets a test end the process at named steps, as with FAILPOINTS=flush::uploaded=return.
    #[cfg(development_build)]
    let _failpoints = fail::FailScenario::setup();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .thread_stack_size(THREAD_STACK_BYTES)
        .enable_all()
        .build();
    let result = match runtime {
        Ok(runtime) => runtime.block_on(server),
        Err(error) => Err(ServeError::Runtime(error)),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if error.is_config_error() => usage_error(&error.to_string()),
        Err(error) => {
            print_error(&error.to_string());
            ExitCode::FAILURE
        }
    }
}

/// Runs a command that prints while it works.
fn run_streaming<E: Into<QueryCommandError>>(
    command: impl AsyncFnOnce(&mut dyn FnMut(&str)) -> Result<(), E>,
) -> ExitCode {
    run_writing(async |out| command(&mut |text: &str| out(text.as_bytes())).await)
}

/// Runs a command that writes text or binary data while it works.
fn run_writing<E: Into<QueryCommandError>>(
    command: impl AsyncFnOnce(&mut dyn FnMut(&[u8])) -> Result<(), E>,
) -> ExitCode {
    let mut out = std::io::stdout().lock();
    let mut escaper = out.is_terminal().then(TerminalEscaper::default);
    let mut write = |bytes: &[u8]| {
        let escaped = escaper.as_mut().map(|escaper| escaper.escape(bytes));
        let bytes = escaped.as_ref().map_or(bytes, String::as_bytes);
        // The reader of the pipe has gone, so there is nobody to tell.
        if out.write_all(bytes).is_err() {
            std::process::exit(1);
        }
    };
    let result = block_on(async { command(&mut write).await.map_err(E::into) });
    result.map_or_else(|error| command_error(&error), |()| ExitCode::SUCCESS)
}

/// Runs a command that returns its output.
fn run_and_print<E: Into<QueryCommandError>>(
    command: impl Future<Output = Result<String, E>>,
) -> ExitCode {
    run_streaming(async |out| {
        out(&command.await?);
        Ok::<_, E>(())
    })
}

/// Runs a command whose exit code tells more than whether it has failed.
fn run_with_exit_code(command: impl Future<Output = Result<CommandOutput, String>>) -> ExitCode {
    let mut exit_code = None;
    let ended = run_streaming(async |out| {
        let output = command.await?;
        out(&output.text);
        output.error.iter().for_each(|error| print_error(error));
        exit_code = Some(ExitCode::from(output.exit_code));
        Ok::<_, String>(())
    });
    exit_code.unwrap_or(ended)
}

/// Runs a command that prints the result of a query.
fn run_query(
    command: impl AsyncFnOnce(&mut dyn std::io::Write) -> Result<ResultStatus, QueryCommandError>,
) -> ExitCode {
    let mut out = std::io::BufWriter::new(std::io::stdout().lock());
    match block_on(command(&mut out)) {
        Ok(status) => ExitCode::from(status.exit_code()),
        Err(error) if error.is_closed_pipe() => ExitCode::SUCCESS,
        Err(error) => command_error(&error),
    }
}

/// Runs a command that returns the result of a query.
fn run_report(command: impl Future<Output = Result<QueryReport, QueryCommandError>>) -> ExitCode {
    run_query(async |out| {
        let QueryReport { text, status } = command.await?;
        out.write_all(text.as_bytes())?;
        out.flush()?;
        Ok(status)
    })
}

fn check_slo(command: SloCheckArgs) -> ExitCode {
    match block_on(slo::check(command)) {
        Ok(check) => {
            let _ = print(&check.message);
            if check.is_enough { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(message) => {
            print_error(&message);
            ExitCode::from(slo::EXIT_UNKNOWN)
        }
    }
}

fn probe(options: ProbeArgs) -> ExitCode {
    match probe::ProbeSettings::from_args(&options) {
        Ok(settings) if options.once => {
            let within = options.within.unwrap_or_default();
            run_and_print(probe::once(settings, within))
        }
        Ok(settings) => run_and_print(probe::run(settings, options.listen, options.interval)),
        Err(message) => usage_error(&message),
    }
}

fn migrate(options: MigrateConfigArgs) -> ExitCode {
    match migrate::run(&options.file) {
        Ok(migrated) => {
            eprint!("{}", migrated.report);
            print(&migrated.yaml)
        }
        Err(message) => usage_error(&message),
    }
}

fn completion(shell: clap_complete::Shell) -> ExitCode {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "clew", &mut script);
    print(&String::from_utf8_lossy(&script))
}

/// Runs a command on this thread.
fn block_on<T, E: From<String>>(command: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| error.to_string())?.block_on(command)
}

fn command_error(error: &QueryCommandError) -> ExitCode {
    print_error(&error.to_string());
    ExitCode::from(error.exit_code())
}

fn usage_error(message: &str) -> ExitCode {
    print_error(message);
    ExitCode::from(EXIT_USAGE)
}

#[allow(clippy::print_stdout, reason = "the output of a command belongs on standard output")]
fn print(text: &str) -> ExitCode {
    print!("{text}");
    ExitCode::SUCCESS
}

#[allow(clippy::print_stderr, reason = "the logger may not be set up yet")]
fn print_error(message: &str) {
    eprintln!("clew: {message}");
}
