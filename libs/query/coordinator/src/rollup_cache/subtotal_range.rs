//! Decides for which minutes of a request a subtotal is worth caching.

use std::ops::Range;

use clew_rollup::{Minute, RollupSelection, SHORT_STEP_MINUTES, to_minute};

use super::checkpoints::head_sums::DEMANDED_AGE_MIN;
use super::merged::period::time_range;
use super::reader::RollupReader;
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
