//! The affected requests of a cause and their time series, as JSON.

use clew_diagnose::{AffectedRequests, RequestMetric, RequestMetricSeries};
use serde_json::{Value, json};

use super::encode::{rounded, time};

/// The name of a figure, its unit, and the number of its decimal places.
const fn describe(figure: RequestMetric) -> (&'static str, &'static str, i32) {
    match figure {
        RequestMetric::P50 => ("p50", "ms", 2),
        RequestMetric::P90 => ("p90", "ms", 2),
        RequestMetric::P99 => ("p99", "ms", 2),
        RequestMetric::Mean => ("mean", "ms", 2),
        RequestMetric::Lag => ("lag", "ms", 2),
        RequestMetric::ErrorRate => ("error_rate", "rate", 4),
        RequestMetric::PerMinute => ("per_minute", "per_minute", 1),
    }
}

pub(super) fn affected_json(affected: &AffectedRequests) -> Value {
    let (figure, unit, digits) = describe(affected.figure);
    json!({
        "service": &*affected.service,
        "operation": &*affected.operation,
        "figure": figure,
        "unit": unit,
        "from": rounded(affected.before, digits),
        "to": rounded(affected.now, digits),
        "requests": affected.requests,
    })
}

pub(super) fn series_json(series: &RequestMetricSeries) -> Value {
    let (figure, unit, digits) = describe(series.figure);
    let values = series.values.iter().map(|value| value.map(|value| rounded(value, digits)));
    json!({
        "figure": figure,
        "unit": unit,
        "start": time(series.start),
        "step_seconds": u64::from(series.step) * 60,
        "values": Vec::from_iter(values),
        "baseline": rounded(series.baseline, digits),
        "onset": series.onset.map(time),
    })
}
