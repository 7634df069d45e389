//! Fisher's exact test, for several strata together. It holds for any number of requests.

use crate::stats::to_f64;

/// The requests of one stratum, and how many of them have some property.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ContingencyTable {
    pub(crate) cases: usize,
    pub(crate) cases_with: usize,
    pub(crate) controls: usize,
    pub(crate) controls_with: usize,
}

impl ContingencyTable {
    /// The fewest cases that can have the property, and the probabilities of this and each greater
    /// number if it is spread at random.
    fn distribution(&self) -> (usize, Vec<f64>) {
        let with = self.cases_with + self.controls_with;
        let least = with.saturating_sub(self.controls);
        let ln = |count: usize| to_f64(count as u64).ln();
        let mut logs = vec![0.0];
        for count in least..with.min(self.cases) {
            let ratio = ln(with - count) + ln(self.cases - count)
                - ln(count + 1)
                - ln(self.controls + count + 1 - with);
            logs.push(logs[count - least] + ratio);
        }
        let largest = logs.iter().copied().fold(0.0, f64::max);
        let weights = Vec::from_iter(logs.iter().map(|log| (log - largest).exp()));
        let sum: f64 = weights.iter().sum();
        (least, weights.iter().map(|weight| weight / sum).collect())
    }
}

/// The probability that at least this many cases have the property by chance.
pub(crate) fn p_value(tables: impl IntoIterator<Item = ContingencyTable>) -> f64 {
    let (mut observed, mut total) = (0, vec![1.0]);
    for table in tables {
        let (least, probabilities) = table.distribution();
        observed += table.cases_with - least;
        let mut sum = vec![0.0; total.len() + probabilities.len() - 1];
        for (at, earlier) in total.iter().enumerate() {
            for (sum, probability) in sum[at..].iter_mut().zip(&probabilities) {
                *sum += earlier * probability;
            }
        }
        total = sum;
    }
    total[observed..].iter().sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(cases: (usize, usize), controls: (usize, usize)) -> ContingencyTable {
        ContingencyTable {
            cases_with: cases.0,
            cases: cases.1,
            controls_with: controls.0,
            controls: controls.1,
        }
    }

    #[test]
    fn p_values_are_exact() {
        let assert_near = |found: f64, exact: f64| assert!((found / exact - 1.0).abs() < 1e-9);
        assert_near(p_value([table((3, 4), (1, 4))]), 17.0 / 70.0);
        assert_near(p_value([table((4, 4), (0, 4)), table((2, 2), (0, 2))]), 1.0 / 70.0 / 6.0);
        // A value that follows from the stratum is no evidence.
        assert_near(p_value([table((50, 50), (2, 2)), table((0, 2), (0, 50))]), 1.0);
        assert_near(p_value([table((900, 900), (0, 0))]), 1.0);
        assert!(p_value([table((900, 900), (0, 900))]) < 1e-300);
    }
}
