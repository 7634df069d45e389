//! What the health of services and their drift both go by.

use clew_diagnose::is_significant_rise;
use clew_diagnose::thresholds::{TRACES_MIN, UNHEALTHY_RATE, USUAL_REJECTED_SHARE_MAX};

use super::traffic::{RejectionTrend, RequestCounts};

/// Unlike the mean, it does not follow a single outlier.
pub(super) const COMPARED_QUANTILE: f64 = 0.9;

/// Failures or rejections have risen if their share has grown by this factor.
pub(super) const RATE_GROWTH_MIN: f64 = 2.0;

/// Some calls as their health is judged. Rejections only count if they are most of them, or have risen.
pub(super) fn without_usual_rejections(
    calls: &RequestCounts,
    trend: &RejectionTrend,
) -> RequestCounts {
    let RejectionTrend([before, now]) = *trend;
    match has_rate_risen(before, now, 1)
        || calls.rejected > USUAL_REJECTED_SHARE_MAX * calls.requests
    {
        true => *calls,
        false => calls.without_failures(calls.rejected),
    }
}

pub(super) fn has_many_failures(counts: &RequestCounts) -> bool {
    counts.failed_spans >= TRACES_MIN && proven_error_rate(counts) >= UNHEALTHY_RATE
}

/// The lower end of the 95 % Wilson interval: the error rate that so few spans still prove.
pub(super) fn proven_error_rate(counts: &RequestCounts) -> f64 {
    const Z: f64 = 1.96;
    let rate = (counts.failures / counts.requests).min(1.0);
    let failures = rate * counts.spans;
    let spread = Z * (failures * (1.0 - rate) + Z * Z / 4.0).sqrt();
    (failures + Z * Z / 2.0 - spread) / (counts.spans + Z * Z)
}

/// Whether a rate, as hits and trials, has grown clearly, and by more than chance in so many services.
pub(super) fn has_rate_risen(before: (f64, f64), now: (f64, f64), services: usize) -> bool {
    now.0 * before.1 >= RATE_GROWTH_MIN * before.0 * now.1
        && is_significant_rise(before, now, services)
}
