//! `clew metrics`: prints the result of a metrics query as a table.

use std::io::Write;

use clew_model::UnixNanos;
use clew_model::time::format_rfc3339;
use clew_runtime::Clock;
use serde_json::Value;

use super::client::{QueryClient, duration_parameter, required_list, time_parameter};
use super::text::{escape, format_any_value, format_json, integer_field, list_field};
use super::{QueryCommandError, ResultStatus, is_metrics_query, print_note, report_status};
use crate::cli::MetricsArgs;
use crate::table::format_rows;

/// Labels of series that belong together in the server's order: quantiles, the buckets of a
/// histogram, and the sides of a comparison.
const ORDERED_LABELS: [&str; 3] = ["p", "__bucket", "__meta_type"];

/// Writes the series to `out`.
///
/// # Errors
/// [`QueryCommandError`] if the request fails.
pub async fn run(
    metrics: MetricsArgs,
    out: &mut dyn Write,
) -> Result<ResultStatus, QueryCommandError> {
    if is_metrics_query(&metrics.query) == Some(false) {
        let message = "the query has no metrics function: add one, such as `| rate()`, or use \
                       `clew search`";
        return Err(QueryCommandError::Invalid(message.to_owned()));
    }
    let is_range = metrics.step.is_some();
    let parameters = [
        ("q", Some(metrics.query.clone())),
        ("since", metrics.since.map(duration_parameter)),
        ("start", metrics.start.map(time_parameter)),
        ("end", metrics.end.map(time_parameter)),
        ("step", metrics.step.map(duration_parameter)),
    ];
    let path = if is_range { "/api/metrics/query_range" } else { "/api/metrics/query" };
    let client = QueryClient::new(&metrics.api, Clock::system())?;
    let response = client.get(path, &parameters, "computing").await?;
    match required_list(&response, "series")? {
        _ if metrics.json => writeln!(out, "{}", format_json(&response))?,
        [] => print_note("no series match"),
        series => out.write_all(format_series(series, is_range).as_bytes())?,
    }
    out.flush()?;
    Ok(report_status(&response))
}

/// A column for each label, and a row for each series or, for a range, each sample.
fn format_series(series: &[Value], is_range: bool) -> String {
    let mut keys: Vec<&str> = Vec::new();
    for label in series.iter().flat_map(|one| list_field(&one["labels"])) {
        keys.extend(label["key"].as_str().filter(|key| !keys.contains(key)));
    }
    let mut series: Vec<&Value> = series.iter().collect();
    if !is_range && !keys.iter().any(|key| ORDERED_LABELS.contains(key)) {
        let rank = |one: &Value| Some(read_value(one)).filter(|value| !value.is_nan());
        series.sort_by(|a, b| rank(b).partial_cmp(&rank(a)).unwrap_or(std::cmp::Ordering::Equal));
    }
    let titles = is_range.then_some("TIME").into_iter().chain(["VALUE"]);
    let mut rows = vec![keys.iter().copied().chain(titles).map(escape).collect::<Vec<_>>()];
    for one in series {
        let cell = |key: &&str| {
            let label = list_field(&one["labels"]).iter().find(|label| label["key"] == **key);
            label.map_or_else(|| "-".to_owned(), |label| format_any_value(&label["value"]))
        };
        let labels: Vec<String> = keys.iter().map(cell).collect();
        if !is_range {
            rows.push([&*labels, &[read_value(one).to_string()]].concat());
        }
        for sample in list_field(&one["samples"]) {
            let time = format_millis(integer_field(&sample["timestampMs"]));
            rows.push([&*labels, &[time, read_value(sample).to_string()]].concat());
        }
    }
    format_rows(&rows)
}

/// The value of a series or a sample. NaN and infinities are strings.
fn read_value(holder: &Value) -> f64 {
    let value = &holder["value"];
    value.as_f64().or_else(|| value.as_str()?.parse().ok()).unwrap_or(0.0)
}

fn format_millis(millis: u64) -> String {
    let time = format_rfc3339(UnixNanos(millis.saturating_mul(1_000_000)));
    match millis % 1_000 {
        0 => time,
        fraction => format!("{}.{fraction:03}Z", time.trim_end_matches('Z')),
    }
}
