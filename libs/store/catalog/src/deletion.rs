//! Deletion requests for traces, series and tenants, and their audit records.

use std::sync::Arc;

use clew_model::{TenantId, TraceId, UnixNanos};

use crate::erasure::Erasure;
use crate::ids::{DeletionId, RequestId};
use crate::object::ObjectMeta;

/// Maximum number of traces that one deletion names.
pub const DELETION_TRACES_MAX: usize = 100_000;

/// Maximum number of names in one deletion of series.
pub const DELETION_NAMES_MAX: usize = 100;

/// Maximum length of the text of a query in the record of a deletion, in bytes.
pub const DELETION_QUERY_BYTES_MAX: usize = 128 << 10;

/// What is deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeletionScope {
    /// These traces, ascending, in every object that was registered earlier. Empty once everything
    /// is deleted.
    Traces(Arc<[TraceId]>),
    /// The names with these hashes, ascending, in the rollups of every object that was registered
    /// earlier. Empty once everything is deleted.
    Series(Arc<[u64]>),
    /// Everything the tenant has.
    Tenant,
}

/// A deletion request and its progress.
///
/// It applies to older objects only, so spans that arrive later stay, even those of a deleted
/// trace. The requester flushes the heads first, so that these objects contain everything that was
/// acknowledged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deletion {
    /// Also a revision: the deletion applies to objects of lower revisions.
    pub id: DeletionId,
    /// Idempotency key.
    pub request: RequestId,
    pub tenant: TenantId,
    pub scope: DeletionScope,
    /// The query that selected the traces, with its values masked. May be empty.
    pub query: String,
    /// Number of trace IDs or series names in the request.
    pub named: u64,
    /// When it was requested.
    pub at: UnixNanos,
    /// Set from when its objects have left the bucket until it is done.
    pub erasure: Option<Erasure>,
    /// When the last copy of its data was erased.
    pub done_at: Option<UnixNanos>,
    /// The number of traces removed from objects so far. A trace in two objects counts twice.
    pub traces: u64,
    /// How many spans were removed so far.
    pub spans: u64,
}

impl Deletion {
    /// Whether objects or backups may still have its data, so that readers have to hide it.
    pub fn is_in_bucket(&self) -> bool {
        self.done_at.is_none() && self.erasure.is_none()
    }

    /// Whether it still applies to an object of this revision.
    pub fn applies_to(&self, revision: u64) -> bool {
        self.is_in_bucket() && revision < self.id.0
    }

    /// Whether the object may still have some of its data.
    pub(crate) fn concerns(&self, object: &ObjectMeta) -> bool {
        self.applies_to(object.revision) && object.block(&self.tenant).is_some()
    }

    /// The IDs of the deleted traces, ascending.
    pub fn ids(&self) -> &[TraceId] {
        match &self.scope {
            DeletionScope::Traces(ids) => ids,
            DeletionScope::Series(_) | DeletionScope::Tenant => &[],
        }
    }

    /// The hashes of the names that it deletes from rollups, ascending.
    pub fn name_hashes(&self) -> &[u64] {
        match &self.scope {
            DeletionScope::Series(hashes) => hashes,
            DeletionScope::Traces(_) | DeletionScope::Tenant => &[],
        }
    }
}
