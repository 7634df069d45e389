//! Erases flushed entries from the disk. A purge only marks them as deleted, and on a quiet node
//! RocksDB would keep their bytes for ever.

use std::path::PathBuf;
use std::time::Duration;

use clew_catalog::{CatalogView, ConfirmErased, CopyHolder, ShardId, SharedTopology};
use clew_cluster_client::MetastoreClient;
use clew_raft::{GroupId, RaftHost, remove_damaged_copies};
use clew_runtime::Clock;
use tokio::sync::watch;

use crate::IngesterError;

/// How often the disk is erased without a deletion, so that expired spans leave it, too.
const INTERVAL: Duration = Duration::from_secs(86_400);

/// How often an erasure checks whether the replicas have caught up.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The ingester's part in the erasures of deletions.
pub(crate) struct LogEraser {
    /// The address of this node.
    pub(crate) addr: String,
    pub(crate) host: RaftHost,
    pub(crate) data_dir: PathBuf,
    pub(crate) metastore: MetastoreClient,
    pub(crate) topology: watch::Receiver<SharedTopology>,
    pub(crate) clock: Clock,
}

impl LogEraser {
    /// Runs as long as there is a topology.
    pub(crate) async fn run(self) {
        let (mut topology, mut confirmed) = (self.topology.clone(), 0);
        loop {
            let pending = topology.borrow_and_update().erasures.after(confirmed);
            let result = match pending {
                Some(revision) => self.erase(revision).await.map(|()| confirmed = revision),
                None => {
                    let next = topology.wait_for(|now| now.erasures.after(confirmed).is_some());
                    match self.clock.timeout(INTERVAL, async { next.await.is_ok() }).await {
                        Some(true) => continue,
                        Some(false) => return,
                        None => {
                            self.host.store().erase_deleted().await.map_err(IngesterError::from)
                        }
                    }
                }
            };
            if let Err(error) = result {
                tracing::warn!(%error, "cannot erase flushed spans from the disk now");
                self.clock.sleep(RETRY_DELAY).await;
            }
        }
    }

    async fn erase(&self, revision: u64) -> Result<(), IngesterError> {
        // A deletion begins with a flush, so its spans are below these watermarks.
        let flushed = self.metastore.shards().await?;
        loop {
            // A shard may give up its log meanwhile, and this replica would then never catch up.
            self.remove_abandoned_logs().await?;
            if self.has_purged(&flushed)? {
                break;
            }
            self.clock.sleep(POLL_INTERVAL).await;
        }
        remove_damaged_copies(&self.data_dir).await?;
        self.host.store().erase_deleted().await?;
        let confirmation = ConfirmErased::new([CopyHolder::Ingester(&self.addr)], revision);
        Ok(self.metastore.apply(confirmation).await?)
    }

    /// Removes the logs that their shards have given up. Nothing will ever flush or purge them.
    async fn remove_abandoned_logs(&self) -> Result<(), IngesterError> {
        let topology = self.topology.borrow().clone();
        for (group, _) in self.host.store().groups_on_disk()? {
            if let GroupId::Shard { shard, incarnation } = group
                && topology
                    .shards
                    .get(&ShardId(shard))
                    .is_some_and(|open| open.incarnation.0 > incarnation)
            {
                self.host.remove(group).await?;
                tracing::info!(%group, "removed a log that was given up");
            }
        }
        Ok(())
    }

    /// Whether every log on this disk is purged up to its watermark.
    fn has_purged(&self, flushed: &CatalogView) -> Result<bool, IngesterError> {
        for (group, _) in self.host.store().groups_on_disk()? {
            let GroupId::Shard { shard, incarnation } = group else { continue };
            let Some(open) = flushed.shards.get(&ShardId(shard)) else { continue };
            let purged = self.host.store().purged_index(group)?;
            if (incarnation, purged) < (open.incarnation.0, open.watermark.index) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
