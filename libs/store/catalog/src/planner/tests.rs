//! Tests of placement planning, on a simulated cluster whose leaders follow every plan at once.

use std::collections::{BTreeMap, BTreeSet};

use clew_model::UnixNanos;
use clew_ring::{NodeId, ShardId};

use super::*;
use crate::command::*;
use crate::feature::FeatureRange;
use crate::ids::{ClusterId, DiskId, LogPosition};
use crate::shard::{ShardLeadership, ShardPlacement};
use crate::state::CatalogState;

struct TestCluster {
    state: CatalogState,
    alive: BTreeSet<NodeId>,
    /// How many shards moved in the round with the most moves.
    most_moves: usize,
}

fn node(name: u8) -> NodeId {
    NodeId::parse(&format!("node-{name}")).unwrap()
}

impl TestCluster {
    fn new(shards: u32) -> TestCluster {
        let mut cluster =
            TestCluster { state: CatalogState::new(), alive: BTreeSet::new(), most_moves: 0 };
        cluster.propose(CreateCluster { cluster: ClusterId([1; 16]), shard_count: shards });
        cluster
    }

    fn propose(&mut self, request: impl CatalogRequest) {
        self.apply(request.into_command());
    }

    fn apply(&mut self, command: CatalogCommand) {
        let index = self.state.revision() + 1;
        let outcome = self.state.apply(index, &command.encode(UnixNanos(1)));
        assert!(!matches!(outcome, crate::CommandOutcome::Refused(_)), "{outcome:?}");
    }

    fn join(&mut self, name: u8, disk: u8, zone: &str) {
        self.propose(RegisterNode {
            node: node(name),
            addr: format!("10.0.0.{name}:9095"),
            zone: zone.to_owned(),
            capacity: 1,
            roles: RoleSet::ALL,
            features: FeatureRange::default(),
        });
        self.propose(IssueReplicaId { disk: DiskId([disk; 16]), node: node(name), holds: None });
        self.alive.insert(node(name));
    }

    /// Plans until nothing is left to do. After each round, the leaders apply the new memberships.
    fn settle(&mut self) {
        for _ in 0..100 {
            let commands = plan_placements(&self.state.topology(), &self.alive);
            let topology = self.state.topology();
            let moves = commands.iter().filter(|command| match command {
                CatalogCommand::PlaceShard(placement) => {
                    let (from, to): (BTreeSet<_>, BTreeSet<_>) =
                        (placement.from.iter().collect(), placement.to.iter().collect());
                    from != to
                }
                _ => false,
            });
            self.most_moves = self.most_moves.max(moves.count());
            let settled = topology.shards.values().all(ShardPlacement::is_settled);
            if commands.is_empty() && settled {
                return;
            }
            commands.into_iter().for_each(|command| self.apply(command));
            self.report_leaders();
        }
        panic!("it never settles");
    }

    fn report_leaders(&mut self) {
        for placement in self.state.topology().shards.into_values() {
            let term = placement.lead.as_ref().map_or(0, |lead| lead.term) + 1;
            let lead = ShardLeadership {
                term,
                leader: placement.placed[0],
                members_index: term,
                voters: placement.placed.clone(),
                learners: Vec::new(),
            };
            let (shard, incarnation) = (placement.shard, placement.incarnation);
            self.propose(ReportLeadership {
                shard,
                incarnation,
                lead,
                flushed: LogPosition::default(),
            });
        }
    }

    fn shard_nodes(&self, shard: ShardId) -> BTreeSet<NodeId> {
        let topology = self.state.topology();
        let placed = &topology.shards[&shard].placed;
        placed
            .iter()
            .map(|replica| topology.node_for_replica(*replica).unwrap().node.clone())
            .collect()
    }

    fn shards(&self) -> Vec<ShardId> {
        self.state.topology().shards.keys().copied().collect()
    }

    fn leader_counts(&self) -> BTreeMap<ReplicaId, usize> {
        let mut leads = BTreeMap::new();
        for placement in self.state.topology().shards.values() {
            *leads.entry(placement.placed[0]).or_default() += 1;
        }
        leads
    }
}

#[test]
fn a_single_node_gets_all_shards() {
    let mut cluster = TestCluster::new(4);
    assert!(plan_placements(&cluster.state.topology(), &cluster.alive).is_empty());
    cluster.join(1, 1, "");
    cluster.settle();
    assert_eq!(cluster.shards().len(), 4);
    assert!(cluster.shards().iter().all(|shard| cluster.shard_nodes(*shard).len() == 1));
}

#[test]
fn replicas_lie_in_different_zones_and_leaders_are_spread() {
    let mut cluster = TestCluster::new(12);
    for (name, zone) in [(1, "a"), (2, "a"), (3, "b"), (4, "b"), (5, "c"), (6, "c")] {
        cluster.join(name, name, zone);
    }
    cluster.settle();
    let topology = cluster.state.topology();
    for placement in topology.shards.values() {
        let zones: BTreeSet<_> = placement
            .placed
            .iter()
            .map(|r| topology.node_for_replica(*r).unwrap().zone.clone())
            .collect();
        assert_eq!((placement.placed.len(), zones.len()), (3, 3));
    }
    assert_eq!(Vec::from_iter(cluster.leader_counts().into_values()), [2; 6]);
}

#[test]
fn a_few_shards_move_at_a_time_when_nodes_join_and_drain() {
    let mut cluster = TestCluster::new(24);
    (1..=3).for_each(|name| cluster.join(name, name, ""));
    cluster.settle();
    (4..=5).for_each(|name| cluster.join(name, name, ""));
    cluster.most_moves = 0;
    cluster.settle();
    assert!((1..=MOVES_MAX).contains(&cluster.most_moves), "{}", cluster.most_moves);
    let mut leads = Vec::from_iter(cluster.leader_counts().into_values());
    leads.sort_unstable();
    assert_eq!(leads, [4, 5, 5, 5, 5]);
    for name in 1..=5 {
        let is_held = |shard: &ShardId| cluster.shard_nodes(*shard).contains(&node(name));
        assert!((14..=15).contains(&cluster.shards().into_iter().filter(is_held).count()));
    }
    for name in [4, 5] {
        let state = NodeState::Draining;
        cluster.propose(SetNodeState { node: node(name), state });
    }
    cluster.settle();
    for shard in cluster.shards() {
        let left: BTreeSet<NodeId> = [1, 2, 3].map(node).into();
        assert_eq!(cluster.shard_nodes(shard), left);
    }
}

#[test]
fn a_dead_node_is_replaced_only_by_another() {
    let mut cluster = TestCluster::new(6);
    (1..=3).for_each(|name| cluster.join(name, name, ""));
    cluster.settle();
    cluster.alive.remove(&node(3));
    cluster.settle();
    for shard in cluster.shards() {
        assert_eq!(cluster.shard_nodes(shard).len(), 3, "nothing is gained by giving it up");
        let leader = cluster.state.topology().shards[&shard].placed[0];
        assert_ne!(cluster.state.topology().node_for_replica(leader).unwrap().node, node(3));
    }
    cluster.join(4, 4, "");
    cluster.settle();
    let expected: BTreeSet<NodeId> = [1, 2, 4].map(node).into();
    assert!(cluster.shards().iter().all(|shard| cluster.shard_nodes(*shard) == expected));
}

#[test]
fn a_node_that_returns_empty_gets_its_shards_under_its_new_replica() {
    let mut cluster = TestCluster::new(3);
    (1..=3).for_each(|name| cluster.join(name, name, ""));
    cluster.settle();
    cluster.join(3, 33, "");
    cluster.settle();
    let topology = cluster.state.topology();
    let replica = topology.node(&node(3)).unwrap().replica.unwrap();
    assert_eq!(replica, ReplicaId(4));
    assert!(topology.shards.values().all(|placement| placement.placed.contains(&replica)));
    assert!(topology.shards.values().all(|placement| !placement.placed.contains(&ReplicaId(3))));
}

#[test]
fn a_move_to_a_node_that_dies_is_planned_anew() {
    let mut cluster = TestCluster::new(1);
    (1..=3).for_each(|name| cluster.join(name, name, ""));
    cluster.settle();
    (4..=9).for_each(|name| cluster.join(name, name, ""));
    let state = NodeState::Draining;
    cluster.propose(SetNodeState { node: node(3), state });
    let commands = plan_placements(&cluster.state.topology(), &cluster.alive);
    let [CatalogCommand::PlaceShard(first)] = &commands[..] else { panic!("{commands:?}") };
    let target = *first.to.iter().find(|r| !first.from.contains(r)).unwrap();
    cluster.apply(commands[0].clone());
    let again = plan_placements(&cluster.state.topology(), &cluster.alive);
    assert!(again.is_empty(), "it is left alone while it moves: {again:?}");
    let name = cluster.state.topology().node_for_replica(target).unwrap().node.clone();
    cluster.alive.remove(&name);
    let again = plan_placements(&cluster.state.topology(), &cluster.alive);
    let [CatalogCommand::PlaceShard(second)] = &again[..] else { panic!("{again:?}") };
    assert!(!second.to.contains(&target));
}
