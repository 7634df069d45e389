//! Finds the steps in which a rate was higher than before. Nearly every fault is such a rate: of
//! slow samples, of failures, of calls, or of expensive requests.
//!
//! Each possible onset is scored by the binomial log-likelihood ratio, which a few events are enough
//! for if they were rare before. Events come in bursts, so the score is divided by the dispersion
//! between the earlier steps (quasi-likelihood).

use std::ops::Range;

use clew_rollup::Minute;

use super::episodes::{find_episodes, has_recovered};
use super::{Proportion, largest};
use crate::thresholds::{
    BRIEF_STEPS, BURSTY_DISPERSION, DOUBTFUL_SCORE, PRIOR_STEPS, SHORT_WINDOW_STEPS, STEPS_ENOUGH,
};

/// Without its worst step, a change keeps at least this share of its score.
const TRIMMED_SCORE_SHARE_MIN: f64 = 0.25;

/// The steps of a fault. All earlier ones are its baseline, unless they are excluded.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct FaultPeriod {
    pub(crate) steps: Range<usize>,
    pub(crate) excluded: Vec<Range<usize>>,
}

impl FaultPeriod {
    pub(crate) fn new(baseline_start: usize, steps: Range<usize>) -> FaultPeriod {
        FaultPeriod { steps, excluded: Vec::from_iter(Some(0..baseline_start)) }
    }

    pub(crate) const fn overlaps(&self, other: &FaultPeriod) -> bool {
        self.steps.start < other.steps.end && other.steps.start < self.steps.end
    }

    /// Whether both may have begun at the same moment.
    pub(crate) const fn begins_with(&self, other: &FaultPeriod) -> bool {
        self.steps.start.abs_diff(other.steps.start) <= BRIEF_STEPS
    }

    /// The same baseline, without the step that may be partly normal.
    pub(crate) fn without_first_step(&self) -> FaultPeriod {
        let Range { start, end } = self.steps;
        let mut rest = FaultPeriod { steps: end.min(start + 1)..end, ..self.clone() };
        rest.excluded.push(start..rest.steps.start);
        rest
    }

    pub(crate) fn is_baseline(&self, step: usize) -> bool {
        step < self.steps.start && !self.excluded.iter().any(|steps| steps.contains(&step))
    }

    pub(crate) fn baseline(&self) -> impl DoubleEndedIterator<Item = usize> + Clone {
        (0..self.steps.start).filter(|step| self.is_baseline(*step))
    }

    /// 0 for a step of the baseline, and 1 for one of the fault.
    pub(crate) fn side(&self, step: usize) -> Option<usize> {
        if self.steps.contains(&step) { Some(1) } else { self.is_baseline(step).then_some(0) }
    }

    /// The sums of the baseline and of the fault.
    pub(crate) fn split(&self, counts: &[Proportion]) -> [Proportion; 2] {
        let before = Proportion::sum(self.baseline().map(|step| &counts[step]));
        [before, Proportion::sum(&counts[self.steps.clone()])]
    }
}

/// A significant increase of a rate.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ChangePoint {
    pub(crate) period: FaultPeriod,
    /// The log-likelihood ratio, corrected for bursts.
    pub(crate) score: f64,
}

/// Searches series that have one count for each of `steps`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ChangePointSearch<'a> {
    pub(crate) steps: &'a [Range<Minute>],
    /// Earlier steps are ignored.
    pub(crate) baseline_start: usize,
    pub(crate) earliest_onset: usize,
    /// A fault must last into the window.
    pub(crate) window_start: usize,
    pub(crate) score_min: f64,
}

impl ChangePointSearch<'_> {
    /// The significant faults, which do not overlap. `dispersion_min` is what is known about bursts
    /// from elsewhere.
    pub(crate) fn run(
        &self,
        counts: &[Proportion],
        dispersion_min: impl Fn(&FaultPeriod) -> f64,
    ) -> Vec<ChangePoint> {
        let mut rest = counts.to_vec();
        rest[..self.baseline_start].fill(Proportion::default());
        let episodes = find_episodes(&rest);
        episodes.closed.iter().for_each(|run| rest[run.clone()].fill(Proportion::default()));
        let mut runs = episodes.closed.clone();
        let next =
            |runs: &[Range<usize>]| runs.last().map_or(1, |run| run.end).max(self.earliest_onset);
        // A faint fault has no step that stands out.
        runs.extend(self.find_recovered(&rest, next(&runs)));
        if let Some(onset) = self.find_onset(&rest, next(&runs)) {
            // A fault that begins late in a step has few hits in it.
            let onset = episodes.open.filter(|start| start + 1 == onset).unwrap_or(onset);
            runs.push(onset..counts.len());
        }
        runs.retain(|run| run.end > self.window_start);
        let test = |run: Range<usize>| {
            let plain =
                FaultPeriod::new(self.baseline_start, run.start.max(self.earliest_onset)..run.end);
            let mut period = plain.clone();
            period
                .excluded
                .extend(episodes.closed.iter().filter(|of| of.end <= run.start).cloned());
            let is_over = run.end < counts.len();
            let may_be_outlier = is_over && counts.len() - self.window_start > SHORT_WINDOW_STEPS;
            let mut score = self.score(counts, &plain, may_be_outlier, dispersion_min(&plain));
            if period != plain {
                // If the baseline loses its worst steps, so does the fault.
                score = score.max(self.score(counts, &period, true, dispersion_min(&period)));
            }
            score -= if is_over { DOUBTFUL_SCORE } else { 0.0 };
            (score >= self.score_min).then_some(ChangePoint { period, score })
        };
        runs.into_iter().filter_map(test).collect()
    }

    /// If `is_trimmed`, the strongest minute of the fault does not count.
    fn score(
        &self,
        counts: &[Proportion],
        period: &FaultPeriod,
        is_trimmed: bool,
        dispersion_min: f64,
    ) -> f64 {
        let [before, now] = period.split(counts);
        let minutes = period.steps.clone().filter(|at| self.steps[*at].len() == 1);
        let strongest = largest(minutes.map(|at| counts[at]), |count| count.excess_over(before));
        let whole = now.score_over(before, 0.0);
        let trimmed = now.minus(strongest.unwrap_or_default()).score_over(before, 0.0).min(whole);
        let dispersion = dispersion(counts, period).max(dispersion_min);
        let score = match (is_trimmed, dispersion >= BURSTY_DISPERSION) {
            (true, _) => trimmed,
            // The next burst may be larger than any so far.
            (false, true) => trimmed.max(TRIMMED_SCORE_SHARE_MIN * whole),
            (false, false) => whole,
        };
        // A dispersion from few steps is itself uncertain, as in Student's t-test.
        let freedom = period.baseline().count() as f64 + PRIOR_STEPS;
        let student = freedom / 2.0 * (2.0 * score / dispersion / freedom).ln_1p();
        if dispersion > 1.0 { student } else { score }
    }

    /// The best onset of a fault that lasts until the end of `counts`.
    fn find_onset(&self, counts: &[Proportion], first: usize) -> Option<usize> {
        let (all, mut now) = (Proportion::sum(counts), Proportion::default());
        let (mut best, mut onset) = (self.score_min, None);
        for at in (first..counts.len()).rev() {
            now = now.plus(counts[at]);
            // A fault begins with a hit.
            if counts[at].hits > 0.0 {
                let score = now.score_over(all.minus(now), best);
                if score > best {
                    (best, onset) = (score, Some(at));
                }
            }
        }
        onset
    }

    /// The steps with the greatest surplus of hits, if the rate has recovered after them.
    fn find_recovered(&self, counts: &[Proportion], first: usize) -> Option<Range<usize>> {
        let all = Proportion::sum(counts);
        let (mut surplus, mut most, mut end) = (0.0, 0.0, counts.len());
        for (at, count) in counts.iter().enumerate().skip(first) {
            surplus = (surplus + count.excess_over(all)).max(0.0);
            if surplus > most {
                (most, end) = (surplus, at + 1);
            }
        }
        let onset = self.find_onset(&counts[..end], first)?;
        let sums = [&counts[..onset], &counts[onset..end]].map(Proportion::sum);
        has_recovered(sums, Proportion::sum(&counts[end..])).then_some(onset..end)
    }
}

/// How many times more the steps of the baseline differ than independent events would. If it is
/// short, a long fault is asked as well.
pub(crate) fn dispersion(counts: &[Proportion], period: &FaultPeriod) -> f64 {
    let before = pearson_dispersion(period.baseline().map(|at| &counts[at]));
    if period.baseline().count() >= STEPS_ENOUGH || period.steps.len() < STEPS_ENOUGH {
        return before;
    }
    before.max(pearson_dispersion(counts[period.steps.clone()].iter()))
}

/// Pearson's estimate, less its standard error: two rare events in one step are no burst.
fn pearson_dispersion<'a>(counts: impl Iterator<Item = &'a Proportion> + Clone) -> f64 {
    let all = Proportion::sum(counts.clone());
    let (rate, mut squares, mut steps) = (all.rate(), 0.0, 0.0);
    if rate <= 0.0 || rate >= 1.0 {
        return 1.0;
    }
    for count in counts.filter(|count| count.trials > 0.0) {
        squares += count.excess_over(all).powi(2) / (count.trials * rate * (1.0 - rate));
        steps += 1.0;
    }
    let error = (2.0 / steps + 1.0 / all.hits.max(1.0)).sqrt();
    (squares / f64::max(steps - 1.0, 1.0) - error).max(1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The faults in an hour of 60 trials a minute, with these hits from a minute on.
    fn find(bursts: &[(usize, &[u8])], last_trials: f64) -> Vec<(usize, usize)> {
        let mut counts = [Proportion { hits: 0.0, trials: 60.0 }; 60];
        counts[59].trials = last_trials;
        for (start, hits) in bursts {
            (*start..).zip(*hits).for_each(|(at, hits)| counts[at].hits = f64::from(*hits));
        }
        let steps = &Vec::from_iter((0..60).map(|minute| minute..minute + 1));
        let search = ChangePointSearch {
            steps,
            baseline_start: 0,
            earliest_onset: 0,
            window_start: 0,
            score_min: 12.0,
        };
        let found = search.run(&counts, |_| 1.0).into_iter();
        found.map(|found| (found.period.steps.start, found.period.steps.end)).collect()
    }

    #[test]
    fn ten_rare_events_are_enough() {
        assert_eq!(find(&[(20, &[1]), (59, &[10])], 60.0), [(59, 60)]);
        assert_eq!(find(&[(20, &[1]), (55, &[2, 3, 1, 2, 2])], 60.0), [(55, 60)]);
        assert_eq!(find(&[(20, &[1]), (59, &[2])], 60.0), []);
    }

    #[test]
    fn an_incomplete_minute_ends_no_fault() {
        assert_eq!(find(&[(56, &[20, 20, 20, 0])], 3.0), [(56, 60)]);
    }

    #[test]
    fn a_fault_may_be_over_but_an_outlier_is_none() {
        assert_eq!(find(&[(30, &[20, 20, 20])], 60.0), [(30, 33)]);
        assert_eq!(find(&[(30, &[2; 10])], 60.0), [(30, 40)]);
        assert_eq!(find(&[(30, &[4, 12, 9, 14, 3])], 60.0), [(30, 35)]);
        assert_eq!(find(&[(52, &[50])], 60.0), []);
    }

    #[test]
    fn a_burst_like_earlier_ones_is_no_fault() {
        assert_eq!(find(&[(10, &[12]), (35, &[9]), (59, &[11])], 60.0), []);
        let recurring = [10, 25, 40, 58].map(|at| (at, &[30, 30][..]));
        assert!(!find(&recurring, 60.0).contains(&(58, 60)));
        assert_eq!(find(&[(10, &[12]), (35, &[9]), (57, &[50, 55, 52])], 60.0), [(57, 60)]);
    }

    #[test]
    fn neither_a_slow_start_nor_an_earlier_fault_hides_the_next() {
        assert_eq!(find(&[(0, &[60, 50]), (57, &[18; 3])], 60.0), [(57, 60)]);
        assert_eq!(find(&[(45, &[60; 9]), (57, &[18; 3])], 60.0), [(45, 54), (57, 60)]);
    }
}
