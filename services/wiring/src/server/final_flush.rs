//! A single node with a remote bucket may be a container without a volume. So before it stops, it
//! writes everything to the bucket that is only on its disk.

use std::time::Duration;

use clew_catalog::{BucketMarker, ShardPlacement};

use super::{LOG_TARGET, Server};

/// For the flush and the backup together. It is part of the time for the whole shutdown.
const FINAL_FLUSH_TIMEOUT: Duration = Duration::from_secs(20);

/// A bucket that is down delays the shutdown by no more than this.
const PING_TIMEOUT: Duration = Duration::from_secs(5);

impl Server {
    pub(super) async fn flush_if_alone(&self) {
        let Some(ingester) = self.ingester() else { return };
        // The list of nodes does not tell, because it also has those that this one has replaced.
        let is_unreplicated =
            |shard: &ShardPlacement| shard.lead.as_ref().is_some_and(|lead| lead.voters.len() == 1);
        let is_alone = self.topology.borrow().shards.values().any(is_unreplicated);
        let bucket = &self.platform.bucket;
        if !is_alone || !bucket.is_remote() {
            return;
        }
        let has_failed = self.restart.is_stopped()
            || self.log().is_some_and(|log| log.failed().borrow().is_some());
        let flush = async {
            if has_failed || !self.surveyor.is_ready() {
                return Err("the node has failed, or has not finished starting".to_owned());
            }
            // Distributors in other processes, and commands, write through the internal port.
            self.internal_router.writes.close(&self.deps.clock).await;
            if !bucket.responds(BucketMarker::KEY, PING_TIMEOUT).await {
                return Err("the bucket does not respond".to_owned());
            }
            ingester.flush().await.map_err(|error| error.to_string())?;
            match self.metastore().filter(|_| self.members.len() == 1) {
                Some(metastore) => {
                    metastore.back_up_after_final_flush().await.map_err(|error| error.to_string())
                }
                None => Ok(()),
            }
        };
        let result = self.deps.clock.timeout(FINAL_FLUSH_TIMEOUT, flush).await;
        match result.unwrap_or_else(|| Err(format!("it took over {FINAL_FLUSH_TIMEOUT:?}"))) {
            Ok(()) => tracing::info!(target: LOG_TARGET, "all spans are in the bucket"),
            Err(error) => {
                tracing::warn!(target: LOG_TARGET, error, "the final flush has failed, so keep data_dir")
            }
        }
    }
}
