//! The request counts of an SLO over time: recent ones by the minute, earlier ones by the hour and
//! by the day.
//!
//! Updating a history only reads the rollups of the last few minutes, so frequent evaluation is
//! cheap.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use clew_rollup::{Minute, Rollup, RollupSeries, SeriesStats};

use crate::counts::RequestCounts;
use crate::definition::{MINUTES_MAX, Slo};

const HOUR: u32 = 60;
pub(crate) const DAY: u32 = 24 * HOUR;

/// For each level, finest first: the length of its steps, and how far back it reaches at least.
/// Both are in minutes.
pub(crate) const LEVELS: [(u32, u32); 3] = [(1, 6 * HOUR), (HOUR, 3 * DAY), (DAY, MINUTES_MAX)];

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

/// A rollup grouped by series, so that each series is matched against an SLO only once.
#[derive(Debug)]
pub struct RollupBySeries<'a>(HashMap<&'a RollupSeries, Vec<(Minute, &'a SeriesStats)>>);

impl<'a> RollupBySeries<'a> {
    pub fn from_rollup(rollup: &'a Rollup) -> RollupBySeries<'a> {
        let mut all: HashMap<&RollupSeries, Vec<(Minute, &SeriesStats)>> = HashMap::new();
        for (minute, series) in rollup.minutes() {
            for (series, stats) in series {
                all.entry(series).or_default().push((minute, stats));
            }
        }
        RollupBySeries(all)
    }
}

/// The request counts of an SLO, in steps that get longer with age.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SloHistory {
    /// For each of [`LEVELS`], the counts of each step by its first minute.
    pub(crate) steps: [BTreeMap<Minute, RequestCounts>; LEVELS.len()],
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

    /// Adds the rollup of a range that [`SloHistory::advance`] returned.
    pub fn count(&mut self, slo: &Slo, part: &MinuteRange, rollup: &RollupBySeries<'_>) {
        let Some(level) = LEVELS.iter().position(|(step, _)| *step == part.step) else { return };
        for (series, minutes) in rollup.0.iter().filter(|(series, _)| slo.may_count(series)) {
            for (minute, stats) in minutes {
                let here = slo.count(series, stats);
                if here.total > 0 {
                    self.steps[level].entry(*minute).or_default().add(here);
                }
            }
        }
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
        let from = self.until.saturating_sub(minutes);
        let mut sum = RequestCounts::default();
        for (steps, (length, _)) in self.steps.iter().zip(LEVELS) {
            let within = steps.range((from + 1).saturating_sub(length)..);
            within.for_each(|(_, counts)| sum.add(*counts));
        }
        sum
    }

    /// The first minute, the length and the requests of every step that has any.
    pub fn steps(&self) -> impl Iterator<Item = (Minute, u32, RequestCounts)> {
        self.steps.iter().zip(LEVELS).flat_map(|(steps, (length, _))| {
            steps.iter().map(move |(minute, counts)| (*minute, length, *counts))
        })
    }

    /// The minute at which it ends.
    pub const fn until(&self) -> Minute {
        self.until
    }

    /// The first minute, hour or day with requests.
    pub fn since(&self) -> Option<Minute> {
        self.steps.iter().filter_map(|steps| steps.keys().next()).min().copied()
    }
}

/// The minutes of each level for a history that ends at `until`. Each begins where a step of the
/// next level does.
pub(crate) fn levels(window: u32, until: Minute) -> [Range<Minute>; LEVELS.len()] {
    let begin = |back: u32, length: u32| {
        let minute = until.saturating_sub(back);
        minute - minute % length
    };
    let minutes = begin(LEVELS[0].1, HOUR);
    let hours = begin(LEVELS[1].1, DAY);
    let days = begin(window.max(30 * DAY), DAY);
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
mod tests {
    use clew_rollup::{RollupSeries, ServiceIdentity};
    use serde_json::json;

    use super::*;

    /// The number of requests in each minute, and how many of them fail.
    type Traffic = BTreeMap<Minute, (u64, u64)>;

    fn slo() -> Slo {
        let document = json!({"slos": [{"name": "a", "service": "shop", "target": 99}]});
        crate::read(&[document]).unwrap().remove(0)
    }

    /// The rollup that a query for `part` would return.
    fn rollup(traffic: &Traffic, part: &MinuteRange) -> Rollup {
        let mut rollup = Rollup::default();
        for (minute, (total, bad)) in traffic.range(part.start..part.end) {
            for (status, count) in [(0, total - bad), (2, *bad)] {
                let service = ServiceIdentity { name: "shop".into(), namespace: "".into() };
                let series = RollupSeries::Operation { service, name: "x".into(), kind: 2, status };
                let stats = rollup.stats_mut(minute - minute % part.step, &series);
                (0..count).for_each(|_| stats.count(1_000, status == 2, 0));
            }
        }
        rollup
    }

    fn update_history(
        history: &mut SloHistory,
        traffic: &Traffic,
        until: Minute,
    ) -> Vec<MinuteRange> {
        let slo = slo();
        let parts = history.advance(&slo, until);
        for part in &parts {
            history.count(&slo, part, &RollupBySeries::from_rollup(&rollup(traffic, part)));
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
        assert!(read(update_history(&mut history, &traffic, now)) >= 30 * DAY);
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
        assert!(read(update_history(&mut history, &traffic, now - 5_000)) >= 30 * DAY);
    }
}
