//! The options of `clew incidents`.

use clap::Args;
use clew_incident::IncidentId;

use super::{ApiArgs, ScopeArgs, TimeRangeArgs};

const LIST_OPTIONS: [&str; 11] = [
    "state",
    "severity",
    "muted",
    "service",
    "slo",
    "limit",
    "environment",
    "namespace",
    "since",
    "start",
    "end",
];

/// Which incidents to show.
#[derive(Debug, Args)]
#[command(after_help = "Without a time range, incidents of any age are listed.")]
pub struct IncidentsArgs {
    /// Show this incident with its causes and its timeline, instead of a list
    #[arg(conflicts_with_all = LIST_OPTIONS)]
    pub(crate) id: Option<IncidentId>,
    /// Accept the change as the new normal, which ends the incident, or the faults of --owner
    #[arg(long, requires = "id", conflicts_with_all = ["markdown", "json"], conflicts_with_all = LIST_OPTIONS)]
    pub(crate) accept: bool,
    /// Print the incident as Markdown, for a post-mortem
    #[arg(long, requires = "id", conflicts_with = "json", conflicts_with_all = LIST_OPTIONS)]
    pub(crate) markdown: bool,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Only incidents in this state
    #[arg(long, value_parser = ["open", "ended", "accepted"])]
    pub(crate) state: Option<String>,
    /// Only incidents that this service caused or suffered from
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    /// Only incidents that involve this SLO
    #[arg(long, value_name = "NAME")]
    pub(crate) slo: Option<String>,
    /// Only incidents of this owner or, with --accept, only their faults; '<none>' for those without one
    #[arg(long, value_name = "NAME")]
    pub(crate) owner: Option<String>,
    /// Only incidents of this severity
    #[arg(long, value_parser = ["page", "ticket"])]
    pub(crate) severity: Option<String>,
    /// Only muted incidents, or only the others
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) muted: Option<bool>,
    /// Number of incidents to list
    #[arg(long, default_value_t = 20)]
    pub(crate) limit: usize,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
    #[command(flatten)]
    pub(crate) range: TimeRangeArgs,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}
