//! Caches trace ID filters. A look-up by ID concerns thousands of blocks. Nearly all of them can be
//! excluded by their filter, without opening them or creating a source.

use std::sync::Arc;

use clew_block::TraceFilter;
use clew_catalog::ObjectKey;
use clew_model::TraceId;

use crate::cache::{CacheBudget, CacheKind, MemoryCache};
use crate::snapshot::block_ref::BlockRef;

/// Approximate overhead of an entry.
const ENTRY_BYTES: usize = 160;

/// The filters of recently opened blocks, up to a total size.
pub(crate) struct TraceFilterCache(MemoryCache<(ObjectKey, u64), Arc<TraceFilter>>);

impl TraceFilterCache {
    pub(crate) fn new(caches: &CacheBudget) -> TraceFilterCache {
        TraceFilterCache(caches.cache(CacheKind::TraceFilters))
    }

    /// Whether the block may contain one of the traces. True if its filter is not cached.
    pub(crate) fn may_hold(&self, block: &BlockRef, ids: &[TraceId]) -> bool {
        match self.0.get(&key(block)) {
            Some(filter) => ids.iter().any(|id| filter.contains(id)),
            None => true,
        }
    }

    pub(crate) fn contains(&self, block: &BlockRef) -> bool {
        self.0.contains(&key(block))
    }

    pub(crate) fn insert(&self, block: &BlockRef, filter: Arc<TraceFilter>) {
        let bytes = filter.memory_bytes().saturating_add(ENTRY_BYTES);
        self.0.insert(key(block), filter, bytes as u64);
    }
}

fn key(block: &BlockRef) -> (ObjectKey, u64) {
    (block.object, block.block.offset)
}
