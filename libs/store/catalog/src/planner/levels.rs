//! Decides which feature level the cluster can adopt.

use std::collections::{BTreeMap, BTreeSet};

use clew_ring::NodeId;

use crate::feature::{FeatureLevel, FeatureRange};
use crate::member::{NodeInfo, RoleSet};
use crate::topology::Topology;

/// What the leader of the metastore knows about nodes, in addition to the topology.
#[derive(Debug, Clone, Copy)]
pub struct NodeLiveness<'a> {
    /// The levels that each node reported in its last heartbeat.
    pub reported: &'a BTreeMap<NodeId, FeatureRange>,
    /// The nodes that are up, or have not had time to send a heartbeat yet.
    pub alive: &'a BTreeSet<NodeId>,
    /// The addresses of the metastore's members.
    pub members: &'a [String],
}

/// The feature level that a cluster can adopt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeatureLevelPlan {
    /// Never below the current level.
    pub level: FeatureLevel,
    /// The nodes that keep the level below the maximum, and the addresses of unregistered members.
    pub held_by: Vec<String>,
}

/// The highest level, up to `most`, that all relevant nodes support: those that are up, belong to
/// the metastore, or have a replica that a shard may need. A node that has not reported its levels
/// counts with the lowest. Other nodes that are down are refused if they return with a release that
/// is too old.
pub fn plan_feature_level(
    topology: &Topology,
    liveness: NodeLiveness<'_>,
    most: FeatureLevel,
) -> FeatureLevelPlan {
    let mut level = most;
    let mut held_by = Vec::new();
    let mut consider = |name: &str, newest: FeatureLevel| {
        if newest < most {
            held_by.push(name.to_owned());
            level = level.min(newest);
        }
    };
    for info in &topology.nodes {
        let is_member =
            info.roles.contains(RoleSet::METASTORE) && liveness.members.contains(&info.addr);
        let is_needed = info.replica.is_some_and(|replica| {
            topology.shards.values().any(|placement| placement.involves_replica(replica))
        });
        if is_member || is_needed || liveness.alive.contains(&info.node) {
            let reported = liveness.reported.get(&info.node).copied().unwrap_or_default();
            consider(info.node.as_str(), reported.newest);
        }
    }
    let is_known = |addr: &&String| {
        let is_it =
            |info: &NodeInfo| info.addr == **addr && info.roles.contains(RoleSet::METASTORE);
        topology.nodes.iter().any(is_it)
    };
    for addr in liveness.members.iter().filter(|addr| !is_known(addr)) {
        consider(addr, FeatureLevel::FIRST);
    }
    FeatureLevelPlan { level: level.max(topology.feature_level), held_by }
}
