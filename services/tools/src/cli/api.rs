//! The options of commands that call the public ports.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use clew_config::Secret;
use clew_model::time::{TimestampError, parse_timestamp};

use super::{CERTIFICATE_VARIABLE, TOKEN_VARIABLE, duration};

/// A query to explain.
#[derive(Debug, Clone, Args)]
pub struct ExplainArgs {
    /// The TraceQL query
    pub(crate) query: String,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
    /// Number of traces for a search to find
    #[arg(long, default_value_t = 20)]
    pub(crate) limit: u32,
    /// Search only this far back, such as 1h
    #[arg(long, value_name = "DURATION")]
    pub(crate) since: Option<String>,
}

/// The options of the commands that compare a window with a baseline.
#[derive(Debug, Clone, Args)]
pub struct ComparisonArgs {
    /// Only this service; for a diagnosis, its requests and what they lead to
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    /// Look this far back, such as 30m; default: 1h
    #[arg(long, value_name = "DURATION", conflicts_with_all = ["start", "end"])]
    pub(crate) since: Option<String>,
    /// Start of the time to look at: seconds since 1970, or a time such as 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME")]
    pub(crate) start: Option<String>,
    /// End of the time to look at; default: now
    #[arg(long, value_name = "TIME")]
    pub(crate) end: Option<String>,
    /// Start of a normal time to compare with; default: chosen by the server
    #[arg(long, value_name = "TIME", requires = "baseline_end")]
    pub(crate) baseline_start: Option<String>,
    /// End of the normal time
    #[arg(long, value_name = "TIME", requires = "baseline_start")]
    pub(crate) baseline_end: Option<String>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

/// What to diagnose.
#[derive(Debug, Clone, Args)]
pub struct DiagnoseArgs {
    /// Only requests that match this TraceQL query
    #[arg(long, value_name = "QUERY", conflicts_with = "service")]
    pub(crate) query: Option<String>,
    /// What to explain: latency, errors or traffic; default: whichever got worse
    #[arg(long, value_parser = ["latency", "errors", "traffic"])]
    pub(crate) about: Option<String>,
    #[command(flatten)]
    pub(crate) comparison: ComparisonArgs,
}

/// Which failures to show.
#[derive(Debug, Clone, Args)]
pub struct ErrorsArgs {
    /// Only failures in traces that match this TraceQL query
    #[arg(long, value_name = "QUERY")]
    pub(crate) query: Option<String>,
    /// Number of groups to show
    #[arg(long, default_value_t = 20)]
    pub(crate) limit: u32,
    #[command(flatten)]
    pub(crate) comparison: ComparisonArgs,
}

/// What to do with SLOs.
#[derive(Debug, Args)]
pub struct SloArgs {
    #[command(subcommand)]
    pub(crate) command: SloCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SloCommand {
    /// Check that an SLO has enough error budget left, for example before a deployment
    #[command(after_help = "Exit codes: 0 enough budget, 1 too little, 2 invalid command line, \
                            3 unknown or incomplete")]
    Check(SloCheckArgs),
}

/// Which SLO to check.
#[derive(Debug, Args)]
pub(crate) struct SloCheckArgs {
    /// The name of the SLO
    pub(crate) name: String,
    /// Its service; needed if several have an SLO with this name
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    /// The share of the error budget that must be left, such as 25%
    #[arg(long, value_name = "PERCENT", default_value = "0%", value_parser = percentage)]
    pub(crate) budget_min: f64,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

/// The sign is required, because 0.25 could mean a quarter, or a quarter of a percent.
fn percentage(text: &str) -> Result<f64, &'static str> {
    let percent = text.strip_suffix('%').and_then(|digits| digits.trim().parse::<f64>().ok());
    let percent = percent.filter(|percent| (0.0..=100.0).contains(percent));
    percent.map(|percent| percent / 100.0).ok_or("use a percentage from 0% to 100%, such as 25%")
}

/// How to reach the query API.
#[derive(Debug, Clone, Args)]
pub(crate) struct ApiArgs {
    /// Address of the query API
    #[arg(
        long,
        visible_alias = "api",
        value_name = "URL",
        default_value = "http://127.0.0.1:3200"
    )]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) caller: CallerArgs,
}

/// The tenant and credentials for requests.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct CallerArgs {
    /// Tenant; needed when multitenancy is enabled
    #[arg(long, value_name = "TENANT")]
    pub(crate) tenant: Option<String>,
    #[command(flatten)]
    pub(crate) login: LoginArgs,
}

/// Credentials for a server with access control.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct LoginArgs {
    /// Token from `clew token new`, if the server has access control. Use the variable where others
    /// can see your processes
    #[arg(long, value_name = "TOKEN", env = TOKEN_VARIABLE, hide_env_values = true)]
    pub(crate) token: Option<Secret>,
    /// PEM file with a client certificate and its key, if the server requires one
    #[arg(long = "client-cert", value_name = "FILE", env = CERTIFICATE_VARIABLE)]
    pub(crate) certificate: Option<PathBuf>,
}

/// What to delete.
#[derive(Debug, Args)]
pub struct DeleteArgs {
    #[command(flatten)]
    pub(crate) api: ApiArgs,
    /// ID of a trace to delete; repeat for several
    #[arg(long = "trace-id", value_name = "ID", conflicts_with = "query")]
    pub(crate) trace_ids: Vec<String>,
    /// Delete all traces that match this TraceQL query
    #[arg(long, value_name = "QUERY")]
    pub(crate) query: Option<String>,
    /// With --query: only traces that end at or after this time, in Unix seconds or RFC 3339
    #[arg(long, value_name = "TIME", requires = "query", value_parser = timestamp)]
    pub(crate) start: Option<String>,
    /// With --query: only traces that start at or before this time
    #[arg(long, value_name = "TIME", requires = "query", value_parser = timestamp)]
    pub(crate) end: Option<String>,
    /// Delete the series of metrics that have this name of a span, service or server, also where
    /// the traces are gone; repeat for several
    #[arg(long, value_name = "NAME", conflicts_with_all = ["trace_ids", "query", "start", "end"])]
    pub(crate) series: Vec<String>,
    /// With --series: also delete the stored traces that have the name
    #[arg(long, requires = "series", conflicts_with_all = ["trace_ids", "query"])]
    pub(crate) with_traces: bool,
    /// Show what would be deleted, without deleting it
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// List deletions and their results
    #[arg(long, conflicts_with_all = ["trace_ids", "query", "series", "dry_run"])]
    pub(crate) list: bool,
}

/// What to probe, and how.
#[derive(Debug, Args)]
pub struct ProbeArgs {
    /// Address that accepts OTLP over HTTP, without /v1/traces
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:4318")]
    pub(crate) otlp_url: String,
    /// Address of the query API
    #[arg(
        long,
        visible_alias = "query-url",
        value_name = "URL",
        default_value = "http://127.0.0.1:3200"
    )]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) caller: CallerArgs,
    /// How long to wait for the acknowledgement, and then for each read
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration)]
    pub(crate) timeout: Duration,
    /// Run one round, and exit with 0 if everything was found
    #[arg(long)]
    pub once: bool,
    /// With --once: retry for this long if something does not respond
    #[arg(long, value_name = "DURATION", requires = "once", value_parser = duration)]
    pub within: Option<Duration>,
    /// Time between rounds
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = duration)]
    pub interval: Duration,
    /// Address to serve /metrics and /ready on
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:3201")]
    pub listen: SocketAddr,
}

/// Which process to check.
#[derive(Debug, Args)]
pub struct HealthArgs {
    /// Address of its HTTP port
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:3200")]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) login: LoginArgs,
}

/// Checked here, because the API takes an empty time as none: an unset shell variable would widen a
/// deletion.
pub(super) fn timestamp(text: &str) -> Result<String, TimestampError> {
    parse_timestamp(text).map(|_| text.to_owned())
}
