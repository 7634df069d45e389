//! What the health of services, their drift and the search for ordinary 404s all go by.

use super::traffic::RequestCounts;

pub(super) const FAILED_SPANS_MIN: f64 = 5.0;
pub(super) const ERROR_RATE_MIN: f64 = 0.01;

/// Unlike the mean, it does not follow a single outlier.
pub(super) const COMPARED_QUANTILE: f64 = 0.9;

pub(super) fn has_many_failures(counts: &RequestCounts) -> bool {
    counts.failed_spans >= FAILED_SPANS_MIN && proven_error_rate(counts) >= ERROR_RATE_MIN
}

/// The lower end of the 95 % Wilson interval: the error rate that so few spans still prove.
pub(super) fn proven_error_rate(counts: &RequestCounts) -> f64 {
    const Z: f64 = 1.96;
    let rate = (counts.failures / counts.requests).min(1.0);
    let failures = rate * counts.spans;
    let spread = Z * (failures * (1.0 - rate) + Z * Z / 4.0).sqrt();
    (failures + Z * Z / 2.0 - spread) / (counts.spans + Z * Z)
}
