//! The request counts of an SLO over time: recent ones by the minute, earlier ones by the hour and
//! by the day.
//!
//! Updating a history only reads the rollups of the last few minutes, so frequent evaluation is
//! cheap.

use std::collections::BTreeMap;
use std::ops::Range;

use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_rollup::{Minute, Rollup, RollupSeries, SeriesStats, ServiceSet};

use crate::counts::{RequestCounts, StepCounts};
use crate::definition::{MINUTES_MAX, Slo};
use crate::indicator::RollupIndicator;

/// For each level, finest first: the length of its steps, and how far back it reaches at least.
/// Both are in minutes.
pub(crate) const LEVELS: [(u32, u32); 3] =
    [(1, 6 * HOUR_MINUTES), (HOUR_MINUTES, 3 * DAY_MINUTES), (DAY_MINUTES, MINUTES_MAX)];

/// Minutes that are read again every time, because their spans may still be arriving.
pub(crate) const LATE_ARRIVAL_MINUTES: u32 = 15;

/// After this many minutes, all steps of the first level are read again, because spans may have
/// arrived late or been deleted.
pub(crate) const READ_AGAIN_AFTER: u32 = 60;

/// Maximum number of steps in a [`MinuteRange`], whose rollups are in memory at the same time.
const STEPS_MAX: u32 = 240;

/// A range of minutes to count, in steps.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct MinuteRange {
    /// The first minute.
    pub start: Minute,
    /// The minute after the last one.
    pub end: Minute,
    /// The length of a step in minutes.
    pub step: u32,
}

impl MinuteRange {
    /// The first minute of each step.
    pub fn starts(&self) -> impl DoubleEndedIterator<Item = Minute> + use<> {
        (self.start..self.end).step_by(self.step as usize)
    }

    pub(crate) fn level(&self) -> Option<usize> {
        LEVELS.iter().position(|(step, _)| *step == self.step)
    }
}

type SeriesMinutes<'a> = (&'a RollupSeries, Vec<(Minute, &'a SeriesStats)>);

/// A rollup grouped by service and series, so that an SLO is only matched against the series of its
/// services, and against each of them once. `None` has the series that may belong to any service.
#[derive(Debug)]
pub struct RollupBySeries<'a>(BTreeMap<Option<&'a str>, Vec<SeriesMinutes<'a>>>);

impl<'a> RollupBySeries<'a> {
    pub fn from_rollup(rollup: &'a Rollup) -> RollupBySeries<'a> {
        let mut all: Vec<SeriesMinutes<'a>> =
            rollup.series().iter().map(|series| (series, Vec::new())).collect();
        for (minute, cells) in rollup.indexed() {
            cells.for_each(|(series, stats)| all[series].1.push((minute, stats)));
        }
        let mut by_service: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (series, minutes) in all {
            let service = match series {
                RollupSeries::Operation { service, .. } => Some(&*service.name),
                _ => None,
            };
            by_service.entry(service).or_default().push((series, minutes));
        }
        RollupBySeries(by_service)
    }

    fn series_of(&self, services: &ServiceSet) -> Vec<&SeriesMinutes<'a>> {
        let own = self.0.iter().filter(|(name, _)| name.is_none_or(|name| services.contains(name)));
        own.flat_map(|(_, series)| series).collect()
    }
}

/// The request counts of an SLO, in steps that get longer with age.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SloHistory {
    /// For each of [`LEVELS`], the counts of each step by its first minute.
    pub(crate) steps: [BTreeMap<Minute, StepCounts>; LEVELS.len()],
    /// The minute at which it ends; 0 if nothing was read yet.
    pub(crate) until: Minute,
    /// When all steps of the first level were read.
    pub(crate) read_at: Minute,
}

impl SloHistory {
    /// Extends the history to the start of the minute `until`. The caller must then
    /// [count](SloHistory::count) every range that this returns.
    pub fn advance(&mut self, slo: &Slo, until: Minute) -> Vec<MinuteRange> {
        // Another caller may have looked at the clock a little earlier.
        let until =
            if self.until.saturating_sub(until) <= 1 { until.max(self.until) } else { until };
        let levels = levels(slo.minutes(), until);
        let is_known = levels[0].contains(&self.until) || self.until == until;
        let mut parts = Vec::new();
        if is_known {
            self.merge_old(&levels);
            let is_due = until - self.read_at >= READ_AGAIN_AFTER;
            let recent = self.until.saturating_sub(LATE_ARRIVAL_MINUTES).max(levels[0].start);
            let from = if is_due { levels[0].start } else { recent };
            divide(from..until, 1, &mut parts);
        } else {
            *self = SloHistory::default();
            for (range, (step, _)) in levels.iter().zip(LEVELS) {
                divide(range.clone(), step, &mut parts);
            }
        }
        if !is_known || until - self.read_at >= READ_AGAIN_AFTER {
            self.read_at = until;
        }
        self.until = until;
        for part in parts.iter().filter(|part| part.step == 1) {
            self.steps[0].retain(|minute, _| !(part.start..part.end).contains(minute));
        }
        parts
    }

    /// Adds the rollup of a range that [`SloHistory::advance`] returned. The spans of a step are
    /// all those of the indicator's services.
    pub fn count(
        &mut self,
        indicator: &RollupIndicator,
        part: &MinuteRange,
        rollup: &RollupBySeries<'_>,
    ) {
        let Some(level) = part.level() else { return };
        for (series, minutes) in rollup.series_of(&indicator.services()) {
            let may_count = indicator.may_count(series);
            for (minute, stats) in minutes {
                let counts = match may_count {
                    true => indicator.count(series, stats),
                    false => StepCounts { spans: stats.count, ..StepCounts::default() },
                };
                self.steps[level].entry(*minute).or_default().add(counts);
            }
        }
    }

    /// The counts of each step of a range.
    pub(crate) fn steps_in(&self, part: &MinuteRange) -> Vec<(Minute, StepCounts)> {
        let levels = &self.steps[..part.level().map_or(0, |level| level + 1)];
        let sum = |start: Minute| {
            let mut sum = StepCounts::default();
            let range = start..start.saturating_add(part.step);
            let within = levels.iter().flat_map(|steps| steps.range(range.clone()));
            within.for_each(|(_, counts)| sum.add(*counts));
            (start, sum)
        };
        part.starts().map(sum).collect()
    }

    /// The part of a range from the first to the last step that rollups cannot decide.
    pub fn unknown_range(&self, part: &MinuteRange) -> Option<MinuteRange> {
        let mut steps = self.steps_in(part);
        steps.retain(|(_, counts)| counts.unknown > 0);
        let (start, last) = (steps.first()?.0, steps.last()?.0);
        Some(MinuteRange { start, end: last.saturating_add(part.step), step: part.step })
    }

    /// Whether it is known of all spans how they count.
    pub fn is_complete(&self) -> bool {
        self.steps().all(|(.., counts)| counts.unknown == 0)
    }

    /// Merges steps that are too old for their level into the next one.
    pub(crate) fn merge_old(&mut self, levels: &[Range<Minute>; LEVELS.len()]) {
        for (level, range) in levels.iter().enumerate() {
            let kept = self.steps[level].split_off(&range.start);
            let old = std::mem::replace(&mut self.steps[level], kept);
            let Some((length, _)) = LEVELS.get(level + 1) else { break };
            for (minute, counts) in old {
                self.steps[level + 1].entry(minute - minute % length).or_default().add(counts);
            }
        }
    }

    /// The requests of the last `minutes`. A window that begins within a step includes all of that
    /// step.
    pub fn last(&self, minutes: u32) -> RequestCounts {
        self.sum(minutes).rounded()
    }

    /// The same before rounding, and with the spans that are unknown.
    pub fn sum(&self, minutes: u32) -> StepCounts {
        let from = self.until.saturating_sub(minutes);
        let mut sum = StepCounts::default();
        for (steps, (length, _)) in self.steps.iter().zip(LEVELS) {
            let within = steps.range((from + 1).saturating_sub(length)..);
            within.for_each(|(_, counts)| sum.add(*counts));
        }
        sum
    }

    /// The first minute, the length and the requests of every step that has or may have any.
    pub fn steps(&self) -> impl Iterator<Item = (Minute, u32, StepCounts)> {
        self.steps.iter().zip(LEVELS).flat_map(|(steps, (length, _))| {
            let active = steps.iter().filter(|(_, counts)| counts.is_active());
            active.map(move |(minute, counts)| (*minute, length, *counts))
        })
    }

    /// A copy with sampling weights. `weights` gives those of the good and of the bad requests in
    /// some minutes.
    #[must_use]
    pub fn weighted(&self, weights: impl Fn(Range<Minute>) -> [f64; 2]) -> SloHistory {
        let mut weighted = self.clone();
        for (steps, (length, _)) in weighted.steps.iter_mut().zip(LEVELS) {
            for (minute, counts) in steps {
                let [good, bad] = weights(*minute..*minute + length);
                counts.total = counts.good * good + (counts.total - counts.good) * bad;
                counts.good *= good;
            }
        }
        weighted
    }

    /// The minute at which it ends.
    pub const fn until(&self) -> Minute {
        self.until
    }

    /// The first minute, hour or day with requests.
    pub fn since(&self) -> Option<Minute> {
        self.steps().filter(|(.., counts)| counts.total > 0.0).map(|(minute, ..)| minute).min()
    }
}

/// The minutes of each level for a history that ends at `until`. Each begins where a step of the
/// next level does.
pub(crate) fn levels(window: u32, until: Minute) -> [Range<Minute>; LEVELS.len()] {
    let begin = |back: u32, length: u32| {
        let minute = until.saturating_sub(back);
        minute - minute % length
    };
    let minutes = begin(LEVELS[0].1, HOUR_MINUTES);
    let hours = begin(LEVELS[1].1, DAY_MINUTES);
    let days = begin(window.max(30 * DAY_MINUTES), DAY_MINUTES);
    [minutes..until, hours..minutes, days..hours]
}

/// Appends `range` to `parts`, in ranges of at most [`STEPS_MAX`] steps.
fn divide(range: Range<Minute>, step: u32, parts: &mut Vec<MinuteRange>) {
    let length = step * STEPS_MAX;
    let starts = range.clone().step_by(length as usize);
    parts.extend(starts.map(|start| {
        let end = start.saturating_add(length).min(range.end);
        MinuteRange { start, end, step }
    }));
}

#[cfg(test)]
pub(crate) mod tests {
    use clew_rollup::{RollupSeries, SeriesDetail, ServiceIdentity};
    use serde_json::json;

    use super::*;

    /// The number of requests in each minute, and how many of them fail.
    pub(crate) type Traffic = BTreeMap<Minute, (u64, u64)>;

    pub(crate) fn slo(target: f64) -> Slo {
        let document = json!({"slos": [{"name": "a", "service": "shop", "target": target}]});
        crate::read(&[document]).unwrap().remove(0)
    }

    /// The rollup that a query for `part` would return.
    fn rollup(traffic: &Traffic, part: &MinuteRange) -> Rollup {
        let mut rollup = Rollup::default();
        for (minute, (total, bad)) in traffic.range(part.start..part.end) {
            for (status, count) in [(0, total - bad), (2, *bad)] {
                let service = ServiceIdentity::named("shop");
                let series = RollupSeries::Operation {
                    service,
                    name: "x".into(),
                    kind: 2,
                    status,
                    detail: SeriesDetail::default(),
                };
                let stats = rollup.stats_mut(minute - minute % part.step, &series);
                (0..count).for_each(|_| stats.count(1_000, status == 2, 0));
            }
        }
        rollup
    }

    pub(crate) fn update_history(
        history: &mut SloHistory,
        traffic: &Traffic,
        until: Minute,
    ) -> Vec<MinuteRange> {
        let slo = slo(99.0);
        let parts = history.advance(&slo, until);
        for part in &parts {
            let rollup = rollup(traffic, part);
            history.count(&slo.indicator(), part, &RollupBySeries::from_rollup(&rollup));
        }
        parts
    }

    #[test]
    fn an_advanced_history_equals_a_new_one() {
        let first = 20_000 * 60 + 17;
        let requests = |at: u32| (u64::from(at % 7), u64::from(at % 7 / 5));
        let traffic: Traffic = (0..3_000).map(|at| (first - 2_500 + at, requests(at))).collect();
        let mut history = SloHistory::default();
        for after in [0, 1, 1, 14, 59, 61, 200, 359, 499] {
            update_history(&mut history, &traffic, first + after);
            let mut new = SloHistory::default();
            update_history(&mut new, &traffic, first + after);
            assert_eq!(history.steps, new.steps, "after {after} minutes");
        }
        let exact_total = |minutes: u32| {
            let within = traffic.range(history.until - minutes..history.until);
            within.map(|(_, (total, _))| total).sum::<u64>()
        };
        assert_eq!(history.last(5).total, exact_total(5));
        assert_eq!(history.last(360).total, exact_total(360));
        assert!(history.last(1_440).total >= exact_total(1_440));
        assert!(history.last(1_440).total <= exact_total(1_500));
    }

    #[test]
    fn only_recent_minutes_are_read_again() {
        let (mut history, mut traffic) = (SloHistory::default(), Traffic::new());
        let now = 29_000_000;
        let read =
            |parts: Vec<MinuteRange>| parts.iter().map(|part| part.end - part.start).sum::<u32>();
        assert!(read(update_history(&mut history, &traffic, now)) >= 30 * DAY_MINUTES);
        assert_eq!(read(update_history(&mut history, &traffic, now + 1)), LATE_ARRIVAL_MINUTES + 1);
        assert_eq!(history.since(), None);
        // Spans arrive late: soon in one case, much later in the other.
        traffic.extend([(now - 10, (3, 1)), (now - 100, (5, 0))]);
        update_history(&mut history, &traffic, now + 2);
        assert_eq!(history.last(360), RequestCounts { good: 2, total: 3 });
        update_history(&mut history, &traffic, now + 60);
        assert_eq!(history.last(360), RequestCounts { good: 7, total: 8 });
        assert_eq!(history.since(), Some(now - 100));
        // A clock that was wrong for a while.
        assert!(read(update_history(&mut history, &traffic, now - 5_000)) >= 30 * DAY_MINUTES);
    }
}
