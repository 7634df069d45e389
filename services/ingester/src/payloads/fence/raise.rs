//! Raises the fence of a shard, and lists the payloads that it needs.

use bytes::Bytes;
use clew_catalog::PayloadKey;
use clew_model::inject_bug;

use crate::IngesterError;
use crate::shard::Shard;

impl Shard {
    /// The payloads that a new leader would read, as far as this replica has seen them, each with the
    /// last entry that refers to it.
    pub(crate) fn known_payloads(&self) -> Vec<(PayloadKey, u64)> {
        let mut needed = self.payloads.needed.lock();
        needed.forget_through(self.replay_start());
        needed.last_entries.iter().map(|(key, last)| (*key, *last)).collect()
    }

    /// No leader replays the entries up to here. The watermark of the catalog would not do: a leader
    /// that has read an earlier one may still be replaying.
    pub(crate) fn replay_start(&self) -> u64 {
        self.group.watermark().map_or(0, |id| id.index)
    }

    /// Answers a `PayloadsRequest`.
    pub(crate) async fn needed_payloads(
        &self,
        incarnation: u64,
        fence: Option<u64>,
    ) -> Result<Vec<PayloadKey>, IngesterError> {
        self.cut(incarnation).await?;
        if let Some(revision) = fence {
            self.raise_fence(revision).await?;
            inject_bug!("bug::early_payload_cleanup", return Ok(Vec::new()));
        }
        let keys = self.known_payloads().into_iter().map(|(key, _)| key);
        Ok(keys.filter(|key| fence.is_none_or(|fence| key.revision < fence)).collect())
    }

    async fn raise_fence(&self, revision: u64) -> Result<(), IngesterError> {
        {
            let mut fence = self.payloads.fence.lock();
            fence.revision = fence.revision.max(revision);
            if fence.settled >= revision {
                return Ok(());
            }
        }
        // The queue holds this lock from its check of the fence to its proposal. So whatever has passed an
        // earlier fence comes before this empty entry, even if its outcome is still unknown.
        let proposals = self.type_epochs.lock().await;
        let barrier =
            Box::pin(self.group.append(Bytes::new(), self.config.append_timeout.0)).await?;
        drop(proposals);
        self.consumed(barrier.index).await?;
        let mut fence = self.payloads.fence.lock();
        fence.settled = fence.settled.max(revision);
        Ok(())
    }
}
