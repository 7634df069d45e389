//! The cache of subtotals: what a list of terms adds up to in the middle of a range. With it, a refresh
//! only decodes the minutes at both ends, and the objects that are new.
//!
//! Objects are immutable. So a subtotal is right for every plan that still has all of its terms, and late
//! spans only add further ones.

mod refresh;

use std::ops::Range;
use std::sync::Arc;

use clew_engine::PartialRollup;
use clew_model::TenantId;
use clew_rollup::{Minute, RollupSelection, SHORT_STEP_MINUTES};

use super::plan::SumTerm;
use crate::cache::MemoryCache;

/// A subtotal of fewer minutes saves less than it costs to copy.
const SUBTOTAL_MINUTES_MIN: usize = 10;

pub(super) type SubtotalCache = MemoryCache<(TenantId, RollupSelection), Arc<Subtotal>>;

pub(super) struct Subtotal {
    minutes: Range<Minute>,
    terms: Vec<SumTerm>,
    sum: PartialRollup,
}

impl Subtotal {
    /// What it lacks of the `terms` of a selection. `None` if it has anything that they do not.
    fn lacking(&self, terms: &[SumTerm], selection: &RollupSelection) -> Option<Vec<SumTerm>> {
        let kept = selection.minutes.start..self.minutes.end;
        let (mut own, mut lacking) = (clip(&self.terms, &kept), Vec::new());
        for term in terms {
            let known = term.clip(&kept).and_then(|part| own.iter().position(|own| *own == part));
            match known.map(|at| own.swap_remove(at)) {
                Some(_) => lacking.extend(term.clip(&(kept.end..Minute::MAX))),
                None => lacking.push(term.clone()),
            }
        }
        // Minutes that were added up cannot be dropped again.
        let can_drop = self.minutes.start == kept.start || selection.step == 1;
        (own.is_empty() && can_drop).then_some(lacking)
    }

    /// This takes too long for an async thread.
    fn into_sum(self: Arc<Self>, minutes: &Range<Minute>) -> PartialRollup {
        let has_earlier_minutes = self.minutes.start < minutes.start;
        let mut sum = Arc::try_unwrap(self).map_or_else(|shared| shared.sum.clone(), |own| own.sum);
        if has_earlier_minutes {
            sum.rollup.retain_minutes(minutes);
            sum.retracted.retain_minutes(minutes);
        }
        sum
    }
}

fn clip(terms: &[SumTerm], minutes: &Range<Minute>) -> Vec<SumTerm> {
    terms.iter().filter_map(|term| term.clip(minutes)).collect()
}

fn stable_minutes(minutes: &Range<Minute>) -> Option<Range<Minute>> {
    let start = minutes.start.checked_next_multiple_of(SHORT_STEP_MINUTES)?;
    let stable = start..minutes.end - minutes.end % SHORT_STEP_MINUTES;
    (stable.len() >= SUBTOTAL_MINUTES_MIN).then_some(stable)
}

/// What a range was before its end, its start or both moved on by one step.
fn earlier_ranges(&Range { start, end }: &Range<Minute>) -> [Range<Minute>; 3] {
    let [earlier_start, earlier_end] = [start, end].map(|at| at.saturating_sub(SHORT_STEP_MINUTES));
    [start..earlier_end, earlier_start..end, earlier_start..earlier_end]
}

#[cfg(test)]
mod tests {
    use clew_proto::query::v1::rollup_checkpoint::Run;

    use super::super::plan::run_terms;
    use super::super::plan::tests::{describe, run};
    use super::*;

    #[test]
    fn a_range_that_slides_keeps_its_middle_for_some_minutes() {
        let middles = Vec::from_iter((101..=105).map(|start| stable_minutes(&(start..start + 61))));
        let usual = Some(105..160);
        assert_eq!(middles, [usual.clone(), usual.clone(), usual, Some(105..165), Some(105..165)]);
        assert_eq!(stable_minutes(&(101..114)), None);
        assert_eq!(stable_minutes(&(Minute::MAX - 1..Minute::MAX)), None);
    }

    #[test]
    fn a_subtotal_is_reused_while_its_terms_count_as_they_did() {
        let (old, recent, new) = (run(1, 0..105), run(2, 0..158), run(3, 0..160));
        let select = |minutes, step| RollupSelection { minutes, step, ..RollupSelection::ALL };
        let terms = run_terms(&TenantId::single(), &[old, recent], &select(100..155, 1));
        let subtotal = Subtotal { minutes: 100..155, terms, sum: PartialRollup::default() };
        let (whole, outdated) =
            (RollupSelection::WHOLE_RANGE, Run { valid_from_minute: 103, ..recent });
        for (runs, minutes, step, expected) in [
            (&[old, recent][..], 100..155, whole, Some("")),
            (&[old, recent, new], 100..160, whole, Some("2 155..158, 3 100..160")),
            // A run was merged, or some of its minutes no longer hold.
            (&[old, new], 100..155, whole, None),
            (&[old, outdated], 100..155, whole, None),
            // Only minutes that are dropped have changed.
            (&[outdated], 105..160, 1, Some("2 155..158")),
            (&[recent], 105..160, whole, None),
        ] {
            let selection = select(minutes, step);
            let terms = run_terms(&TenantId::single(), runs, &selection);
            let lacking = subtotal.lacking(&terms, &selection).map(|of| describe(&of).join(", "));
            assert_eq!(lacking.as_deref(), expected, "{runs:?} {selection:?}");
        }
    }
}
