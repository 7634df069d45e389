//! The options of commands that call the public ports.

use std::net::SocketAddr;
use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};

use super::{ApiArgs, CallerArgs, LoginArgs, ScopeArgs, ServerArgs, TimeRangeArgs, duration};

/// A query to explain.
#[derive(Debug, Clone, Args)]
pub struct ExplainArgs {
    /// TraceQL, or words and conditions
    pub(crate) query: String,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
    /// Number of traces for a search to find
    #[arg(long, default_value_t = 20)]
    pub(crate) limit: u32,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
    #[command(flatten)]
    pub(crate) range: TimeRangeArgs,
}

/// The options of the commands that compare a window with a baseline.
#[derive(Debug, Clone, Args)]
#[command(after_help = "The default time range is the last hour, and the longest is 31 days.")]
pub struct ComparisonArgs {
    /// Only this service; for a diagnosis, its requests and what they lead to
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
    #[command(flatten)]
    pub(crate) range: TimeRangeArgs,
    /// Start of a normal time to compare with; default: chosen by the server
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, requires = "baseline_end")]
    pub(crate) baseline_start: Option<String>,
    /// End of the normal time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, requires = "baseline_start")]
    pub(crate) baseline_end: Option<String>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

/// The options of `clew changes`, or a command below it.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct ChangesArgs {
    #[command(subcommand)]
    pub command: Option<ChangesCommand>,
    #[command(flatten)]
    pub comparison: ComparisonArgs,
}

#[derive(Debug, Subcommand)]
pub enum ChangesCommand {
    /// Check that a version has no more errors than the old one, is no slower and does not use far more tokens, for example a canary
    #[command(after_help = "The default time range is the last hour.\n\
                            Exit codes: 0 passed, 1 worse, 2 invalid command line, \
                            3 too little evidence")]
    Check(ReleaseCheckArgs),
}

/// Which version to check.
#[derive(Debug, Args)]
#[command(mut_arg("service", |arg| arg.required(true).help("The service")))]
pub struct ReleaseCheckArgs {
    /// The version to check
    #[arg(long, value_name = "VERSION")]
    pub(crate) version: String,
    /// The version to compare with; default: the one that it has replaced, or runs beside
    #[arg(long, value_name = "VERSION")]
    pub(crate) against: Option<String>,
    /// To pass, both versions need so many requests to the same operations [default: 100]
    #[arg(long, value_name = "NUMBER", value_parser = super::limit)]
    pub(crate) requests_min: Option<u64>,
    #[command(flatten)]
    pub(crate) comparison: ComparisonArgs,
}

/// What to diagnose.
#[derive(Debug, Clone, Args)]
pub struct DiagnoseArgs {
    /// Only requests that match this query, as for `clew search`
    #[arg(long, value_name = "QUERY", conflicts_with = "service")]
    pub(crate) query: Option<String>,
    /// Only the bad requests of this SLO
    #[arg(long, value_name = "NAME", conflicts_with = "query")]
    pub(crate) slo: Option<String>,
    /// What to explain: latency, errors or traffic; default: whichever got worse
    #[arg(long, value_parser = ["latency", "errors", "traffic"])]
    pub(crate) about: Option<String>,
    #[command(flatten)]
    pub(crate) comparison: ComparisonArgs,
}

/// Whose operations to show.
#[derive(Debug, Clone, Args)]
#[command(mut_arg("service", |arg| arg.required(true).help("The service")))]
pub struct OperationsArgs {
    /// The name of the endpoint's spans; default: the one whose requests take most time in all
    pub(crate) operation: Option<String>,
    /// Only the slowest 5 % of the requests
    #[arg(long)]
    pub(crate) slowest: bool,
    /// Compare with the period before
    #[arg(long)]
    pub(crate) compare: bool,
    #[command(flatten)]
    pub(crate) comparison: ComparisonArgs,
}

/// Which failures to show.
#[derive(Debug, Clone, Args)]
pub struct ErrorsArgs {
    /// Only failures in traces that match this query, as for `clew search`
    #[arg(long, value_name = "QUERY")]
    pub(crate) query: Option<String>,
    /// Number of groups to show
    #[arg(long, default_value_t = 20)]
    pub(crate) limit: usize,
    #[command(flatten)]
    pub(crate) comparison: ComparisonArgs,
}

/// Whose calls to language models to count.
#[derive(Debug, Clone, Args)]
#[command(after_help = "The default time range is the last hour.")]
pub struct LlmUsageArgs {
    /// Only the calls that this service makes, passes on or leads to
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    /// Only the calls in this trace, whenever it was
    #[arg(long, value_name = "ID")]
    pub(crate) trace: Option<String>,
    /// Keys or fields to group by, such as version,customer.id [default: model]
    #[arg(long, value_name = "KEYS")]
    pub(crate) by: Option<String>,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
    #[command(flatten)]
    pub(crate) range: TimeRangeArgs,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

/// Whose usage to show.
#[derive(Debug, Clone, Args)]
#[command(after_help = "The default time range is the last hour.")]
pub struct UsageArgs {
    /// Only this service
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
    #[command(flatten)]
    pub(crate) range: TimeRangeArgs,
    /// Number of services, operations, attributes and findings to show
    #[arg(long, default_value_t = 10)]
    pub(crate) limit: usize,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

/// What to do with SLOs.
#[derive(Debug, Args)]
pub struct SloArgs {
    #[command(subcommand)]
    pub command: SloCommand,
}

#[derive(Debug, Subcommand)]
pub enum SloCommand {
    /// Check that an SLO has enough error budget left, for example before a deployment
    #[command(after_help = "Exit codes: 0 enough budget, 1 too little, 2 invalid command line, \
                            3 unknown or incomplete")]
    Check(SloCheckArgs),
    /// List the SLOs with their error budgets and burn rates, the worst first
    List(SloListArgs),
}

/// Which SLOs to list.
#[derive(Debug, Args)]
pub struct SloListArgs {
    /// Only those of this service
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

/// Which SLO to check.
#[derive(Debug, Args)]
pub struct SloCheckArgs {
    /// The name of the SLO
    pub(crate) name: String,
    /// Its service; needed if several have an SLO with this name
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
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

/// What to delete.
#[derive(Debug, Args)]
#[command(after_help = "With --query, a time range selects the traces that overlap it.")]
#[command(group(ArgGroup::new("range").args(["since", "start", "end"]).multiple(true).requires("query")))]
#[command(group(ArgGroup::new("scope").args(["environment", "namespace"]).multiple(true).requires("query").conflicts_with_all(["trace_ids", "series", "list"])))]
pub struct DeleteArgs {
    #[command(flatten)]
    pub(crate) api: ApiArgs,
    /// ID of a trace to delete; repeat for several
    #[arg(long = "trace-id", value_name = "ID", conflicts_with = "query")]
    pub(crate) trace_ids: Vec<String>,
    /// Delete all traces that match this TraceQL query
    #[arg(long, value_name = "QUERY")]
    pub(crate) query: Option<String>,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
    #[command(flatten)]
    pub(crate) range: TimeRangeArgs,
    /// Delete the series of metrics that have this name of a span, service or server, also where
    /// the traces are gone; repeat for several
    #[arg(long, value_name = "NAME", conflicts_with_all = ["trace_ids", "query", "range"])]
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
#[command(mut_arg("url", |url| url.visible_alias("query-url")))]
pub struct ProbeArgs {
    /// Address that accepts OTLP over HTTP, without /v1/traces
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:4318")]
    pub(crate) otlp_url: String,
    #[command(flatten)]
    pub(crate) server: ServerArgs,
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
    /// Print the verdict on the whole cluster, and exit with 0 if it is healthy, 3 if it is
    /// degraded, and 4 if it is down
    #[arg(long)]
    pub(crate) cluster: bool,
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    #[command(flatten)]
    pub(crate) login: LoginArgs,
}
