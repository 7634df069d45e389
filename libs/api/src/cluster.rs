//! `GET /status/cluster`: the nodes and shards of a cluster.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ClusterStatus {
    pub cluster: Option<String>,
    pub revision: u64,
    pub metastore: MetastoreStatus,
    pub feature_level: FeatureLevelStatus,
    pub clocks: Option<ClusterClocks>,
    #[serde(default)]
    pub retention: RetentionStatus,
    pub generations: Vec<GenerationStatus>,
    pub nodes: Vec<ClusterNode>,
    pub shards: Vec<ClusterShard>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct MetastoreStatus {
    pub leader: String,
    pub term: u64,
    pub voters: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct FeatureLevelStatus {
    pub level: u32,
    pub next: u32,
    /// The nodes that keep the level from rising.
    pub held_by: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ClusterClocks {
    /// Whether the clocks of most nodes agree.
    pub agreed: bool,
    /// Whether there is only the clock of the metastore's leader.
    pub alone: bool,
    /// The time in which no node was running, which retention does not count.
    pub uncounted_seconds: u64,
    /// The blocks that retention holds back.
    pub held: u64,
    pub bucket_ahead_seconds: Option<f64>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct RetentionStatus {
    pub paused: bool,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub paused_since: Option<String>,
}

/// A generation of the shard map.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct GenerationStatus {
    pub generation: u64,
    pub shards: usize,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ClusterNode {
    pub node: String,
    pub addr: String,
    pub zone: String,
    pub capacity: u32,
    /// `active` or `draining`.
    pub state: String,
    pub alive: bool,
    pub leaving: bool,
    pub silent_ms: Option<u64>,
    pub replica: Option<u64>,
    pub clock_ahead_seconds: Option<f64>,
    pub disk: Option<NodeDisk>,
    pub feature_levels: Option<NodeFeatureLevels>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct NodeDisk {
    pub size_bytes: u64,
    pub available_bytes: u64,
}

/// The feature levels that a node supports.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct NodeFeatureLevels {
    pub oldest: u32,
    pub newest: u32,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ClusterShard {
    pub shard: u32,
    pub incarnation: u64,
    pub term: Option<u64>,
    pub watermark: u64,
    pub healthy: bool,
    /// Absent if the shard is healthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub health: Option<ShardHealth>,
    pub settled: bool,
    /// The number of entries that the slowest replica lacks.
    pub lag: Option<u64>,
    pub replicas: Vec<ClusterReplica>,
}

/// The health of a shard, which is also the label `health` of `clew_cluster_shards`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum ShardHealth {
    Ok,
    /// Its replicas are not all in place, but it can lose one.
    Moving,
    /// It stops if it loses one more replica.
    AtRisk,
    /// It has no leader or no majority, and accepts no spans.
    Lost,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ClusterReplica {
    pub replica: u64,
    pub node: String,
    /// `leader`, `voter`, `joining` or `leaving`.
    pub role: String,
    pub last_index: Option<u64>,
    pub applied_index: Option<u64>,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<ClusterStatus>();
}
