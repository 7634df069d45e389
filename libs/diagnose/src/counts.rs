//! Statistics of counts and of short lists of numbers.

use crate::growth::to_f64;

pub(crate) fn length<T>(items: &[T]) -> f64 {
    to_f64(items.len() as u64)
}

/// The lower of the two middle values, or 0 if there are none.
pub(crate) fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values = Vec::from_iter(values);
    values.sort_unstable_by(f64::total_cmp);
    values.get(values.len().saturating_sub(1) / 2).copied().unwrap_or(0.0)
}

/// Twice the log-likelihood ratio of a Poisson count. Chance exceeds `d` with a probability below
/// `exp(-d / 2)`.
pub(crate) fn poisson_deviance(observed: f64, expected: f64) -> f64 {
    let expected = expected.max(f64::MIN_POSITIVE);
    let log_term = if observed > 0.0 { observed * (observed / expected).ln() } else { 0.0 };
    2.0 * (log_term - observed + expected)
}
