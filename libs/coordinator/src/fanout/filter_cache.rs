//! Caches trace ID filters. A look-up by ID concerns thousands of blocks. Nearly all of them can be
//! excluded by their filter, without opening them or creating a source.

use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use clew_block::TraceFilter;
use clew_catalog::ObjectKey;
use clew_model::TraceId;
use moka::sync::Cache;

use crate::snapshot::block_ref::BlockRef;

/// Approximate overhead of an entry.
const ENTRY_BYTES: usize = 160;

/// Makes eviction deterministic for the simulation. Safe because users do not control the keys.
type FixedState = BuildHasherDefault<DefaultHasher>;

/// The filters of recently opened blocks, up to a total size. Cheap to clone.
#[derive(Clone)]
pub(crate) struct TraceFilterCache(Cache<(ObjectKey, u64), Arc<TraceFilter>, FixedState>);

impl TraceFilterCache {
    pub(crate) fn new(bytes_max: u64) -> TraceFilterCache {
        let weigh = |_: &(ObjectKey, u64), filter: &Arc<TraceFilter>| {
            u32::try_from(filter.memory_bytes().saturating_add(ENTRY_BYTES)).unwrap_or(u32::MAX)
        };
        let builder = Cache::builder().max_capacity(bytes_max).weigher(weigh);
        TraceFilterCache(builder.build_with_hasher(FixedState::default()))
    }

    /// Whether the block may contain one of the traces. True if its filter is not cached.
    pub(crate) fn may_hold(&self, block: &BlockRef, ids: &[TraceId]) -> bool {
        match self.0.get(&key(block)) {
            Some(filter) => ids.iter().any(|id| filter.contains(id)),
            None => true,
        }
    }

    pub(crate) fn contains(&self, block: &BlockRef) -> bool {
        self.0.contains_key(&key(block))
    }

    pub(crate) fn insert(&self, block: &BlockRef, filter: Arc<TraceFilter>) {
        self.0.insert(key(block), filter);
        // Otherwise, the system clock would decide when entries are evicted.
        self.0.run_pending_tasks();
    }
}

fn key(block: &BlockRef) -> (ObjectKey, u64) {
    (block.object, block.block.offset)
}
