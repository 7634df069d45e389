//! The nodes of the cluster and the roles they run.

use clew_model::UnixNanos;
use clew_ring::NodeId;

use crate::ids::{DiskId, ReplicaId};

/// A set of roles, one bit each; bits of roles this release does not know are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct RoleSet(pub u32);

impl RoleSet {
    /// Receives OTLP and routes it to shards.
    pub const DISTRIBUTOR: RoleSet = RoleSet(1);
    /// Hosts shard replicas.
    pub const INGESTER: RoleSet = RoleSet(2);
    /// Holds the catalog.
    pub const METASTORE: RoleSet = RoleSet(4);
    /// Merges and deletes objects.
    pub const COMPACTOR: RoleSet = RoleSet(8);
    /// Answers queries.
    pub const QUERIER: RoleSet = RoleSet(16);
    /// The five roles.
    pub const ALL: RoleSet = RoleSet(31);

    /// Whether every role of `other` is in this set.
    pub const fn contains(self, other: RoleSet) -> bool {
        self.0 & other.0 == other.0
    }

    /// The roles in either set.
    #[must_use]
    pub const fn with(self, other: RoleSet) -> RoleSet {
        RoleSet(self.0 | other.0)
    }
}

/// The state that an operator has requested for a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum NodeState {
    /// The node can be assigned replicas.
    #[default]
    Active,
    /// Its replicas move to other nodes, so that it can be taken away.
    Draining,
}

/// A node as it last registered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeInfo {
    pub node: NodeId,
    /// Where its internal RPC listens, as `host:port`.
    pub addr: String,
    /// Its failure zone; empty when unknown.
    pub zone: String,
    /// Its share of the shards compared with other nodes, at least 1.
    pub capacity: u32,
    /// The roles it runs.
    pub roles: RoleSet,
    /// When it first registered.
    pub first_seen: UnixNanos,
    /// When it last registered.
    pub last_seen: UnixNanos,
    pub state: NodeState,
    /// The replica of the disk that it uses now, if it has one.
    pub replica: Option<ReplicaId>,
}

impl NodeInfo {
    /// Whether it keeps no data, so that nothing is missing once it has stopped.
    pub fn is_stateless(&self) -> bool {
        self.replica.is_none()
            && !self.roles.contains(RoleSet::INGESTER)
            && !self.roles.contains(RoleSet::METASTORE)
    }
}

/// A replica ID and where its disk is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaInfo {
    pub replica: ReplicaId,
    /// The disk it belongs to forever.
    pub disk: DiskId,
    /// The node the disk was last attached to.
    pub node: NodeId,
}
