//! Whether the logs on this disk fit the metastore that the settings name. Checked before the
//! ingester starts, because it deletes the logs that the catalog does not place on this node.

use clew_catalog::{CatalogState, is_restored_since};
use clew_cluster_client::MetastoreClient;
use clew_metastore::{Metastore, MetastoreError};
use clew_model::ErrorKind;
use clew_raft::{GroupId, LogStore};
use clew_runtime::ServiceError;

use crate::config::{Config, Role};
use crate::data_dir::DataDir;
use crate::error::StartupError;

/// What a disk holds when its process starts.
pub(crate) struct DiskCheck {
    data_dir: DataDir,
    has_catalog: bool,
    has_shards: bool,
    runs_metastore: bool,
}

impl DiskCheck {
    pub(crate) fn new(config: &Config, log: &LogStore) -> Result<DiskCheck, StartupError> {
        let groups = log.groups_on_disk().map_err(MetastoreError::from)?;
        let check = DiskCheck {
            data_dir: DataDir::new(&config.data_dir),
            has_catalog: groups.iter().any(|(group, _)| *group == GroupId::Metastore),
            has_shards: groups.iter().any(|(group, _)| *group != GroupId::Metastore),
            runs_metastore: config.runs(Role::Metastore),
        };
        if !check.has_catalog {
            // The record was about a catalog that has been deleted since.
            check.data_dir.clear_remote_revision().map_err(StartupError::DataDir)?;
        }
        Ok(check)
    }

    /// For a member of the metastore that does not wait for a restore. If it has no catalog, its
    /// bucket is empty, so it is about to create a cluster.
    pub(crate) fn check_not_new_cluster(&self) -> Result<(), StartupError> {
        if self.has_shards && !self.has_catalog {
            return Err(StartupError::NewCluster);
        }
        Ok(())
    }

    /// Refuses the catalog on this disk if the node has used one that was restored in its place.
    pub(crate) fn check_own_catalog(&self, metastore: &Metastore) -> Result<(), StartupError> {
        let own = metastore.inspect(CatalogState::revision);
        if self.data_dir.remote_revision().is_some_and(|remote| is_restored_since(remote, own)) {
            return Err(StartupError::CatalogSuperseded);
        }
        Ok(())
    }

    /// Refuses the metastore of another cluster, and records if it replaces the one on this disk.
    pub(crate) async fn check_metastore(
        &self,
        metastore: &MetastoreClient,
    ) -> Result<(), StartupError> {
        let own = self.data_dir.cluster().filter(|_| self.has_shards);
        let has_unused_catalog = self.has_catalog && !self.runs_metastore;
        if own.is_none() && !has_unused_catalog {
            return Ok(());
        }
        let view = metastore.shards().await?;
        let Some(other) = view.cluster else {
            let message = "the cluster does not exist yet";
            return Err(ServiceError::new(ErrorKind::Unavailable, "no_cluster", message).into());
        };
        if let Some(own) = own.filter(|own| *own != other) {
            return Err(StartupError::OtherCluster { own, other });
        }
        if has_unused_catalog {
            self.data_dir.set_remote_revision(view.revision).map_err(StartupError::DataDir)?;
        }
        Ok(())
    }
}
