//! Keeps what the runs of a checkpoint add up to in the middle of a time range, so that a refresh only
//! decodes the minutes at both ends and the runs that are new.
//!
//! Runs are immutable. So a subtotal stays right while all runs in it are still listed, and late spans
//! only add further runs to it.

use std::ops::Range;

use clew_proto::query::v1::rollup_checkpoint::Run;
use clew_query::PartialRollup;
use clew_rollup::{Minute, RollupSelection, SHORT_STEP_MINUTES, to_minute};
use clew_runtime::{ServiceError, memory_budget};

use super::head_sums::DEMANDED_AGE_MIN;
use super::run_reader::select_from_runs;
use super::runs::HEAD_SUMS_LEVEL;
use crate::freshness::ReadFreshness;
use crate::rollup_cache::RollupReader;
use crate::rollup_cache::subtotal_cache::CachedSubtotal;

/// A subtotal of fewer minutes saves less than it costs to copy.
const SUBTOTAL_MINUTES_MIN: usize = 10;

/// Subtotals are only cached during ingest: while some run has spans from this many last minutes.
const RECENT_MINUTES: u32 = 10;

/// The minutes of a range that stay the same for the next few refreshes.
fn stable_minutes(minutes: &Range<Minute>) -> Option<Range<Minute>> {
    let start = minutes.start.checked_next_multiple_of(SHORT_STEP_MINUTES)?;
    let stable = start..minutes.end - minutes.end % SHORT_STEP_MINUTES;
    (stable.len() >= SUBTOTAL_MINUTES_MIN).then_some(stable)
}

/// Whether the running request is that of a page or a dashboard, which will ask again, and the sum is far
/// smaller than what it is decoded from. With a histogram for each step, it is not.
fn is_worth_caching(selection: &RollupSelection) -> bool {
    let max_age = ReadFreshness::current().and_then(|freshness| freshness.max_age());
    let has_histograms = selection.families.iter().any(|of| selection.histograms.contains(of));
    max_age.is_some_and(|age| age >= DEMANDED_AGE_MIN)
        && (!has_histograms || selection.step == RollupSelection::WHOLE_RANGE)
}

impl RollupReader<'_> {
    /// Like [`Self::read_runs`], but uses and updates the cache.
    pub(super) async fn read_runs_with_subtotal(
        self,
        runs: &[Run],
        selection: &RollupSelection,
    ) -> Result<PartialRollup, ServiceError> {
        let now = to_minute(self.scope.context.clock.now_unix().0);
        let is_live = runs.iter().any(|run| run.until_minute.saturating_add(RECENT_MINUTES) > now);
        let Some(stable) =
            stable_minutes(&selection.minutes).filter(|_| is_live && is_worth_caching(selection))
        else {
            return self.read_runs(runs, selection).await;
        };
        let with_minutes = |minutes| RollupSelection { minutes, scope: None, ..selection.clone() };
        let Range { start, end } = selection.minutes;
        let (of_heads, checkpoint): (Vec<Run>, Vec<Run>) =
            runs.iter().partition(|run| run.level == HEAD_SUMS_LEVEL);
        let mut rest = select_from_runs(&of_heads, selection);
        for minutes in [start..stable.start, stable.end..end] {
            rest.extend(select_from_runs(&checkpoint, &with_minutes(minutes)));
        }
        let mut sum = Box::pin(self.read_subtotal(&checkpoint, with_minutes(stable))).await?;
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(sum.bytes()).await?;
        let rest = self.read_run_parts(rest, selection).await?;
        let add = move || {
            sum.merge(rest);
            sum
        };
        self.scope.context.compute(add).await
    }

    async fn read_subtotal(
        self,
        runs: &[Run],
        selection: RollupSelection,
    ) -> Result<PartialRollup, ServiceError> {
        let (cache, context) = (&self.store.subtotals, self.scope.context);
        let version = |run: &Run| (run.id, run.valid_from_minute.max(selection.minutes.start));
        let mut parts = select_from_runs(runs, &selection);
        let runs = Vec::from_iter(parts.iter().map(|(run, _)| version(run)));
        let key = (self.scope.snapshot.tenant.clone(), selection.clone());
        let known = cache.get(&key, &runs);
        if let Some(known) = &known {
            parts.retain(|(run, _)| !known.runs.contains(&version(run)));
        }
        let has_changed = !parts.is_empty();
        let added = self.read_run_parts(parts, &selection).await?;
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(added.bytes() + known.as_ref().map_or(0, |of| of.sum.bytes())).await?;
        let bytes_max = cache.subtotal_bytes_max;
        let add = move || {
            let mut sum = known.map(|known| known.sum.clone()).unwrap_or_default();
            sum.merge(added);
            let bytes = has_changed.then(|| sum.bytes()).filter(|bytes| *bytes <= bytes_max);
            (bytes.map(|bytes| (CachedSubtotal { runs, sum: sum.clone() }, bytes)), sum)
        };
        let (update, sum) = context.compute(add).await?;
        if let Some((subtotal, bytes)) = update {
            cache.insert(key, subtotal, bytes);
        }
        Ok(sum)
    }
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
