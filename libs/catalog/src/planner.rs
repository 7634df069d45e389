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
mod levels;
mod neighbours;
mod options;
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
    let placement = ReplicaPlacer::new(&plan.candidates);
    let mut wanted = BTreeMap::new();
    for generation in &topology.generations {
        for shard in generation.map.shards() {
            let replicas =
                plan.desired_replicas(&placement, shard.shard, topology.shards.get(&shard.shard));
            wanted.insert(shard.shard, replicas);
        }
    }
    plan.spread_leaders(&mut wanted);
    let mut moving = topology.shards.values().filter(|place| !place.is_settled()).count();
    let mut commands = Vec::new();
    for (shard, replicas) in wanted {
        match topology.shards.get(&shard) {
            None => commands.push(plan.open(shard, replicas)),
            Some(place) => {
                if let Some(command) = plan.placement_command(place, replicas, &mut moving) {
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
    replica_of: BTreeMap<NodeId, ReplicaId>,
    /// The replicas on active ingesters, whether these are up or not.
    kept: BTreeSet<ReplicaId>,
    alive: BTreeSet<ReplicaId>,
}

impl<'a> PlacementPlanner<'a> {
    fn new(topology: &'a Topology, alive: &BTreeSet<NodeId>) -> PlacementPlanner<'a> {
        let takes_part = |node: &&NodeInfo| {
            node.roles.contains(RoleSet::INGESTER) && node.state == NodeState::Active
        };
        let mut plan = PlacementPlanner {
            topology,
            candidates: Vec::new(),
            replica_of: BTreeMap::new(),
            kept: BTreeSet::new(),
            alive: BTreeSet::new(),
        };
        for node in topology.nodes.iter().filter(takes_part) {
            let Some(replica) = node.replica else { continue };
            plan.kept.insert(replica);
            if alive.contains(&node.node) {
                plan.alive.insert(replica);
                plan.replica_of.insert(node.node.clone(), replica);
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
        placement: &ReplicaPlacer<'_>,
        shard: ShardId,
        place: Option<&ShardPlacement>,
    ) -> Vec<ReplicaId> {
        let nodes = placement.replicas(shard, REPLICAS);
        let mut replicas: Vec<ReplicaId> =
            nodes.iter().filter_map(|node| self.replica_of.get(node).copied()).collect();
        for dead in place.into_iter().flat_map(|place| &place.placed) {
            let missing = replicas.len() < REPLICAS;
            if missing && self.kept.contains(dead) && !replicas.contains(dead) {
                replicas.push(*dead);
            }
        }
        replicas
    }

    /// Balances leaders, by moving the preferred leader of each shard to the front of its list.
    fn spread_leaders(&self, wanted: &mut BTreeMap<ShardId, Vec<ReplicaId>>) {
        let fair = wanted.len().div_ceil(self.candidates.len().max(1));
        let mut leads: BTreeMap<ReplicaId, usize> = BTreeMap::new();
        let mut open = Vec::new();
        for (shard, replicas) in wanted.iter_mut() {
            let before = self.topology.shards.get(shard).and_then(|place| place.placed.first());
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
            let Some(replicas) = wanted.get_mut(&shard) else { continue };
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

    fn open(&self, shard: ShardId, replicas: Vec<ReplicaId>) -> CatalogCommand {
        // A deterministic idempotency key: equal for equal states, and different otherwise.
        let mut request = [0; 16];
        request[..4].copy_from_slice(&shard.0.to_be_bytes());
        request[8..].copy_from_slice(&self.topology.revision.to_be_bytes());
        let request = RequestId(request);
        CatalogCommand::OpenShardLog(OpenShardLog { shard, replicas, replaces: None, request })
    }

    fn placement_command(
        &self,
        place: &ShardPlacement,
        to: Vec<ReplicaId>,
        moving: &mut usize,
    ) -> Option<CatalogCommand> {
        let lead = place.lead.as_ref()?;
        if place.placed == to {
            return None;
        }
        let same = |a: &[ReplicaId], b: &[ReplicaId]| {
            a.iter().collect::<BTreeSet<_>>() == b.iter().collect::<BTreeSet<_>>()
        };
        if !same(&place.placed, &to) {
            let waits_for_dead = |replica: &ReplicaId| {
                !lead.voters.contains(replica) && !self.alive.contains(replica)
            };
            if place.is_settled() {
                if *moving >= MOVES_MAX {
                    return None;
                }
                *moving += 1;
            } else if !place.placed.iter().any(waits_for_dead) {
                return None;
            }
        }
        let (shard, incarnation) = (place.shard, place.incarnation);
        Some(CatalogCommand::PlaceShard(PlaceShard {
            shard,
            incarnation,
            from: place.placed.clone(),
            to,
        }))
    }
}

#[cfg(test)]
mod tests;
