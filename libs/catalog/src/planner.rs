//! Shard placement: plans the next commands that move the cluster towards the desired placement.
//!
//! This is a pure function of the topology and of the nodes that are up. So tests need no cluster,
//! and a new leader of the metastore continues where the last one stopped.
//!
//! - A shard has as many replicas as there are ingesters, at most [`REPLICAS`], on different nodes
//!   and in different zones where there are any, by consistent hashing.
//! - A dead replica is replaced when another node can take its place. It is never removed without a
//!   replacement, because that would not make the group any safer.
//! - A few shards move at a time. A moving shard is left alone until it has arrived, unless the new
//!   replica has died.
//! - Leaders are spread evenly, and do not move as long as they are.

mod compaction;
mod evidence;
mod levels;
mod neighbours;
mod options;
mod orphan_logs;
mod rollups;
mod sampling;

use std::collections::{BTreeMap, BTreeSet};

use clew_ring::{CandidateNode, NodeId, ReplicaPlacer, ShardId};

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
    let placer = ReplicaPlacer::new(&plan.candidates);
    let mut desired = BTreeMap::new();
    for generation in &topology.generations {
        for shard in generation.map.shards() {
            let replicas =
                plan.desired_replicas(&placer, shard.shard, topology.shards.get(&shard.shard));
            desired.insert(shard.shard, replicas);
        }
    }
    plan.spread_leaders(&mut desired);
    let mut moving = topology.shards.values().filter(|placement| !placement.is_settled()).count();
    let mut commands = Vec::new();
    for (shard, replicas) in desired {
        match topology.shards.get(&shard) {
            None => commands.push(plan.open_command(shard, replicas)),
            Some(placement) => {
                if let Some(command) = plan.placement_command(placement, replicas, &mut moving) {
                    commands.push(command);
                }
            }
        }
    }
    commands
}

/// The inputs of one round of placement planning.
struct PlacementPlanner<'a> {
    topology: &'a Topology,
    /// The nodes that can take replicas.
    candidates: Vec<CandidateNode>,
    replica_by_node: BTreeMap<NodeId, ReplicaId>,
    /// The replicas on active ingesters, whether these are up or not.
    kept: BTreeSet<ReplicaId>,
    alive: BTreeSet<ReplicaId>,
}

impl<'a> PlacementPlanner<'a> {
    fn new(topology: &'a Topology, alive: &BTreeSet<NodeId>) -> PlacementPlanner<'a> {
        let is_active_ingester = |node: &&NodeInfo| {
            node.roles.contains(RoleSet::INGESTER) && node.state == NodeState::Active
        };
        let mut plan = PlacementPlanner {
            topology,
            candidates: Vec::new(),
            replica_by_node: BTreeMap::new(),
            kept: BTreeSet::new(),
            alive: BTreeSet::new(),
        };
        for node in topology.nodes.iter().filter(is_active_ingester) {
            let Some(replica) = node.replica else { continue };
            plan.kept.insert(replica);
            if alive.contains(&node.node) {
                plan.alive.insert(replica);
                plan.replica_by_node.insert(node.node.clone(), replica);
                plan.candidates.push(CandidateNode {
                    node: node.node.clone(),
                    zone: node.zone.clone(),
                    capacity: node.capacity,
                });
            }
        }
        plan
    }

    /// Where a shard should be.
    fn desired_replicas(
        &self,
        placer: &ReplicaPlacer<'_>,
        shard: ShardId,
        placement: Option<&ShardPlacement>,
    ) -> Vec<ReplicaId> {
        let nodes = placer.replicas(shard, REPLICAS);
        let mut replicas: Vec<ReplicaId> =
            nodes.iter().filter_map(|node| self.replica_by_node.get(node).copied()).collect();
        for dead in placement.into_iter().flat_map(|placement| &placement.placed) {
            let missing = replicas.len() < REPLICAS;
            if missing && self.kept.contains(dead) && !replicas.contains(dead) {
                replicas.push(*dead);
            }
        }
        replicas
    }

    /// Balances leaders, by moving the preferred leader of each shard to the front of its list.
    fn spread_leaders(&self, desired: &mut BTreeMap<ShardId, Vec<ReplicaId>>) {
        let fair = desired.len().div_ceil(self.candidates.len().max(1));
        let mut leads: BTreeMap<ReplicaId, usize> = BTreeMap::new();
        let mut open = Vec::new();
        for (shard, replicas) in desired.iter_mut() {
            let before =
                self.topology.shards.get(shard).and_then(|placement| placement.placed.first());
            let stays = before.and_then(|before| replicas.iter().position(|r| r == before));
            match stays.filter(|at| self.may_lead(replicas[*at], &leads, fair)) {
                Some(at) => {
                    replicas[..=at].rotate_right(1);
                    *leads.entry(replicas[0]).or_default() += 1;
                }
                None => open.push(*shard),
            }
        }
        for shard in open {
            let Some(replicas) = desired.get_mut(&shard) else { continue };
            let load = |replica: &ReplicaId| leads.get(replica).copied().unwrap_or(0);
            let able = replicas.iter().enumerate().filter(|(_, r)| self.alive.contains(r));
            let Some(at) = able.min_by_key(|(at, r)| (load(r), *at)).map(|(at, _)| at) else {
                continue;
            };
            replicas[..=at].rotate_right(1);
            *leads.entry(replicas[0]).or_default() += 1;
        }
    }

    fn may_lead(
        &self,
        replica: ReplicaId,
        leads: &BTreeMap<ReplicaId, usize>,
        fair: usize,
    ) -> bool {
        self.alive.contains(&replica) && leads.get(&replica).copied().unwrap_or(0) < fair
    }

    fn open_command(&self, shard: ShardId, replicas: Vec<ReplicaId>) -> CatalogCommand {
        // A deterministic idempotency key: equal for equal states, and different otherwise.
        let mut request = [0; 16];
        request[..4].copy_from_slice(&shard.0.to_be_bytes());
        request[8..].copy_from_slice(&self.topology.revision.to_be_bytes());
        let request = RequestId(request);
        CatalogCommand::OpenShardLog(OpenShardLog { shard, replicas, replaces: None, request })
    }

    fn placement_command(
        &self,
        placement: &ShardPlacement,
        to: Vec<ReplicaId>,
        moving: &mut usize,
    ) -> Option<CatalogCommand> {
        let lead = placement.lead.as_ref()?;
        if placement.placed == to {
            return None;
        }
        let same = |a: &[ReplicaId], b: &[ReplicaId]| {
            a.iter().collect::<BTreeSet<_>>() == b.iter().collect::<BTreeSet<_>>()
        };
        if !same(&placement.placed, &to) {
            let waits_for_dead = |replica: &ReplicaId| {
                !lead.voters.contains(replica) && !self.alive.contains(replica)
            };
            if placement.is_settled() {
                if *moving >= MOVES_MAX {
                    return None;
                }
                *moving += 1;
            } else if !placement.placed.iter().any(waits_for_dead) {
                return None;
            }
        }
        let (shard, incarnation) = (placement.shard, placement.incarnation);
        Some(CatalogCommand::PlaceShard(PlaceShard {
            shard,
            incarnation,
            from: placement.placed.clone(),
            to,
        }))
    }
}

#[cfg(test)]
mod tests;
