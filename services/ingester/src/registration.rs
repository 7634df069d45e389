//! Registers this node and its disk with the catalog.

use clew_catalog::{IssueReplicaId, RegisterNode, ReplicaId};
use clew_cluster_client::MetastoreClient;

use crate::IngesterError;

/// The identity of this node and its disk in the catalog.
pub(crate) struct NodeRegistration {
    pub(crate) register: RegisterNode,
    pub(crate) issue: IssueReplicaId,
    /// The catalog revision of the latest registration.
    pub(crate) since: u64,
}

impl NodeRegistration {
    /// Registers the node and its disk. A restored catalog may know neither; then the disk keeps
    /// the ID of its logs.
    pub(crate) async fn join(
        &mut self,
        metastore: &MetastoreClient,
    ) -> Result<ReplicaId, IngesterError> {
        metastore.apply(self.register.clone()).await?;
        let (since, replica) = metastore.apply_at(self.issue.clone()).await?;
        (self.since, self.issue.holds) = (since, Some(replica));
        Ok(replica)
    }
}
