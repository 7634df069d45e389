//! Brings the answers of Clew and ClickHouse into one form, and compares them.

use std::collections::BTreeMap;

use clew_model::TraceId;
use http::StatusCode;
use serde_json::Value;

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

/// The traces or series of a response of Clew. The error is a message for the report.
pub(super) fn parse_response(status: StatusCode, body: &[u8]) -> Result<SpanCounts, String> {
    let response: Value = parse_json(status, body)?;
    if response["status"] == "PARTIAL" {
        return Err(format!("the response is partial: {}", response["message"]));
    }
    let mut counts = SpanCounts::new();
    for trace in items(&response["traces"]) {
        let id = TraceId::parse_padded(trace["traceID"].as_str().unwrap_or_default());
        let id = id.map_err(|error| format!("cannot read a trace ID: {error}"))?;
        let matched = items(&trace["spanSets"]).iter().filter_map(|set| set["matched"].as_u64());
        *counts.entry(id.to_string()).or_default() += matched.sum::<u64>();
    }
    for series in items(&response["series"]) {
        let label = series["labels"][0]["value"]["stringValue"].as_str();
        let label = label.filter(|label| *label != "nil").unwrap_or_default();
        let values = items(&series["samples"]).iter().filter_map(|sample| sample["value"].as_f64());
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a count")]
        let spans = values.sum::<f64>() as u64;
        *counts.entry(label.to_owned()).or_default() += spans;
    }
    Ok(counts)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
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
    use serde_json::json;

    use super::*;

    fn parse(body: &Value) -> Result<SpanCounts, String> {
        parse_response(StatusCode::OK, body.to_string().as_bytes())
    }

    fn counts(pairs: &[(&str, u64)]) -> SpanCounts {
        pairs.iter().map(|(key, spans)| ((*key).to_owned(), *spans)).collect()
    }

    #[test]
    fn traces_and_series_have_the_keys_of_clickhouse() {
        let search = json!({"traces": [{"traceID": "ab", "spanSets": [{"matched": 4}]}]});
        assert_eq!(parse(&search), Ok(counts(&[(&format!("{:0>32}", "ab"), 4)])));
        let series = |label| json!({"labels": [{"value": {"stringValue": label}}], "samples": [{"value": 7.0}]});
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
