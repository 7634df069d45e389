//! The latest changes of the catalog, so that readers can follow it without fetching it again.

use std::collections::VecDeque;
use std::sync::Arc;

use clew_model::TenantId;

use crate::deletion::Deletion;
use crate::evidence::{EvidenceKey, EvidenceObject};
use crate::gap::DataGap;
use crate::generation::Generation;
use crate::key::ObjectKey;
use crate::object::{ObjectMeta, QuarantinedBlock};
use crate::shard::ShardView;

/// How many changes are remembered.
const CHANGES_MAX: usize = 8_192;

/// A change that is visible to queries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CatalogChange {
    /// The revision that made it.
    pub revision: u64,
    pub kind: ChangeKind,
}

/// The payload of a [`CatalogChange`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeKind {
    /// A flushed object was registered, and its shard's watermark moved to its end.
    ObjectAdded(Arc<ObjectMeta>),
    /// A block was found damaged.
    BlockQuarantined(QuarantinedBlock),
    /// A quarantined block turned out to be intact, and is read again.
    QuarantineLifted { object: Arc<ObjectMeta>, tenant: TenantId },
    /// A shard's log was opened; a previous incarnation is closed.
    ShardOpened(ShardView),
    /// The shard map has a new generation.
    GenerationAdded(Generation),
    /// Objects were removed, added, or got new metadata.
    ObjectsReplaced {
        /// Objects that are no longer read.
        gone: Vec<ObjectKey>,
        /// Objects that are new or whose metadata changed.
        added: Vec<Arc<ObjectMeta>>,
    },
    /// A deletion was requested, updated or completed.
    DeletionChanged(Arc<Deletion>),
    /// The new list of all data gaps.
    GapsChanged(Vec<DataGap>),
    /// An object of evidence became live.
    EvidenceAdded(EvidenceObject),
    /// An object of evidence is no longer read.
    EvidenceRemoved(EvidenceKey),
}

/// A bounded list of changes, ascending by revision.
#[derive(Debug, Clone, Default)]
pub(crate) struct ChangeLog {
    /// Every change after this revision is in the list.
    floor: u64,
    changes: VecDeque<CatalogChange>,
}

impl ChangeLog {
    /// An empty log that covers the revisions after `floor`.
    pub(crate) fn starting_after(floor: u64) -> ChangeLog {
        ChangeLog { floor, changes: VecDeque::new() }
    }

    pub(crate) fn push(&mut self, change: CatalogChange) {
        self.changes.push_back(change);
        while self.changes.len() > CHANGES_MAX {
            if let Some(forgotten) = self.changes.pop_front() {
                self.floor = forgotten.revision;
            }
        }
    }

    pub(crate) fn since(&self, revision: u64) -> Option<Vec<CatalogChange>> {
        if revision < self.floor {
            return None;
        }
        let first = self.changes.partition_point(|change| change.revision <= revision);
        Some(self.changes.range(first..).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use clew_ring::ShardId;

    use super::*;
    use crate::ids::{Incarnation, LogPosition};

    #[test]
    fn evicted_changes_are_reported_as_unavailable() {
        let mut log = ChangeLog::starting_after(10);
        let watermark = LogPosition::default();
        let (shard, incarnation) = (ShardId(0), Incarnation(1));
        let shard = ShardView { shard, incarnation, watermark, replicas: vec![] };
        for revision in 11..=10 + 2 * CHANGES_MAX as u64 {
            log.push(CatalogChange { revision, kind: ChangeKind::ShardOpened(shard.clone()) });
        }
        let floor = 10 + CHANGES_MAX as u64;
        assert_eq!(log.since(floor - 1), None);
        assert_eq!(log.since(floor).unwrap().len(), CHANGES_MAX);
        assert_eq!(log.since(floor).unwrap()[0].revision, floor + 1);
        assert_eq!(log.since(floor + CHANGES_MAX as u64), Some(vec![]));
        assert_eq!(ChangeLog::starting_after(10).since(9), None);
    }
}
