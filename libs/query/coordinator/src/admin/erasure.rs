//! The querier's part in the erasures of deletions: its disk cache, and the sums of rollups.

use std::time::Duration;

use clew_catalog::{ConfirmErased, CopyHolder, PendingErasures};
use clew_engine::DiskCache;
use clew_model::{ErrorKind, TenantId};
use clew_proto::metastore::v1::CheckRequest;
use clew_runtime::{ServiceError, StopToken};
use futures::future::BoxFuture;

use crate::coordinator::QueryCoordinator;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The number of objects in one request to the metastore.
const CHECK_BATCH_SIZE: usize = 2_000;

impl QueryCoordinator {
    /// The ID of the latest deletion of `tenant`, or 0. A cached value is only valid while it is the same.
    pub fn latest_deletion(&self, tenant: &TenantId) -> u64 {
        self.context.router.latest_deletion(tenant)
    }

    /// Takes part in erasures until `stop`.
    pub fn follow_erasures<'a>(
        &'a self,
        disk: Option<&'a DiskCache>,
        stop: &'a StopToken,
    ) -> BoxFuture<'a, ()> {
        let clock = &self.context.clock;
        let follow = async move {
            // The catalog forgets a querier that is down, and deletions then do not wait for it.
            while let Err(error) = self.erase_disk_cache(disk).await {
                tracing::warn!(%error, "cannot erase deleted objects from the disk cache now");
                clock.sleep(RETRY_DELAY).await;
            }
            let mut confirmed = 0;
            loop {
                clock.sleep(POLL_INTERVAL).await;
                let erasures = self.context.router.erasures();
                let Some(revision) = erasures.after(confirmed) else { continue };
                match self.erase(disk, &erasures, confirmed, revision).await {
                    Ok(()) => confirmed = revision,
                    Err(error) => {
                        tracing::warn!(%error, "cannot erase deleted values from caches now");
                        clock.sleep(RETRY_DELAY).await;
                    }
                }
            }
        };
        Box::pin(async move { stop.run_until_stopped(follow).await.unwrap_or_default() })
    }

    /// Carries out the erasures that began after `confirmed`, the latest of them at `revision`.
    async fn erase(
        &self,
        disk: Option<&DiskCache>,
        erasures: &PendingErasures,
        confirmed: u64,
        revision: u64,
    ) -> Result<(), ServiceError> {
        self.erase_disk_cache(disk).await?;
        let mut tenants = erasures.tenants.clone();
        tenants.retain(|_, began| *began > confirmed);
        self.rollup_cache_writer().erase(&Vec::from_iter(tenants.into_keys())).await?;
        let holder = CopyHolder::Querier(self.context.router.addr());
        self.propose(ConfirmErased::new([holder], revision), "erasure_refused").await
    }

    /// Removes the sections of the objects that have left the bucket.
    async fn erase_disk_cache(&self, disk: Option<&DiskCache>) -> Result<(), ServiceError> {
        let Some(disk) = disk else { return Ok(()) };
        let mut gone = disk.objects();
        let mut client = self.compaction_client();
        for objects in Vec::from_iter(gone.clone()).chunks(CHECK_BATCH_SIZE) {
            let check = client.check(CheckRequest { objects: objects.to_vec() });
            for object in self.catalog.call(Box::pin(check)).await?.registered {
                gone.remove(&object);
            }
        }
        let removed = disk.remove_objects(gone).await;
        removed.map_err(|error| {
            ServiceError::new(ErrorKind::Internal, "disk_cache", error.to_string())
        })
    }
}
