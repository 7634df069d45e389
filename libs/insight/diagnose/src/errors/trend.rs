//! Whether a group of failures is new, or has become more or less frequent.

use std::ops::Range;

pub use clew_api::errors::ErrorTrend;
use clew_rollup::{MINUTE_NANOS, Minute};

use super::group::ErrorGroup;
use crate::stats::poisson_deviance;

/// The evidence that a change of the rate needs: twice the logarithm of the likelihood ratio of two
/// Poisson rates against one. The best of many minutes is tested, so it is high.
const EVIDENCE_MIN: f64 = 18.0;

/// The factor by which the rate has to change.
const RATIO_MIN: f64 = 2.0;

/// Without a baseline, a group is new if a steady one would begin so late at most this often.
const LATE_START_CHANCE_MAX: f64 = 0.002;

/// Both limits hold for up to this many groups. With more, they are stricter in proportion.
const FEW_GROUPS: f64 = 10.0;

/// The first and the last minute with data are incomplete, so shorter periods prove nothing.
const QUIET_MINUTES_MIN: usize = 5;

/// In a long range, data is only located within a step. Periods need at least this part of it.
const QUIET_SHARE_DIVISOR: usize = 30;

/// A group at a crowded site needs this many spans to be new.
const CROWDED_OBSERVED_MIN: u64 = 10;

/// The minutes in which the tenant has spans. Only there does the absence of failures mean
/// anything.
#[derive(Debug, Clone, Default)]
pub struct ErrorTimeline {
    /// Those of the window, in ascending order.
    pub window: Vec<Minute>,
    /// The number of those in the baseline.
    pub baseline_minutes: usize,
    /// Whether the caller chose the baseline, which then counts however short it is.
    pub is_baseline_chosen: bool,
    /// The number of those before the baseline, as far as they were read.
    pub history_minutes: usize,
    /// The minutes in a step of the groups' counts.
    pub step: u32,
    /// The number of groups that are judged.
    pub groups: usize,
}

impl ErrorTimeline {
    /// Whether the baseline has enough data for a group to be new if it is absent there.
    fn has_baseline(&self) -> bool {
        let needed = if self.is_baseline_chosen { 1 } else { self.window.len().div_ceil(2).max(1) };
        self.baseline_minutes + self.history_minutes >= needed
    }

    /// How many times as often as a few groups all of them have a change by chance.
    fn multiplicity(&self) -> f64 {
        (self.groups as f64 / FEW_GROUPS).max(1.0)
    }

    fn total_minutes(&self) -> usize {
        self.baseline_minutes + self.window.len()
    }

    fn quiet_minutes_min(&self) -> usize {
        QUIET_MINUTES_MIN.max(self.total_minutes() / QUIET_SHARE_DIVISOR)
    }

    /// The minutes with data in the baseline, and in the window before `minute`.
    fn minutes_before(&self, minute: Minute) -> usize {
        self.baseline_minutes + self.window.partition_point(|other| *other < minute)
    }

    /// Whether the group began in the window, judging by the failures that were read.
    pub fn is_new(&self, group: &ErrorGroup) -> bool {
        let stats = &group.stats;
        let Some((first, _)) = stats.minutes.first() else { return false };
        if group.key.is_none()
            || stats.is_in_history
            || stats.baseline_count > 0.0
            || (group.is_crowded && stats.observed < CROWDED_OBSERVED_MIN)
        {
            return false;
        }
        let quiet = self.minutes_before(*first);
        let later_share = 1.0 - quiet as f64 / self.total_minutes().max(1) as f64;
        // Failures come in bursts, so those of one minute count at most three times.
        let lasted =
            stats.seen.map_or(0, |(first, last)| last / MINUTE_NANOS - first / MINUTE_NANOS);
        let minutes = (stats.minutes.len() as u64 * u64::from(self.step)).min(lasted + 1);
        let independent = stats.observed.min(3 * minutes) as f64;
        // Without a baseline, the start of the window serves as one if it is the longer part. But
        // among many groups, some rare ones always begin late.
        let began_late = quiet >= self.quiet_minutes_min() && later_share <= 0.5;
        let was_absent = self.has_baseline() || (began_late && self.multiplicity() <= 1.0);
        (was_absent && !group.is_sporadic)
            || (quiet >= self.quiet_minutes_min()
                && later_share.powf(independent) * self.multiplicity() <= LATE_START_CHANCE_MAX)
    }

    /// The part of the window in which a new group must not occur, besides the baseline. A sample
    /// sees a group later than it began, so this is the first half of the time before.
    pub fn quiet_range(&self, group: &ErrorGroup) -> Option<Range<Minute>> {
        let (first, _) = group.stats.minutes.first().filter(|_| !self.has_baseline())?;
        let quiet = self.window.partition_point(|minute| minute < first);
        Some(*self.window.first()?..*self.window[..quiet].get(quiet / 2)?)
    }

    /// The direction of the clearest change of the group's rate, at the start of the window or in
    /// it. This is never [`ErrorTrend::New`].
    pub fn rate_trend(&self, group: &ErrorGroup) -> ErrorTrend {
        // Which failures exceed a limit differs from one period to the next.
        if group.key.is_none() {
            return ErrorTrend::Steady;
        }
        let stats = &group.stats;
        let total = stats.count() + stats.baseline_count;
        let evidence_min = EVIDENCE_MIN + 2.0 * self.multiplicity().ln();
        // What has never occurred before is not steady, even if it may be chance.
        let is_unseen = stats.baseline_count == 0.0
            && !stats.is_in_history
            && stats.minutes.first().is_some_and(|(first, _)| {
                self.has_baseline() || self.minutes_before(*first) >= self.quiet_minutes_min()
            });
        let unchanged = if is_unseen { ErrorTrend::Rare } else { ErrorTrend::Steady };
        // Most groups are too rare to prove a change, even if all their failures were in one minute.
        if 2.0 * stats.observed as f64 * (self.total_minutes() as f64).ln() < evidence_min {
            return unchanged;
        }
        // Weights add to the counts, but not to the evidence.
        let scale = stats.observed as f64 / total;
        let mut splits = vec![(self.baseline_minutes, stats.baseline_count)];
        let mut earlier = stats.baseline_count;
        for (minute, count) in stats.minutes.iter() {
            splits.push((self.minutes_before(*minute), earlier));
            earlier += count;
            splits.push((self.minutes_before(minute.saturating_add(self.step)), earlier));
        }
        let quiet_min = match self.is_baseline_chosen {
            true => self.quiet_minutes_min().min(self.baseline_minutes.max(1)),
            false => self.quiet_minutes_min(),
        };
        let mut best = (evidence_min, unchanged);
        for (minutes_before, before) in splits {
            let (minutes_after, after) = (self.total_minutes() - minutes_before, total - before);
            if minutes_before == 0 || minutes_after == 0 {
                continue;
            }
            let rates = (before / minutes_before as f64, after / minutes_after as f64);
            let trend = if rates.1 >= RATIO_MIN * rates.0 && minutes_before >= quiet_min {
                ErrorTrend::Rising
            } else if rates.0 >= RATIO_MIN * rates.1 && minutes_after >= self.quiet_minutes_min() {
                ErrorTrend::Falling
            } else {
                continue;
            };
            let mean = total / self.total_minutes() as f64;
            let side = |count: f64, minutes: usize| poisson_deviance(count, mean * minutes as f64);
            let evidence = scale * (side(before, minutes_before) + side(after, minutes_after));
            if evidence > best.0 {
                best = (evidence, trend);
            }
        }
        best.1
    }
}
