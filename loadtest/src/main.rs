//! The `clew-loadtest` binary.

mod args;
mod bench_command;
mod cli;
mod commands;
mod fleet_command;
mod incident_command;
mod output;
mod trial_commands;

use std::process::ExitCode;

use clap::Parser;
use clew_model::ErrorKind;

/// Exit code for a wrong command line (`EX_USAGE` of sysexits.h).
const EXIT_USAGE: u8 = 64;
/// Exit code when the work could not be done (`EX_UNAVAILABLE`).
const EXIT_UNAVAILABLE: u8 = 69;

fn main() -> ExitCode {
    let cli = cli::LoadtestCli::parse();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            output::print_error(&format!("cannot start: {error}"));
            return ExitCode::from(EXIT_UNAVAILABLE);
        }
    };
    match runtime.block_on(commands::run(cli)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            output::print_error(&error.to_string());
            let usage = error.kind() == ErrorKind::Invalid;
            ExitCode::from(if usage { EXIT_USAGE } else { EXIT_UNAVAILABLE })
        }
    }
}
