//! What the bucket shows about a lost catalog.

use std::collections::BTreeSet;

use crate::ids::{Incarnation, JobId};
use crate::key::ObjectKey;
use crate::object::ObjectMeta;

/// A part of a shard's log: the entries in (`from`, `through`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogRange {
    pub incarnation: Incarnation,
    /// The index before the first entry.
    pub from: u64,
    /// The last entry.
    pub through: u64,
}

/// An object of the bucket, as its blocks tell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiscoveredObject {
    /// Its description, as far as blocks have it: `created_at` and `revision` are decided here.
    pub object: ObjectMeta,
    /// What it replaces, if a merge made it.
    pub replaces: BTreeSet<ObjectKey>,
    /// What of the log went into its merge.
    pub covers: Vec<LogRange>,
    /// In the last object of a merge: how many the merge made.
    pub objects_of_merge: u32,
}

/// What the bucket holds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BucketListing {
    /// Every object by its name.
    pub present: BTreeSet<ObjectKey>,
    /// Those that [`crate::CatalogState::must_read`] names; all, if there is no backup.
    pub found: Vec<DiscoveredObject>,
    /// Those of them that cannot be read, with the reason.
    pub unreadable: Vec<(ObjectKey, String)>,
    /// The revision of the newest backup; 0 if there is none.
    pub newest_backup: u64,
}

/// The job that made an object, if one did.
pub(crate) fn producing_job(key: &ObjectKey) -> Option<JobId> {
    match key {
        ObjectKey::Compacted(key) => Some(key.job),
        ObjectKey::Flush(_) => None,
    }
}
