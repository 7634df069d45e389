//! What the subcommands print and write: progress, messages and reports.

use std::io::{IsTerminal, Write};
use std::path::Path;

use crate::args::ReportArgs;
use clew_loadtest::measure::{IntervalStats, RunStats};
use clew_loadtest::report::{LoadtestReport, to_html};
use clew_loadtest::{LoadtestError, files};

/// Prints a message to standard error.
pub(crate) fn print_error(message: &str) {
    // If standard error is closed, there is nowhere to report that.
    let _ = writeln!(std::io::stderr(), "clew-loadtest: {message}");
}

pub(crate) fn print(text: &str) -> Result<(), LoadtestError> {
    let written = std::io::stdout().write_all(text.as_bytes());
    written.map_err(|error| LoadtestError::file(Path::new("standard output"), error))
}

/// Prints and writes the report.
pub(crate) fn emit_report(
    report: &LoadtestReport,
    args: &ReportArgs,
) -> Result<bool, LoadtestError> {
    print(&report.to_string())?;
    write_json(args.json.as_deref(), report)?;
    if let Some(path) = &args.html {
        files::write(path, to_html(report))?;
    }
    Ok(report.is_clean())
}

/// Shows the progress of a command on standard error.
pub(crate) struct ProgressLine {
    shown: bool,
    terminal: bool,
    ticks: u64,
}

impl ProgressLine {
    pub(crate) fn new(quiet: bool) -> ProgressLine {
        ProgressLine { shown: !quiet, terminal: std::io::stderr().is_terminal(), ticks: 0 }
    }

    pub(crate) fn show_interval(
        &mut self,
        point: &IntervalStats,
        in_flight: u64,
        stats: &RunStats,
    ) {
        self.ticks += 1;
        // In a log file, one line every ten seconds is enough.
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

    pub(crate) fn show_step(&mut self, what: &str) {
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

pub(crate) fn write_json(
    path: Option<&Path>,
    report: &impl serde::Serialize,
) -> Result<(), LoadtestError> {
    let Some(path) = path else { return Ok(()) };
    let text =
        serde_json::to_vec_pretty(report).map_err(|error| LoadtestError::file(path, error))?;
    files::write(path, text)
}
