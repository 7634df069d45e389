//! The cache of subtotals: what stored sums add up to in the middle of a range that is refreshed.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clew_engine::PartialRollup;
use clew_model::TenantId;
use clew_proto::query::v1::rollup_checkpoint::Run;
use clew_rollup::{Minute, RollupSelection, SHORT_STEP_MINUTES};

use crate::cache::{CacheBudget, CacheKind, MemoryCache};

/// A subtotal that has missed a few refreshes is obsolete, because the range has moved on.
const TIME_TO_IDLE: Duration = Duration::from_secs(90);

/// A page needs several subtotals at once, so each may take the cache divided by this.
const SUBTOTAL_BYTES_DIVISOR: u64 = 4;

#[derive(PartialEq)]
pub(super) enum SubtotalInputs {
    Runs(Vec<Run>),
    /// The keys of their objects, each with the minutes that were read.
    MergedRollups(Vec<(Arc<str>, Range<Minute>)>),
}

/// The cached sum of some stored rollups over a part of a time range.
pub(super) struct Subtotal {
    pub(super) minutes: Range<Minute>,
    pub(super) inputs: SubtotalInputs,
    pub(super) sum: PartialRollup,
    pub(super) bytes: u64,
}

impl Subtotal {
    /// This takes too long for an async thread.
    pub(super) fn copy_if_it_fits(
        sum: &PartialRollup,
        minutes: Range<Minute>,
        inputs: SubtotalInputs,
        bytes_max: u64,
    ) -> Option<Subtotal> {
        let bytes = sum.bytes();
        (bytes <= bytes_max).then(|| Subtotal { minutes, inputs, sum: sum.clone(), bytes })
    }

    pub(super) fn runs(&self) -> Option<&[Run]> {
        match &self.inputs {
            SubtotalInputs::Runs(runs) => Some(runs),
            SubtotalInputs::MergedRollups(_) => None,
        }
    }
}

pub(super) struct SubtotalCache {
    subtotals: MemoryCache<(TenantId, RollupSelection), Arc<Subtotal>>,
    pub(super) subtotal_bytes_max: u64,
}

impl SubtotalCache {
    pub(super) fn new(caches: &CacheBudget) -> SubtotalCache {
        SubtotalCache {
            subtotals: caches.cache(CacheKind::RollupSubtotals),
            subtotal_bytes_max: caches.bytes(CacheKind::RollupSubtotals) / SUBTOTAL_BYTES_DIVISOR,
        }
    }

    /// The subtotal of a selection. Otherwise that of the same selection before its range moved on,
    /// which is removed, because the caller will replace it.
    pub(super) fn get(
        &self,
        tenant: &TenantId,
        selection: &RollupSelection,
    ) -> Option<Arc<Subtotal>> {
        let key = |minutes| (tenant.clone(), RollupSelection { minutes, ..selection.clone() });
        let earlier = || earlier_ranges(&selection.minutes).map(key);
        let exact = self.subtotals.get(&key(selection.minutes.clone()));
        exact.or_else(|| earlier().find_map(|key| self.subtotals.remove(&key)))
    }

    pub(super) fn insert(&self, tenant: &TenantId, selection: RollupSelection, subtotal: Subtotal) {
        let (key, bytes) = ((tenant.clone(), selection), subtotal.bytes);
        self.subtotals.insert_expiring(key, Arc::new(subtotal), bytes, TIME_TO_IDLE);
    }

    /// Frees the subtotals of pages that are no longer refreshed.
    pub(super) fn remove_expired(&self) {
        self.subtotals.remove_expired();
    }
}

/// What a range was before its end, its start or both moved on by one step.
fn earlier_ranges(&Range { start, end }: &Range<Minute>) -> impl Iterator<Item = Range<Minute>> {
    let [earlier_start, earlier_end] = [start, end].map(|at| at.saturating_sub(SHORT_STEP_MINUTES));
    [start..earlier_end, earlier_start..end, earlier_start..earlier_end].into_iter()
}
