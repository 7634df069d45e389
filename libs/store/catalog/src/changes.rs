//! The latest changes of the catalog, so that readers can follow it without fetching it again.

use std::collections::VecDeque;

use crate::evidence::{EvidenceKey, EvidenceObject};
use crate::key::ObjectKey;

/// How many changes are remembered.
const CHANGES_MAX: usize = 8_192;

/// A change that is visible to queries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CatalogChange {
    /// The revision that made it.
    pub(crate) revision: u64,
    pub(crate) kind: ChangeKind,
}

/// What a [`CatalogChange`] concerns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ChangeKind {
    /// These objects were added, removed or got new metadata, or the quarantine of one of their
    /// blocks began or ended.
    Objects(Vec<ObjectKey>),
    Evidence(EvidenceChange),
    /// The shards, the map generations, the deletions or the data gaps. Every delta has all of
    /// them, so it only matters that there was a change.
    Other,
}

/// A change of the evidence in a view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum EvidenceChange {
    /// The object became live.
    Added(EvidenceObject),
    /// The object is no longer read.
    Removed(EvidenceKey),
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
    use super::*;

    #[test]
    fn evicted_changes_are_reported_as_unavailable() {
        let mut log = ChangeLog::starting_after(10);
        for revision in 11..=10 + 2 * CHANGES_MAX as u64 {
            log.push(CatalogChange { revision, kind: ChangeKind::Other });
        }
        let floor = 10 + CHANGES_MAX as u64;
        assert_eq!(log.since(floor - 1), None);
        assert_eq!(log.since(floor).unwrap().len(), CHANGES_MAX);
        assert_eq!(log.since(floor).unwrap()[0].revision, floor + 1);
        assert_eq!(log.since(floor + CHANGES_MAX as u64), Some(vec![]));
        assert_eq!(ChangeLog::starting_after(10).since(9), None);
    }
}
