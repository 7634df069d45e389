//! Erases deleted names from the disk of this member. Its log and its earlier snapshots have the
//! incidents that a deletion has removed, and the rules of a removed tenant.

use std::time::Duration;

use clew_catalog::{ConfirmErased, CopyHolder};

use crate::MetastoreError;
use crate::member::Metastore;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

const RETRY_DELAY: Duration = Duration::from_secs(5);

impl Metastore {
    /// Takes part in erasures until this member stops.
    pub(crate) fn start_erasures(&self) {
        let member = self.clone();
        self.0.deps.tasks.spawn(async move {
            member.0.stop.run_until_stopped(Box::pin(member.follow_erasures())).await;
        });
    }

    async fn follow_erasures(&self) {
        let (clock, mut confirmed) = (&self.0.deps.clock, 0);
        while self.0.group.exit_reason().is_none() {
            if let Some(revision) = self.inspect(|state| state.pending_erasures().after(confirmed))
            {
                match self.erase(revision).await {
                    Ok(()) => confirmed = revision,
                    Err(error) => {
                        tracing::warn!(%error, "cannot erase the log of the catalog now");
                        clock.sleep(RETRY_DELAY).await;
                    }
                }
            }
            clock.sleep(POLL_INTERVAL).await;
        }
    }

    async fn erase(&self, revision: u64) -> Result<(), MetastoreError> {
        let inner = &self.0;
        inner.group.erase_log(revision).await?;
        clew_raft::remove_damaged_copies(&inner.data_dir).await?;
        let command = ConfirmErased::new([CopyHolder::Metastore(&inner.addr)], revision);
        inner.propose(command, false).await
    }
}
