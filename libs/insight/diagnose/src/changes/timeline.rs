//! The steps of a baseline and a window, and counts in them.

use std::collections::BTreeMap;
use std::ops::Range;

use clew_rollup::{Minute, Rollup, RollupSeries};

/// The lengths of steps in minutes. The shortest one is used that does not make too many.
const STEP_MINUTES: [u32; 9] = [1, 2, 5, 10, 15, 30, 60, 120, 240];

const WINDOW_STEPS_MAX: usize = 200;
const BASELINE_STEPS_MAX: usize = 720;

/// The default baseline is as long as the window, but at least this many minutes.
const BASELINE_MINUTES_MIN: u32 = 60;

/// Counts by the number of their step. Steps without any have no entry.
pub type StepCounts = BTreeMap<usize, u64>;

/// Numbers the steps of a baseline, and then those of a window, whenever the baseline was.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeTimeline {
    /// Starts at a multiple of the step, like the window.
    pub baseline: Range<Minute>,
    pub window: Range<Minute>,
    /// The length of a step in minutes.
    pub step: u32,
}

impl ChangeTimeline {
    /// The baseline must not overlap the window. By default, it is the time just before.
    pub fn new(window: Range<Minute>, baseline: Option<Range<Minute>>) -> ChangeTimeline {
        let length = window.end.saturating_sub(window.start).max(BASELINE_MINUTES_MIN);
        let baseline = baseline.unwrap_or(window.start.saturating_sub(length)..window.start);
        let fits = |step: &u32| {
            window.len() <= WINDOW_STEPS_MAX * *step as usize
                && baseline.len() <= BASELINE_STEPS_MAX * *step as usize
        };
        let [.., longest] = STEP_MINUTES;
        let step = STEP_MINUTES.into_iter().find(fits).unwrap_or(longest);
        ChangeTimeline::with_step(window, baseline, step)
    }

    pub fn with_step(window: Range<Minute>, baseline: Range<Minute>, step: u32) -> ChangeTimeline {
        let align = |minute: Minute| minute - minute % step;
        let baseline = if baseline.start < window.start {
            let end = baseline.end.min(align(window.start));
            align(baseline.start.min(end.saturating_sub(1)))..end
        } else {
            let start = align(baseline.start.saturating_add(step - 1));
            start..baseline.end.max(start.saturating_add(1))
        };
        ChangeTimeline { baseline, window: align(window.start)..window.end, step }
    }

    /// The minutes to read, in as few ranges as possible.
    pub fn ranges(&self) -> Vec<Range<Minute>> {
        if self.baseline.end == self.window.start {
            return Vec::from_iter(std::iter::once(self.baseline.start..self.window.end));
        }
        vec![self.baseline.clone(), self.window.clone()]
    }

    /// The numbers of the steps of the window.
    pub fn window_steps(&self) -> Range<usize> {
        let count = |minutes: &Range<Minute>| minutes.len().div_ceil(self.step as usize);
        count(&self.baseline)..count(&self.baseline) + count(&self.window)
    }

    /// The number of the step that contains a minute.
    pub fn step_at(&self, minute: Minute) -> Option<usize> {
        let parts = [(&self.window, self.window_steps().start), (&self.baseline, 0)];
        let (minutes, first) = parts.into_iter().find(|(minutes, _)| minutes.contains(&minute))?;
        Some(first + ((minute - minutes.start) / self.step) as usize)
    }

    /// The minutes of a step.
    pub(super) fn minutes_of(&self, step: usize) -> Range<Minute> {
        let (minutes, steps) = match step.checked_sub(self.window_steps().start) {
            Some(steps) => (&self.window, steps),
            None => (&self.baseline, step),
        };
        let offset = u32::try_from(steps).unwrap_or(u32::MAX).saturating_mul(self.step);
        let start = minutes.start.saturating_add(offset).min(minutes.end);
        start..start.saturating_add(self.step).min(minutes.end)
    }

    /// Adds up the counts of the series that have the same key. Those without one are left out.
    pub(super) fn count_by<K: Ord>(
        &self,
        rollup: &Rollup,
        key: impl Fn(&RollupSeries) -> Option<K>,
    ) -> BTreeMap<K, StepCounts> {
        let mut positions = BTreeMap::new();
        let position_of = |series| {
            let next = positions.len();
            Some(*positions.entry(key(series)?).or_insert(next))
        };
        let of_series: Vec<Option<usize>> = rollup.series().iter().map(position_of).collect();
        // Lists are much quicker to append to than maps. The cells of a step come one after the other.
        let mut counts = vec![Vec::<(usize, u64)>::new(); positions.len()];
        for (minute, cells) in rollup.indexed() {
            let Some(step) = self.step_at(minute) else { continue };
            for (series, stats) in cells.filter(|(_, stats)| stats.count > 0) {
                let Some(position) = of_series[series] else { continue };
                match counts[position].last_mut() {
                    Some((last, count)) if *last == step => *count += stats.count,
                    _ => counts[position].push((step, stats.count)),
                }
            }
        }
        let mut take = |at: usize| StepCounts::from_iter(std::mem::take(&mut counts[at]));
        positions.into_iter().map(|(key, at)| (key, take(at))).collect()
    }
}

/// The mean weight of the spans of each key. Rates are multiplied by it, but tests are not: only spans
/// that arrived are evidence.
pub(super) fn mean_weights<K: Ord>(
    rollup: &Rollup,
    key: impl Fn(&RollupSeries) -> Option<K>,
) -> impl Fn(&K) -> f64 {
    let mut sums = BTreeMap::<K, (f64, f64)>::new();
    if rollup.series().iter().any(|series| series.multiplier() != 1.0) {
        let mut counts = vec![0.0; rollup.series().len()];
        for (series, stats) in rollup.indexed().flat_map(|(_, cells)| cells) {
            counts[series] += stats.count as f64;
        }
        for (series, count) in rollup.series().iter().zip(counts).filter(|(_, count)| *count > 0.0)
        {
            let Some(key) = key(series) else { continue };
            let (weighted, spans) = sums.entry(key).or_default();
            *weighted += count * series.multiplier();
            *spans += count;
        }
    }
    move |key| sums.get(key).map_or(1.0, |(weighted, spans)| weighted / spans)
}

pub(super) fn sum_counts<'a>(all: impl IntoIterator<Item = &'a StepCounts>) -> StepCounts {
    let mut sum = StepCounts::new();
    for (step, count) in all.into_iter().flatten() {
        *sum.entry(*step).or_default() += count;
    }
    sum
}

/// The count of a series in a step in which it had the chance to occur.
#[derive(Debug, Clone, Copy)]
pub(super) struct ObservedTraffic {
    pub(super) step: usize,
    pub(super) count: u64,
    /// The traffic that surrounds the series. At least `count`, and at least 1.
    pub(super) traffic: u64,
}

/// The counts of a series in all steps with `traffic`.
pub(super) fn observe(counts: &StepCounts, traffic: &StepCounts) -> Vec<ObservedTraffic> {
    let observation = |(&step, &traffic): (&usize, &u64)| {
        let count = counts.get(&step).copied().unwrap_or(0);
        ObservedTraffic { step, count, traffic: traffic.max(count) }
    };
    traffic.iter().map(observation).collect()
}

/// The sums of some observations.
#[derive(Debug, Clone, Copy)]
pub(super) struct ObservedTotals {
    pub(super) steps: u64,
    /// The steps in which the series occurred.
    pub(super) active_steps: u64,
    pub(super) count: u64,
    pub(super) traffic: u64,
}

impl ObservedTotals {
    pub(super) fn new(observations: &[ObservedTraffic]) -> ObservedTotals {
        ObservedTotals {
            steps: observations.len() as u64,
            active_steps: observations.iter().filter(|seen| seen.count > 0).count() as u64,
            count: observations.iter().map(|seen| seen.count).sum(),
            traffic: observations.iter().map(|seen| seen.traffic).sum(),
        }
    }

    pub(super) fn share(&self) -> f64 {
        self.count as f64 / self.traffic.max(1) as f64
    }
}

/// The probability that `draws` of `inside + outside` places, chosen at random, are all inside.
pub(super) fn chance_all_inside(draws: u64, inside: u64, outside: u64) -> f64 {
    let factor = |drawn: u64| (inside - drawn) as f64 / (inside + outside - drawn) as f64;
    (0..draws.min(inside)).map(factor).product()
}
