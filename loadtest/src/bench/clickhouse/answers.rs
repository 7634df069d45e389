//! Brings the answers of Clew and ClickHouse into one form, and compares them.

use std::collections::BTreeMap;

use clew_api::metrics::MetricsRangeResponse;
use clew_api::search::SearchResponse;
use clew_model::TraceId;
use http::StatusCode;
use serde::Deserialize;

use crate::check::{ResponseDifferences, parse_json};

/// The number of spans by trace ID, or by label. Spans without a label count under the empty one.
pub(super) type SpanCounts = BTreeMap<String, u64>;

/// The rows of a SQL result, in their order.
pub(super) fn parse_rows(rows: Vec<Vec<String>>) -> Option<Vec<(String, u64)>> {
    let parse_row = |row: Vec<String>| {
        let [key, spans] = <[String; 2]>::try_from(row).ok()?;
        Some((key, spans.parse().ok()?))
    };
    rows.into_iter().map(parse_row).collect()
}

#[derive(Deserialize)]
#[serde(untagged)]
enum QueryResponse {
    Search(SearchResponse),
    Metrics(MetricsRangeResponse),
}

/// The traces or series of a response of Clew. The error is a message for the report.
pub(super) fn parse_response(status: StatusCode, body: &[u8]) -> Result<SpanCounts, String> {
    let (traces, series, partial) = match parse_json(status, body)? {
        QueryResponse::Search(found) => (found.traces, Vec::new(), found.partial),
        QueryResponse::Metrics(found) => (Vec::new(), found.series, found.partial),
    };
    if let Some(missing) = partial.missing() {
        return Err(format!("the response is partial: {missing}"));
    }
    let mut counts = SpanCounts::new();
    for trace in traces {
        let id = TraceId::parse_padded(&trace.trace_id);
        let id = id.map_err(|error| format!("cannot read a trace ID: {error}"))?;
        let matched = trace.span_sets.iter().map(|set| u64::from(set.matched));
        *counts.entry(id.to_string()).or_default() += matched.sum::<u64>();
    }
    for series in series {
        let label = series.labels.first().and_then(|label| label.value.string_value.as_deref());
        let label = label.filter(|label| *label != "nil").unwrap_or_default();
        let values = series.samples.iter().map(|sample| sample.value.0);
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a count")]
        let spans = values.sum::<f64>() as u64;
        *counts.entry(label.to_owned()).or_default() += spans;
    }
    Ok(counts)
}

/// One line for each of the first keys whose counts differ.
pub(super) fn list_differences(clew: &SpanCounts, clickhouse: &SpanCounts) -> Vec<String> {
    let mut differences = ResponseDifferences::default();
    let only_in_clickhouse = clickhouse.keys().filter(|key| !clew.contains_key(*key));
    for key in clew.keys().chain(only_in_clickhouse) {
        if clew.get(key) != clickhouse.get(key) {
            let [ours, theirs] = [clew, clickhouse].map(|counts| counts.get(key).unwrap_or(&0));
            differences.add(format!("{key:?} has {ours} spans in Clew, {theirs} in ClickHouse"));
        }
    }
    differences.into_lines()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn parse(body: &Value) -> Result<SpanCounts, String> {
        parse_response(StatusCode::OK, body.to_string().as_bytes())
    }

    fn counts(pairs: &[(&str, u64)]) -> SpanCounts {
        pairs.iter().map(|(key, spans)| ((*key).to_owned(), *spans)).collect()
    }

    #[test]
    fn traces_and_series_have_the_keys_of_clickhouse() {
        let sets = json!([{"matched": 4, "spans": []}]);
        let search =
            json!({"traces": [{"traceID": "ab", "startTimeUnixNano": "1", "spanSets": sets}]});
        assert_eq!(parse(&search), Ok(counts(&[(&format!("{:0>32}", "ab"), 4)])));
        let series = |label| {
            let label = json!({"key": "k", "value": {"stringValue": label}});
            json!({"labels": [label], "samples": [{"timestampMs": "1", "value": 7.0}]})
        };
        let metrics = json!({"series": [series("nil"), series("KeyError")]});
        assert_eq!(parse(&metrics), Ok(counts(&[("", 7), ("KeyError", 7)])));
    }

    #[test]
    fn a_partial_response_is_not_an_empty_result() {
        assert!(parse(&json!({"status": "PARTIAL", "traces": []})).is_err());
    }

    #[test]
    fn missing_extra_and_miscounted_keys_differ() {
        let clew = counts(&[("same", 1), ("extra", 2), ("miscounted", 3)]);
        let clickhouse = counts(&[("same", 1), ("missing", 4), ("miscounted", 5)]);
        let expected = [
            r#""extra" has 2 spans in Clew, 0 in ClickHouse"#,
            r#""miscounted" has 3 spans in Clew, 5 in ClickHouse"#,
            r#""missing" has 0 spans in Clew, 4 in ClickHouse"#,
        ];
        assert_eq!(list_differences(&clew, &clickhouse), expected);
        assert!(list_differences(&clew, &clew).is_empty());
    }
}
