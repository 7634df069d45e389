//! `clew metrics`: prints the result of a metrics query as a table.

mod compare;

use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;

use clew_api::metrics::{InstantSeries, MetricsInstantResponse, MetricsRangeResponse, RangeSeries};
use clew_api::params::format_duration;
use clew_api::{AnyValue, KeyValue};
use clew_model::UnixNanos;
use clew_model::time::format_rfc3339_with;
use clew_status::table::format_rows;
use serde_json::Value;

use self::compare::{SIDE_LABEL, format_comparison};
use super::client::{QueryClient, read_as};
use super::text::format_any_value;
use super::{QueryCommandError, ResultStatus, is_metrics_query, report_hint, report_status};
use crate::cli::MetricsArgs;
use crate::terminal::{escape, format_json, print_note};

/// Labels of series that belong together in the server's order: quantiles, and the buckets of a
/// histogram.
const ORDERED_LABELS: [&str; 2] = ["p", "__bucket"];

/// Further digits of a sum are mostly errors of rounding. `--json` has all.
const SIGNIFICANT_DIGITS: usize = 7;

/// Writes the series to `out`.
///
/// # Errors
/// [`QueryCommandError`] if the request fails.
pub async fn run(
    metrics: MetricsArgs,
    out: &mut dyn Write,
) -> Result<ResultStatus, QueryCommandError> {
    let client = QueryClient::new(&metrics.api)?;
    let range = metrics.range.resolve()?.parameters();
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
    report_hint(&partial);
    Ok(report_status(&partial))
}

/// A row for each series.
fn format_instant(series: &[InstantSeries]) -> String {
    let columns = LabelColumns::new(series.iter().flat_map(|one| &one.labels));
    if columns.keys.contains(&SIDE_LABEL) {
        return format_comparison(series.iter().map(|one| (&one.labels[..], None, one.value.0)));
    }
    let mut series = Vec::from_iter(series);
    if !columns.keys.iter().any(|key| ORDERED_LABELS.contains(key)) {
        let rank = |one: &InstantSeries| Some(one.value.0).filter(|value| !value.is_nan());
        series.sort_by(|a, b| rank(b).partial_cmp(&rank(a)).unwrap_or(std::cmp::Ordering::Equal));
    }
    let mut rows = vec![columns.header(&["VALUE"])];
    rows.extend(series.iter().map(|one| columns.row(&one.labels, [format_number(one.value.0)])));
    format_rows(&rows)
}

/// A row for each sample.
fn format_range(series: &[RangeSeries]) -> String {
    let columns = LabelColumns::new(series.iter().flat_map(|one| &one.labels));
    let samples = series.iter().flat_map(|one| {
        one.samples.iter().map(move |sample| {
            let time = format_millis(u64::try_from(sample.timestamp_ms.0).unwrap_or(0));
            (&one.labels[..], time, sample.value.0)
        })
    });
    if columns.keys.contains(&SIDE_LABEL) {
        return format_comparison(samples.map(|(labels, time, value)| (labels, Some(time), value)));
    }
    let mut rows = vec![columns.header(&["TIME", "VALUE"])];
    rows.extend(
        samples.map(|(labels, time, value)| columns.row(labels, [time, format_number(value)])),
    );
    format_rows(&rows)
}

/// Rounds the fraction. The whole part keeps all its digits.
fn format_number(value: f64) -> String {
    let digits = SIGNIFICANT_DIGITS.max(format!("{:.0}", value.abs()).len());
    format!("{value:.0$e}", digits - 1).parse::<f64>().unwrap_or(value).to_string()
}

/// Text that reads like a number or a flag gets quotes, because it is another group.
fn format_label(value: &AnyValue, has_mixed_types: bool) -> String {
    let text = format_any_value(value);
    let is_ambiguous = text.parse::<f64>().is_ok() || text.parse::<bool>().is_ok();
    if has_mixed_types && value.string_value.is_some() && is_ambiguous {
        format!("\"{text}\"")
    } else {
        text
    }
}

/// The first columns of a table: one for each label that any series has.
struct LabelColumns<'a> {
    keys: Vec<&'a str>,
    /// Those with a value that is not text.
    typed_keys: BTreeSet<&'a str>,
}

impl<'a> LabelColumns<'a> {
    fn new(labels: impl Iterator<Item = &'a KeyValue>) -> Self {
        let (mut keys, mut typed_keys) = (Vec::new(), BTreeSet::new());
        for label in labels {
            keys.extend(Some(label.key.as_str()).filter(|key| !keys.contains(key)));
            typed_keys.extend(label.value.string_value.is_none().then_some(label.key.as_str()));
        }
        LabelColumns { keys, typed_keys }
    }

    fn header(&self, others: &[&str]) -> Vec<String> {
        self.keys.iter().chain(others).copied().map(escape).collect()
    }

    fn row(&self, labels: &[KeyValue], others: impl IntoIterator<Item = String>) -> Vec<String> {
        let cell = |key: &&str| {
            let label = labels.iter().find(|label| label.key == *key);
            label.map_or_else(
                || "-".to_owned(),
                |label| format_label(&label.value, self.typed_keys.contains(key)),
            )
        };
        self.keys.iter().map(cell).chain(others).collect()
    }
}

fn format_millis(millis: u64) -> String {
    format_rfc3339_with(UnixNanos(millis.saturating_mul(1_000_000)), Duration::from_millis(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_lose_only_their_noise() {
        for (value, text) in [
            (0.690_203_099_999_998_7, "0.6902031"),
            (-0.000_000_012_5, "-0.0000000125"),
            (123_456_789_012.0, "123456789012"),
            (0.0, "0"),
            (f64::NAN, "NaN"),
        ] {
            assert_eq!(format_number(value), text);
        }
    }
}
