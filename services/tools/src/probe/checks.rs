//! The checks: write a known trace, and find it in every way that the API offers.

use std::collections::BTreeSet;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use clew_api::PartialNotice;
use clew_api::metrics::MetricsRangeResponse;
use clew_api::search::SearchResponse;
use clew_api::tags::TagValuesV2;
use clew_model::id::to_hex;
use clew_runtime::Clock;
use serde::Deserialize as _;
use serde_json::Value;

use super::outcome::CheckOutcome;
use super::target::{ProbeResponse, ProbeTarget};
use super::trace::{ID_ATTRIBUTE, ProbeTrace, SERVICE};

/// Delay before a trace that was not found is looked up again.
const RETRY_DELAY: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProbeCheck {
    /// Write a trace.
    Write,
    /// Read it by its ID.
    Trace,
    /// Search for it by an attribute.
    Search,
    /// Find its service among the values of a tag.
    Tags,
    /// Count its spans with a metrics query.
    Metrics,
    /// Read an older trace by its ID.
    Older,
}

impl ProbeCheck {
    pub(super) const ALL: [ProbeCheck; 6] = [
        ProbeCheck::Write,
        ProbeCheck::Trace,
        ProbeCheck::Search,
        ProbeCheck::Tags,
        ProbeCheck::Metrics,
        ProbeCheck::Older,
    ];

    /// The checks that read a new trace.
    pub(super) const NEW_TRACE_READS: [ProbeCheck; 4] =
        [ProbeCheck::Trace, ProbeCheck::Search, ProbeCheck::Tags, ProbeCheck::Metrics];

    pub(super) const fn as_str(self) -> &'static str {
        match self {
            ProbeCheck::Write => "write",
            ProbeCheck::Trace => "trace",
            ProbeCheck::Search => "search",
            ProbeCheck::Tags => "tags",
            ProbeCheck::Metrics => "metrics",
            ProbeCheck::Older => "older",
        }
    }
}

/// Tries once to write a trace.
pub(super) async fn write(
    target: &ProbeTarget,
    probe_trace: &ProbeTrace,
    timeout: Duration,
    clock: &Clock,
) -> CheckOutcome {
    let request = probe_trace.export();
    match clock.timeout(timeout, target.export(&request)).await {
        None => CheckOutcome::Error(format!("no acknowledgement within {timeout:?}")),
        Some(Err(message)) => CheckOutcome::Error(message),
        Some(Ok(response)) => check_write(&response),
    }
}

fn check_write(response: &ProbeResponse) -> CheckOutcome {
    if response.status != 200 {
        return CheckOutcome::Error(format!("{}: {}", response.status, response.text));
    }
    // OTLP/JSON encodes 64-bit numbers as strings.
    match &response.body["partialSuccess"]["rejectedSpans"] {
        Value::Null => CheckOutcome::Ok,
        Value::String(count) if count == "0" => CheckOutcome::Ok,
        Value::Number(count) if count.as_u64() == Some(0) => CheckOutcome::Ok,
        _ => CheckOutcome::Wrong(format!("spans were rejected: {}", response.text)),
    }
}

/// Looks for the trace until it is found or the timeout expires. Missing and partial results and
/// errors may be temporary; wrong results are not.
pub(super) async fn find(
    check: ProbeCheck,
    target: &ProbeTarget,
    probe_trace: &ProbeTrace,
    timeout: Duration,
    clock: &Clock,
) -> CheckOutcome {
    let until = clock.monotonic() + timeout;
    loop {
        let left = until.saturating_sub(clock.monotonic());
        let result = clock.timeout(left, send_query(check, target, probe_trace)).await;
        let outcome = match result {
            None => CheckOutcome::Error(format!("no response within {timeout:?}")),
            Some(Err(message)) => CheckOutcome::Error(message),
            Some(Ok(response)) => check_response(check, &response, probe_trace),
        };
        let is_final =
            matches!(outcome, CheckOutcome::Ok | CheckOutcome::Wrong(_) | CheckOutcome::Skipped(_));
        if is_final || clock.monotonic() + RETRY_DELAY >= until {
            return outcome;
        }
        clock.sleep(RETRY_DELAY).await;
    }
}

async fn send_query(
    check: ProbeCheck,
    target: &ProbeTarget,
    probe_trace: &ProbeTrace,
) -> Result<ProbeResponse, String> {
    let selector = format!("{{ span.{ID_ATTRIBUTE} = \"{}\" }}", probe_trace.id);
    // The trace may be old, so the time range is relative to it, not to the current time.
    let seconds = probe_trace.start / 1_000_000_000;
    let (start, end) = ((seconds - 60).to_string(), (seconds + 60).to_string());
    let range = [("start", start.as_str()), ("end", end.as_str())];
    let with = |q| [("q", q), range[0], range[1]];
    match check {
        ProbeCheck::Search => target.query("/api/search", &with(selector.as_str())).await,
        ProbeCheck::Tags => {
            let path = "/api/v2/search/tag/resource.service.name/values";
            target.query(path, &with(selector.as_str())).await
        }
        ProbeCheck::Metrics => {
            let q = format!("{selector} | count_over_time()");
            let [q, start, end] = with(q.as_str());
            target.query("/api/metrics/query_range", &[q, start, end, ("step", "60s")]).await
        }
        ProbeCheck::Write | ProbeCheck::Trace | ProbeCheck::Older => {
            target.query(&format!("/api/v2/traces/{}", probe_trace.trace_id), &[]).await
        }
    }
}

fn check_response(
    check: ProbeCheck,
    response: &ProbeResponse,
    probe_trace: &ProbeTrace,
) -> CheckOutcome {
    let not_there = matches!(response.status, 400 | 404 | 501);
    match (response.status, check) {
        (200, _) => {}
        (_, ProbeCheck::Metrics) if not_there => {
            return CheckOutcome::Skipped(response.text.clone());
        }
        (404, ProbeCheck::Trace | ProbeCheck::Older) => return CheckOutcome::Missing,
        (status, _) => return CheckOutcome::Error(format!("{status}: {}", response.text)),
    }
    let body = &response.body;
    if let Some(missing) = PartialNotice::deserialize(body).unwrap_or_default().missing() {
        return CheckOutcome::Partial(missing.to_owned());
    }
    let outcome = match check {
        ProbeCheck::Search => {
            SearchResponse::deserialize(body).map(|found| check_search(&found, probe_trace))
        }
        ProbeCheck::Tags => TagValuesV2::deserialize(body).map(|found| check_tags(&found)),
        ProbeCheck::Metrics => {
            MetricsRangeResponse::deserialize(body).map(|found| check_metrics(&found, probe_trace))
        }
        ProbeCheck::Write | ProbeCheck::Trace | ProbeCheck::Older => {
            Ok(check_trace(body, probe_trace))
        }
    };
    outcome.unwrap_or_else(|error| CheckOutcome::Error(format!("unexpected response: {error}")))
}

fn check_trace(body: &Value, probe_trace: &ProbeTrace) -> CheckOutcome {
    let mut found = Vec::new();
    span_ids(&body["trace"], &mut found);
    let ids: BTreeSet<&str> = found.iter().map(String::as_str).collect();
    let expected: BTreeSet<&str> = probe_trace.span_ids.iter().map(String::as_str).collect();
    if ids.len() != found.len() {
        CheckOutcome::Wrong(format!("duplicate span: {found:?}"))
    } else if !ids.is_subset(&expected) {
        CheckOutcome::Wrong(format!("unexpected spans: {found:?}"))
    } else if ids == expected {
        CheckOutcome::Ok
    } else {
        CheckOutcome::Missing
    }
}

/// Collects all span IDs in a message, whether they are in hex or in base64.
fn span_ids(value: &Value, found: &mut Vec<String>) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| span_ids(item, found)),
        Value::Object(fields) => {
            if let (Some(Value::String(id)), true) =
                (fields.get("spanId"), fields.contains_key("startTimeUnixNano"))
            {
                found.push(span_id_hex(id));
            }
            fields.values().for_each(|field| span_ids(field, found));
        }
        _ => {}
    }
}

/// The ID in hex. Tempo's JSON has IDs in base64, OTLP's has them in hex.
fn span_id_hex(id: &str) -> String {
    let is_digits = id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_digits {
        return id.to_ascii_lowercase();
    }
    match BASE64_STANDARD.decode(id) {
        Ok(bytes) => to_hex(&bytes),
        Err(_) => id.to_owned(),
    }
}

fn check_search(found: &SearchResponse, probe_trace: &ProbeTrace) -> CheckOutcome {
    let ids = Vec::from_iter(found.traces.iter().map(|trace| format!("{:0>32}", trace.trace_id)));
    match ids.as_slice() {
        [] => CheckOutcome::Missing,
        [only] if *only == probe_trace.trace_id => CheckOutcome::Ok,
        _ => CheckOutcome::Wrong(format!("the search for one trace returned {ids:?}")),
    }
}

fn check_tags(found: &TagValuesV2) -> CheckOutcome {
    let names = Vec::from_iter(found.tag_values.iter().map(|typed| typed.value.as_str()));
    match names.as_slice() {
        [] => CheckOutcome::Missing,
        [SERVICE] => CheckOutcome::Ok,
        _ => CheckOutcome::Wrong(format!("expected one service, got {names:?}")),
    }
}

fn check_metrics(found: &MetricsRangeResponse, probe_trace: &ProbeTrace) -> CheckOutcome {
    let samples = found.series.iter().flat_map(|series| &series.samples);
    let sum: f64 = samples.map(|sample| sample.value.0).sum();
    #[allow(clippy::cast_precision_loss, reason = "three")]
    let expected = probe_trace.span_ids.len() as f64;
    if sum == expected {
        CheckOutcome::Ok
    } else if sum < expected {
        CheckOutcome::Missing
    } else {
        CheckOutcome::Wrong(format!("expected a count of {expected} spans, got {sum}"))
    }
}

#[cfg(test)]
mod tests {
    use clew_model::UnixNanos;
    use clew_runtime::Rng;
    use serde_json::json;

    use super::*;

    fn probe_trace() -> ProbeTrace {
        ProbeTrace::new(&Rng::seeded(7), UnixNanos::from_seconds(1_700_000_000))
    }

    fn response(status: u16, body: Value) -> ProbeResponse {
        ProbeResponse { status, text: body.to_string(), body }
    }

    fn trace(ids: &[&str]) -> Value {
        let spans: Vec<Value> =
            ids.iter().map(|id| json!({"spanId": id, "startTimeUnixNano": "1"})).collect();
        json!({"trace": {"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]}})
    }

    #[test]
    fn a_trace_is_ok_only_with_exactly_its_spans() {
        let probe_trace = probe_trace();
        let [a, b, c] = [0, 1, 2].map(|n| probe_trace.span_ids[n].as_str());
        let outcome = |ids: &[&str]| {
            check_response(ProbeCheck::Trace, &response(200, trace(ids)), &probe_trace)
        };
        assert_eq!(outcome(&[a, b, c]), CheckOutcome::Ok);
        assert_eq!(outcome(&[c, a]), CheckOutcome::Missing);
        assert_eq!(outcome(&[]), CheckOutcome::Missing);
        assert!(matches!(outcome(&[a, b, c, c]), CheckOutcome::Wrong(_)));
        assert!(matches!(outcome(&[a, b, c, "00000000000000ff"]), CheckOutcome::Wrong(_)));
        assert_eq!(
            check_response(ProbeCheck::Trace, &response(404, Value::Null), &probe_trace),
            CheckOutcome::Missing
        );
        let mut partial = trace(&[a]);
        partial["status"] = json!("PARTIAL");
        let outcome = check_response(ProbeCheck::Trace, &response(200, partial), &probe_trace);
        assert!(matches!(outcome, CheckOutcome::Partial(_)));
    }

    #[test]
    fn ids_are_read_in_both_forms() {
        assert_eq!(span_id_hex("00f067aa0ba902b7"), "00f067aa0ba902b7");
        assert_eq!(span_id_hex("APBnqgupArc="), "00f067aa0ba902b7");
    }

    #[test]
    fn search_tag_and_metrics_responses_are_checked() {
        let probe_trace = probe_trace();
        let search = |ids: &[&str]| {
            let traces: Vec<Value> =
                ids.iter().map(|id| json!({"traceID": id, "startTimeUnixNano": "1"})).collect();
            check_response(
                ProbeCheck::Search,
                &response(200, json!({"traces": traces})),
                &probe_trace,
            )
        };
        assert_eq!(search(&[probe_trace.trace_id.trim_start_matches('0')]), CheckOutcome::Ok);
        assert_eq!(search(&[]), CheckOutcome::Missing);
        assert!(matches!(search(&["1"]), CheckOutcome::Wrong(_)));
        let tags = |values: Value| {
            check_response(
                ProbeCheck::Tags,
                &response(200, json!({"tagValues": values})),
                &probe_trace,
            )
        };
        assert_eq!(tags(json!([{"type": "string", "value": SERVICE}])), CheckOutcome::Ok);
        assert_eq!(tags(json!([])), CheckOutcome::Missing);
        let count = |values: &[f64]| {
            let values =
                Vec::from_iter(values.iter().map(|n| json!({"timestampMs": "1", "value": n})));
            let body = json!({"series": [{"labels": [], "samples": values}]});
            check_response(ProbeCheck::Metrics, &response(200, body), &probe_trace)
        };
        assert_eq!(count(&[1.0, 2.0]), CheckOutcome::Ok);
        assert_eq!(count(&[]), CheckOutcome::Missing);
        assert!(matches!(count(&[4.0]), CheckOutcome::Wrong(_)));
        let unsupported =
            check_response(ProbeCheck::Metrics, &response(400, Value::Null), &probe_trace);
        assert!(matches!(unsupported, CheckOutcome::Skipped(_)));
        let failed = check_response(ProbeCheck::Metrics, &response(500, Value::Null), &probe_trace);
        assert!(matches!(failed, CheckOutcome::Error(_)));
    }

    #[test]
    fn a_write_is_ok_only_if_nothing_was_rejected() {
        assert_eq!(check_write(&response(200, json!({}))), CheckOutcome::Ok);
        assert_eq!(check_write(&response(200, json!({"partialSuccess": {}}))), CheckOutcome::Ok);
        let rejected = json!({"partialSuccess": {"rejectedSpans": "1"}});
        assert!(matches!(check_write(&response(200, rejected)), CheckOutcome::Wrong(_)));
        assert!(matches!(check_write(&response(503, Value::Null)), CheckOutcome::Error(_)));
    }
}
