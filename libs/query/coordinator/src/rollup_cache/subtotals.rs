//! Reads the middle of a time range from a cached subtotal, so that a refresh only decodes the minutes at
//! both ends, and the runs and merged rollups that are new.

use std::ops::Range;

use clew_engine::PartialRollup;
use clew_rollup::{Minute, RollupSelection, SHORT_STEP_MINUTES, to_minute};
use clew_runtime::{ServiceError, memory_budget};

use super::checkpoints::head_sums::DEMANDED_AGE_MIN;
use super::merged::period::time_range;
use super::reader::RollupReader;
use super::subtotal_cache::{Subtotal, SubtotalInput, intersect};
use crate::freshness::ReadFreshness;

/// A subtotal of fewer minutes saves less than it costs to copy.
const SUBTOTAL_MINUTES_MIN: usize = 10;

/// Subtotals are only cached during ingest, that is, if some block has spans at most this old.
const RECENT_MINUTES: u32 = 10;

impl RollupReader<'_> {
    /// The middle of a selection, if it should be read from a subtotal.
    pub(super) fn subtotal_minutes(self, selection: &RollupSelection) -> Option<Range<Minute>> {
        let stable = stable_minutes(&selection.minutes).filter(|_| is_worth_caching(selection))?;
        let now = to_minute(self.scope.context.clock.now_unix().0);
        let recent = time_range(&(now.saturating_sub(RECENT_MINUTES)..Minute::MAX));
        self.scope.snapshot.has_block_bytes(recent, 1).then_some(stable)
    }

    /// The sum of `inputs`, from the cache as far as possible. `read` gets the minutes that the cache lacks of
    /// each input, and adds these up.
    pub(super) async fn read_subtotal<E, F>(
        self,
        mut inputs: Vec<SubtotalInput>,
        selection: &RollupSelection,
        read: impl FnOnce(Vec<Range<Minute>>) -> F,
    ) -> Result<PartialRollup, E>
    where
        E: From<ServiceError>,
        F: Future<Output = Result<PartialRollup, E>>,
    {
        let (cache, tenant) = (&self.store.subtotals, &self.scope.snapshot.tenant);
        let minutes = selection.minutes.clone();
        inputs.iter_mut().for_each(|input| input.minutes = intersect(&input.minutes, &minutes));
        let known = cache.get(tenant, selection).filter(|of| of.is_reusable(&inputs, selection));
        let unread = Vec::from_iter(inputs.iter().map(|input| match &known {
            Some(known) => known.unread_minutes(input, minutes.start),
            None => input.minutes.clone(),
        }));
        let has_changed = unread.iter().any(|minutes| !minutes.is_empty())
            || known.as_ref().is_some_and(|of| of.minutes != minutes);
        let added = read(unread).await?;
        let mut reservation = memory_budget::new_reservation();
        let bytes = added.bytes() + known.as_ref().map_or(0, |of| of.bytes);
        reservation.grow(bytes).await.map_err(ServiceError::from)?;
        let bytes_max = cache.subtotal_bytes_max;
        let add = move || {
            let mut sum = known.map(|known| known.into_sum(&minutes)).unwrap_or_default();
            sum.merge(added);
            let bytes = has_changed.then(|| sum.bytes()).filter(|bytes| *bytes <= bytes_max);
            (bytes.map(|bytes| Subtotal { minutes, inputs, sum: sum.clone(), bytes }), sum)
        };
        let (update, sum) = self.scope.context.compute(add).await?;
        if let Some(subtotal) = update {
            cache.insert(tenant, selection.clone(), subtotal);
        }
        Ok(sum)
    }
}

/// The minutes of a range that stay the same for the next few refreshes.
fn stable_minutes(minutes: &Range<Minute>) -> Option<Range<Minute>> {
    let start = minutes.start.checked_next_multiple_of(SHORT_STEP_MINUTES)?;
    let stable = start..minutes.end - minutes.end % SHORT_STEP_MINUTES;
    (stable.len() >= SUBTOTAL_MINUTES_MIN).then_some(stable)
}

/// Pages and dashboards set `max_age`, and will repeat their request. A sum with a histogram for each
/// step is left out, because it is hardly smaller than its inputs.
fn is_worth_caching(selection: &RollupSelection) -> bool {
    let max_age = ReadFreshness::current().and_then(|freshness| freshness.max_age());
    let has_histograms = selection.families.iter().any(|of| selection.histograms.contains(of));
    max_age.is_some_and(|age| age >= DEMANDED_AGE_MIN)
        && (!has_histograms || selection.step == RollupSelection::WHOLE_RANGE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_that_slides_keeps_its_middle_for_some_minutes() {
        let middles = Vec::from_iter((101..=105).map(|start| stable_minutes(&(start..start + 61))));
        let usual = Some(105..160);
        assert_eq!(middles, [usual.clone(), usual.clone(), usual, Some(105..165), Some(105..165)]);
        assert_eq!(stable_minutes(&(101..114)), None);
        assert_eq!(stable_minutes(&(Minute::MAX - 1..Minute::MAX)), None);
    }
}
