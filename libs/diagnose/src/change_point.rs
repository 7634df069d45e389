//! Finds the minutes in which a rate was higher than before. Every fault is such a rate: of slow
//! samples, of failures, of calls, or of expensive requests.
//!
//! Each possible onset is scored by the binomial log-likelihood ratio, which a few events are enough
//! for if they were rare before. Events come in bursts, so the score is divided by the dispersion
//! between the earlier minutes (quasi-likelihood).

use std::ops::Range;

use crate::growth::to_f64;

/// Number of baseline minutes needed to estimate the variation between minutes.
pub(crate) const MINUTES_ENOUGH: usize = 12;

/// The score by which the rate must have dropped again for a fault to count as over.
const RECOVERY_SCORE_MIN: f64 = 6.0;

/// A fault that is over was chosen from more candidates than one that lasts, and needs this much
/// more score.
const RECOVERY_PENALTY: f64 = 2.0;

/// In a window of more minutes than this, a single minute that is over is an outlier.
const SHORT_WINDOW_MINUTES: usize = 5;

/// From this dispersion on, the samples of a trace are not independent.
pub(crate) const CORRELATED_DISPERSION: f64 = 1.2;

/// From this dispersion on, a series has bursts, and the next may be larger than any so far. Its
/// strongest minute then counts only with this weight.
const BURSTS: (f64, f64) = (2.0, 0.3);

/// The weight, in minutes, of the assumption that there are no bursts.
const PRIOR_MINUTES: f64 = 6.0;

/// How often something happened, and how often it could have.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Proportion {
    pub(crate) hits: f64,
    pub(crate) trials: f64,
}

impl Proportion {
    pub(crate) fn rate(self) -> f64 {
        if self.trials > 0.0 { self.hits / self.trials } else { 0.0 }
    }

    pub(crate) fn plus(self, other: Proportion) -> Proportion {
        Proportion { hits: self.hits + other.hits, trials: self.trials + other.trials }
    }

    fn minus(self, other: Proportion) -> Proportion {
        Proportion { hits: self.hits - other.hits, trials: self.trials - other.trials }
    }

    /// The number of trials that are hits, and would not have been at the rate of `before`.
    pub(crate) fn excess_over(self, before: Proportion) -> f64 {
        self.hits - before.rate() * self.trials
    }

    /// The log-likelihood ratio for a higher rate than `before`. Any result up to `floor` may be
    /// reported as 0, which saves the logarithms for nearly all series.
    fn score_over(self, before: Proportion, floor: f64) -> f64 {
        let rate = self.plus(before).rate();
        let surplus = self.hits - rate * self.trials;
        if surplus <= 0.0 || before.trials <= 0.0 || rate >= 1.0 {
            return 0.0;
        }
        // Pearson's statistic is an upper bound.
        let variance = rate * (1.0 - rate) * self.trials * before.trials;
        if surplus * surplus * (self.trials + before.trials) <= floor * variance {
            return 0.0;
        }
        let term = |seen: f64, expected: f64| {
            if seen > 0.0 && expected > 0.0 { seen * (seen / expected).ln() } else { 0.0 }
        };
        let side = |Proportion { hits, trials }| {
            term(hits, rate * trials) + term(trials - hits, (1.0 - rate) * trials)
        };
        side(self) + side(before)
    }
}

/// Two periods to compare, as positions in a [timeline](crate::timeline).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct FaultPeriod {
    /// The baseline is all minutes before this one.
    pub(crate) baseline_end: usize,
    pub(crate) minutes: Range<usize>,
}

impl FaultPeriod {
    pub(crate) const fn new(minutes: Range<usize>) -> FaultPeriod {
        FaultPeriod { baseline_end: minutes.start, minutes }
    }

    pub(crate) const fn overlaps(&self, other: &FaultPeriod) -> bool {
        self.minutes.start < other.minutes.end && other.minutes.start < self.minutes.end
    }

    /// The sums of the baseline and of the fault.
    pub(crate) fn split(&self, counts: &[Proportion]) -> [Proportion; 2] {
        [&counts[..self.baseline_end], &counts[self.minutes.clone()]].map(sum)
    }
}

fn sum(counts: &[Proportion]) -> Proportion {
    counts.iter().copied().fold(Proportion::default(), Proportion::plus)
}

/// A significant increase of a rate.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ChangePoint {
    pub(crate) period: FaultPeriod,
    /// The log-likelihood ratio, corrected for bursts.
    pub(crate) score: f64,
}

impl ChangePoint {
    /// The increase in standard deviations.
    pub(crate) fn deviations(&self) -> f64 {
        (2.0 * self.score).sqrt()
    }
}

/// The score that chance exceeds in any of so many series with a probability of `significance`
/// (Bonferroni). The search over onsets costs about as much as the one-sided test gains.
pub(crate) fn score_needed(series: usize, significance: f64) -> f64 {
    (to_f64(series.max(1) as u64) / significance).ln()
}

/// Searches series with one count per minute.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ChangePointSearch {
    pub(crate) earliest_onset: usize,
    /// A fault must last into the window.
    pub(crate) window_start: usize,
    pub(crate) score_min: f64,
}

impl ChangePointSearch {
    /// The most likely fault, if it is significant. `dispersion_min` is what is known about bursts
    /// from elsewhere.
    pub(crate) fn run(
        &self,
        counts: &[Proportion],
        dispersion_min: impl Fn(&FaultPeriod) -> f64,
    ) -> Option<ChangePoint> {
        let correct = |period: FaultPeriod, score: f64, penalty: f64| {
            let dispersion = dispersion(counts, &period).max(dispersion_min(&period));
            let score = match dispersion >= BURSTS.0 {
                true => score_without_strongest(counts, &period).max(BURSTS.1 * score).min(score),
                false => score,
            };
            let score = correct_for_bursts(score, dispersion, period.baseline_end) - penalty;
            (score >= self.score_min).then_some(ChangePoint { period, score })
        };
        let first = self.earliest_onset.max(1);
        let recovered = self.find_recovered(counts, first);
        // What is over must not count as the beginning of something that lasts.
        let first = recovered.as_ref().map_or(first, |period| period.minutes.end);
        let lasting = self.find_onset(counts, first);
        let lasting = lasting.and_then(|(period, score)| correct(period, score, 0.0));
        lasting.or_else(|| {
            let period = recovered.filter(|period| period.minutes.end > self.window_start)?;
            let [before, now] = period.split(counts);
            let score = match counts.len() - self.window_start > SHORT_WINDOW_MINUTES {
                true => score_without_strongest(counts, &period),
                false => now.score_over(before, 0.0),
            };
            correct(period, score, RECOVERY_PENALTY)
        })
    }

    /// The best onset of a fault that lasts until the end of `counts`.
    fn find_onset(&self, counts: &[Proportion], first: usize) -> Option<(FaultPeriod, f64)> {
        let (all, mut now) = (sum(counts), Proportion::default());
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
        Some((FaultPeriod::new(onset?..counts.len()), best))
    }

    /// The minutes with the greatest surplus of hits, if the rate clearly dropped after them. A last
    /// minute with little data therefore ends no fault.
    fn find_recovered(&self, counts: &[Proportion], first: usize) -> Option<FaultPeriod> {
        let rate = sum(counts).rate();
        let (mut surplus, mut most, mut end) = (0.0, 0.0, counts.len());
        for (at, count) in counts.iter().enumerate().skip(first) {
            surplus = (surplus + count.hits - rate * count.trials).max(0.0);
            if surplus > most {
                (most, end) = (surplus, at + 1);
            }
        }
        if end == counts.len() {
            return None;
        }
        let (period, _) = self.find_onset(&counts[..end], first)?;
        let ([before, now], after) = (period.split(counts), sum(&counts[end..]));
        let is_over = after.rate() - before.rate() < (now.rate() - before.rate()) / 4.0
            && now.score_over(after, 0.0) >= RECOVERY_SCORE_MIN;
        is_over.then_some(period)
    }
}

fn score_without_strongest(counts: &[Proportion], period: &FaultPeriod) -> f64 {
    let [before, now] = period.split(counts);
    let minutes = counts[period.minutes.clone()].iter();
    let strongest = minutes.max_by(|a, b| a.excess_over(before).total_cmp(&b.excess_over(before)));
    let rest = now.minus(strongest.copied().unwrap_or_default());
    if period.minutes.len() > 1 { rest.score_over(before, 0.0) } else { 0.0 }
}

/// How many times more the minutes of the baseline differ than independent events would. If it is
/// short, a long fault is asked as well.
pub(crate) fn dispersion(counts: &[Proportion], period: &FaultPeriod) -> f64 {
    let before = pearson_dispersion(&counts[..period.baseline_end]);
    if period.baseline_end >= MINUTES_ENOUGH || period.minutes.len() < MINUTES_ENOUGH {
        return before;
    }
    before.max(pearson_dispersion(&counts[period.minutes.clone()]))
}

/// Pearson's estimate, less its standard error: two rare events in one minute are no burst.
fn pearson_dispersion(counts: &[Proportion]) -> f64 {
    let all = sum(counts);
    let (rate, mut squares, mut minutes) = (all.rate(), 0.0, 0.0);
    if rate <= 0.0 || rate >= 1.0 {
        return 1.0;
    }
    for count in counts.iter().filter(|count| count.trials > 0.0) {
        squares += count.excess_over(all).powi(2) / (count.trials * rate * (1.0 - rate));
        minutes += 1.0;
    }
    let error = (2.0 / minutes + 1.0 / all.hits.max(1.0)).sqrt();
    (squares / f64::max(minutes - 1.0, 1.0) - error).max(1.0)
}

/// A dispersion from few minutes is itself uncertain, which is allowed for as in Student's t-test.
fn correct_for_bursts(score: f64, dispersion: f64, baseline_minutes: usize) -> f64 {
    let freedom = to_f64(baseline_minutes as u64) + PRIOR_MINUTES;
    let student = freedom / 2.0 * (2.0 * score / dispersion / freedom).ln_1p();
    if dispersion > 1.0 { student } else { score }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The fault in an hour of 60 trials a minute, with these hits from a minute on.
    fn find(bursts: &[(usize, &[u8])], last_trials: f64) -> Option<Range<usize>> {
        let mut counts = [Proportion { hits: 0.0, trials: 60.0 }; 60];
        counts[59].trials = last_trials;
        for (start, hits) in bursts {
            (*start..).zip(*hits).for_each(|(at, hits)| counts[at].hits = f64::from(*hits));
        }
        let search = ChangePointSearch { earliest_onset: 0, window_start: 0, score_min: 12.0 };
        search.run(&counts, |_| 1.0).map(|found| found.period.minutes)
    }

    #[test]
    fn ten_rare_events_are_enough() {
        assert_eq!(find(&[(20, &[1]), (59, &[10])], 60.0), Some(59..60));
        assert_eq!(find(&[(20, &[1]), (55, &[2, 3, 1, 2, 2])], 60.0), Some(55..60));
        assert_eq!(find(&[(20, &[1]), (59, &[2])], 60.0), None);
    }

    #[test]
    fn an_incomplete_minute_ends_no_fault() {
        assert_eq!(find(&[(56, &[20, 20, 20, 0])], 3.0), Some(56..60));
    }

    #[test]
    fn a_fault_may_be_over_but_an_outlier_is_none() {
        assert_eq!(find(&[(30, &[20, 20, 20])], 60.0), Some(30..33));
        assert_eq!(find(&[(52, &[50])], 60.0), None);
    }

    #[test]
    fn a_burst_like_earlier_ones_is_no_fault() {
        assert_eq!(find(&[(10, &[12]), (35, &[9]), (59, &[11])], 60.0), None);
        assert_eq!(find(&[(10, &[12]), (35, &[9]), (57, &[50, 55, 52])], 60.0), Some(57..60));
    }
}
