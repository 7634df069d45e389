//! Quantiles and fractions of histograms with explicit buckets, calculated like in Prometheus.

use std::collections::BTreeMap;

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::grid::EvalGrid;
use crate::labels::Labels;
use crate::limits::check_values;
use crate::row::{ScalarArguments, SeriesRow, drop_metric_names};

/// The label with the upper bound of a bucket.
pub(crate) const BUCKET_LABEL: &str = "le";

/// Work units for each bucket at each time.
const BUCKET_WORK: usize = 8;

#[derive(Debug, Clone)]
pub(crate) enum HistogramFunction {
    Quantile,
    /// The share of observations between two bounds.
    Fraction,
    /// Several quantiles, each with its value of `label`.
    Quantiles {
        label: String,
        quantiles: Vec<(f64, String)>,
    },
}

/// Upper bounds in ascending order, each with the cumulative count at each time.
type CumulativeBuckets = Vec<(f64, Vec<Option<f64>>)>;

/// Upper bounds in ascending order, each with the cumulative count at one time.
type BucketCounts = [(f64, f64)];

/// Buckets, grouped by their other labels.
pub(crate) struct HistogramGroups(BTreeMap<Labels, CumulativeBuckets>);

impl HistogramGroups {
    pub(crate) fn new(
        rows: Vec<SeriesRow>,
        budget: &mut QueryBudget,
    ) -> Result<HistogramGroups, PromqlError> {
        budget.allocate(rows.len() * 2 * size_of::<SeriesRow>())?;
        let mut histograms: BTreeMap<Labels, CumulativeBuckets> = BTreeMap::new();
        for row in rows {
            // A series without a bound is not a bucket.
            let Ok(bound) = row.labels.get(BUCKET_LABEL).parse::<f64>() else { continue };
            let labels = row.labels.filter_names(|name| name != BUCKET_LABEL);
            histograms.entry(labels).or_default().push((bound, row.values));
        }
        histograms.values_mut().for_each(|buckets| buckets.sort_by(|a, b| a.0.total_cmp(&b.0)));
        Ok(HistogramGroups(histograms))
    }

    pub(crate) fn evaluate(
        &self,
        function: &HistogramFunction,
        parameters: &ScalarArguments,
        grid: &EvalGrid,
        values_max: usize,
        budget: &mut QueryBudget,
    ) -> Result<Vec<SeriesRow>, PromqlError> {
        let mut rows = Vec::new();
        for (labels, buckets) in &self.0 {
            let mut add = |labels: Labels, value: &dyn Fn(usize, &BucketCounts) -> Option<f64>| {
                check_values((rows.len() + 1) * grid.count(), values_max)?;
                budget.allocate(SeriesRow::bytes_for(&labels, grid.count()))?;
                budget.spend(buckets.len() * grid.count() * BUCKET_WORK)?;
                let values = (0..grid.count()).map(|at| value(at, &counts_at(buckets, at)));
                rows.push(SeriesRow { labels, values: values.collect() });
                Ok::<(), PromqlError>(())
            };
            match function {
                HistogramFunction::Quantile => {
                    add(labels.clone(), &|at, counts| {
                        compute_quantile(parameters.at(at)[0]?, counts)
                    })?;
                }
                HistogramFunction::Fraction => add(labels.clone(), &|at, counts| {
                    let [lower, upper] = parameters.at(at);
                    histogram_fraction(lower?, upper?, counts)
                })?,
                HistogramFunction::Quantiles { label, quantiles } => {
                    for (quantile, text) in quantiles {
                        let labels = labels.with(label.clone().into(), text.as_str().into());
                        add(labels, &|_, counts| compute_quantile(*quantile, counts))?;
                    }
                }
            }
        }
        drop_metric_names(rows)
    }
}

/// The bounds and counts at one time. Bounds such as `1` and `1.0` are the same bucket.
fn counts_at(buckets: &CumulativeBuckets, at: usize) -> Vec<(f64, f64)> {
    let present = buckets.iter().filter_map(|(bound, values)| Some((*bound, values[at]?)));
    let mut counts: Vec<(f64, f64)> = present.collect();
    counts.dedup_by(|next, kept| {
        let is_same = next.0 == kept.0;
        kept.1 += if is_same { next.1 } else { 0.0 };
        is_same
    });
    make_monotonic(counts)
}

/// Counts with a smaller relative difference are equal, because sums of fractions are not exact.
const COUNT_TOLERANCE: f64 = 1e-12;

/// Makes the counts of the buckets monotonic.
fn make_monotonic(mut buckets: Vec<(f64, f64)>) -> Vec<(f64, f64)> {
    let mut below = f64::NEG_INFINITY;
    for (_, count) in &mut buckets {
        if *count < below || *count - below < COUNT_TOLERANCE * *count {
            *count = below;
        }
        below = *count;
    }
    buckets
}

/// `buckets` has upper bounds in ascending order, with cumulative counts.
fn compute_quantile(quantile: f64, buckets: &[(f64, f64)]) -> Option<f64> {
    let (last, rest) = buckets.split_last()?;
    if quantile.is_nan() {
        return Some(f64::NAN);
    }
    if !(0.0..=1.0).contains(&quantile) {
        return Some(f64::INFINITY.copysign(quantile));
    }
    // Without the `+Inf` bucket, the total is unknown.
    if rest.is_empty() || last.0 != f64::INFINITY || last.1 == 0.0 {
        return Some(f64::NAN);
    }
    let rank = quantile * last.1;
    let at = rest.iter().position(|(_, count)| *count >= rank);
    let Some(at) = at else { return rest.last().map(|(bound, _)| *bound) };
    let (end, count) = rest[at];
    let (start, below) = match at.checked_sub(1) {
        Some(before) => rest[before],
        None if end <= 0.0 => return Some(end),
        None => (0.0, 0.0),
    };
    Some(start + (end - start) * ((rank - below) / (count - below)))
}

/// The share of observations between two values, assuming an even distribution within a bucket.
fn histogram_fraction(lower: f64, upper: f64, buckets: &[(f64, f64)]) -> Option<f64> {
    let (last_bound, total) = *buckets.last()?;
    if last_bound != f64::INFINITY || total == 0.0 || lower.is_nan() || upper.is_nan() {
        return Some(f64::NAN);
    }
    let rank = |value: f64| {
        let Some(at) = buckets.iter().position(|(bound, _)| value < *bound) else { return total };
        let (end, count) = buckets[at];
        let (start, below) = match at.checked_sub(1) {
            Some(before) => buckets[before],
            None if end <= 0.0 => return if value == f64::NEG_INFINITY { 0.0 } else { count },
            None => (0.0, 0.0),
        };
        below + (count - below) * ((value - start) / (end - start)).max(0.0)
    };
    Some(if lower >= upper { 0.0 } else { (rank(upper) - rank(lower)) / total })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_found_in_their_bucket() {
        let buckets = [(0.1, 10.0), (0.2, 30.0), (0.4, 30.0), (f64::INFINITY, 40.0)];
        let of = |quantile| compute_quantile(quantile, &buckets).unwrap();
        assert_eq!(of(0.125), 0.05);
        assert_eq!(of(0.25), 0.1);
        assert!((of(0.5) - 0.15).abs() < 1e-12);
        assert_eq!(of(0.9), 0.4);
        assert_eq!((of(-1.0), of(2.0)), (f64::NEG_INFINITY, f64::INFINITY));
        assert!(of(f64::NAN).is_nan());
        assert!(compute_quantile(0.5, &buckets[..3]).unwrap().is_nan());
        assert!(compute_quantile(0.5, &[(0.1, 0.0), (f64::INFINITY, 0.0)]).unwrap().is_nan());
        assert_eq!(compute_quantile(0.5, &[]), None);
        let nearly = make_monotonic(vec![(0.1, 3.0), (0.2, 2.9), (f64::INFINITY, 3.0 + 1e-15)]);
        assert_eq!(compute_quantile(1.0, &nearly), Some(0.1));
    }
}
