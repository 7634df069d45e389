//! Plans a sum: which objects to add and subtract, and which minutes no object has. There is no I/O here.

use std::ops::Range;
use std::time::Duration;

use clew_engine::RollupPlan;
use clew_model::TenantId;
use clew_proto::query::v1::HeadSums;
use clew_proto::query::v1::rollup_checkpoint::Run;
use clew_rollup::{Minute, RollupSelection, ServiceSet};

use super::checkpoints::keys::run_rollups;
use super::merged::period::{RollupPeriod, time_range};
use super::object::StoredRollup;
use crate::request::decode_range;

/// The level of the runs that head sums have besides those of a checkpoint. They last for minutes at most.
pub(super) const HEAD_SUMS_LEVEL: u32 = u32::MAX - 1;

/// The services of a partition of a run.
pub(super) fn run_services(run: &Run) -> ServiceSet {
    ServiceSet::partition(run.partition, run.partitions)
}

/// An immutable rollup in the bucket, as a part of a sum.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct SumTerm {
    pub(super) stored: StoredRollup,
    /// The minutes in which it has cells, and those of them that count.
    extent: Range<Minute>,
    pub(super) minutes: Range<Minute>,
    pub(super) is_subtracted: bool,
    /// Whether the next update of head sums replaces it.
    pub(super) is_transient: bool,
}

impl SumTerm {
    /// What counts of it in some minutes, if anything.
    pub(super) fn clip(&self, minutes: &Range<Minute>) -> Option<SumTerm> {
        let minutes = self.minutes.start.max(minutes.start)..self.minutes.end.min(minutes.end);
        (!minutes.is_empty()).then(|| SumTerm { minutes, ..self.clone() })
    }

    /// What to read of it. Without needless bounds, it may answer from its longest steps.
    pub(super) fn selection(&self, all: &RollupSelection) -> RollupSelection {
        let SumTerm { extent, minutes, .. } = self;
        let start = if minutes.start == extent.start { 0 } else { minutes.start };
        let end = if minutes.end == extent.end { Minute::MAX } else { minutes.end };
        RollupSelection { minutes: start..end, ..all.clone() }
    }
}

/// What some runs add to a selection, and what they retract.
pub(super) fn run_terms(tenant: &TenantId, runs: &[Run], of: &RollupSelection) -> Vec<SumTerm> {
    let mut terms = Vec::new();
    for run in runs.iter().filter(|run| run_services(run).overlaps(&of.services)) {
        let extent = run.from_minute..run.until_minute;
        let minutes = extent.start.max(run.valid_from_minute)..extent.end;
        let is_transient = run.level == HEAD_SUMS_LEVEL;
        for (stored, is_subtracted) in run_rollups(tenant, run).into_iter().zip([false, true]) {
            let (extent, minutes) = (extent.clone(), minutes.clone());
            let term = SumTerm { stored, extent, minutes, is_subtracted, is_transient };
            terms.extend(term.clip(&of.minutes).filter(|term| !term.stored.bytes.is_empty()));
        }
    }
    terms
}

/// The sum of exactly the blocks that a snapshot has in a period.
#[derive(Debug, Clone)]
pub(super) struct MergedRollup {
    pub(super) stored: StoredRollup,
    pub(super) period: RollupPeriod,
    /// Its shortest step.
    pub(super) resolution: u32,
}

/// The runs of a checkpoint or of head sums, and the first minute for which they hold.
pub(super) type RecentRuns<'a> = (&'a [Run], Minute);

/// Every minute of a selection is in one merged rollup, or in one of the two lists.
#[derive(Debug, Default)]
pub(super) struct SumPlan {
    /// Those of merged rollups come first, in ascending order.
    pub(super) terms: Vec<SumTerm>,
    /// The minutes that come from runs. To those of a checkpoint, newer sources have to be added.
    pub(super) from_runs: Vec<Range<Minute>>,
    /// The minutes that come from blocks and heads alone, in ascending order.
    pub(super) uncovered: Vec<Range<Minute>>,
}

impl SumPlan {
    /// Prefers long periods to short ones, and these to runs. `merged` has the shortest periods first.
    pub(super) fn new(
        tenant: &TenantId,
        selection: &RollupSelection,
        merged: &[MergedRollup],
        recent: Option<RecentRuns<'_>>,
    ) -> SumPlan {
        let (mut plan, mut gaps) = (SumPlan::default(), vec![selection.minutes.clone()]);
        for MergedRollup { stored, period, resolution } in merged.iter().rev() {
            for gap in std::mem::take(&mut gaps) {
                let Some(minutes) = period.slice(selection, &gap, *resolution) else {
                    gaps.push(gap);
                    continue;
                };
                gaps.extend([gap.start..minutes.start, minutes.end..gap.end]);
                let (stored, extent) = (stored.clone(), period.minutes());
                let (is_subtracted, is_transient) = (false, false);
                plan.terms.push(SumTerm { stored, extent, minutes, is_subtracted, is_transient });
            }
            gaps.retain(|gap| !gap.is_empty());
        }
        plan.terms.sort_by_key(|term| term.minutes.start);
        let (runs, from) = recent.unwrap_or((&[], Minute::MAX));
        let of_runs = run_terms(tenant, runs, selection);
        for gap in gaps {
            let (earlier, later) = (gap.start..gap.end.min(from), gap.start.max(from)..gap.end);
            plan.terms.extend(of_runs.iter().filter_map(|term| term.clip(&later)));
            plan.uncovered.extend(Some(earlier).filter(|minutes| !minutes.is_empty()));
            plan.from_runs.extend(Some(later).filter(|minutes| !minutes.is_empty()));
        }
        plan
    }
}

/// Whether sums have the selected dimensions.
pub(super) fn has_dimensions(plan: &RollupPlan) -> bool {
    plan.selection().dimensions.iter().flatten().all(|name| plan.options().has_dimension(name))
}

/// Whether the heads had spans within `horizon` nanoseconds of some minutes when they were summed.
pub(super) fn had_spans_near(sums: &HeadSums, minutes: &Range<Minute>, horizon: u64) -> bool {
    let near = time_range(minutes).widened(horizon);
    let period = sums.head_period.map(decode_range).filter(|_| !minutes.is_empty());
    period.is_some_and(|period| near.overlaps(period.start, period.end))
}

/// Whether head sums of some `age` can stand in for the heads, so that no shard has to be asked.
pub(super) fn replace_heads(
    (sums, age): (&HeadSums, Duration),
    max_age: Duration,
    plan: &RollupPlan,
    horizon: u64,
) -> bool {
    let RollupSelection { minutes, families, .. } = plan.selection();
    let from = if has_dimensions(plan) { sums.from_minute } else { Minute::MAX };
    age <= max_age
        && families.bits() & !sums.families == 0
        && !had_spans_near(sums, &(minutes.start..minutes.end.min(from)), horizon)
}

#[cfg(test)]
pub(super) mod tests;
