//! The options of commands about tenants and their credentials.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::{LoginArgs, ServerArgs, duration};
use crate::metastore::MetastoreArgs;

/// What to do with tenants.
#[derive(Debug, Args)]
pub struct TenantArgs {
    #[command(subcommand)]
    pub(crate) command: TenantCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TenantCommand {
    /// List the tenants that have blocks in the bucket, or settings of their own
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        member: MetastoreArgs,
    },
    /// Show what a tenant stores, its retention and its limits
    Show {
        /// Name of the tenant
        name: String,
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        member: MetastoreArgs,
    },
    /// Delete all data of a tenant, and its settings
    Remove {
        /// Name of the tenant
        name: String,
        #[command(flatten)]
        server: ServerArgs,
        #[command(flatten)]
        login: LoginArgs,
    },
    /// Without multitenancy, change the one name that clients may send in X-Scope-OrgID
    Alias {
        /// The new name
        name: String,
        #[command(flatten)]
        member: MetastoreArgs,
    },
    /// Change the retention of a tenant; without options, restore the general retention
    Set {
        /// Name of the tenant
        name: String,
        /// How long to keep spans, such as 72h; 0s keeps them forever
        #[arg(long, value_name = "DURATION", value_parser = clew_model::time::parse_duration)]
        retention: Option<Duration>,
        /// Maximum size in the bucket, such as 50GiB; the oldest spans are deleted first. 0 for no
        /// limit
        #[arg(long, value_name = "BYTES", value_parser = clew_runtime::units::parse_bytes)]
        retention_bytes: Option<u64>,
        #[command(flatten)]
        member: MetastoreArgs,
    },
    /// Change limits of a tenant; without options, restore the general limits
    ///
    /// They take effect on all nodes immediately. 0 means no limit.
    Limit {
        /// Name of the tenant
        name: String,
        #[command(flatten)]
        limits: LimitArgs,
        #[command(flatten)]
        member: MetastoreArgs,
    },
}

/// The limits of a tenant, named as in the settings.
#[derive(Debug, Args)]
pub(crate) struct LimitArgs {
    /// Decompressed OTLP bytes per second that each distributor accepts, such as 5MiB
    #[arg(long, value_name = "BYTES", value_parser = clew_runtime::units::parse_bytes)]
    pub(crate) rate_bytes: Option<u64>,
    /// Decompressed OTLP bytes that may arrive at once, above the rate
    #[arg(long, value_name = "BYTES", value_parser = clew_runtime::units::parse_bytes)]
    pub(crate) burst_bytes: Option<u64>,
    /// Spans per second that each distributor accepts
    #[arg(long, value_name = "SPANS")]
    pub(crate) rate_spans: Option<u64>,
    /// Spans that may arrive at once, above the rate
    #[arg(long, value_name = "SPANS")]
    pub(crate) burst_spans: Option<u64>,
    /// Longest time range of a search, such as 24h
    #[arg(long, value_name = "DURATION", value_parser = clew_model::time::parse_duration)]
    pub(crate) search_range_max: Option<Duration>,
    /// Longest time range of a metrics query
    #[arg(long, value_name = "DURATION", value_parser = clew_model::time::parse_duration)]
    pub(crate) metrics_range_max: Option<Duration>,
    /// Series in the result of a metrics query; cannot be higher than the general limit
    #[arg(long, value_name = "SERIES")]
    pub(crate) series_max: Option<u64>,
    /// Percentage of a node's concurrent queries, and of their memory, that the tenant may use
    #[arg(long, value_name = "PERCENT")]
    pub(crate) queries_percent: Option<u32>,
}

/// What to do with credentials.
#[derive(Debug, Args)]
pub struct TokenArgs {
    #[command(subcommand)]
    pub(crate) command: TokenCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a token and print it. Only its hash is kept, so it cannot be shown again
    New(NewTokenArgs),
    /// Print the token that lets other machines delete and change things while access control is off
    Admin(super::ConfigArgs),
}

/// Who a token is for, and for what.
#[derive(Debug, Args)]
pub(crate) struct NewTokenArgs {
    /// Name of its owner, for the log; also the user name for basic authentication
    pub(crate) name: String,
    /// Permissions of the token: write, read, delete, mute, annotate, operate, monitor
    #[arg(long, value_name = "RIGHTS", value_delimiter = ',', required = true)]
    pub(crate) rights: Vec<clew_access::Permission>,
    /// Tenants that it gives access to, or '*' for all; needed when multitenancy is enabled
    #[arg(long, value_name = "TENANTS", value_delimiter = ',')]
    pub(crate) tenants: Vec<String>,
    /// How long it is valid, such as 90d; default: until it is removed from the file
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) expires_in: Option<Duration>,
    /// File to add the entry to (access.file); by default, the entry is printed to standard error
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
}
