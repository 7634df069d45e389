//! Reads a sum with the help of a cached subtotal, and leaves one for the next refresh.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clew_rollup::{Minute, RollupSelection, to_minute};

use super::{Subtotal, clip, earlier_ranges, stable_minutes};
use crate::cache::CacheKind;
use crate::rollup_cache::checkpoints::head_sums::DEMANDED_AGE_MIN;
use crate::rollup_cache::merged::period::time_range;
use crate::rollup_cache::plan::SumTerm;
use crate::rollup_cache::reader::{ReservedSum, RollupReader, SumError};

/// Subtotals are only cached during ingest, that is, if some block has spans at most this old.
const RECENT_MINUTES: u32 = 10;

/// A subtotal that has missed a few refreshes is obsolete, because the range has moved on.
const TIME_TO_IDLE: Duration = Duration::from_secs(90);

/// A page needs several subtotals at once, so each may take the cache divided by this.
const SUBTOTAL_BYTES_DIVISOR: u64 = 4;

impl RollupReader<'_> {
    /// Like [`Self::add_terms`], but uses and updates the cache.
    pub(in crate::rollup_cache) async fn add_with_subtotal(
        self,
        terms: &[SumTerm],
        selection: &RollupSelection,
    ) -> Result<ReservedSum, SumError> {
        let (mut rest, lasting): (Vec<_>, Vec<_>) =
            terms.iter().cloned().partition(|term| term.is_transient);
        let Some(middle) = self.subtotal_minutes(selection).filter(|_| !lasting.is_empty()) else {
            return self.add_terms(terms, selection).await;
        };
        rest.extend(
            [0..middle.start, middle.end..Minute::MAX].map(|end| clip(&lasting, &end)).concat(),
        );
        let of_middle =
            RollupSelection { minutes: middle.clone(), scope: None, ..selection.clone() };
        let subtotal = self.read_subtotal(clip(&lasting, &middle), of_middle).await?;
        let (rest, _) = self.add_terms(&rest, selection).await?;
        Ok(self.add(subtotal, rest).await?)
    }

    /// The minutes of a selection that stay the same for the next few refreshes, if they are worth caching.
    fn subtotal_minutes(self, selection: &RollupSelection) -> Option<Range<Minute>> {
        let now = to_minute(self.scope.context.clock.now_unix().0);
        let recent = time_range(&(now.saturating_sub(RECENT_MINUTES)..Minute::MAX));
        // A sum with a histogram for each step is hardly smaller than its terms.
        let is_small = selection.step == RollupSelection::WHOLE_RANGE
            || !selection.families.iter().any(|of| selection.histograms.contains(of));
        // Pages and dashboards set `max_age`, and will repeat their request.
        let is_repeated = self.max_age >= DEMANDED_AGE_MIN;
        stable_minutes(&selection.minutes)
            .filter(|_| is_small && is_repeated && self.scope.snapshot.has_block_bytes(recent, 1))
    }

    async fn read_subtotal(
        self,
        terms: Vec<SumTerm>,
        selection: RollupSelection,
    ) -> Result<ReservedSum, SumError> {
        let (cache, context) = (&self.store.subtotals, self.scope.context);
        let (minutes, tenant) = (selection.minutes.clone(), &self.scope.snapshot.tenant);
        let key = |minutes| (tenant.clone(), RollupSelection { minutes, ..selection.clone() });
        // That of an earlier range is removed, because this one replaces it.
        let earlier = || earlier_ranges(&minutes).into_iter().find_map(|of| cache.remove(&key(of)));
        let known = cache.get(&key(minutes.clone())).or_else(earlier);
        let (lacking, known) =
            match known.and_then(|of| Some((of.lacking(&terms, &selection)?, of))) {
                Some((lacking, known)) => (lacking, Some(known)),
                None => (terms.clone(), None),
            };
        let is_new = !lacking.is_empty() || known.as_ref().is_some_and(|of| of.minutes != minutes);
        let (added, mut reservation) = self.add_terms(&lacking, &selection).await?;
        reservation.grow(known.as_ref().map_or(0, |of| of.sum.bytes())).await?;
        let bytes_max = context.caches.bytes(CacheKind::RollupSubtotals) / SUBTOTAL_BYTES_DIVISOR;
        let add = move || {
            let mut sum = known.map(|known| known.into_sum(&minutes)).unwrap_or_default();
            sum.merge(added);
            let bytes = is_new.then(|| sum.bytes()).filter(|bytes| *bytes <= bytes_max);
            (bytes.map(|bytes| (Subtotal { minutes, terms, sum: sum.clone() }, bytes)), sum)
        };
        let (update, sum) = context.compute(add).await?;
        if let Some((new, bytes)) = update {
            cache.insert_expiring(key(new.minutes.clone()), Arc::new(new), bytes, TIME_TO_IDLE);
        }
        Ok((sum, reservation))
    }
}
