//! Reduces many values to one: those of several series at a time, or of one series over time.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reducer {
    Sum,
    Average,
    Min,
    Max,
    Count,
    /// 1 if there is any value.
    Presence,
    Deviation,
    Variance,
    Quantile,
    /// The median distance from the median.
    MedianDeviation,
    First,
    Last,
}

impl Reducer {
    /// The function for the name of an aggregation, or of a function over time without
    /// `_over_time`.
    pub(crate) fn from_name(name: &str) -> Option<Reducer> {
        Some(match name {
            "sum" => Reducer::Sum,
            "avg" => Reducer::Average,
            "min" => Reducer::Min,
            "max" => Reducer::Max,
            "count" => Reducer::Count,
            "group" | "present" => Reducer::Presence,
            "stddev" => Reducer::Deviation,
            "stdvar" => Reducer::Variance,
            "quantile" => Reducer::Quantile,
            "mad" => Reducer::MedianDeviation,
            "first" => Reducer::First,
            "last" => Reducer::Last,
            _ => return None,
        })
    }

    /// Work units for each value.
    pub(crate) const fn work(self) -> usize {
        match self {
            Reducer::Quantile | Reducer::MedianDeviation => 16,
            _ => 4,
        }
    }

    /// Reduces `values`, which must not be empty. `quantile` is only used by [`Reducer::Quantile`].
    pub(crate) fn apply(self, values: &mut [f64], quantile: f64) -> f64 {
        let count = values.len() as f64;
        match self {
            Reducer::Sum => compensated_sum(values.iter().copied()),
            Reducer::Average => mean(values),
            // As in Prometheus, the result is only NaN if all values are.
            Reducer::Min => values.iter().copied().fold(f64::NAN, f64::min),
            Reducer::Max => values.iter().copied().fold(f64::NAN, f64::max),
            Reducer::Count => count,
            Reducer::Presence => 1.0,
            Reducer::Deviation => variance(values).sqrt(),
            Reducer::Variance => variance(values),
            Reducer::Quantile => compute_quantile(values, quantile),
            Reducer::MedianDeviation => {
                let median = compute_quantile(values, 0.5);
                values.iter_mut().for_each(|value| *value = (*value - median).abs());
                compute_quantile(values, 0.5)
            }
            Reducer::First => values.first().copied().unwrap_or(f64::NAN),
            Reducer::Last => values.last().copied().unwrap_or(f64::NAN),
        }
    }
}

/// Neumaier's summation, in which small values are not lost next to large ones.
pub(crate) fn compensated_sum(values: impl Iterator<Item = f64>) -> f64 {
    let (mut sum, mut lost) = (0.0f64, 0.0);
    for value in values {
        let next = sum + value;
        lost += if sum.abs() >= value.abs() { (sum - next) + value } else { (value - next) + sum };
        sum = next;
    }
    if sum.is_finite() { sum + lost } else { sum }
}

fn mean(values: &[f64]) -> f64 {
    let count = values.len() as f64;
    match compensated_sum(values.iter().copied()) {
        sum if sum.is_finite() => sum / count,
        // The sum may overflow although the mean does not.
        _ => compensated_sum(values.iter().map(|value| value / count)),
    }
}

fn variance(values: &[f64]) -> f64 {
    // Shifting by one of the values gives equal values a variance of exactly zero, despite
    // rounding.
    let (count, shifted) = (values.len() as f64, || values.iter().map(|value| value - values[0]));
    let mean = shifted().sum::<f64>() / count;
    shifted().map(|value| (value - mean).powi(2)).sum::<f64>() / count
}

/// Interpolates between the two values next to the rank.
fn compute_quantile(values: &mut [f64], quantile: f64) -> f64 {
    if quantile.is_nan() {
        return f64::NAN;
    }
    if !(0.0..=1.0).contains(&quantile) {
        return f64::INFINITY.copysign(quantile);
    }
    // NaN comes first, whatever its sign.
    values.sort_unstable_by(|a, b| b.is_nan().cmp(&a.is_nan()).then(a.total_cmp(b)));
    let rank = quantile * (values.len() - 1) as f64;
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is an index")]
    let below = rank.floor() as usize;
    let above = (below + 1).min(values.len() - 1);
    let weight = rank - rank.floor();
    values[below] * (1.0 - weight) + values[above] * weight
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_reduced_as_in_prometheus() {
        let of = |reduce: Reducer| reduce.apply(&mut [4.0, 1.0, 3.0, 2.0], 0.5);
        assert_eq!(of(Reducer::Sum), 10.0);
        assert_eq!(of(Reducer::Average), 2.5);
        assert_eq!((of(Reducer::Min), of(Reducer::Max)), (1.0, 4.0));
        assert_eq!((of(Reducer::Count), of(Reducer::Presence)), (4.0, 1.0));
        assert_eq!((of(Reducer::Variance), of(Reducer::Deviation)), (1.25, 1.25f64.sqrt()));
        assert_eq!((of(Reducer::Quantile), of(Reducer::Last)), (2.5, 2.0));
        let quantile = |quantile| Reducer::Quantile.apply(&mut [1.0, 2.0], quantile);
        assert_eq!((quantile(1.0), quantile(0.0), quantile(0.25)), (2.0, 1.0, 1.25));
        assert_eq!((quantile(1.1), quantile(-0.1)), (f64::INFINITY, f64::NEG_INFINITY));
        assert!(quantile(f64::NAN).is_nan());
        assert_eq!(Reducer::Min.apply(&mut [f64::NAN, 2.0], 0.0), 2.0);
    }
}
