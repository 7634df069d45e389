//! The options of commands that read the bucket.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use clew_api::params::{ParamError, parse_integer};
use clew_api::sampling::TARGET_PERCENTS;

use super::connection::{CallerArgs, TENANT_VARIABLE, unless_empty};
use super::{ConfigArgs, TimeRangeArgs};
use crate::metastore::MetastoreArgs;

/// What to find out about sampling rules.
#[derive(Debug, Args)]
pub struct SamplingArgs {
    #[command(flatten)]
    pub(crate) member: MetastoreArgs,
    #[command(subcommand)]
    pub(crate) command: SamplingCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SamplingCommand {
    /// Show what rules would keep, or propose rules for a target, without removing any trace
    ///
    /// With the address of the query API, as in --url http://127.0.0.1:3200, the server tries the
    /// rules on a sample of a time range. Otherwise, this reads the newest traces in the bucket.
    Try(Box<TryRulesArgs>),
    /// Show which rule in the settings applies to a trace, at which age
    Why {
        /// ID of the trace
        trace: String,
        /// Tenant; needed when multitenancy is enabled
        #[arg(long, env = unless_empty(TENANT_VARIABLE))]
        tenant: Option<String>,
        #[command(flatten)]
        options: Box<ConfigArgs>,
    },
}

/// Which rules to try, and on which traces.
#[derive(Debug, Args)]
pub(crate) struct TryRulesArgs {
    /// File with a rule on each line, such as: keep 10% after 6h
    #[arg(required_unless_present = "target")]
    pub(crate) file: Option<PathBuf>,
    /// Propose rules that keep this share of the stored bytes, such as 50%; needs the query API
    #[arg(long, value_name = "PERCENT", value_parser = target_percent, conflicts_with = "file")]
    pub(crate) target: Option<u32>,
    /// Print the server's JSON; needs the query API
    #[arg(long)]
    pub(crate) json: bool,
    /// Read up to this many spans from the bucket, newest first
    #[arg(long, value_name = "SPANS", default_value_t = 1_000_000)]
    pub(crate) spans_max: u64,
    #[command(flatten)]
    pub(crate) caller: CallerArgs,
    #[command(flatten)]
    pub(crate) settings: ConfigArgs,
    #[command(flatten)]
    pub(crate) range: TimeRangeArgs,
}

fn target_percent(text: &str) -> Result<u32, ParamError> {
    parse_integer("target", text.strip_suffix('%').unwrap_or(text), TARGET_PERCENTS)
}

/// What to do with blocks.
#[derive(Debug, Args)]
pub struct BlockArgs {
    #[command(flatten)]
    pub(crate) member: MetastoreArgs,
    #[command(subcommand)]
    pub(crate) command: BlockCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BlockCommand {
    /// List the blocks that queries read
    List {
        /// Only blocks of this tenant
        #[arg(long)]
        tenant: Option<String>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Print the metadata of the blocks in an object
    Show {
        /// Object, as named by `clew block list`
        object: String,
        #[command(flatten)]
        options: ConfigArgs,
    },
    /// Read whole blocks and check them against their checksums
    Verify {
        /// Objects, as named by `clew block list`; default: all
        objects: Vec<String>,
        #[command(flatten)]
        options: ConfigArgs,
    },
    /// List the objects that compaction skips because it could not read them
    Parked {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Let compaction try parked objects again, after you have repaired them
    Unpark {
        /// Objects, as named by `clew block parked`
        #[arg(required_unless_present = "all")]
        objects: Vec<String>,
        /// All parked objects
        #[arg(long, conflicts_with = "objects")]
        all: bool,
    },
    /// List the damaged blocks that queries skip
    Quarantined {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Let queries read quarantined blocks again, after you have restored them. `clew fsck --verify
    /// --repair` does this for all blocks that are intact
    Lift {
        /// Objects, as named by `clew block quarantined`
        #[arg(required_unless_present = "all")]
        objects: Vec<String>,
        /// Only blocks of this tenant
        #[arg(long)]
        tenant: Option<String>,
        /// All quarantined blocks
        #[arg(long, conflicts_with = "objects")]
        all: bool,
    },
    /// Write the traces of a block to standard output
    Export {
        /// Object, as named by `clew block list`
        object: String,
        /// Only blocks of this tenant
        #[arg(long)]
        tenant: Option<String>,
        /// Output format
        #[arg(long, value_enum, default_value_t = ExportFormat::OtlpJson)]
        format: ExportFormat,
        #[command(flatten)]
        options: ConfigArgs,
    },
}

/// The format of an export.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ExportFormat {
    /// OTLP JSON, one trace per line
    OtlpJson,
    /// A Parquet file, one row per span
    Parquet,
}

/// What to analyse.
#[derive(Debug, Args)]
pub struct AnalyseArgs {
    #[command(flatten)]
    pub(crate) member: MetastoreArgs,
    /// Only blocks of this tenant
    #[arg(long)]
    pub(crate) tenant: Option<String>,
    /// Number of attributes to show, the largest first
    #[arg(long, default_value_t = 20)]
    pub(crate) top: usize,
    #[command(flatten)]
    pub(crate) options: ConfigArgs,
}

/// How to check the catalog against the bucket.
#[derive(Debug, Args)]
pub struct FsckArgs {
    #[command(flatten)]
    pub(crate) member: MetastoreArgs,
    /// Also read every block and verify its checksums
    #[arg(long)]
    pub(crate) verify: bool,
    /// Delete orphaned objects and quarantine damaged blocks; with --verify, also release
    /// quarantined blocks that are intact
    #[arg(long)]
    pub(crate) repair: bool,
    /// Use this bucket from now on, in place of one that was lost, even if it lacks objects
    #[arg(long, conflicts_with_all = ["verify", "repair"])]
    pub(crate) adopt: bool,
    #[command(flatten)]
    pub(crate) options: ConfigArgs,
}
