//! The affected requests of a cause and their time series, as JSON.

use clew_diagnose::{AffectedRequests, Figure, FigureSeries};
use serde_json::{Value, json};

use super::encode::{rounded, time};

/// The name of a figure, its unit, and the number of its decimal places.
const fn describe(figure: Figure) -> (&'static str, &'static str, i32) {
    match figure {
        Figure::P50 => ("p50", "ms", 2),
        Figure::P90 => ("p90", "ms", 2),
        Figure::P99 => ("p99", "ms", 2),
        Figure::Mean => ("mean", "ms", 2),
        Figure::Lag => ("lag", "ms", 2),
        Figure::ErrorRate => ("error_rate", "rate", 4),
        Figure::PerMinute => ("per_minute", "per_minute", 1),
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

pub(super) fn series_json(series: &FigureSeries) -> Value {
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
