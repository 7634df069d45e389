//! Registers this node and its disk with the catalog.

use clew_catalog::{DiskId, IssueReplicaId, RegisterNode, ReplicaId};
use clew_cluster_client::MetastoreClient;

use crate::IngesterError;

/// The identity of this node and its disk in the catalog.
pub(crate) struct NodeRegistration {
    register: RegisterNode,
    pub(crate) disk: DiskId,
    /// The replica that the logs on this disk belong to, once there is one.
    holds: Option<ReplicaId>,
    /// The catalog revision of the latest registration.
    pub(crate) since: u64,
}

impl NodeRegistration {
    pub(crate) fn new(
        register: RegisterNode,
        disk: DiskId,
        holds: Option<ReplicaId>,
    ) -> NodeRegistration {
        NodeRegistration { register, disk, holds, since: 0 }
    }

    /// Registers the node and its disk. A restored catalog may know neither; then the disk keeps
    /// the ID of its logs.
    pub(crate) async fn join(&mut self, metastore: &MetastoreClient) -> Result<(), IngesterError> {
        metastore.apply(self.register.clone()).await?;
        let (disk, node, holds) = (self.disk, self.register.node.clone(), self.holds);
        let (since, replica) = metastore.apply_at(IssueReplicaId { disk, node, holds }).await?;
        (self.since, self.holds) = (since, Some(replica));
        Ok(())
    }

    pub(crate) fn replica(&self) -> Result<ReplicaId, IngesterError> {
        self.holds.ok_or(IngesterError::Stopping)
    }
}
