//! Compares the durations of two periods: how much they grew, and how certain that is.

use clew_rollup::Durations;

const NANOS_PER_MS: f64 = 1e6;

/// Differences below this many milliseconds count less, the smaller they are.
const NOTICEABLE_MS: f64 = 0.5;

/// Smaller growth does not count. As a natural logarithm: 10 %.
const TOLERATED: f64 = 0.1;

/// With enough requests, every difference is significant. Beyond this many standard deviations, the
/// size of the difference matters, and each further deviation counts only one hundredth.
const DEVIATIONS_ENOUGH: f64 = 15.0;

/// Fraction that is cut off at both ends if a mean must not depend on a few outliers.
const CUT: f64 = 0.05;

/// The slowest requests are compared separately if there were this many requests before, and half
/// as many now.
const TAIL_COUNT_MIN: f64 = 100.0;

#[inline]
#[allow(clippy::cast_precision_loss, reason = "a statistic of billions may be one off")]
pub(crate) fn float(count: u64) -> f64 {
    count as f64
}

/// By how much something grew, and how certain that is.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Growth {
    /// Standard deviations times the logarithm of the growth, so both have to be large.
    pub(crate) evidence: f64,
    /// Milliseconds per visit or call.
    pub(crate) ms: f64,
    /// The overall change of the durations, in standard deviations.
    pub(crate) deviations: f64,
    /// The weight of this change among others.
    pub(crate) weight: f64,
}

/// Durations in milliseconds in ascending order, each with its count.
pub(crate) struct Sample {
    values: Vec<(f64, f64)>,
    total: f64,
    /// Number of independent ones.
    independent: f64,
}

impl Sample {
    pub(crate) fn of(durations: &Durations, independent: u64) -> Sample {
        let middle = |low, high| f64::midpoint(float(low), float(high)) / NANOS_PER_MS;
        let values =
            durations.buckets().map(|(low, high, count)| (middle(low, high), float(count)));
        let total = float(durations.total());
        Sample { values: values.collect(), total, independent: float(independent).min(total) }
    }

    /// The value at a rank.
    fn at(&self, rank: f64) -> f64 {
        let mut seen = 0.0;
        for (value, count) in &self.values {
            seen += count;
            if seen > rank {
                return *value;
            }
        }
        self.values.last().map_or(0.0, |(value, _)| *value)
    }

    /// A quantile, interpolated if it is between two values.
    fn quantile(&self, quantile: f64) -> f64 {
        let rank = quantile * (self.total - 1.0).max(0.0);
        let (below, above) = (self.at(rank.floor()), self.at(rank.ceil()));
        below + (above - below) * rank.fract()
    }

    /// The mean, with outliers moved to the edge of the other values.
    fn mean(&self) -> f64 {
        let cut = (self.total * CUT).floor();
        let (low, high) = (self.at(cut), self.at(self.total - 1.0 - cut));
        let sum: f64 =
            self.values.iter().map(|(value, count)| value.clamp(low, high) * count).sum();
        sum / self.total.max(1.0)
    }

    fn share_above(&self, limit: f64) -> f64 {
        let above = self.values.iter().filter(|(value, _)| *value > limit);
        above.map(|(_, count)| count).sum::<f64>() / self.total.max(1.0)
    }

    /// The probability that a random value of `self` is greater than one of `other`. Equal values
    /// count half.
    fn superiority(&self, other: &Sample) -> f64 {
        let (mut below, mut wins) = (0.0, 0.0);
        let mut others = other.values.iter().peekable();
        for (value, count) in &self.values {
            while let Some((_, passed)) = others.next_if(|(theirs, _)| theirs < value) {
                below += passed;
            }
            let same = others.peek().filter(|(theirs, _)| theirs == value);
            wins += count * (below + same.map_or(0.0, |(_, same)| same / 2.0));
        }
        wins / (self.total * other.total).max(1.0)
    }
}

/// The logarithm of the growth. For short times, even a factor of two counts little, because nobody
/// notices it.
fn growth_of(before: f64, now: f64) -> f64 {
    ((now + NOTICEABLE_MS) / (before + NOTICEABLE_MS)).ln()
}

/// Standard deviations times growth, with limits on both.
pub(crate) fn evidence_of(deviations: f64, growth: f64) -> f64 {
    let more = (deviations - DEVIATIONS_ENOUGH).max(0.0) / 100.0;
    (deviations.clamp(0.0, DEVIATIONS_ENOUGH) + more) * (growth - TOLERATED).max(0.0)
}

/// The difference between two shares in standard deviations, each given with its sample size.
pub(crate) fn deviations(before: (f64, f64), now: (f64, f64)) -> f64 {
    let ((share_before, count_before), (share_now, count_now)) = (before, now);
    let all = (share_before * count_before + share_now * count_now) / (count_before + count_now);
    let variance = (all * (1.0 - all)).max(1e-9) * (1.0 / count_before + 1.0 / count_now);
    (share_now - share_before) / variance.sqrt()
}

/// Compares the durations of two periods, neither of which is empty.
///
/// A rank test shows whether most durations increased, but misses it if only a few requests got
/// slower. `with_few` covers this case: it looks for a mean that rises while the median does not,
/// and for more requests that are slower than nearly all were before. There are always some of
/// these, so a few minutes are not enough.
pub(crate) fn growth(before: &Sample, now: &Sample, with_few: bool) -> Growth {
    let medians = (before.quantile(0.5), now.quantile(0.5));
    let means = (before.mean(), now.mean());
    let (of_before, of_now) = (before.independent, now.independent);
    let spread = (of_before + of_now + 1.0) / (12.0 * of_before * of_now).max(1.0);
    let weight = (of_before * of_now / (of_before + of_now).max(1.0)).sqrt();
    let ahead = 2.0 * now.superiority(before) - 1.0;
    let of_medians = growth_of(medians.0, medians.1);
    let of_means = if with_few { growth_of(means.0, means.1) / 2.0 } else { 0.0 };
    let grown = of_medians.max(of_means);
    let deviations = ahead / 2.0 / spread.sqrt();
    let mut found = Growth {
        evidence: evidence_of(deviations, grown) * ahead.max(0.0),
        ms: (means.1 - means.0).max(medians.1 - medians.0),
        deviations,
        weight,
    };
    if with_few && of_before >= TAIL_COUNT_MIN && of_now >= TAIL_COUNT_MIN / 2.0 {
        let limit = before.quantile(0.95);
        let shares = (before.share_above(limit), now.share_above(limit));
        let moved = self::deviations((shares.0, of_before), (shares.1, of_now));
        let slowest = (before.quantile(0.99), now.quantile(0.99));
        let evidence = evidence_of(moved, growth_of(slowest.0, slowest.1)) / 2.0;
        if evidence > found.evidence {
            let ms = (slowest.1 - slowest.0) * (shares.1 - shares.0);
            found = Growth { evidence, ms: found.ms.max(ms), ..found };
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn durations(ms: impl IntoIterator<Item = u64>) -> Durations {
        let mut durations = Durations::default();
        ms.into_iter().for_each(|ms| durations.count(ms * 1_000_000));
        durations
    }

    fn compared(before: &Durations, now: &Durations) -> Growth {
        let sample = |durations: &Durations| Sample::of(durations, durations.total());
        growth(&sample(before), &sample(now), true)
    }

    #[test]
    fn the_same_durations_did_not_grow() {
        let same = durations((0..200).map(|at| 10 + at % 20));
        assert_eq!(compared(&same, &same).evidence, 0.0);
    }

    #[test]
    fn growth_needs_both_size_and_number() {
        let before = durations((0..200).map(|at| 10 + at % 20));
        let doubled = compared(&before, &durations((0..200).map(|at| 20 + 2 * (at % 20))));
        assert!(doubled.evidence > 5.0, "{doubled:?}");
        assert!((15.0..25.0).contains(&doubled.ms), "{doubled:?}");
        let once = compared(&before, &durations([40]));
        assert!(once.evidence < 2.0, "{once:?}");
        let slightly = compared(&before, &durations((0..20_000).map(|at| 11 + at % 20)));
        assert!(slightly.evidence < 1.0, "{slightly:?}");
    }

    #[test]
    fn a_few_slow_ones_among_many_are_seen() {
        let before = durations((0..2_000).map(|at| 10 + at % 20));
        let now = durations((0..2_000).map(|at| if at % 25 == 0 { 500 } else { 10 + at % 20 }));
        assert!(compared(&before, &now).evidence > 5.0);
        assert_eq!(compared(&now, &before).evidence, 0.0);
    }
}
