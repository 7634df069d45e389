//! The options of `clew mute`.

use clap::{ArgGroup, Args, Subcommand};

use super::{ApiArgs, ScopeArgs};

const FILTERS: [&str; 7] =
    ["incident", "error_group", "service", "operation", "owner", "environment", "namespace"];

#[derive(Debug, Args)]
pub struct MuteArgs {
    #[command(subcommand)]
    pub(crate) command: MuteCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MuteCommand {
    /// Notify nobody of an incident, an error group or a service. They stay visible
    Add(Box<NewMuteArgs>),
    /// Remove a rule
    Remove {
        /// The ID of the rule
        #[arg(value_parser = rule_id)]
        id: String,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// List the rules that are in effect, or will be
    List {
        /// Print the response of the API
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        api: ApiArgs,
    },
}

#[derive(Debug, Args)]
#[command(
    group(ArgGroup::new("filter").args(FILTERS).arg("all").required(true).multiple(true)),
    group(ArgGroup::new("length").args(["duration", "end", "until_worse"]).required(true).multiple(true)),
    group(ArgGroup::new("times").args(["between", "start", "end"]).multiple(true)),
    after_help = "All of the given filters must match. Services, owners, environments and namespaces ignore letter case, and * in them stands for any text."
)]
pub(crate) struct NewMuteArgs {
    /// Mute this incident
    #[arg(long, value_name = "ID")]
    pub(crate) incident: Option<String>,
    /// Mute this error group, and the incidents that consist of muted groups
    #[arg(long, value_name = "ID")]
    pub(crate) error_group: Option<String>,
    /// Mute the incidents, errors and SLO alerts of this service
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    /// Only this operation
    #[arg(long, value_name = "NAME")]
    pub(crate) operation: Option<String>,
    /// Only the services of this owner
    #[arg(long, value_name = "NAME")]
    pub(crate) owner: Option<String>,
    #[command(flatten)]
    pub(crate) scope: ScopeArgs,
    /// Mute the whole tenant
    #[arg(long, conflicts_with_all = FILTERS)]
    pub(crate) all: bool,
    /// How long the rule lasts, such as 2h
    #[arg(long = "for", value_name = "DURATION", conflicts_with = "end")]
    pub(crate) duration: Option<String>,
    /// When it begins, such as 2026-01-31T22:00 [default: now]
    #[arg(long, value_name = "TIME")]
    pub(crate) start: Option<String>,
    /// When it ends
    #[arg(long, value_name = "TIME")]
    pub(crate) end: Option<String>,
    /// Only at these times of day, such as 22:00-02:00
    #[arg(long, value_name = "FROM-TO", value_parser = daily_range)]
    pub(crate) between: Option<(String, String)>,
    /// Only on these days, such as monday:friday or sat,sun
    #[arg(long, value_name = "DAYS", value_delimiter = ',', requires = "between")]
    pub(crate) weekdays: Option<Vec<String>>,
    /// The time zone of --between, --start and --end, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "NAME", requires = "times")]
    pub(crate) time_zone: Option<String>,
    /// Notify if the harm doubles. Without --for and --end, the rule lasts a week
    #[arg(long)]
    pub(crate) until_worse: bool,
    /// Why, for others
    #[arg(long, value_name = "TEXT")]
    pub(crate) comment: Option<String>,
    /// Who you are. With access control, the server knows that
    #[arg(long, value_name = "NAME", env = "USER", hide_env_values = true)]
    pub(crate) author: Option<String>,
    #[command(flatten)]
    pub(crate) api: ApiArgs,
}

fn daily_range(text: &str) -> Result<(String, String), &'static str> {
    let (start, end) = text.split_once('-').ok_or("use two times of day, such as 22:00-02:00")?;
    Ok((start.to_owned(), end.to_owned()))
}

/// The ID becomes a part of a path, so anything else could lead to another route.
fn rule_id(text: &str) -> Result<String, &'static str> {
    let is_id =
        !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    is_id.then(|| text.to_owned()).ok_or("use an ID that `clew mute list` shows")
}
