//! A histogram of latencies, and its summary for reports.

use std::time::Duration;

use hdrhistogram::Histogram;
use serde::Serialize;

const SIGNIFICANT_DIGITS: u8 = 3;

/// A histogram of durations.
#[derive(Debug, Clone)]
pub struct LatencyHistogram {
    nanos: Histogram<u64>,
    /// Exact, unlike the maximum of the histogram, which is the end of a bucket.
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

impl Default for LatencyHistogram {
    #[allow(clippy::expect_used, reason = "only more than five digits are refused")]
    fn default() -> LatencyHistogram {
        let nanos = Histogram::new(SIGNIFICANT_DIGITS).expect("a supported precision");
        LatencyHistogram { nanos, max_nanos: 0 }
    }
}

impl LatencyHistogram {
    pub fn record(&mut self, duration: Duration) {
        let nanos = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        // The histogram grows to fit any value, so this does not fail.
        let _ = self.nanos.record(nanos);
        self.max_nanos = self.max_nanos.max(nanos);
    }

    /// All zero if the histogram is empty.
    pub fn summary(&self) -> LatencySummary {
        let quantile_ms =
            |fraction| self.nanos.value_at_quantile(fraction).min(self.max_nanos) as f64 / 1e6;
        LatencySummary {
            count: self.nanos.len(),
            mean_ms: self.nanos.mean() / 1e6,
            p50_ms: quantile_ms(0.5),
            p90_ms: quantile_ms(0.9),
            p99_ms: quantile_ms(0.99),
            p999_ms: quantile_ms(0.999),
            max_ms: self.max_nanos as f64 / 1e6,
        }
    }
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
        for (found, expected) in [
            (summary.mean_ms, 500.5),
            (summary.p50_ms, 500.0),
            (summary.p90_ms, 900.0),
            (summary.p99_ms, 990.0),
        ] {
            assert!((found / expected - 1.0).abs() < 0.002, "{found} instead of {expected}");
        }
        assert_eq!(LatencyHistogram::default().summary(), LatencySummary::default());
    }
}
