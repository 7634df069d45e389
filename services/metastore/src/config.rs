//! Settings of the metastore.

use clew_catalog::FeatureLevel;
use clew_raft::GroupOptions;
use clew_runtime::units::HumanDuration;
use serde::{Deserialize, Serialize};

/// Maximum number of shards per metastore member in a new cluster, if the number is not set: there
/// is one shard per core, but not more than this. With more shards, a request is divided into more
/// and smaller log entries, which is the cost of replication. With fewer
/// shards, more of the load goes to a single node when a leader dies.
const SHARDS_PER_MEMBER_MAX: usize = 4;

/// Settings of the metastore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MetastoreConfig {
    /// Internal addresses of all members of the metastore, as `host:port`. Use the same list on
    /// every node. `dns:host:port` stands for all addresses of a name. Empty: this process is the
    /// only member.
    pub members: Vec<String>,
    /// Number of shards of a new cluster. 0: one per four cores on a single node; in a cluster, one
    /// per core, but at most four per member of the metastore.
    pub shards: u32,
    /// Number of changes after which a snapshot of the catalog is taken.
    pub snapshot_commands: u64,
    /// How often the leader of the metastore sends a heartbeat. If none arrives for three to five
    /// times as long, another member takes over. Use the same value on all members, and a higher
    /// one on slow networks.
    pub raft_heartbeat: HumanDuration,
    /// How long a request may wait for the leader of the metastore.
    pub timeout: HumanDuration,
    /// How long an ingester may be unreachable before its replicas are moved to other nodes.
    pub dead_after: HumanDuration,
    /// Highest feature level that the cluster may adopt. It adopts the highest one that all nodes
    /// support, after which older releases cannot join. At least 8, or 0 for no limit.
    pub feature_level_max: u32,
    /// How often a changed catalog is backed up to the bucket. 0: never.
    pub backup_interval: HumanDuration,
    /// Number of backups to keep.
    pub backups_kept: u32,
}

impl Default for MetastoreConfig {
    fn default() -> Self {
        MetastoreConfig {
            members: Vec::new(),
            shards: 0,
            snapshot_commands: 5_000,
            raft_heartbeat: HumanDuration(GroupOptions::default().heartbeat),
            timeout: HumanDuration::seconds(10),
            dead_after: HumanDuration::seconds(120),
            feature_level_max: 0,
            backup_interval: HumanDuration::seconds(600),
            backups_kept: 48,
        }
    }
}

impl MetastoreConfig {
    /// What is wrong with the settings, naming the key.
    pub fn validation_error(&self) -> Option<String> {
        let (most, oldest) = (self.feature_level_max, FeatureLevel::OLDEST.0);
        if (1..oldest).contains(&most) {
            return Some(format!(
                "metastore.feature_level_max: invalid value {most}: this release needs level \
                 {oldest}. Set it to {oldest}, which still lets you go back to 0.5.0, or remove it"
            ));
        }
        GroupOptions::heartbeat_error(self.raft_heartbeat.0)
            .map(|error| format!("metastore.raft_heartbeat: {error}"))
    }

    /// The number of shards of a new cluster with `members` metastores, on a node with `cores`
    /// cores.
    pub fn shard_count(&self, members: usize, cores: usize) -> u32 {
        if self.shards > 0 {
            return self.shards;
        }
        let count = match members {
            0 | 1 => cores.div_ceil(4),
            _ => members * cores.clamp(1, SHARDS_PER_MEMBER_MAX),
        };
        u32::try_from(count).unwrap_or(u32::MAX).max(1)
    }
}
