//! The parsed documents of one kind, as they were last read.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::TenantId;
use parking_lot::Mutex;

/// By tenant and name. `None` for one that cannot be parsed, because it may be from a later release.
pub(crate) type ParsedDocuments<T> = Arc<BTreeMap<(TenantId, String), Option<Arc<T>>>>;

/// The documents of all tenants, with the revision of the catalog at which they were read.
#[derive(Debug)]
pub(crate) struct DocumentCache<T>(pub(super) Mutex<(u64, ParsedDocuments<T>)>);

impl<T> Default for DocumentCache<T> {
    fn default() -> Self {
        DocumentCache(Mutex::default())
    }
}

impl<T> DocumentCache<T> {
    /// The documents as they were last read.
    pub(crate) fn last(&self) -> ParsedDocuments<T> {
        Arc::clone(&self.0.lock().1)
    }
}
