//! Tells which payloads a shard needs, in such a way that the answer stays true.
//!
//! A reference may arrive at any time after its upload. So before a compactor deletes the payloads
//! below some revision of the catalog, it raises the *fence* of every shard to that revision, and
//! references below the fence are refused. The fence is not stored: a new leader starts with the
//! current revision, which no earlier fence can exceed.

mod raise;

use std::collections::BTreeMap;

use clew_catalog::PayloadKey;
use clew_model::inject_bug;
use clew_proto::shard::v1::PayloadReference;

use super::payload_key;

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
