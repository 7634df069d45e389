//! A single node with a remote bucket may be a container without a volume. So before it stops, it
//! writes everything to the bucket that is only on its disk.

use std::time::Duration;

use clew_catalog::BucketMarker;

use super::{LOG_TARGET, Server};

/// For the flush and the backup together. It is part of the time for the whole shutdown.
const FINAL_FLUSH_TIMEOUT: Duration = Duration::from_secs(20);

/// A bucket that is down delays the shutdown by no more than this.
const PING_TIMEOUT: Duration = Duration::from_secs(5);

impl Server {
    pub(super) async fn flush_if_alone(&self) {
        let (Some(ingester), Some(metastore)) = (self.ingester(), self.metastore()) else { return };
        let ingesters =
            self.topology.borrow().nodes.iter().filter(|node| node.replica.is_some()).count();
        let is_alone = self.members.len() == 1 && ingesters == 1;
        let has_failed = self.restart.is_stopped()
            || self.log().is_some_and(|log| log.failed().borrow().is_some());
        let bucket = &self.platform.bucket;
        if !is_alone || !bucket.is_remote() || !self.surveyor.is_ready() || has_failed {
            return;
        }
        let flush = async {
            if !bucket.responds(BucketMarker::KEY, PING_TIMEOUT).await {
                return Err("the bucket does not respond".to_owned());
            }
            ingester.flush().await.map_err(|error| error.to_string())?;
            metastore.back_up_if_enabled().await.map_err(|error| error.to_string())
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
