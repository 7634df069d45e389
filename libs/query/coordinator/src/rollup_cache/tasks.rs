//! Starts the tasks that write and erase sums.

use std::collections::BTreeSet;
use std::time::Duration;

use clew_model::TenantId;
use clew_runtime::{ServiceError, StopToken};
use futures::future::BoxFuture;

use super::checkpoints::checkpointer::RollupCheckpointer;
use super::checkpoints::keys::tenant_prefix;
use super::merged::merger::RollupMerger;
use super::writer::RollupCacheWriter;

const ERASURE_POLL_INTERVAL: Duration = Duration::from_secs(5);

impl RollupCacheWriter<'_> {
    /// Merging a day takes long, so checkpoints do not wait for it.
    pub async fn run(&self, stop: StopToken) {
        futures::join!(self.run_merges(stop.clone()), self.run_checkpoints(stop));
    }

    fn run_merges(&self, stop: StopToken) -> BoxFuture<'_, ()> {
        Box::pin(RollupMerger::new(self).run(stop))
    }

    /// Deletes the sums that may have names which these tenants have deleted, if this querier is the
    /// one that writes sums. Nothing tells what is in the runs of a checkpoint, so it is summed again.
    pub(crate) async fn erase(&self, tenants: &[TenantId]) -> Result<(), ServiceError> {
        let Some(view) = self.view_for_sums().await? else { return Ok(()) };
        RollupMerger::new(self).delete_outdated(&view).await?;
        let mut left = self.checkpoint_objects(tenants).await?;
        // Sweeps give running queries time to read an object before they delete it.
        loop {
            self.store.to_erase.lock().clone_from(&left);
            if left.is_empty() {
                return Ok(());
            }
            self.context.clock.sleep(ERASURE_POLL_INTERVAL).await;
            left = match self.view_for_sums().await? {
                Some(_) => &left & &self.checkpoint_objects(tenants).await?,
                None => BTreeSet::new(),
            };
        }
    }

    async fn checkpoint_objects(
        &self,
        tenants: &[TenantId],
    ) -> Result<BTreeSet<String>, ServiceError> {
        let mut keys = BTreeSet::new();
        for tenant in tenants {
            let listing = self.store.list(tenant_prefix(tenant).trim_end_matches('/')).await?;
            keys.extend(listing.into_keys());
        }
        Ok(keys)
    }

    /// The part of [`RollupCacheWriter::run`] that writes checkpoints.
    pub fn run_checkpoints(&self, stop: StopToken) -> BoxFuture<'_, ()> {
        Box::pin(RollupCheckpointer::new(self).run(stop))
    }
}
