//! Nodes, shards, the locations and leaders of their replicas, and the limits of tenants. Every
//! process of a cluster follows this; it is small enough to be sent in full after each change.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::TenantId;
use clew_ring::{NodeId, ShardId, ShardMap};

use crate::erasure::PendingErasures;
use crate::feature::FeatureLevel;
use crate::generation::{Generation, build_shard_map};
use crate::ids::{ClusterId, ReplicaId};
use crate::limits::TenantLimits;
use crate::member::{NodeInfo, ReplicaInfo};
use crate::shard::ShardPlacement;

/// A snapshot of the nodes, shard placements and tenant limits of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Topology {
    /// The last revision that may have changed it.
    pub revision: u64,
    /// The cluster, once created.
    pub cluster: Option<ClusterId>,
    /// The level of features that may be used.
    pub feature_level: FeatureLevel,
    /// The nodes that ever registered, by name.
    pub nodes: Vec<NodeInfo>,
    /// The replicas ever issued.
    pub replicas: Vec<ReplicaInfo>,
    /// The live map generations, ascending.
    pub generations: Vec<Generation>,
    /// The shards with an open log.
    pub shards: BTreeMap<ShardId, ShardPlacement>,
    /// The tenants with limit overrides.
    pub limits: BTreeMap<TenantId, TenantLimits>,
    /// The ID of the latest deletion of each tenant that has one. Empty below feature level 7.
    pub latest_deletions: BTreeMap<TenantId, u64>,
    /// The name by which clients call the single tenant of a cluster without multitenancy.
    pub tenant_alias: Option<TenantId>,
    /// Empty below feature level 9.
    pub erasures: PendingErasures,
    /// The names and contents of each tenant's failure rules, sorted by name. Distributors need them
    /// before they accept a span, and while the metastore is down.
    pub failure_rules: BTreeMap<TenantId, Vec<(String, String)>>,
}

impl Topology {
    /// The live map generations as a shard map.
    pub fn shard_map(&self) -> ShardMap {
        build_shard_map(&self.generations)
    }

    /// The node of that name.
    pub fn node(&self, node: &NodeId) -> Option<&NodeInfo> {
        self.nodes.iter().find(|info| info.node == *node)
    }

    /// The node that the replica's disk is attached to.
    pub fn node_for_replica(&self, replica: ReplicaId) -> Option<&NodeInfo> {
        let node = &self.replicas.iter().find(|info| info.replica == replica)?.node;
        self.node(node)
    }

    /// The newest generation of which every shard has had a leader. Writers use it.
    pub fn writable_generation(&self) -> Option<&Generation> {
        let led = |shard: &ShardId| self.shards.get(shard).is_some_and(|s| s.lead.is_some());
        let ready =
            |generation: &&Generation| generation.map.shards().iter().all(|s| led(&s.shard));
        self.generations.iter().rev().find(ready).or(self.generations.first())
    }

    /// The limit overrides of a tenant.
    pub fn tenant_limits(&self, tenant: &TenantId) -> TenantLimits {
        self.limits.get(tenant).copied().unwrap_or_default()
    }
}

/// A topology that is shared and replaced as a whole.
pub type SharedTopology = Arc<Topology>;
