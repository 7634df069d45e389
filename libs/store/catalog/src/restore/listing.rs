//! What the bucket shows about a lost catalog.

use std::collections::BTreeSet;

use crate::evidence::EvidenceObject;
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

/// An object in the bucket, described from its block footers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiscoveredObject {
    /// Its metadata. The restore sets `created_at` and `revision`.
    pub object: ObjectMeta,
    /// The inputs of the merge that produced it, if any.
    pub replaces: BTreeSet<ObjectKey>,
    /// The log ranges that went into that merge.
    pub covers: Vec<LogRange>,
    /// The number of outputs of that merge. Only set in the last one.
    pub merge_output_count: u32,
}

/// The contents of the bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BucketListing {
    /// The keys of all objects.
    pub present: BTreeSet<ObjectKey>,
    /// The objects selected by [`crate::CatalogState::needs_footer_read`], or all if there is no
    /// backup.
    pub found: Vec<DiscoveredObject>,
    /// The selected objects that cannot be read, with the reason.
    pub unreadable: Vec<(ObjectKey, String)>,
    /// The revision of the newest backup; 0 if there is none.
    pub newest_backup: u64,
    /// All evidence, with the times at which it was written.
    pub evidence: Vec<EvidenceObject>,
}

/// The job that made an object, if one did.
pub(crate) fn producing_job(key: &ObjectKey) -> Option<JobId> {
    match key {
        ObjectKey::Compacted(key) => Some(key.job),
        ObjectKey::Flush(_) => None,
    }
}
