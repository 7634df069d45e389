//! Which nodes hold the replicas of a shard.

use std::collections::BTreeSet;

use consistent_hash::{Node, StaticHashRing};

use crate::hash::hash;
use crate::map::ShardId;
use crate::node::NodeId;
use crate::table::{RingKey, RingPoints};

/// Points on the ring for each unit of a node's capacity, after capacities are brought to at most
/// [`CAPACITY_MAX`].
const POINTS: usize = 64;

/// Larger capacities are scaled down together, so that the ring stays small.
const CAPACITY_MAX: u64 = 64;

const NODE_SEED: u64 = 0x636c_6577_2d6e_6f64;
const SHARD_SEED: u64 = 0x636c_6577_2d73_6864;

/// A node that can hold replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CandidateNode {
    pub node: NodeId,
    /// Its failure zone; empty when unknown.
    pub zone: String,
    /// Its share compared with the other nodes; 0 counts as 1.
    pub capacity: u32,
}

/// A hash ring of the live nodes, for placing the replicas of many shards.
#[derive(Debug)]
pub struct ReplicaPlacer<'a> {
    ring: StaticHashRing<'a, RingKey, &'a CandidateNode, RingPoints>,
}

impl<'a> ReplicaPlacer<'a> {
    /// Builds the ring. Of several nodes with the same name, the first counts.
    pub fn new(nodes: &'a [CandidateNode]) -> ReplicaPlacer<'a> {
        let largest = nodes.iter().map(|node| u64::from(node.capacity)).max().unwrap_or(1).max(1);
        let quantity = |node: &CandidateNode| {
            let capacity = u64::from(node.capacity.max(1));
            let units = if largest > CAPACITY_MAX {
                (capacity * CAPACITY_MAX).div_ceil(largest)
            } else {
                capacity
            };
            POINTS * usize::try_from(units).unwrap_or(1)
        };
        let mut names = BTreeSet::new();
        let unique = nodes.iter().filter(|node| names.insert(&node.node));
        let ring_node = |node: &'a CandidateNode| Node {
            key: RingKey(hash(NODE_SEED, node.node.as_str().as_bytes())),
            value: node,
            quantity: quantity(node),
        };
        let ring_nodes: Vec<_> = unique.map(ring_node).collect();
        ReplicaPlacer { ring: StaticHashRing::new(RingPoints, ring_nodes.into_iter()) }
    }

    /// The nodes for the `count` replicas of `shard`, starting with the preferred leader. The nodes
    /// are all different, and in different zones as long as there are any. There are fewer than
    /// `count` if there are fewer nodes.
    pub fn replicas(&self, shard: ShardId, count: usize) -> Vec<NodeId> {
        let item = RingKey(hash(SHARD_SEED, &shard.0.to_le_bytes()));
        let order: Vec<&CandidateNode> =
            self.ring.calc_candidates(&item).map(|n| n.value).collect();
        let mut zones = BTreeSet::new();
        let (first, second): (Vec<&CandidateNode>, Vec<&CandidateNode>) =
            order.into_iter().partition(|node| node.zone.is_empty() || zones.insert(&node.zone));
        first.into_iter().chain(second).take(count).map(|node| node.node.clone()).collect()
    }
}

/// The nodes that hold the replicas of one shard: see [`ReplicaPlacer::replicas`].
pub fn place_replicas(shard: ShardId, nodes: &[CandidateNode], count: usize) -> Vec<NodeId> {
    ReplicaPlacer::new(nodes).replicas(shard, count)
}
