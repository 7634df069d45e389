//! The history of an SLO that is counted from spans. It is stored, because it has to outlive them.
//!
//! Rollups know few attributes, so an SLO with a filter on any other is counted by TraceQL metrics
//! queries. An SLO on rollups gets a record for the steps in which they lack the detail. The key is
//! the same in both cases, so an SLO keeps its past when rollups gain a dimension.
//!
//! Records are in the catalog, which gives them replication, backups and the removal of tenants. A
//! record says how far back it was counted, so any querier can go on with it. Nothing is stored while
//! a shard is missing. Any querier answers from the record and the spans since then.
//!
//! Recent steps are counted again for late spans. A step is replaced, never added to, so nothing
//! counts twice. It is only replaced by a count from more stored spans than before, so neither
//! retention nor sampling lowers it.

mod codec;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use clew_model::inject_bug;
use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_rollup::Minute;

use crate::counts::{RequestCounts, StepCounts};
use crate::definition::MINUTES_MAX;
use crate::history::{
    LATE_ARRIVAL_MINUTES, LEVELS, MinuteRange, READ_AGAIN_AFTER, SloHistory, levels,
};

/// The clock of the node that wrote a record may be this many minutes ahead.
const SKEW_MAX: u32 = 5;

/// Larger records are written less often: about this many steps per minute.
const STEPS_PER_MINUTE: usize = 120;

/// What the stored spans say about a step.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct StoredSpanCounts {
    pub requests: StepCounts,
    /// The number of stored spans of the SLO's services. If rollups have counted more, some have
    /// expired or been sampled.
    pub service_spans: u64,
}

/// Records store whole numbers.
fn whole_counts(counts: StepCounts) -> StepCounts {
    let RequestCounts { good, total } = counts.rounded();
    StepCounts { good: good as f64, total: total as f64, ..counts }
}

/// The stored request counts of an SLO, and the progress of its backfill.
#[derive(Debug, Clone, PartialEq)]
pub struct RecordedHistory {
    history: SloHistory,
    /// When recording began. Earlier requests were counted from the spans that were left.
    began: Minute,
    /// How far back the history has been backfilled.
    from: Minute,
    /// Whether the time before `from` will never be counted.
    is_cut: bool,
}

impl RecordedHistory {
    /// A record that ends at the beginning of a minute, with nothing counted yet.
    pub fn new(until: Minute) -> RecordedHistory {
        let history = SloHistory { until, ..SloHistory::default() };
        RecordedHistory { history, began: until.saturating_sub(1), from: until, is_cut: false }
    }

    pub const fn history(&self) -> &SloHistory {
        &self.history
    }

    /// The minute in which recording began.
    pub const fn began(&self) -> Minute {
        self.began
    }

    /// The minute before which spans have not been counted, if a window can reach that far.
    pub fn uncounted_before(&self) -> Option<Minute> {
        (self.from > self.history.until.saturating_sub(MINUTES_MAX)).then_some(self.from)
    }

    /// Whether there is still a [range to backfill](RecordedHistory::next_backfill_range).
    pub fn is_backfilling(&self) -> bool {
        !self.is_cut && self.uncounted_before().is_some()
    }

    /// Gives up on the rest of the backfill.
    pub const fn abandon_backfill(&mut self) {
        self.is_cut = true;
    }

    /// Whether it is time to store a newer version.
    pub fn is_due(&self, until: Minute) -> bool {
        let age = until.abs_diff(self.history.until) as usize;
        self.is_backfilling() || age >= self.history.steps().count() / STEPS_PER_MINUTE
    }

    /// Extends the record to the start of the minute `until`. Returns the ranges that are new or
    /// may have late spans, which the caller must then [count](RecordedHistory::count).
    pub fn advance(&mut self, until: Minute) -> Vec<MinuteRange> {
        if self.history.until.saturating_sub(until) > SKEW_MAX {
            self.rewind(until);
        }
        let history = &mut self.history;
        let mut start = history.until.saturating_sub(LATE_ARRIVAL_MINUTES);
        history.until = history.until.max(until);
        let [minutes, hours, days] = levels(MINUTES_MAX, history.until);
        if history.until.abs_diff(history.read_at) >= READ_AGAIN_AFTER {
            start = start.min(minutes.start);
            history.read_at = history.until;
        }
        // Days are limited by their number, so that a clock that jumps ahead does not drop them.
        history.merge_old(&[minutes, hours, 0..days.end]);
        let shortened = |part: MinuteRange| MinuteRange {
            start: part.start.max(start - start % part.step),
            ..part
        };
        self.days().filter(|part| part.end > start).map(shortened).collect()
    }

    /// After a clock was far ahead, recent minutes have been merged into steps that are too long.
    /// This drops them, so that they are counted again.
    fn rewind(&mut self, until: Minute) {
        for (steps, range) in self.history.steps.iter_mut().zip(levels(MINUTES_MAX, until)) {
            steps.retain(|minute, _| *minute < range.end);
        }
        (self.history.until, self.history.read_at) = (until, 0);
        (self.began, self.from, self.is_cut) = (self.began.min(until), until, false);
    }

    /// The record's whole time span in as few ranges as possible, newest first.
    pub fn all_ranges(&self) -> impl Iterator<Item = MinuteRange> + use<> {
        let levels = levels(MINUTES_MAX, self.history.until).into_iter().zip(LEVELS);
        let parts = levels.map(|(range, (step, _))| MinuteRange {
            start: range.start,
            end: range.end,
            step,
        });
        parts.filter(|part| part.start < part.end)
    }

    /// The same in ranges of at most a day.
    fn days(&self) -> impl Iterator<Item = MinuteRange> {
        self.all_ranges().flat_map(|MinuteRange { start, end, step }| {
            let starts = (start..end).step_by(DAY_MINUTES as usize).rev();
            starts.map(move |start| MinuteRange {
                start,
                end: end.min(start.saturating_add(DAY_MINUTES)),
                step,
            })
        })
    }

    /// The newest range that has not been backfilled.
    pub fn next_backfill_range(&self) -> Option<MinuteRange> {
        self.days().find(|part| part.start < self.from).filter(|_| self.is_backfilling())
    }

    /// Sets the counts of each step in a range, from spans. A step only changes if more of its spans
    /// are stored than it was counted from. Otherwise they have expired or been sampled, and the new
    /// counts are too low, or estimates.
    pub fn count(&mut self, part: &MinuteRange, step_counts: impl IntoIterator<Item = StepCounts>) {
        let Some(level) = part.level() else { return };
        for (minute, counts) in part.starts().zip(step_counts).filter(|(_, new)| new.spans > 0) {
            let known = self.history.steps[level].entry(minute).or_default();
            inject_bug!("bug::slo_forgets", known.spans = 0);
            if counts.spans > known.spans {
                *known = whole_counts(counts);
            }
        }
        self.finish(part);
    }

    /// Adds to the counts of each step in a range. This is for a record of deleted requests.
    pub fn add(&mut self, part: &MinuteRange, step_counts: impl IntoIterator<Item = StepCounts>) {
        let Some(level) = part.level() else { return };
        for (minute, counts) in part.starts().zip(step_counts).filter(|(_, new)| new.spans > 0) {
            self.history.steps[level].entry(minute).or_default().add(whole_counts(counts));
        }
    }

    /// The counts of each step in a range, plus what this record has in that step.
    pub fn added_to(
        &self,
        part: &MinuteRange,
        step_counts: impl IntoIterator<Item = StepCounts>,
    ) -> impl Iterator<Item = StepCounts> {
        let step = part.step;
        part.starts().zip(step_counts).map(move |(minute, mut counts)| {
            inject_bug!("bug::slo_forgets", return counts);
            let levels = self.history.steps.iter().zip(LEVELS);
            for (steps, _) in levels.filter(|(_, (length, _))| *length <= step) {
                steps
                    .range(minute..minute.saturating_add(step))
                    .for_each(|(_, own)| counts.add(*own));
            }
            counts
        })
    }

    /// Sets the counts of each step in a range for an SLO that is computed from `rollups`. `stored`
    /// has the counts from spans for the steps that these cannot decide.
    pub fn count_with_rollups(
        &mut self,
        part: &MinuteRange,
        rollups: &SloHistory,
        stored: &BTreeMap<Minute, StoredSpanCounts>,
    ) {
        let Some(level) = part.level() else { return };
        for (minute, rollup) in rollups.steps_in(part) {
            // These requests were counted in their own minutes, while their spans were there.
            if self.expired_minutes(minute, part.step, rollups).next().is_some() {
                continue;
            }
            let steps = &mut self.history.steps[level];
            let counts = match stored.get(&minute).filter(|_| rollup.unknown > 0) {
                Some(stored) if stored.service_spans >= rollup.spans => stored.requests,
                Some(stored) => {
                    let spans = stored.requests.spans;
                    if steps.get(&minute).is_some_and(|known| known.spans >= spans) {
                        continue;
                    }
                    StepCounts { unknown: rollup.unknown, ..stored.requests }
                }
                None if rollup.is_active() => rollup,
                None => continue,
            };
            steps.insert(minute, whole_counts(counts));
        }
        self.finish(part);
    }

    /// The history from `rollups`, with this record's counts in the steps that they cannot decide.
    pub fn complete(&self, rollups: &SloHistory) -> SloHistory {
        let mut history = rollups.clone();
        for (steps, (step, _)) in history.steps.iter_mut().zip(LEVELS) {
            let undecided = steps.iter().filter(|(_, counts)| counts.unknown > 0);
            let completed: Vec<_> = undecided
                .flat_map(|(minute, counts)| self.complete_step(*minute, step, *counts, rollups))
                .collect();
            steps.extend(completed);
        }
        history
    }

    /// The counts of a step of which rollups know only a part, by first minute. If rollups have moved
    /// expired requests to this step and decide none of them, these get their own minutes back, so
    /// that they stay in the short windows.
    pub fn complete_step(
        &self,
        minute: Minute,
        step: u32,
        known: StepCounts,
        rollups: &SloHistory,
    ) -> Vec<(Minute, StepCounts)> {
        let mut first = self.sum_step(minute, step, known, rollups);
        let mut steps = Vec::new();
        if known.total == 0.0 {
            for (later, StepCounts { good, total, .. }) in
                self.expired_minutes(minute, step, rollups)
            {
                (first.good, first.total) = (first.good - good, first.total - total);
                steps.push((later, StepCounts { good, total, ..StepCounts::default() }));
            }
        }
        steps.push((minute, first));
        steps
    }

    /// The counts of a step, including the expired requests that rollups have moved to it.
    fn sum_step(
        &self,
        minute: Minute,
        step: u32,
        known: StepCounts,
        rollups: &SloHistory,
    ) -> StepCounts {
        let part = MinuteRange { start: minute, end: minute.saturating_add(step), step };
        let Some(level) = part.level() else { return known };
        let own = self.history.steps[level].get(&minute);
        let expired = self.expired_minutes(minute, step, rollups).map(|(_, counts)| counts);
        let recorded = own.copied().into_iter().chain(expired);
        let sum = |mut sum: StepCounts, more| {
            sum.add(more);
            sum
        };
        let Some(recorded) = recorded.reduce(sum) else {
            // While recording, a step without requests may get no entry.
            let (minutes, until) = (levels(MINUTES_MAX, self.history.until), self.history.until);
            let is_empty = (self.began.saturating_add(1)..until).contains(&minute)
                && minutes[level].contains(&minute);
            return StepCounts { unknown: if is_empty { 0 } else { known.unknown }, ..known };
        };
        StepCounts {
            good: known.good.max(recorded.good),
            total: known.total.max(recorded.total),
            unknown: if recorded.unknown > 0 { known.unknown } else { 0 },
            spans: known.spans,
        }
    }

    /// Rollups move expired spans to the first minute of their hour. If a step is such a minute, this
    /// returns the record's counts of the later minutes that rollups no longer have.
    fn expired_minutes<'a>(
        &'a self,
        minute: Minute,
        step: u32,
        rollups: &'a SloHistory,
    ) -> impl Iterator<Item = (Minute, StepCounts)> + 'a {
        let length =
            if step == 1 && minute.is_multiple_of(HOUR_MINUTES) { HOUR_MINUTES } else { 1 };
        let later = self.history.steps[0].range(minute + 1..minute + length);
        let later = later.map(|(minute, counts)| (*minute, *counts));
        later.filter(|(minute, _)| !rollups.steps[0].contains_key(minute))
    }

    /// Notes that a range was counted.
    fn finish(&mut self, part: &MinuteRange) {
        let [.., days] = &mut self.history.steps;
        while days.len() > (MINUTES_MAX / DAY_MINUTES) as usize {
            days.pop_first();
        }
        if part.end >= self.from {
            self.from = self.from.min(part.start);
        }
    }
}
