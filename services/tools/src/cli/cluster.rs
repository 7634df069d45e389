//! The options of commands about the cluster and its catalog.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::ConfigArgs;
use crate::metastore::MetastoreArgs;

/// What to do with a cluster.
#[derive(Debug, Args)]
pub struct ClusterArgs {
    #[command(flatten)]
    pub(crate) member: MetastoreArgs,
    #[command(subcommand)]
    pub(crate) command: ClusterCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show whether the cluster is healthy and what to do, then its nodes and shards
    Status {
        /// Exit with 0 if the cluster is healthy, 3 if it is degraded, and 4 if it is down
        #[arg(long)]
        check: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Move all replicas away from a node, and wait until it has none
    Drain {
        /// Name of the node
        node: String,
        /// Return immediately
        #[arg(long)]
        no_wait: bool,
    },
    /// Let a drained node hold replicas again
    Undrain {
        /// Name of the node
        node: String,
    },
    /// Prepare a cluster for a new number of pods in a StatefulSet: drain the nodes that will be
    /// removed, and undrain the others
    Scale {
        /// Name of the StatefulSet and its new number of pods
        #[arg(value_name = "NAME=COUNT", required = true, value_parser = crate::scale::target)]
        targets: Vec<crate::scale::ScaleTarget>,
    },
    /// Remove a node that is gone for good and holds no replicas
    Forget {
        /// Name of the node
        node: String,
    },
    /// Start a new log for a shard that has lost its majority for good; data it had not flushed is
    /// lost
    Recover {
        /// Number of the shard
        shard: u32,
        /// Do it even if a node reports that it leads the shard
        #[arg(long)]
        force: bool,
    },
    /// Increase the number of shards; ingest and queries continue
    Shards {
        /// New number of shards
        count: u32,
    },
    /// Show the clock of the metastore's leader, or confirm that it is right, so that retention
    /// also counts the time when no node was running
    TrustClock {
        /// Confirm that the clock is right
        #[arg(long)]
        yes: bool,
    },
}

/// Which revisions of a Helm release to compare.
#[derive(Debug, Args)]
pub struct CheckRollbackArgs {
    /// YAML file with the keys and values of the running revision. If it does not exist, the check
    /// passes
    #[arg(long, value_name = "FILE")]
    pub(crate) current: PathBuf,
    /// A key and its value in the revision to go back to; may be repeated
    #[arg(long = "target", value_name = "KEY=VALUE", value_parser = crate::rollback::target)]
    pub(crate) targets: Vec<(String, String)>,
}

/// What to do with the catalog.
#[derive(Debug, Args)]
pub struct CatalogArgs {
    #[command(flatten)]
    pub(crate) member: MetastoreArgs,
    #[command(subcommand)]
    pub(crate) command: CatalogSubcommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CatalogSubcommand {
    /// Write a backup to the bucket now
    Backup,
    /// List the backups in the bucket, newest first
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        options: ConfigArgs,
    },
    /// Copy a backup from the bucket to a file
    Export {
        /// Backup, as named by `clew catalog list`
        backup: String,
        /// File to create
        file: PathBuf,
        #[command(flatten)]
        options: ConfigArgs,
    },
    /// Restore the catalog after all members of the metastore have lost their disks: from a backup,
    /// plus the objects written to the bucket since. Start the members with empty disks first
    Restore {
        /// Backup, as named by `clew catalog list`; default: the newest
        #[arg(long, value_name = "BACKUP", conflicts_with = "file")]
        from: Option<String>,
        /// File that holds a backup
        #[arg(long, value_name = "FILE")]
        file: Option<PathBuf>,
        #[command(flatten)]
        restoring: RestoreArgs,
    },
    /// Restore the catalog without a backup, from the objects in the bucket alone
    Rebuild {
        /// Number of shards, if the cluster has had the same number since it was created
        #[arg(long, value_name = "COUNT")]
        shards: Option<u32>,
        #[command(flatten)]
        restoring: RestoreArgs,
    },
    /// Continue with the catalog of one member after the majority is lost for good. Its process
    /// exits; start it again
    Recover {
        #[command(flatten)]
        restoring: RestoreArgs,
    },
    /// Resume retention and sampling, which every restore pauses. First check the retention and the
    /// sampling rules of all tenants: what they do not keep is then removed
    Resume,
    /// List lost data, and shards that are stopped because the catalog lacks entries that their log
    /// no longer has
    Gaps {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Let a stopped shard continue without the lost data, which queries then report as missing
    Accept {
        /// Number of the shard
        shard: u32,
    },
    /// Stop reporting lost data in queries
    Forget {
        /// Only data of this shard
        #[arg(long)]
        shard: Option<u32>,
    },
}

/// How far a restore may go.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// Show what would be restored, without restoring it
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Restore even if data is missing; queries then report it
    #[arg(long)]
    pub(crate) accept_gaps: bool,
}
