//! Keeps what the runs of a checkpoint add up to in the middle of a time range, so that a refresh only
//! decodes the minutes at both ends and the runs that are new.
//!
//! Runs are immutable. So a subtotal stays right while all runs in it are still listed, and late spans
//! only add further runs to it.

use std::ops::Range;
use std::sync::Arc;

use clew_engine::PartialRollup;
use clew_proto::query::v1::rollup_checkpoint::Run;
use clew_rollup::{Minute, RollupSelection};
use clew_runtime::{ServiceError, memory_budget};

use super::run_reader::select_from_runs;
use super::runs::HEAD_SUMS_LEVEL;
use crate::rollup_cache::RollupReader;
use crate::rollup_cache::subtotal_cache::{Subtotal, SubtotalInputs};

impl RollupReader<'_> {
    /// Like [`Self::read_runs`], but uses and updates the cache.
    pub(super) async fn read_runs_with_subtotal(
        self,
        runs: &[Run],
        selection: &RollupSelection,
    ) -> Result<PartialRollup, ServiceError> {
        let Some(stable) = self.subtotal_minutes(selection) else {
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
        let tenant = &self.scope.snapshot.tenant;
        let (mut parts, minutes) = (select_from_runs(runs, &selection), selection.minutes.clone());
        let runs = Vec::from_iter(parts.iter().map(|(run, _)| *run));
        let known = cache.get(tenant, &selection).filter(|of| is_reusable(of, &runs, &selection));
        if let Some(known) = &known {
            let (summed, new): (Vec<Run>, Vec<Run>) = runs
                .iter()
                .partition(|run| known.runs().into_iter().flatten().any(|of| of.id == run.id));
            let later =
                RollupSelection { minutes: known.minutes.end..minutes.end, ..selection.clone() };
            parts =
                [select_from_runs(&new, &selection), select_from_runs(&summed, &later)].concat();
        }
        let has_changed =
            !parts.is_empty() || known.as_ref().is_some_and(|of| of.minutes != minutes);
        let added = self.read_run_parts(parts, &selection).await?;
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(added.bytes() + known.as_ref().map_or(0, |of| of.bytes)).await?;
        let bytes_max = cache.subtotal_bytes_max;
        let add = move || {
            let mut sum = known.map(|known| sum_within(known, &minutes)).unwrap_or_default();
            sum.merge(added);
            let inputs = SubtotalInputs::Runs(runs);
            let copy = || Subtotal::copy_if_it_fits(&sum, minutes, inputs, bytes_max);
            (has_changed.then(copy).flatten(), sum)
        };
        let (update, sum) = context.compute(add).await?;
        if let Some(subtotal) = update {
            cache.insert(tenant, selection, subtotal);
        }
        Ok(sum)
    }
}

/// Whether all that a subtotal has of a selection is still true of the `current` runs, and can be
/// separated from its earlier minutes.
fn is_reusable(subtotal: &Subtotal, current: &[Run], selection: &RollupSelection) -> bool {
    let start = selection.minutes.start;
    let version = |run: &Run| (run.id, run.valid_from_minute.max(start));
    let is_current = |run: &Run| current.iter().any(|other| version(other) == version(run));
    let Some(runs) = subtotal.runs() else { return false };
    (subtotal.minutes.start == start || selection.step == 1)
        && runs.iter().all(|run| run.until_minute <= start || is_current(run))
}

fn sum_within(subtotal: Arc<Subtotal>, minutes: &Range<Minute>) -> PartialRollup {
    let has_earlier_minutes = subtotal.minutes.start < minutes.start;
    let mut sum = Arc::try_unwrap(subtotal).map_or_else(|shared| shared.sum.clone(), |own| own.sum);
    if has_earlier_minutes {
        sum.rollup.retain_minutes(minutes);
        sum.retracted.retain_minutes(minutes);
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subtotal_is_reused_while_its_runs_count_as_they_did() {
        let run = |id, until_minute| Run { id, until_minute, ..Run::default() };
        let (old, recent, new) = (run(1, 105), run(2, 150), run(3, 160));
        let subtotal = Subtotal {
            minutes: 100..155,
            inputs: SubtotalInputs::Runs(vec![old, recent]),
            sum: PartialRollup::default(),
            bytes: 0,
        };
        let reuses = |current: &[Run], minutes, step| {
            let selection = RollupSelection { minutes, step, ..RollupSelection::ALL };
            is_reusable(&subtotal, current, &selection)
        };
        let whole = RollupSelection::WHOLE_RANGE;
        assert!(reuses(&[old, recent, new], 100..160, whole));
        assert!(!reuses(&[old, new], 100..155, whole), "a run was merged");
        let outdated = Run { valid_from_minute: 103, ..recent };
        assert!(!reuses(&[old, outdated], 100..155, whole));
        assert!(reuses(&[outdated], 105..160, 1), "only minutes that are dropped have changed");
        assert!(!reuses(&[recent], 105..160, whole), "a sum cannot drop minutes");
    }
}
