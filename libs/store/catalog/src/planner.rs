//! Shard placement: plans the next commands that move the cluster towards the desired placement.
//!
//! This is a pure function of the topology and of the nodes that are up. So tests need no cluster,
//! and a new leader of the metastore continues where the last one stopped.
//!
//! - A shard has as many replicas as there are ingesters, at most [`REPLICAS`], on different nodes
//!   and in different zones where there are any.
//! - A dead replica is replaced when another node can take its place. It is never removed without a
//!   replacement, because that would not make the group any safer.
//! - A few shards move at a time. A moving shard is left alone until it has arrived, unless the new
//!   replica has died.
//! - Replicas and leaders are spread evenly, and do not move as long as they are.

mod compaction;
mod evidence;
mod levels;
mod neighbours;
mod options;
mod orphan_logs;
mod rollups;
mod sampling;

use std::collections::{BTreeMap, BTreeSet};

use clew_ring::{CandidateNode, NodeId, ShardId, balance_replicas};

pub use self::compaction::PlannedJob;
pub use self::levels::{FeatureLevelPlan, NodeLiveness, plan_feature_level};
pub use self::options::{CompactionOptions, SamplingAges};
use crate::command::{CatalogCommand, OpenShardLog, PlaceShard};
use crate::ids::{ReplicaId, RequestId};
use crate::member::{NodeInfo, NodeState, RoleSet};
use crate::shard::ShardPlacement;
use crate::topology::Topology;

/// The replication factor, if there are enough nodes.
pub(crate) const REPLICAS: usize = 3;

/// Maximum number of shards that move at the same time.
const MOVES_MAX: usize = 4;

/// The commands to propose now; none if everything is where it should be. `alive` are the nodes
/// whose heartbeats have arrived lately.
pub fn plan_placements(topology: &Topology, alive: &BTreeSet<NodeId>) -> Vec<CatalogCommand> {
    let plan = PlacementPlanner::new(topology, alive);
    if plan.candidates.is_empty() {
        return Vec::new();
    }
    let mut moving = topology.shards.values().filter(|placement| !placement.is_settled()).count();
    let (mut commands, mut handovers, mut has_waiting_moves) = (Vec::new(), Vec::new(), false);
    for (shard, to) in plan.desired_replicas() {
        let Some(placement) = topology.shards.get(&shard) else {
            commands.push(plan.open_command(shard, to));
            continue;
        };
        if placement.lead.is_none() || placement.placed == to {
            continue;
        }
        let is_move = BTreeSet::from_iter(&placement.placed) != BTreeSet::from_iter(&to);
        if is_move && !plan.may_move(placement, &mut moving) {
            has_waiting_moves = true;
            continue;
        }
        let has_leader = placement.placed.first().is_some_and(|first| plan.alive.contains(first));
        let (incarnation, from) = (placement.incarnation, placement.placed.clone());
        let command = CatalogCommand::PlaceShard(PlaceShard { shard, incarnation, from, to });
        if is_move || !has_leader { commands.push(command) } else { handovers.push(command) }
    }
    // Later rounds may choose other moves, after which these leaders would have to change again.
    if !has_waiting_moves {
        commands.append(&mut handovers);
    }
    commands
}

/// The inputs of one round of placement planning.
struct PlacementPlanner<'a> {
    topology: &'a Topology,
    /// The nodes that can take replicas.
    candidates: Vec<CandidateNode>,
    /// Their replicas, in the same order.
    alive: Vec<ReplicaId>,
    /// The replicas on active ingesters, whether these are up or not.
    kept: BTreeSet<ReplicaId>,
}

impl<'a> PlacementPlanner<'a> {
    fn new(topology: &'a Topology, alive: &BTreeSet<NodeId>) -> PlacementPlanner<'a> {
        let is_active_ingester = |node: &&NodeInfo| {
            node.roles.contains(RoleSet::INGESTER) && node.state == NodeState::Active
        };
        let mut plan = PlacementPlanner {
            topology,
            candidates: Vec::new(),
            kept: BTreeSet::new(),
            alive: Vec::new(),
        };
        for node in topology.nodes.iter().filter(is_active_ingester) {
            let Some(replica) = node.replica else { continue };
            plan.kept.insert(replica);
            if alive.contains(&node.node) {
                plan.alive.push(replica);
                let (zone, capacity) = (node.zone.clone(), node.capacity);
                plan.candidates.push(CandidateNode { zone, capacity });
            }
        }
        plan
    }

    /// Where each shard should be, with its preferred leader first.
    fn desired_replicas(&self) -> BTreeMap<ShardId, Vec<ReplicaId>> {
        let maps = self.topology.generations.iter().flat_map(|generation| generation.map.shards());
        let shards = BTreeSet::from_iter(maps.map(|shard| shard.shard));
        let placed = |shard| self.topology.shards.get(shard).into_iter().flat_map(|of| &of.placed);
        let position = |replica| self.alive.iter().position(|other| other == replica);
        let mut nodes: Vec<Vec<usize>> =
            shards.iter().map(|shard| placed(shard).filter_map(position).collect()).collect();
        balance_replicas(&self.candidates, &mut nodes, REPLICAS);
        let with_dead = |(shard, nodes): (_, Vec<usize>)| {
            let dead = placed(shard).filter(|of| self.kept.contains(of) && position(of).is_none());
            let replicas = nodes.into_iter().map(|node| &self.alive[node]).chain(dead);
            (*shard, replicas.take(REPLICAS).copied().collect())
        };
        shards.iter().zip(nodes).map(with_dead).collect()
    }

    fn open_command(&self, shard: ShardId, replicas: Vec<ReplicaId>) -> CatalogCommand {
        // A deterministic idempotency key: equal for equal states, and different otherwise.
        let mut request = [0; 16];
        request[..4].copy_from_slice(&shard.0.to_be_bytes());
        request[8..].copy_from_slice(&self.topology.revision.to_be_bytes());
        let request = RequestId(request);
        CatalogCommand::OpenShardLog(OpenShardLog { shard, replicas, replaces: None, request })
    }

    /// Whether the shard may get other replicas now. If so, it counts as `moving`.
    fn may_move(&self, placement: &ShardPlacement, moving: &mut usize) -> bool {
        if placement.is_settled() {
            *moving += 1;
            return *moving <= MOVES_MAX;
        }
        let is_voter = |replica| placement.lead.iter().any(|lead| lead.voters.contains(replica));
        placement.placed.iter().any(|replica| !is_voter(replica) && !self.alive.contains(replica))
    }
}

#[cfg(test)]
mod tests;
