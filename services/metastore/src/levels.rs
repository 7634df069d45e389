//! The leader raises the feature level of the cluster as soon as every node supports the next one.
//!
//! The heartbeats of the nodes show whether it is worth trying. Before the level is raised, all
//! members are asked once more directly, because a member that does not know the command would
//! differ from the others from then on.

use std::collections::BTreeMap;

use bytes::Bytes;
use clew_catalog::{
    CatalogRequest as _, FeatureLevel, FeatureLevelPlan, FeatureRange, NodeId, NodeLiveness,
    RaiseFeatureLevel, Topology, plan_feature_level,
};
use clew_proto::metastore::v1 as wire;
use futures::future::join_all;

use crate::MetastoreError;
use crate::member::{Metastore, MetastoreInner};

/// Decodes the levels of another node. A node that reports none predates feature levels.
pub(crate) fn decode_feature_range(range: Option<&wire::FeatureRange>) -> FeatureRange {
    range.map_or_else(FeatureRange::default, |range| FeatureRange {
        oldest: FeatureLevel(range.oldest.max(1)),
        newest: FeatureLevel(range.newest.max(1)),
    })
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
        members
            .voters
            .into_values()
            .chain(members.learners.into_values())
            .map(|addr| addr.0)
            .collect()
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
        let level = self.group.with_state(|machine| machine.state.feature_level());
        if self.features.contains(level) {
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
        let command = RaiseFeatureLevel { to: level }.into_command();
        let encoded = Bytes::from(command.encode(self.0.deps.clock.now_unix()));
        let (_, outcome) = self.0.apply(encoded, true).await?;
        let level = RaiseFeatureLevel::response(outcome)?;
        tracing::info!(from = topology.feature_level.0, to = level.0, "raised the feature level");
        Ok(())
    }
}
