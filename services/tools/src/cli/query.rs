//! The options of the commands that run queries.

use std::time::Duration;

use clap::{Args, value_parser};

use super::trace_reference::TraceReference;
use super::{ApiArgs, ScopeArgs, TimeRangeArgs, duration, limit};

const EXIT_CODES: &str = "Exit codes: 0 complete result, 1 failure, 2 invalid command line or \
                          query, 3 partial result";

/// Which traces to find.
#[derive(Debug, Args)]
#[command(after_help = format!("Without a time range, all data is searched.\n\n{EXIT_CODES}"))]
pub struct SearchArgs {
    /// Words and conditions, such as 'timeout service=cart', or TraceQL, such as '{ status = error }'
    #[arg(default_value = "{}", allow_hyphen_values = true, value_parser = search_text)]
    pub(crate) query: String,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
    #[command(flatten)]
    pub(crate) range: TimeRangeArgs,
    /// What to sort traces by; default: start
    #[arg(long, value_name = "FIELD", ignore_case = true, value_parser = ["start", "duration", "spans", "span_duration"])]
    pub(crate) sort: Option<String>,
    /// The direction; default: desc
    #[arg(long, ignore_case = true, value_parser = ["asc", "desc"])]
    pub(crate) order: Option<String>,
    /// Maximum number of traces
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = limit)]
    pub(crate) limit: u64,
    /// Print all traces that match
    #[arg(long, conflicts_with = "limit")]
    pub(crate) all: bool,
    /// Continue where an earlier search with the same query and time range ended
    #[arg(long)]
    pub(crate) cursor: Option<String>,
    /// Maximum number of traces per request
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = limit)]
    pub(crate) page_size: u64,
    /// Number of matching spans to show per spanset; default: 3
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(crate) spss: Option<u32>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

/// A query may start with a minus, but a mistyped option is no query.
fn search_text(text: &str) -> Result<String, String> {
    if text.starts_with("--") || text.starts_with('-') && text.len() <= 2 {
        return Err("unexpected argument: there is no such option".to_owned());
    }
    Ok(text.to_owned())
}

/// Which trace to show.
#[derive(Debug, Args)]
#[command(after_help = EXIT_CODES)]
pub struct TraceArgs {
    /// The trace ID in hexadecimal, or a link to the trace in the web UI
    #[arg(value_name = "ID", value_parser = TraceReference::parse)]
    pub(crate) reference: TraceReference,
    /// Maximum number of spans; those nearest to the root are shown
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = value_parser!(u32).range(1..=1_000_000))]
    pub(crate) limit: u32,
    /// Show only this span and those below it
    #[arg(long, value_name = "SPAN_ID")]
    pub(crate) below: Option<String>,
    /// Leave out the log records
    #[arg(long, conflicts_with = "json")]
    pub(crate) no_logs: bool,
    /// Print the whole trace as JSON, with all attributes
    #[arg(long, conflicts_with_all = ["limit", "below"])]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

/// Which metrics to compute.
#[derive(Debug, Args)]
#[command(after_help = format!("The default time range is the last hour.\n\n{EXIT_CODES}"))]
pub struct MetricsArgs {
    /// The TraceQL metrics query, such as '{} | rate() by (resource.service.name)'
    pub(crate) query: String,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
    #[command(flatten)]
    pub(crate) range: TimeRangeArgs,
    /// Print a value for every step of this length, such as 1m; default: one for the whole range
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) step: Option<Duration>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}
