//! The cache of subtotals: what stored sums add up to in the middle of a range that is refreshed.
//!
//! Runs are immutable, and the key of a merged rollup changes with its contents. So a subtotal stays right
//! while a query still chooses all of its inputs, and late spans only add further ones to it.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clew_engine::PartialRollup;
use clew_model::TenantId;
use clew_rollup::{Minute, RollupSelection, SHORT_STEP_MINUTES};

use crate::cache::{CacheBudget, CacheKind, MemoryCache};

/// A subtotal that has missed a few refreshes is obsolete, because the range has moved on.
const TIME_TO_IDLE: Duration = Duration::from_secs(90);

/// A page needs several subtotals at once, so each may take the cache divided by this.
const SUBTOTAL_BYTES_DIVISOR: u64 = 4;

/// A run or a merged rollup, and the minutes in which it counts.
#[derive(Clone, PartialEq)]
pub(super) struct SubtotalInput {
    pub(super) object: Arc<str>,
    pub(super) minutes: Range<Minute>,
}

/// The minutes that two ranges have in common.
pub(super) fn intersect(one: &Range<Minute>, other: &Range<Minute>) -> Range<Minute> {
    one.start.max(other.start)..one.end.min(other.end)
}

/// The cached sum of some stored rollups over a part of a time range.
pub(super) struct Subtotal {
    pub(super) minutes: Range<Minute>,
    pub(super) inputs: Vec<SubtotalInput>,
    pub(super) sum: PartialRollup,
    pub(super) bytes: u64,
}

impl Subtotal {
    /// Whether two inputs add the same to the minutes of the subtotal from `start` on.
    fn are_alike(&self, one: &SubtotalInput, other: &SubtotalInput, start: Minute) -> bool {
        let kept = |input: &SubtotalInput| intersect(&input.minutes, &(start..self.minutes.end));
        one.object == other.object && kept(one) == kept(other)
    }

    /// Whether all that it has of a selection is still true of the `current` inputs, and can be separated
    /// from its earlier minutes.
    pub(super) fn is_reusable(
        &self,
        current: &[SubtotalInput],
        selection: &RollupSelection,
    ) -> bool {
        let start = selection.minutes.start;
        let is_current = |own| current.iter().any(|input| self.are_alike(own, input, start));
        (self.minutes.start == start || selection.step == 1)
            && self.inputs.iter().all(|own| own.minutes.end <= start || is_current(own))
    }

    /// The minutes of an input that a subtotal lacks, which is reused from `start` on.
    pub(super) fn unread_minutes(&self, input: &SubtotalInput, start: Minute) -> Range<Minute> {
        match self.inputs.iter().any(|own| self.are_alike(own, input, start)) {
            true => self.minutes.end..input.minutes.end,
            false => input.minutes.clone(),
        }
    }

    /// This takes too long for an async thread.
    pub(super) fn into_sum(self: Arc<Self>, minutes: &Range<Minute>) -> PartialRollup {
        let has_earlier_minutes = self.minutes.start < minutes.start;
        let mut sum = Arc::try_unwrap(self).map_or_else(|shared| shared.sum.clone(), |own| own.sum);
        if has_earlier_minutes {
            sum.rollup.retain_minutes(minutes);
            sum.retracted.retain_minutes(minutes);
        }
        sum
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subtotal_is_reused_while_its_inputs_count_as_they_did() {
        let input = |object: &str, minutes| SubtotalInput { object: object.into(), minutes };
        let (old, recent, new) = (input("1", 0..105), input("2", 0..150), input("3", 0..160));
        let inputs = vec![old.clone(), recent.clone()];
        let subtotal =
            Subtotal { minutes: 100..155, inputs, sum: PartialRollup::default(), bytes: 0 };
        let reuses = |current: &[&SubtotalInput], minutes, step| {
            let selection = RollupSelection { minutes, step, ..RollupSelection::ALL };
            subtotal.is_reusable(&Vec::from_iter(current.iter().copied().cloned()), &selection)
        };
        let whole = RollupSelection::WHOLE_RANGE;
        assert!(reuses(&[&old, &recent, &new], 100..160, whole));
        assert!(!reuses(&[&old, &new], 100..155, whole), "a run was merged");
        let outdated = input("2", 103..150);
        assert!(!reuses(&[&old, &outdated], 100..155, whole));
        assert!(reuses(&[&outdated], 105..160, 1), "only minutes that are dropped have changed");
        assert!(!reuses(&[&recent], 105..160, whole), "a sum cannot drop minutes");
        assert!(!reuses(&[&old, &input("2", 0..160)], 100..160, whole), "a slice fills a gap");
    }
}
