//! Which nodes hold the replicas of the shards, and which of them lead.
//!
//! Hashing would leave some nodes with twice the load of others, because there are few shards for
//! each node. So this starts from the present placement, and moves load along the shortest chain of
//! nodes from a busy one to an idle one, until there is none. That is the successive shortest path
//! algorithm for a flow with convex costs, so the result is as even as the zones allow.

use std::cmp::Ordering;
use std::collections::BTreeSet;

/// A node that can hold replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CandidateNode {
    /// Its failure zone. If that is empty, the node is a zone of its own.
    pub zone: String,
    /// Its share compared with the other nodes; 0 counts as 1.
    pub capacity: u32,
}

/// Changes the replicas of each shard, which are positions in `nodes` with the leader first.
///
/// Afterwards, a shard is on `count` nodes, or on all if there are fewer, and in as many zones as
/// possible. Among nodes of equal capacity, the numbers of replicas and of leaders differ by at most
/// one, as far as zones allow. A placement that meets these conditions stays as it is.
pub fn balance_replicas(nodes: &[CandidateNode], shards: &mut [Vec<usize>], count: usize) {
    let first_in_zone = |at: usize| {
        let zone = &nodes[at].zone;
        nodes.iter().position(|other| !zone.is_empty() && other.zone == *zone).unwrap_or(at)
    };
    let zones = Vec::from_iter((0..nodes.len()).map(first_in_zone));
    let leaders = Vec::from_iter(shards.iter().map(|replicas| replicas.first().copied()));
    let mut replicas = NodeLoads::new(nodes, shards.iter().flatten());
    for shard in &mut *shards {
        complete_shard(shard, &zones, count, &mut replicas);
    }
    while let Some(chain) = replicas.find_chain(|from| replica_moves(shards, &zones, from)) {
        for LoadMove { shard, from, to } in chain {
            shards[shard].retain(|node| *node != from);
            shards[shard].push(to);
        }
    }
    balance_leaders(nodes, shards, &leaders);
}

/// Gives a shard the right number of replicas and zones, and keeps those that it can.
fn complete_shard(shard: &mut Vec<usize>, zones: &[usize], count: usize, loads: &mut NodeLoads) {
    let present = std::mem::take(shard);
    present.iter().for_each(|node| loads.counts[*node] -= 1);
    let position = |node: &usize| present.iter().position(|of| of == node).unwrap_or(usize::MAX);
    while shard.len() < count {
        let rank = |node: &usize| {
            let is_zone_taken = shard.iter().any(|other| zones[*other] == zones[*node]);
            (is_zone_taken, position(node), loads.next_cost(*node))
        };
        let free = (0..zones.len()).filter(|node| !shard.contains(node));
        let Some(node) = free.min_by_key(rank) else { break };
        loads.counts[node] += 1;
        shard.push(node);
    }
    shard.sort_by_key(position);
}

/// The replicas that can leave a node without costing their shard a zone. Followers come first,
/// because a new leader has to rebuild the head.
fn replica_moves(shards: &[Vec<usize>], zones: &[usize], from: usize) -> Vec<LoadMove> {
    let mut moves = Vec::new();
    for (shard, replicas) in shards.iter().enumerate().filter(|(_, on)| on.contains(&from)) {
        let staying = replicas.iter().filter(|node| **node != from);
        let taken = BTreeSet::from_iter(staying.map(|node| zones[*node]));
        let keeps_zones = |to: usize| taken.contains(&zones[from]) || !taken.contains(&zones[to]);
        let targets = (0..zones.len()).filter(|to| !replicas.contains(to) && keeps_zones(*to));
        moves.extend(targets.map(|to| LoadMove { shard, from, to }));
    }
    moves.sort_by_key(|of| shards[of.shard][0] == from);
    moves
}

fn balance_leaders(nodes: &[CandidateNode], shards: &mut [Vec<usize>], before: &[Option<usize>]) {
    let staying = |(replicas, leader): (&Vec<usize>, &Option<usize>)| {
        leader.filter(|node| replicas.contains(node))
    };
    let mut leaders = Vec::from_iter(shards.iter().zip(before).map(staying));
    let mut loads = NodeLoads::new(nodes, leaders.iter().flatten());
    for (replicas, leader) in shards.iter().zip(&mut leaders).filter(|(_, known)| known.is_none()) {
        *leader = replicas.iter().copied().min_by_key(|node| loads.next_cost(*node));
        leader.iter().for_each(|node| loads.counts[*node] += 1);
    }
    while let Some(chain) = loads.find_chain(|from| {
        let led = (0..shards.len()).filter(|shard| leaders[*shard] == Some(from));
        led.flat_map(|shard| shards[shard].iter().map(move |&to| LoadMove { shard, from, to }))
            .collect()
    }) {
        chain.into_iter().for_each(|step| leaders[step.shard] = Some(step.to));
    }
    for (replicas, leader) in shards.iter_mut().zip(leaders) {
        replicas.sort_by_key(|node| Some(*node) != leader);
    }
}

/// A replica or a leadership that goes from one node to another.
#[derive(Debug, Clone, Copy)]
struct LoadMove {
    shard: usize,
    from: usize,
    to: usize,
}

/// The number of replicas or of leaders on each node.
struct NodeLoads {
    counts: Vec<u64>,
    capacities: Vec<u64>,
}

/// What one more shard adds to a node's cost, which is the square of its load divided by its capacity.
#[derive(Debug, Clone, Copy)]
struct MarginalCost {
    increase: u64,
    capacity: u64,
}

impl Ord for MarginalCost {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.increase * other.capacity).cmp(&(other.increase * self.capacity))
    }
}

impl PartialOrd for MarginalCost {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for MarginalCost {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for MarginalCost {}

impl NodeLoads {
    fn new<'a>(nodes: &[CandidateNode], placed: impl Iterator<Item = &'a usize>) -> NodeLoads {
        let mut counts = vec![0; nodes.len()];
        placed.for_each(|node| counts[*node] += 1);
        let capacities = nodes.iter().map(|node| u64::from(node.capacity.max(1))).collect();
        NodeLoads { counts, capacities }
    }

    fn next_cost(&self, node: usize) -> MarginalCost {
        MarginalCost { increase: 2 * self.counts[node] + 1, capacity: self.capacities[node] }
    }

    /// What the node saves by giving up a shard.
    fn last_cost(&self, node: usize) -> MarginalCost {
        let increase = (2 * self.counts[node]).saturating_sub(1);
        MarginalCost { increase, capacity: self.capacities[node] }
    }

    /// The fewest moves that lower the total cost, if there are any. They count as done.
    fn find_chain(&mut self, moves_from: impl Fn(usize) -> Vec<LoadMove>) -> Option<Vec<LoadMove>> {
        let mut sources = Vec::from_iter(0..self.counts.len());
        sources.sort_by_key(|node| std::cmp::Reverse(self.last_cost(*node)));
        // A node that a busier one has reached in vain is of no use to the others either.
        let mut is_reached = vec![false; sources.len()];
        let mut arrivals: Vec<Option<LoadMove>> = vec![None; sources.len()];
        for source in sources {
            let mut frontier = Vec::from_iter((!is_reached[source]).then_some(source));
            is_reached[source] = true;
            while !frontier.is_empty() {
                for step in std::mem::take(&mut frontier).into_iter().flat_map(&moves_from) {
                    if !std::mem::replace(&mut is_reached[step.to], true) {
                        arrivals[step.to] = Some(step);
                        frontier.push(step.to);
                    }
                }
                let idlest = frontier.iter().copied().min_by_key(|node| self.next_cost(*node));
                if let Some(end) =
                    idlest.filter(|end| self.next_cost(*end) < self.last_cost(source))
                {
                    self.counts[source] -= 1;
                    self.counts[end] += 1;
                    let earlier = |step: &LoadMove| arrivals[step.from];
                    return Some(std::iter::successors(arrivals[end], earlier).collect());
                }
            }
        }
        None
    }
}
