//! Compares the response to an instant PromQL query with expected series.

use std::collections::BTreeMap;

use http::StatusCode;
use serde::Deserialize;

use super::mismatch::{ResponseDifferences, parse_json};

pub(crate) const SPAN_CALLS: &str = "traces_spanmetrics_calls_total";
pub(crate) const GRAPH_REQUESTS: &str = "traces_service_graph_request_total";
pub(crate) const GRAPH_FAILURES: &str = "traces_service_graph_request_failed_total";
pub(crate) const EDGE_LABELS: &[&str] = &["client", "server", "connection_type"];

/// Values by the values of their labels. A missing label is an empty string.
pub(crate) type TotalsByLabels = BTreeMap<Vec<String>, f64>;

/// A query that sums the increase of a counter, with its expected result.
pub(crate) struct PromqlCheck {
    /// A short name for reports.
    pub(crate) subject: &'static str,
    pub(crate) selector: String,
    pub(crate) labels: &'static [&'static str],
    pub(crate) expected: TotalsByLabels,
    /// The relative error that values may have.
    pub(crate) tolerance: f64,
    /// The service that a warning must name. Any other warning is a mismatch.
    pub(crate) warning_about: Option<String>,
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
pub(crate) fn count_series(status: StatusCode, body: &[u8]) -> Result<usize, String> {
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

/// The counts that are out of bounds. A missing series has the count 0.
pub(crate) fn compare_counts(
    found: &TotalsByLabels,
    lower: &TotalsByLabels,
    upper: &TotalsByLabels,
) -> Vec<String> {
    // Even exact counts have rounding errors, because they are computed as floats.
    let error_max = |count: f64| count * 1e-9 + 1e-6;
    let mut differences = ResponseDifferences::default();
    for key in upper.keys().chain(found.keys().filter(|key| !upper.contains_key(*key))) {
        let [value, least, most] =
            [found, lower, upper].map(|totals| totals.get(key).copied().unwrap_or(0.0));
        if !(least - error_max(least)..=most + error_max(most)).contains(&value) {
            differences.add(format!("{key:?} is {value}, expected {least} to {most}"));
        }
    }
    differences.into_lines()
}

impl PromqlCheck {
    /// The differences from the expected result. A series with the value 0 equals a missing one.
    pub(crate) fn compare(&self, status: StatusCode, body: &[u8]) -> Vec<String> {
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
        let [lower, upper] = [1.0 - self.tolerance, 1.0 + self.tolerance].map(|factor| {
            self.expected.iter().map(|(key, value)| (key.clone(), value * factor)).collect()
        });
        [differences.into_lines(), compare_counts(&found, &lower, &upper)].concat()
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

    #[test]
    fn counts_outside_their_bounds_are_mismatches() {
        let totals = |series: &[(&str, f64)]| -> TotalsByLabels {
            series.iter().map(|(name, count)| (vec![(*name).to_owned()], *count)).collect()
        };
        let (lower, upper) = (totals(&[("a", 2.0)]), totals(&[("a", 3.0), ("b", 1.0)]));
        let mismatches = |found| compare_counts(&totals(found), &lower, &upper).len();
        assert_eq!(mismatches(&[("a", 2.0), ("c", 0.0)]), 0);
        assert_eq!(mismatches(&[("a", 3.0), ("b", 1.0)]), 0);
        assert_eq!(mismatches(&[]), 1);
        assert_eq!(mismatches(&[("a", f64::NAN)]), 1);
        assert_eq!(mismatches(&[("a", 1.0), ("b", 2.0), ("c", 1.0)]), 3);
    }
}
