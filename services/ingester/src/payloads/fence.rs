//! Tells which payloads a shard needs, in such a way that the answer stays true.
//!
//! A reference may arrive at any time after its upload. So before a compactor deletes the payloads
//! below some revision of the catalog, it raises the *fence* of every shard to that revision, and
//! references below the fence are refused. The fence is not stored: a new leader starts with the
//! current revision, which no earlier fence can exceed.

use std::collections::BTreeMap;

use bytes::Bytes;
use clew_catalog::PayloadKey;
use clew_model::inject_bug;
use clew_proto::shard::v1::PayloadReference;

use super::payload_key;
use crate::IngesterError;
use crate::shard::Shard;

/// Decides which references a leader may propose.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct PayloadFence {
    /// The term in which the leader has last read the catalog. In a later one, another leader may have
    /// had a higher fence.
    term: Option<u64>,
    revision: u64,
    /// The head has seen every reference below this revision that the log will ever have.
    settled: u64,
}

impl PayloadFence {
    /// `revision` was read from the catalog after `term` had begun.
    pub(crate) fn begin_term(&mut self, term: u64, revision: u64) {
        (self.term, self.revision) = (Some(term), self.revision.max(revision));
    }

    pub(crate) fn admits(&self, term: u64, reference: &PayloadReference) -> bool {
        inject_bug!("bug::late_payload_reference", return true);
        self.term == Some(term) && payload_key(reference).revision >= self.revision
    }
}

/// The payloads that the head has come across, each with the last log entry that refers to it.
#[derive(Debug, Default)]
pub(super) struct NeededPayloads {
    last_entries: BTreeMap<PayloadKey, u64>,
    watermark: u64,
}

impl NeededPayloads {
    pub(super) fn insert(&mut self, reference: &PayloadReference, index: u64) {
        let last = self.last_entries.entry(payload_key(reference)).or_default();
        *last = index.max(*last);
    }

    pub(super) fn forget_through(&mut self, watermark: u64) {
        if std::mem::replace(&mut self.watermark, watermark) != watermark {
            self.last_entries.retain(|_, last| *last > watermark);
        }
    }
}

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
    pub(super) fn replay_start(&self) -> u64 {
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

#[cfg(test)]
mod tests {
    use clew_proto::shard::v1::PayloadId;

    use super::*;

    #[test]
    fn a_fence_holds_for_one_term_and_never_sinks() {
        let admitted = |fence: &PayloadFence, term| {
            let payload = |revision| Some(PayloadId { revision, random: 1 });
            let reference =
                |revision| PayloadReference { payload: payload(revision), ..Default::default() };
            (0..9).find(|revision| fence.admits(term, &reference(*revision)))
        };
        let mut fence = PayloadFence::default();
        assert_eq!(admitted(&fence, 0), None);
        fence.begin_term(3, 5);
        assert_eq!((admitted(&fence, 3), admitted(&fence, 4)), (Some(5), None));
        fence.begin_term(4, 2);
        assert_eq!((admitted(&fence, 3), admitted(&fence, 4)), (None, Some(5)));
    }
}
