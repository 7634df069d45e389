//! A histogram of latencies with logarithmic buckets: any quantile to within 2 %, in constant
//! memory.

use std::time::Duration;

use clew_model::log_buckets::{integer_bounds, integer_bucket};
use serde::Serialize;

/// A histogram of durations.
#[derive(Debug, Clone, Default)]
pub struct LatencyHistogram {
    counts: Vec<u64>,
    count: u64,
    sum_nanos: u128,
    max_nanos: u64,
}

/// The count, mean, percentiles and maximum of a histogram.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize)]
pub struct LatencySummary {
    pub count: u64,
    pub mean_ms: f64,
    pub p50_ms: f64,
    pub p90_ms: f64,
    pub p99_ms: f64,
    pub p999_ms: f64,
    pub max_ms: f64,
}

impl LatencyHistogram {
    pub fn record(&mut self, duration: Duration) {
        let nanos = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let bucket = usize::from(integer_bucket(nanos));
        if self.counts.len() <= bucket {
            self.counts.resize(bucket + 1, 0);
        }
        self.counts[bucket] += 1;
        self.count += 1;
        self.sum_nanos += u128::from(nanos);
        self.max_nanos = self.max_nanos.max(nanos);
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// The quantile at `fraction`; zero if the histogram is empty.
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a fraction of a count"
    )]
    pub fn quantile(&self, fraction: f64) -> Duration {
        let expected = ((self.count as f64 * fraction).ceil() as u64).clamp(1, self.count.max(1));
        let mut seen = 0;
        for (bucket, count) in (0..).zip(&self.counts) {
            seen += count;
            if seen >= expected {
                return Duration::from_nanos(integer_bounds(bucket).1.min(self.max_nanos));
            }
        }
        Duration::ZERO
    }

    pub fn summary(&self) -> LatencySummary {
        let quantile_ms = |fraction| millis(self.quantile(fraction));
        let mean = self.sum_nanos as f64 / self.count.max(1) as f64;
        LatencySummary {
            count: self.count,
            mean_ms: mean / 1e6,
            p50_ms: quantile_ms(0.5),
            p90_ms: quantile_ms(0.9),
            p99_ms: quantile_ms(0.99),
            p999_ms: quantile_ms(0.999),
            max_ms: self.max_nanos as f64 / 1e6,
        }
    }
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_of_a_thousand() {
        let mut histogram = LatencyHistogram::default();
        for millis in 1..=1000 {
            histogram.record(Duration::from_millis(millis));
        }
        let summary = histogram.summary();
        assert_eq!((summary.count, summary.max_ms), (1000, 1000.0));
        for (found, expected) in
            [(summary.p50_ms, 500.0), (summary.p90_ms, 900.0), (summary.p99_ms, 990.0)]
        {
            assert!((found / expected - 1.0).abs() < 0.02, "{found} instead of {expected}");
        }
        assert_eq!(LatencyHistogram::default().summary(), LatencySummary::default());
    }
}
