//! Compares the response to an instant PromQL query with expected series.

use std::collections::BTreeMap;

use http::StatusCode;
use serde::Deserialize;

use crate::check::{ResponseDifferences, parse_json};

pub(crate) const SPAN_CALLS: &str = "traces_spanmetrics_calls_total";
pub(crate) const GRAPH_REQUESTS: &str = "traces_service_graph_request_total";
pub(crate) const GRAPH_FAILURES: &str = "traces_service_graph_request_failed_total";
pub(crate) const EDGE_LABELS: &[&str] = &["client", "server", "connection_type"];

/// Values by the values of their labels. A missing label is an empty string.
pub(crate) type TotalsByLabels = BTreeMap<Vec<String>, f64>;

/// A query that sums the increase of a counter, with its expected result.
pub(super) struct PromqlCheck {
    /// A short name for reports.
    pub(super) subject: &'static str,
    pub(super) selector: String,
    pub(super) labels: &'static [&'static str],
    pub(super) expected: TotalsByLabels,
    /// The relative error that values may have.
    pub(super) tolerance: f64,
    /// The service that a warning must name. Any other warning is a mismatch.
    pub(super) warning_about: Option<String>,
}

#[derive(Deserialize)]
struct InstantQueryBody {
    data: InstantVectorBody,
    #[serde(default)]
    warnings: Vec<String>,
}

#[derive(Deserialize)]
struct InstantVectorBody {
    result: Vec<InstantSampleBody>,
}

#[derive(Deserialize)]
struct InstantSampleBody {
    metric: BTreeMap<String, String>,
    value: (f64, String),
}

/// The samples of a response, or why it is not a complete result.
fn parse_complete(status: StatusCode, body: &[u8]) -> Result<Vec<InstantSampleBody>, String> {
    let response: InstantQueryBody = parse_json(status, body)?;
    match response.warnings.first() {
        Some(warning) => Err(format!("unexpected warning: {warning}")),
        None => Ok(response.data.result),
    }
}

/// The number of series in a complete response.
pub(super) fn count_series(status: StatusCode, body: &[u8]) -> Result<usize, String> {
    Ok(parse_complete(status, body)?.len())
}

/// The values in a complete response, added up by `labels`.
pub(crate) fn parse_totals(
    labels: &[&str],
    status: StatusCode,
    body: &[u8],
) -> Result<TotalsByLabels, String> {
    let mut totals = TotalsByLabels::new();
    for InstantSampleBody { mut metric, value: (_, text) } in parse_complete(status, body)? {
        let key = labels.iter().map(|name| metric.remove(*name).unwrap_or_default()).collect();
        *totals.entry(key).or_default() += text.parse().unwrap_or(f64::NAN);
    }
    Ok(totals)
}

impl PromqlCheck {
    /// The differences from the expected result. A series with the value 0 equals a missing one.
    pub(super) fn compare(&self, status: StatusCode, body: &[u8]) -> Vec<String> {
        let response: InstantQueryBody = match parse_json(status, body) {
            Ok(response) => response,
            Err(reason) => return vec![reason],
        };
        let mut differences = ResponseDifferences::default();
        for warning in &response.warnings {
            if !self.warning_about.as_ref().is_some_and(|service| warning.contains(service)) {
                differences.add(format!("unexpected warning: {warning}"));
            }
        }
        if let Some(service) = self.warning_about.as_ref().filter(|_| response.warnings.is_empty())
        {
            differences.add(format!("no warning names {service}"));
        }
        let mut found = TotalsByLabels::new();
        for InstantSampleBody { metric, value: (_, text) } in response.data.result {
            let label = |name: &&str| metric.get(*name).cloned().unwrap_or_default();
            let key: Vec<String> = self.labels.iter().map(label).collect();
            if found.insert(key, text.parse().unwrap_or(f64::NAN)).is_some() {
                differences.add(format!("{metric:?} appears more than once"));
            }
        }
        let unexpected = found.keys().filter(|key| !self.expected.contains_key(*key));
        for key in self.expected.keys().chain(unexpected) {
            let [value, expected] =
                [&found, &self.expected].map(|totals| totals.get(key).copied().unwrap_or(0.0));
            // Even exact counts have rounding errors, because they are computed as floats.
            let error_max = expected * (self.tolerance + 1e-9) + 1e-6;
            if value.is_nan() || (value - expected).abs() > error_max {
                differences.add(format!("{key:?} is {value}, expected {expected}"));
            }
        }
        differences.into_lines()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn count_differences(series: &[(&str, &str)], warnings: &[&str], about: Option<&str>) -> usize {
        let check = PromqlCheck {
            subject: "",
            selector: String::new(),
            labels: &["service"],
            expected: TotalsByLabels::from([(vec!["a".to_owned()], 2.0)]),
            tolerance: 0.0,
            warning_about: about.map(str::to_owned),
        };
        let result: Vec<_> = series
            .iter()
            .map(|(name, value)| json!({ "metric": { "service": name }, "value": [1, value] }))
            .collect();
        let body = json!({ "data": { "result": result }, "warnings": warnings }).to_string();
        check.compare(StatusCode::OK, body.as_bytes()).len()
    }

    #[test]
    fn wrong_missing_repeated_and_additional_series_are_mismatches() {
        assert_eq!(count_differences(&[("a", "2"), ("b", "0")], &[], None), 0);
        let wrong: [&[_]; 5] = [
            &[],
            &[("a", "3")],
            &[("a", "NaN")],
            &[("a", "2"), ("a", "2")],
            &[("a", "2"), ("b", "1")],
        ];
        for series in wrong {
            assert_eq!(count_differences(series, &[], None), 1, "{series:?}");
        }
    }

    #[test]
    fn warnings_must_be_exactly_the_expected_ones() {
        let series = [("a", "2")];
        assert_eq!(count_differences(&series, &["shop has IDs"], Some("shop")), 0);
        assert_eq!(count_differences(&series, &["shop has IDs"], None), 1);
        assert_eq!(count_differences(&series, &["a block is missing"], Some("shop")), 1);
        assert_eq!(count_differences(&series, &[], Some("shop")), 1);
    }
}
