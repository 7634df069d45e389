//! `GET /status/cluster` and `/status/health`: the nodes and shards of a cluster, and the verdict
//! on it.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct HealthResponse {
    pub verdict: ClusterVerdict,
    /// As the same node sees it. `metastore.leader` is empty if there is none.
    pub cluster: ClusterStatus,
}

/// Whether a cluster works, and what to do if it does not.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ClusterVerdict {
    pub health: ClusterHealth,
    /// The health and the first problem, as a sentence.
    pub headline: String,
    pub writes: Availability,
    pub queries: Availability,
    pub durability: Durability,
    /// How many more nodes may fail, whichever they are, before writes or queries do.
    pub failures_tolerated: u32,
    /// The four fields above and the age of the topology, as sentences.
    pub effects: Vec<String>,
    /// The most urgent comes first.
    pub problems: Vec<ClusterProblem>,
    /// The node that has asked the others. One that is cut off from them sees an outage.
    pub observer: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub checked_at: String,
    /// If the metastore has no leader, how long ago it last confirmed the nodes and shards.
    pub topology_age_seconds: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum ClusterHealth {
    Healthy,
    /// Spans are accepted, but there is a problem.
    Degraded,
    /// Some or all spans are refused, or no querier runs.
    Down,
}

/// Whether all requests of a kind succeed, some, or none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum Availability {
    Full,
    Partial,
    None,
}

/// Where the accepted spans are that have not reached the bucket yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum Durability {
    /// On several disks, of which at least one is in a node that answers.
    Replicated,
    /// On one disk.
    SingleCopy,
    /// Some may only be on the disks of nodes that do not answer.
    Unconfirmed,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ClusterProblem {
    /// A clause, without a capital or a full stop.
    pub summary: String,
    /// What to do. Commands and settings are in backticks.
    pub advice: String,
    /// The name of the alert whose section in `docs/runbooks.md` applies.
    pub runbook: String,
    /// The message of the system that has failed.
    pub error: Option<String>,
}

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
    /// It is new, its nodes run, and it has yet to elect its first leader.
    Starting,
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
    api.body::<HealthResponse>();
}
