//! `clew metrics`: prints the result of a metrics query as a table.

use std::io::Write;
use std::time::Duration;

use clew_api::KeyValue;
use clew_api::metrics::{InstantSeries, MetricsInstantResponse, MetricsRangeResponse, RangeSeries};
use clew_api::params::format_duration;
use clew_model::UnixNanos;
use clew_model::time::format_rfc3339_with;
use clew_runtime::Clock;
use clew_status::table::format_rows;
use serde_json::Value;

use super::client::{QueryClient, read_as};
use super::text::format_any_value;
use super::{QueryCommandError, ResultStatus, is_metrics_query, report_status};
use crate::cli::MetricsArgs;
use crate::terminal::{escape, format_json, print_note};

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
    let clock = Clock::system();
    let client = QueryClient::new(&metrics.api, clock.clone())?;
    let range = metrics.range.resolve(clock.now_unix(), QueryCommandError::Invalid)?.parameters();
    let query = client.translate(&metrics.query, &range).await?;
    if is_metrics_query(&query) == Some(false) {
        let message = "the query has no metrics function: add one, such as `| rate()`, or use \
                       `clew search`";
        return Err(QueryCommandError::Invalid(message.to_owned()));
    }
    let is_range = metrics.step.is_some();
    let mut parameters = vec![("q", Some(query)), ("step", metrics.step.map(format_duration))];
    parameters.extend(range.iter().map(|(name, time)| (name.as_str(), Some(time.clone()))));
    parameters.extend(metrics.scope.parameters());
    let path = if is_range { "/api/metrics/query_range" } else { "/api/metrics/query" };
    let response: Value = client.get(path, &parameters, "computing").await?;
    let (table, partial) = if is_range {
        let MetricsRangeResponse { series, partial, .. } = read_as(&response)?;
        ((!series.is_empty()).then(|| format_range(&series)), partial)
    } else {
        let MetricsInstantResponse { series, partial, .. } = read_as(&response)?;
        ((!series.is_empty()).then(|| format_instant(&series)), partial)
    };
    match table {
        _ if metrics.json => writeln!(out, "{}", format_json(&response))?,
        None => print_note("no series match"),
        Some(table) => out.write_all(table.as_bytes())?,
    }
    out.flush()?;
    Ok(report_status(&partial))
}

/// A row for each series.
fn format_instant(series: &[InstantSeries]) -> String {
    let columns = LabelColumns::new(series.iter().flat_map(|one| &one.labels));
    let mut series = Vec::from_iter(series);
    if !columns.0.iter().any(|key| ORDERED_LABELS.contains(key)) {
        let rank = |one: &InstantSeries| Some(one.value.0).filter(|value| !value.is_nan());
        series.sort_by(|a, b| rank(b).partial_cmp(&rank(a)).unwrap_or(std::cmp::Ordering::Equal));
    }
    let mut rows = vec![columns.header(&["VALUE"])];
    rows.extend(series.iter().map(|one| columns.row(&one.labels, [one.value.0.to_string()])));
    format_rows(&rows)
}

/// A row for each sample.
fn format_range(series: &[RangeSeries]) -> String {
    let columns = LabelColumns::new(series.iter().flat_map(|one| &one.labels));
    let mut rows = vec![columns.header(&["TIME", "VALUE"])];
    for one in series {
        for sample in &one.samples {
            let time = format_millis(u64::try_from(sample.timestamp_ms.0).unwrap_or(0));
            rows.push(columns.row(&one.labels, [time, sample.value.0.to_string()]));
        }
    }
    format_rows(&rows)
}

/// The first columns of a table: one for each label that any series has.
struct LabelColumns<'a>(Vec<&'a str>);

impl<'a> LabelColumns<'a> {
    fn new(labels: impl Iterator<Item = &'a KeyValue>) -> Self {
        let mut keys = Vec::new();
        for label in labels {
            keys.extend(Some(label.key.as_str()).filter(|key| !keys.contains(key)));
        }
        LabelColumns(keys)
    }

    fn header(&self, others: &[&str]) -> Vec<String> {
        self.0.iter().chain(others).copied().map(escape).collect()
    }

    fn row(&self, labels: &[KeyValue], others: impl IntoIterator<Item = String>) -> Vec<String> {
        let cell = |key: &&str| {
            let label = labels.iter().find(|label| label.key == *key);
            label.map_or_else(|| "-".to_owned(), |label| format_any_value(&label.value))
        };
        self.0.iter().map(cell).chain(others).collect()
    }
}

fn format_millis(millis: u64) -> String {
    format_rfc3339_with(UnixNanos(millis.saturating_mul(1_000_000)), Duration::from_millis(1))
}
