//! The leader raises the feature level of the cluster as soon as every node supports the next one.
//!
//! The heartbeats of the nodes show whether it is worth trying. Before the level is raised, all
//! members are asked once more directly, because a member that does not know the command would
//! differ from the others from then on.
//!
//! A catalog below the oldest level of this release is raised to it when the metastore starts,
//! because no role works before that.

use std::collections::BTreeMap;

use clew_catalog::{
    FeatureLevel, FeatureLevelPlan, FeatureRange, NodeId, NodeLiveness, RaiseFeatureLevel, RoleSet,
    Topology, plan_feature_level,
};
use clew_proto::metastore::v1 as wire;
use clew_proto::metastore::v1::cluster_service_server::ClusterService;
use futures::future::join_all;

use crate::MetastoreError;
use crate::heartbeats::HEARTBEAT_TIMEOUT;
use crate::member::{Metastore, MetastoreInner};

pub(crate) fn decode_feature_range(range: Option<&wire::FeatureRange>) -> FeatureRange {
    let range = range.copied().unwrap_or_default();
    FeatureRange { oldest: FeatureLevel(range.oldest), newest: FeatureLevel(range.newest) }
}

pub(crate) fn encode_feature_range(range: FeatureRange) -> wire::FeatureRange {
    wire::FeatureRange { oldest: range.oldest.0, newest: range.newest.0 }
}

impl MetastoreInner {
    /// The feature level that the cluster can adopt, according to the heartbeats.
    pub(crate) fn level_plan(&self, topology: &Topology) -> FeatureLevelPlan {
        let now = self.deps.clock.monotonic();
        let seen = self.heartbeats.all();
        let reported: BTreeMap<NodeId, FeatureRange> =
            seen.into_iter().map(|(node, seen)| (node, seen.features)).collect();
        let alive = self.heartbeats.alive(topology, now, self.leader_since(), self.dead_after);
        let members = self.member_addrs();
        let liveness = NodeLiveness { reported: &reported, alive: &alive, members: &members };
        plan_feature_level(topology, liveness, self.level_max())
    }

    fn member_addrs(&self) -> Vec<String> {
        let members = self.group.members();
        let addrs = members.voters.into_values().chain(members.learners.into_values());
        addrs.map(|addr| addr.0).collect()
    }

    /// The highest level that this member would raise the cluster to.
    pub(crate) fn level_max(&self) -> FeatureLevel {
        match self.feature_level_max {
            0 => self.features.newest,
            most => self.features.newest.min(FeatureLevel(most)),
        }
    }

    /// Whether this process may take part in the cluster whose catalog it holds.
    pub(crate) fn check_level(&self) -> Result<(), MetastoreError> {
        let level = self.inspect(|state| state.feature_level());
        if level <= self.features.newest {
            return Ok(());
        }
        Err(MetastoreError::Release { level, supported: self.features })
    }
}

impl Metastore {
    /// Raises the level if every node supports a higher one.
    pub(crate) async fn raise_level(&self, topology: &Topology) -> Result<(), MetastoreError> {
        let FeatureLevelPlan { level, .. } = self.0.level_plan(topology);
        if topology.cluster.is_none() || level <= topology.feature_level {
            return Ok(());
        }
        self.0.group.read_index().await?;
        let members = self.0.member_addrs();
        let others = members.iter().filter(|addr| **addr != self.0.addr);
        for hello in join_all(others.map(|addr| self.hello(addr))).await {
            let features =
                decode_feature_range(hello.map_err(MetastoreError::Leader)?.features.as_ref());
            if !features.contains(level) {
                return Ok(());
            }
        }
        self.propose_level(topology.feature_level, level, true).await
    }

    /// Raises a catalog that is new or from an earlier release to the oldest level of this one.
    /// Nodes that are down do not hold it back: they are refused if they return with an old release.
    pub(crate) async fn raise_to_oldest_level(&self) -> Result<(), MetastoreError> {
        let topology = self.inspect(|state| state.topology());
        let (level, oldest) = (topology.feature_level, self.0.features.oldest);
        if level >= oldest {
            return Ok(());
        }
        if topology.nodes.iter().any(|info| !info.roles.contains(RoleSet::METASTORE)) {
            // A new leader only knows these nodes from their next heartbeat.
            self.0.deps.clock.sleep(HEARTBEAT_TIMEOUT).await;
        }
        let nodes = self.running_nodes_below(oldest).await?;
        if !nodes.is_empty() {
            return Err(MetastoreError::OldNodes { level, nodes: nodes.join(", ") });
        }
        self.propose_level(level, oldest, false).await
    }

    /// The names of the nodes, and the addresses of the members, that are up and do not support `level`.
    async fn running_nodes_below(
        &self,
        level: FeatureLevel,
    ) -> Result<Vec<String>, MetastoreError> {
        let is_old =
            |range: Option<&wire::FeatureRange>| decode_feature_range(range).newest < level;
        let status =
            ClusterService::status(self, tonic::Request::new(wire::StatusRequest {})).await;
        let nodes = status.map_err(|_| MetastoreError::NoLeader)?.into_inner().nodes;
        let old = nodes.into_iter().filter(|node| node.alive && is_old(node.features.as_ref()));
        let mut names: Vec<String> = old.map(|node| node.node).collect();
        for addr in self.0.member_addrs().into_iter().filter(|addr| *addr != self.0.addr) {
            if self.hello(&addr).await.is_ok_and(|hello| is_old(hello.features.as_ref())) {
                names.push(addr);
            }
        }
        Ok(names)
    }

    async fn propose_level(
        &self,
        from: FeatureLevel,
        to: FeatureLevel,
        only_as_leader: bool,
    ) -> Result<(), MetastoreError> {
        let raise = self.0.propose(RaiseFeatureLevel { to }, only_as_leader);
        let level = self.0.with_timeout(raise).await?;
        tracing::info!(from = from.0, to = level.0, "raised the feature level");
        Ok(())
    }
}
