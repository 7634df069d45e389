//! The cache of subtotals of a checkpoint's runs.

use std::sync::Arc;
use std::time::Duration;

use clew_model::TenantId;
use clew_query::PartialRollup;
use clew_rollup::{Minute, RollupSelection};

use crate::cache::{CacheBudget, CacheKind, MemoryCache};

/// A subtotal that has missed a few refreshes is obsolete, because the range has moved on.
const TIME_TO_IDLE: Duration = Duration::from_secs(90);

/// A page needs several subtotals at once, so each may take the cache divided by this.
const SUBTOTAL_BYTES_DIVISOR: u64 = 4;

/// The ID of a run, and the minute from which it counts in a subtotal.
pub(super) type RunVersion = (u64, Minute);

pub(super) type SubtotalKey = (TenantId, RollupSelection);

/// The sum of some runs for one selection.
pub(super) struct CachedSubtotal {
    pub(super) runs: Vec<RunVersion>,
    pub(super) sum: PartialRollup,
}

pub(super) struct SubtotalCache {
    subtotals: MemoryCache<SubtotalKey, Arc<CachedSubtotal>>,
    pub(super) subtotal_bytes_max: u64,
}

impl SubtotalCache {
    pub(super) fn new(caches: &CacheBudget) -> SubtotalCache {
        SubtotalCache {
            subtotals: caches.cache(CacheKind::RollupSubtotals),
            subtotal_bytes_max: caches.bytes(CacheKind::RollupSubtotals) / SUBTOTAL_BYTES_DIVISOR,
        }
    }

    /// The subtotal, unless it has a run that is not among the `current` ones.
    pub(super) fn get(
        &self,
        key: &SubtotalKey,
        current: &[RunVersion],
    ) -> Option<Arc<CachedSubtotal>> {
        self.subtotals.get(key).filter(|known| known.runs.iter().all(|run| current.contains(run)))
    }

    pub(super) fn insert(&self, key: SubtotalKey, subtotal: CachedSubtotal, bytes: u64) {
        self.subtotals.insert_expiring(key, Arc::new(subtotal), bytes, TIME_TO_IDLE);
    }
}
