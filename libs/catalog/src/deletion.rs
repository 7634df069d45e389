//! Deletions: traces and series that nobody may see any more, and the record of what was deleted.

use std::sync::Arc;

use clew_model::{TenantId, TraceId, UnixNanos};

use crate::ids::{DeletionId, RequestId};

/// The most traces that one deletion names.
pub const DELETION_TRACES_MAX: usize = 100_000;

/// The most names in one deletion of series.
pub const DELETION_NAMES_MAX: usize = 100;

/// The longest text of a query in the record of a deletion, in bytes.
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

/// A deletion and what became of it.
///
/// It applies to older objects only, so spans that arrive later stay, even those of a deleted
/// trace. Whoever requests a deletion flushes the heads first, so that such objects contain
/// everything that was acknowledged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deletion {
    /// Names it; also the revision before which objects are concerned.
    pub id: DeletionId,
    /// The request that asked for it.
    pub request: RequestId,
    pub tenant: TenantId,
    /// Which.
    pub scope: DeletionScope,
    /// How the traces were chosen, for people: a query without its values, or nothing.
    pub query: String,
    /// How many traces it was for, or how many names of series.
    pub named: u64,
    /// When it was asked for.
    pub at: UnixNanos,
    /// When the last byte was gone.
    pub done_at: Option<UnixNanos>,
    /// The number of traces removed from objects so far. A trace in two objects counts twice.
    pub traces: u64,
    /// How many spans were removed so far.
    pub spans: u64,
}

impl Deletion {
    /// Whether it concerns an object of this revision.
    pub fn applies_to(&self, revision: u64) -> bool {
        self.done_at.is_none() && revision < self.id.0
    }

    /// The traces it names, ascending.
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
