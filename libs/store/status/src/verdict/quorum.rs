//! How far the raft groups of a cluster are from losing their majorities.

use clew_api::cluster::ShardHealth;
use clew_catalog::{ShardId, ShardPlacement};

use crate::cluster::{JOINING, LEADER, replica_rows, shard_health};
use crate::survey::{ClusterSurvey, majority};

/// The voters of a raft group.
pub(super) struct Quorum {
    pub(super) voters: usize,
    /// The nodes of the voters that do not respond.
    pub(super) missing: Vec<String>,
}

impl Quorum {
    pub(super) fn of_metastore(survey: &ClusterSurvey) -> Quorum {
        let missing = survey.nodes.iter().filter(|node| node.is_member && !node.is_alive);
        Quorum {
            voters: survey.status.voters.len(),
            missing: missing.map(|node| node.name.clone()).collect(),
        }
    }

    /// How many more voters may fail; `None` without a majority.
    pub(super) fn spare(&self) -> Option<usize> {
        self.voters.saturating_sub(self.missing.len()).checked_sub(majority(self.voters))
    }

    /// Whether it has a majority if this node returns.
    pub(super) fn is_restored_by(&self, node: &str) -> bool {
        let missing = self.missing.iter().filter(|missing| *missing != node).count();
        self.voters.saturating_sub(missing) >= majority(self.voters)
    }
}

/// The raft group of a shard.
pub(super) struct ShardQuorum {
    pub(super) shard: ShardId,
    /// Whether it has had no leader since the catalog was restored.
    pub(super) awaits_leader: bool,
    pub(super) quorum: Quorum,
    pub(super) health: ShardHealth,
    pub(super) leader: Option<String>,
    /// Whether distributors send spans to it.
    pub(super) is_writable: bool,
}

impl ShardQuorum {
    pub(super) fn all(survey: &ClusterSurvey) -> Vec<ShardQuorum> {
        let ClusterSurvey { topology, status, .. } = survey;
        let writable = topology.writable_generation().map(|it| it.map.shards()).unwrap_or_default();
        let assess = |placement: &ShardPlacement| {
            let rows = replica_rows(topology, status, placement);
            // Until the first leader reports the members, the placed replicas will be the voters.
            let is_new = placement.lead.is_none();
            let voters = Vec::from_iter(rows.iter().filter(|row| is_new || row.role != JOINING));
            let missing = voters.iter().filter(|row| row.report.is_none());
            ShardQuorum {
                shard: placement.shard,
                awaits_leader: placement.awaits_leader,
                quorum: Quorum {
                    voters: voters.len(),
                    missing: missing.map(|row| row.node.clone()).collect(),
                },
                health: shard_health(placement, &rows),
                leader: rows.iter().find(|row| row.role == LEADER).map(|row| row.node.clone()),
                is_writable: writable.iter().any(|it| it.shard == placement.shard),
            }
        };
        // Nothing depends on added shards before they have started.
        let matters = |it: &ShardQuorum| it.is_writable || it.health != ShardHealth::Starting;
        topology.shards.values().map(assess).filter(matters).collect()
    }
}
