//! Rates, and the likelihood ratio that compares them.

use super::ratio;

/// Twice the log-likelihood ratio of a Poisson count. Chance exceeds `d` with a probability below
/// `exp(-d / 2)`.
pub(crate) fn poisson_deviance(observed: f64, expected: f64) -> f64 {
    let expected = expected.max(f64::EPSILON);
    let log_term = if observed > 0.0 { observed * (observed / expected).ln() } else { 0.0 };
    2.0 * (log_term - observed + expected)
}

/// How often something happened, and how often it could have.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Proportion {
    pub(crate) hits: f64,
    pub(crate) trials: f64,
}

impl Proportion {
    pub(crate) fn sum<'a>(counts: impl IntoIterator<Item = &'a Proportion>) -> Proportion {
        counts.into_iter().copied().fold(Proportion::default(), Proportion::plus)
    }

    pub(crate) fn rate(self) -> f64 {
        ratio(self.hits, self.trials)
    }

    pub(crate) fn plus(self, other: Proportion) -> Proportion {
        Proportion { hits: self.hits + other.hits, trials: self.trials + other.trials }
    }

    pub(crate) fn minus(self, other: Proportion) -> Proportion {
        Proportion { hits: self.hits - other.hits, trials: self.trials - other.trials }
    }

    /// Weighted counts are only as certain as the samples that they come from.
    pub(crate) fn unweighted(self, weight: f64) -> Proportion {
        Proportion { hits: self.hits / weight, trials: self.trials / weight }
    }

    /// The number of trials that are hits, and would not have been at the rate of `before`.
    pub(crate) fn excess_over(self, before: Proportion) -> f64 {
        self.hits - before.rate() * self.trials
    }

    /// Pearson's statistic for the difference between two rates.
    pub(super) fn chi_squared(self, other: Proportion) -> f64 {
        let both = self.plus(other);
        let variance = both.rate() * (1.0 - both.rate()) * self.trials * other.trials;
        ratio(self.excess_over(both).powi(2) * both.trials, variance)
    }

    /// The log-likelihood ratio for a higher rate than `before`. Any result up to `floor` may be
    /// reported as 0, which saves the logarithms for nearly all series.
    pub(crate) fn score_over(self, before: Proportion, floor: f64) -> f64 {
        // Pearson's statistic is an upper bound.
        if self.rate() <= before.rate() || self.chi_squared(before) <= floor {
            return 0.0;
        }
        let rate = self.plus(before).rate();
        let side = |Proportion { hits, trials }| {
            poisson_deviance(hits, rate * trials)
                + poisson_deviance(trials - hits, (1.0 - rate) * trials)
        };
        (side(self) + side(before)) / 2.0
    }
}
