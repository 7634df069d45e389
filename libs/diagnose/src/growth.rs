//! Compares the durations of two periods: how much they grew, and how certain that is.

use clew_rollup::DurationHistogram;

const NANOS_PER_MS: f64 = 1e6;

/// Differences below this many milliseconds count less, the smaller they are.
const NOTICEABLE_MS: f64 = 0.5;

/// Smaller growth is ignored. This is the natural logarithm of a 10 % increase.
const LOG_GROWTH_MIN: f64 = 0.1;

/// With enough requests, every difference is significant. Beyond this many standard deviations, the
/// size of the difference matters, and each further deviation counts only one hundredth.
const DEVIATIONS_ENOUGH: f64 = 15.0;

/// Fraction that is clamped at each end, so that a few outliers do not dominate the mean.
const WINSORIZED_SHARE: f64 = 0.05;

/// The tail is compared separately if there are this many samples before, and half as many now.
const TAIL_COUNT_MIN: f64 = 100.0;

#[inline]
#[allow(clippy::cast_precision_loss, reason = "a statistic of billions may be one off")]
pub(crate) fn to_f64(count: u64) -> f64 {
    count as f64
}

/// By how much something grew, and how certain that is.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct GrowthEstimate {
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
pub(crate) struct DurationSample {
    values: Vec<(f64, f64)>,
    total: f64,
    /// Effective sample size: the number of independent samples.
    independent: f64,
}

impl DurationSample {
    pub(crate) fn from_histogram(
        durations: &DurationHistogram,
        independent: u64,
    ) -> DurationSample {
        let middle = |low, high| f64::midpoint(to_f64(low), to_f64(high)) / NANOS_PER_MS;
        let values =
            durations.buckets().map(|(low, high, count)| (middle(low, high), to_f64(count)));
        let total = to_f64(durations.total());
        DurationSample {
            values: values.collect(),
            total,
            independent: to_f64(independent).min(total),
        }
    }

    fn value_at_rank(&self, rank: f64) -> f64 {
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
    pub(crate) fn quantile(&self, quantile: f64) -> f64 {
        let rank = quantile * (self.total - 1.0).max(0.0);
        let (below, above) = (self.value_at_rank(rank.floor()), self.value_at_rank(rank.ceil()));
        below + (above - below) * rank.fract()
    }

    /// The winsorized mean.
    fn mean(&self) -> f64 {
        let cut = (self.total * WINSORIZED_SHARE).floor();
        let (low, high) = (self.value_at_rank(cut), self.value_at_rank(self.total - 1.0 - cut));
        let sum: f64 =
            self.values.iter().map(|(value, count)| value.clamp(low, high) * count).sum();
        sum / self.total.max(1.0)
    }

    pub(crate) const fn count(&self) -> f64 {
        self.total
    }

    pub(crate) fn share_above(&self, limit: f64) -> f64 {
        let above = self.values.iter().filter(|(value, _)| *value > limit);
        above.map(|(_, count)| count).sum::<f64>() / self.total.max(1.0)
    }

    /// The probability that a random value of `self` is greater than one of `other`. Equal values
    /// count half.
    fn probability_greater(&self, other: &DurationSample) -> f64 {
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
pub(crate) fn log_growth(before: f64, now: f64) -> f64 {
    ((now + NOTICEABLE_MS) / (before + NOTICEABLE_MS)).ln()
}

/// Standard deviations times growth, with limits on both.
pub(crate) fn evidence_score(deviations: f64, growth: f64) -> f64 {
    let more = (deviations - DEVIATIONS_ENOUGH).max(0.0) / 100.0;
    (deviations.clamp(0.0, DEVIATIONS_ENOUGH) + more) * (growth - LOG_GROWTH_MIN).max(0.0)
}

/// The difference between two shares in standard deviations, each given with its sample size.
pub(crate) fn z_score(before: (f64, f64), now: (f64, f64)) -> f64 {
    let ((share_before, count_before), (share_now, count_now)) = (before, now);
    let all = (share_before * count_before + share_now * count_now) / (count_before + count_now);
    let variance = (all * (1.0 - all)).max(1e-9) * (1.0 / count_before + 1.0 / count_now);
    (share_now - share_before) / variance.sqrt()
}

/// Compares the durations of two periods, neither of which is empty.
///
/// A rank test shows whether most durations increased, but misses a slowdown of only a few
/// requests. `checks_tail` covers that case: it looks for a mean that rises while the median does
/// not, and for more requests above the earlier 95th percentile. Some outliers always exist, so
/// this needs more than a few minutes of data.
pub(crate) fn estimate_growth(
    before: &DurationSample,
    now: &DurationSample,
    checks_tail: bool,
) -> GrowthEstimate {
    let medians = (before.quantile(0.5), now.quantile(0.5));
    let means = (before.mean(), now.mean());
    let (in_before, in_now) = (before.independent, now.independent);
    let spread = (in_before + in_now + 1.0) / (12.0 * in_before * in_now).max(1.0);
    let weight = (in_before * in_now / (in_before + in_now).max(1.0)).sqrt();
    let ahead = 2.0 * now.probability_greater(before) - 1.0;
    let median_growth = log_growth(medians.0, medians.1);
    let mean_growth = if checks_tail { log_growth(means.0, means.1) / 2.0 } else { 0.0 };
    let grown = median_growth.max(mean_growth);
    let deviations = ahead / 2.0 / spread.sqrt();
    let mut found = GrowthEstimate {
        evidence: evidence_score(deviations, grown) * ahead.max(0.0),
        ms: (means.1 - means.0).max(medians.1 - medians.0),
        deviations,
        weight,
    };
    if checks_tail && in_before >= TAIL_COUNT_MIN && in_now >= TAIL_COUNT_MIN / 2.0 {
        let limit = before.quantile(0.95);
        let shares = (before.share_above(limit), now.share_above(limit));
        let moved = self::z_score((shares.0, in_before), (shares.1, in_now));
        let slowest = (before.quantile(0.99), now.quantile(0.99));
        let evidence = evidence_score(moved, log_growth(slowest.0, slowest.1)) / 2.0;
        if evidence > found.evidence {
            let ms = (slowest.1 - slowest.0) * (shares.1 - shares.0);
            found = GrowthEstimate { evidence, ms: found.ms.max(ms), ..found };
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn durations(ms: impl IntoIterator<Item = u64>) -> DurationHistogram {
        let mut durations = DurationHistogram::default();
        ms.into_iter().for_each(|ms| durations.count(ms * 1_000_000));
        durations
    }

    fn estimate(before: &DurationHistogram, now: &DurationHistogram) -> GrowthEstimate {
        let sample = |durations: &DurationHistogram| {
            DurationSample::from_histogram(durations, durations.total())
        };
        estimate_growth(&sample(before), &sample(now), true)
    }

    #[test]
    fn the_same_durations_did_not_grow() {
        let same = durations((0..200).map(|at| 10 + at % 20));
        assert_eq!(estimate(&same, &same).evidence, 0.0);
    }

    #[test]
    fn growth_needs_both_size_and_number() {
        let before = durations((0..200).map(|at| 10 + at % 20));
        let doubled = estimate(&before, &durations((0..200).map(|at| 20 + 2 * (at % 20))));
        assert!(doubled.evidence > 5.0, "{doubled:?}");
        assert!((15.0..25.0).contains(&doubled.ms), "{doubled:?}");
        let once = estimate(&before, &durations([40]));
        assert!(once.evidence < 2.0, "{once:?}");
        let slightly = estimate(&before, &durations((0..20_000).map(|at| 11 + at % 20)));
        assert!(slightly.evidence < 1.0, "{slightly:?}");
    }

    #[test]
    fn a_slower_tail_is_detected() {
        let before = durations((0..2_000).map(|at| 10 + at % 20));
        let now = durations((0..2_000).map(|at| if at % 25 == 0 { 500 } else { 10 + at % 20 }));
        assert!(estimate(&before, &now).evidence > 5.0);
        assert_eq!(estimate(&now, &before).evidence, 0.0);
    }
}
