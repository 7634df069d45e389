//! When requests are failing, slower or lagging.
//!
//! These are states of one service or peer, whatever their cause. A diagnosis looks for causes, and
//! finds much smaller changes.

use std::cmp::Ordering;

use clew_api::services::{Health, LatencyShift};

use super::traffic::{RangePart, RangeTraffic, RequestCounts};

const FAILED_SPANS_MIN: f64 = 5.0;
const ERROR_RATE_MIN: f64 = 0.01;

/// Unlike the mean, it does not follow a single outlier.
const COMPARED_QUANTILE: f64 = 0.9;
/// That quantile of fewer spans is too noisy to compare.
const COMPARED_SPANS_MIN: f64 = 50.0;
const SLOWDOWN_FACTOR_MIN: f64 = 2.0;
const SLOWDOWN_MS_MIN: f64 = 5.0;
const LAG_MS_MIN: f64 = 1_000.0;

#[derive(Debug, Clone)]
pub(super) struct HealthAssessment {
    pub(super) health: Health,
    pub(super) slowdown: Option<LatencyShift>,
    /// How many requests suffer at least.
    affected: f64,
    requests: f64,
}

impl HealthAssessment {
    /// `waits` are those of the messages that a service has consumed.
    pub(super) fn new(
        counts: &RequestCounts,
        latency: Option<&RangeTraffic>,
        waits: Option<&RangeTraffic>,
    ) -> HealthAssessment {
        let slowdown = latency.and_then(|latency| find_rise(latency, SLOWDOWN_MS_MIN));
        let lag = waits.and_then(|waits| find_rise(waits, LAG_MS_MIN));
        let findings = [
            is_failing(counts).then_some((Health::Failing, counts.failures)),
            lag.map(|(_, affected)| (Health::Lagging, affected)),
            slowdown.as_ref().map(|(_, affected)| (Health::Slower, *affected)),
        ];
        HealthAssessment {
            health: findings.iter().flatten().next().map_or(Health::Healthy, |(health, _)| *health),
            slowdown: slowdown.map(|(shift, _)| shift),
            affected: findings.iter().flatten().map(|(_, affected)| affected).sum(),
            requests: counts.requests,
        }
    }

    /// Those with the most requests that suffer come first, then the busiest.
    pub(super) fn by_concern(&self, other: &HealthAssessment) -> Ordering {
        other.affected.total_cmp(&self.affected).then(other.requests.total_cmp(&self.requests))
    }
}

pub(super) fn is_failing(counts: &RequestCounts) -> bool {
    counts.failed_spans >= FAILED_SPANS_MIN && proven_error_rate(counts) >= ERROR_RATE_MIN
}

/// The lower end of the 95 % Wilson interval: the error rate that so few spans still prove.
fn proven_error_rate(counts: &RequestCounts) -> f64 {
    const Z: f64 = 1.96;
    let rate = (counts.failures / counts.requests).min(1.0);
    let failures = rate * counts.spans;
    let spread = Z * (failures * (1.0 - rate) + Z * Z / 4.0).sqrt();
    (failures + Z * Z / 2.0 - spread) / (counts.spans + Z * Z)
}

/// A rise from the first half of the range to its last quarter, and how many requests it has hit at
/// least.
fn find_rise(traffic: &RangeTraffic, rise_ms_min: f64) -> Option<(LatencyShift, f64)> {
    let [early, late] = [RangePart::FirstHalf, RangePart::LastQuarter].map(|at| traffic.part(at));
    if early.counts.spans.min(late.counts.spans) < COMPARED_SPANS_MIN {
        return None;
    }
    let before_ms = early.quantile_ms(COMPARED_QUANTILE)?;
    let after_ms = late.quantile_ms(COMPARED_QUANTILE)?;
    let affected = late.counts.requests * (1.0 - COMPARED_QUANTILE);
    (after_ms >= before_ms * SLOWDOWN_FACTOR_MIN && after_ms - before_ms >= rise_ms_min)
        .then_some((LatencyShift { before_ms, after_ms }, affected))
}

#[cfg(test)]
mod tests {
    use clew_rollup::SeriesStats;

    use super::*;

    #[test]
    fn failing_needs_enough_spans_to_prove_it() {
        for (count, errors, weight, expected) in [
            (2, 2, 1.0, false),
            (2, 2, 100.0, false),
            (400, 5, 1.0, false),
            (5, 5, 1.0, true),
            (10_000, 150, 1.0, true),
        ] {
            let stats = SeriesStats { count, errors, ..SeriesStats::default() };
            assert_eq!(
                is_failing(&RequestCounts::new(&stats, weight)),
                expected,
                "{errors} of {count}"
            );
        }
    }
}
