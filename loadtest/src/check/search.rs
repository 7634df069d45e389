//! Comparison of a search response with the traces it must return.

use std::collections::{BTreeMap, HashMap, HashSet};

use clap::ValueEnum;
use clew_model::TraceId;
use http::StatusCode;
use serde::Deserialize;

use super::{ResponseDifferences, parse_json};
use crate::expect::{ExpectedHit, ExpectedSummary};
use crate::target::SPANS_PER_SET;

/// Which traces a search returns, and how they are ordered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum SearchOrder {
    /// Exactly the newest by start time, with ties ordered by ID. Filters see whole traces, and
    /// trace summaries are exact.
    Newest,
    /// Any matching traces in any order, without comparing summaries. For servers that stop at the
    /// first matches, and evaluate only the part of a trace that is in one block.
    Any,
}

/// The facts about all traces, by ID.
pub struct ExpectedSummaryIndex<'a> {
    traces: &'a [ExpectedSummary],
    by_id: HashMap<TraceId, &'a ExpectedSummary>,
}

impl<'a> ExpectedSummaryIndex<'a> {
    pub fn new(traces: &'a [ExpectedSummary]) -> ExpectedSummaryIndex<'a> {
        ExpectedSummaryIndex {
            traces,
            by_id: traces.iter().map(|trace| (trace.id, trace)).collect(),
        }
    }

    fn is_uncertain(&self, id: TraceId) -> bool {
        self.by_id.get(&id).is_some_and(|trace| !trace.is_acked)
    }
}

#[derive(Deserialize)]
struct SearchBody {
    #[serde(default)]
    traces: Vec<TraceBody>,
    status: Option<String>,
    message: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TraceBody {
    #[serde(rename = "traceID")]
    trace_id: String,
    #[serde(default)]
    root_service_name: String,
    #[serde(default)]
    root_trace_name: String,
    start_time_unix_nano: String,
    #[serde(default)]
    duration_ms: u64,
    #[serde(default)]
    span_sets: Vec<SpanSetBody>,
    #[serde(default)]
    service_stats: BTreeMap<String, ServiceStatsBody>,
}

#[derive(Deserialize)]
struct SpanSetBody {
    #[serde(default)]
    matched: u64,
    #[serde(default)]
    spans: Vec<SpanBody>,
}

#[derive(Deserialize)]
struct SpanBody {
    #[serde(rename = "spanID")]
    span_id: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ServiceStatsBody {
    #[serde(default)]
    span_count: u64,
    #[serde(default)]
    error_count: u64,
}

/// Whether a search response contains the trace.
pub fn contains_trace(body: &[u8], id: TraceId) -> bool {
    parse_json::<SearchBody>(StatusCode::OK, body).is_ok_and(|response| {
        response.traces.iter().any(|trace| TraceId::parse_padded(&trace.trace_id) == Ok(id))
    })
}

/// The differences between a search response and `hits`, the matching traces, newest first. Traces
/// with spans whose export had an unknown result may be present or not.
pub fn compare_search(
    hits: &[ExpectedHit],
    index: &ExpectedSummaryIndex<'_>,
    limit: usize,
    order: SearchOrder,
    status: StatusCode,
    body: &[u8],
) -> Vec<String> {
    let response: SearchBody = match parse_json(status, body) {
        Ok(response) => response,
        Err(reason) => return vec![reason],
    };
    let mut differences = ResponseDifferences::default();
    if response.status.as_deref() == Some("PARTIAL") {
        differences.add(format!("partial: {}", response.message.unwrap_or_default()));
    }
    if response.traces.len() > limit {
        differences.add(format!("{} traces, but the limit was {limit}", response.traces.len()));
    }
    let mut found = Vec::with_capacity(response.traces.len());
    let mut seen = HashSet::new();
    for trace in &response.traces {
        let Ok(id) = TraceId::parse_padded(&trace.trace_id) else {
            differences.add(format!("not a trace ID: {}", trace.trace_id));
            continue;
        };
        if !seen.insert(id) {
            differences.add(format!("trace {id} appears more than once"));
        }
        found.push((id, trace));
    }
    let full = found.len() >= limit;
    found.retain(|(id, _)| !index.is_uncertain(*id));
    let expected = hits.iter().map(|hit| (&index.traces[hit.trace], hit.matched));
    let expected = Vec::from_iter(expected.filter(|(summary, _)| summary.is_acked));
    // If the response is full, uncertain traces in it displace as many acknowledged ones.
    let count = if full { found.len() } else { expected.len() };
    match order {
        SearchOrder::Newest => {
            let expected = &expected[..count.min(expected.len())];
            compare_order(expected, &found, index, &mut differences);
            compare_summaries(expected, &found, &mut differences);
        }
        SearchOrder::Any => compare_choice(&expected, &found, count, &mut differences),
    }
    differences.into_lines()
}

fn compare_order(
    expected: &[(&ExpectedSummary, u32)],
    found: &[(TraceId, &TraceBody)],
    index: &ExpectedSummaryIndex<'_>,
    differences: &mut ResponseDifferences,
) {
    let expected: Vec<TraceId> = expected.iter().map(|(summary, _)| summary.id).collect();
    let ids: Vec<TraceId> = found.iter().map(|(id, _)| *id).collect();
    if expected == ids {
        return;
    }
    differences.add(format!("{} traces, {} expected", ids.len(), expected.len()));
    let (wanted_set, found_set): (HashSet<_>, HashSet<_>) =
        (expected.iter().collect(), ids.iter().collect());
    let name = |id: &TraceId| match index.by_id.get(id) {
        Some(trace) => format!("{id} (start {})", trace.start),
        None => format!("{id} (never sent)"),
    };
    for (position, id) in
        expected.iter().enumerate().filter(|(_, id)| !found_set.contains(id)).take(2)
    {
        differences.add(format!("position {position}: {} is missing", name(id)));
    }
    for (position, id) in ids.iter().enumerate().filter(|(_, id)| !wanted_set.contains(id)).take(2)
    {
        differences.add(format!("position {position}: {} should not be there", name(id)));
    }
    let swapped = expected.iter().zip(&ids).position(|(expected, found)| expected != found);
    if let Some(position) = swapped.filter(|_| wanted_set == found_set) {
        differences.add(format!(
            "position {position}: {} instead of {}",
            name(&ids[position]),
            name(&expected[position])
        ));
    }
}

fn compare_choice(
    expected: &[(&ExpectedSummary, u32)],
    found: &[(TraceId, &TraceBody)],
    count: usize,
    differences: &mut ResponseDifferences,
) {
    let expected: HashSet<TraceId> = expected.iter().map(|(summary, _)| summary.id).collect();
    if found.len() != count {
        differences.add(format!("{} traces, {count} expected", found.len()));
    }
    for (id, _) in found.iter().filter(|(id, _)| !expected.contains(id)) {
        differences.add(format!("{id} does not match"));
    }
}

fn compare_summaries(
    expected: &[(&ExpectedSummary, u32)],
    found: &[(TraceId, &TraceBody)],
    differences: &mut ResponseDifferences,
) {
    let expected: HashMap<_, _> = expected.iter().map(|hit| (hit.0.id, *hit)).collect();
    for (id, trace) in found {
        let Some(&(summary, matched)) = expected.get(id) else { continue };
        let mut compare = |what: &str, found: String, expected: String| {
            if found != expected {
                differences.add(format!("trace {id}: {what} is {found}, expected {expected}"));
            }
        };
        let millis = (summary.end - summary.start) / 1_000_000;
        compare("start", trace.start_time_unix_nano.clone(), summary.start.to_string());
        compare("duration in ms", trace.duration_ms.to_string(), millis.to_string());
        compare("root service", trace.root_service_name.clone(), summary.root_service.to_string());
        compare("root name", trace.root_trace_name.clone(), summary.root_name.to_string());
        let stats = trace.service_stats.values();
        let spans: u64 = stats.clone().map(|stats| stats.span_count).sum();
        let errors: u64 = stats.map(|stats| stats.error_count).sum();
        compare("span count", spans.to_string(), summary.spans.to_string());
        compare("error count", errors.to_string(), summary.errors.to_string());
        let found_matched: u64 = trace.span_sets.iter().map(|set| set.matched).sum();
        compare("matched", found_matched.to_string(), matched.to_string());
        let spans = trace.span_sets.iter().flat_map(|set| &set.spans);
        let spans: Vec<&str> = spans.map(|span| span.span_id.as_str()).collect();
        let shown = (matched as usize).min(SPANS_PER_SET);
        compare("shown spans", spans.len().to_string(), shown.to_string());
        let different: HashSet<&&str> = spans.iter().collect();
        compare("different shown spans", different.len().to_string(), spans.len().to_string());
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use super::*;

    fn summary(number: u8) -> ExpectedSummary {
        ExpectedSummary {
            id: TraceId([number; 16]),
            tenant: 0,
            start: 1000 - u64::from(number),
            end: 5_001_000,
            root_service: Arc::from("shop"),
            root_name: Arc::from("GET /"),
            spans: 3,
            errors: 1,
            is_root_failed: false,
            is_acked: true,
        }
    }

    fn trace(summary: &ExpectedSummary) -> serde_json::Value {
        json!({
            "traceID": summary.id.to_short_hex(),
            "rootServiceName": "shop",
            "rootTraceName": "GET /",
            "startTimeUnixNano": summary.start.to_string(),
            "durationMs": 5,
            "spanSets": [{"matched": 1, "spans": [{"spanID": "01"}]}],
            "serviceStats": {"shop": {"spanCount": 2, "errorCount": 1}, "db": {"spanCount": 1}},
        })
    }

    struct SearchCase {
        summary: Vec<ExpectedSummary>,
        limit: usize,
        order: SearchOrder,
    }

    impl SearchCase {
        fn compare(&self, answered: &[usize]) -> Vec<String> {
            let traces: Vec<_> =
                answered.iter().map(|position| trace(&self.summary[*position])).collect();
            self.compare_json(&json!({ "traces": traces }))
        }

        fn compare_json(&self, body: &serde_json::Value) -> Vec<String> {
            let hits: Vec<_> =
                (0..self.summary.len()).map(|trace| ExpectedHit { trace, matched: 1 }).collect();
            let index = ExpectedSummaryIndex::new(&self.summary);
            let body = body.to_string();
            compare_search(&hits, &index, self.limit, self.order, StatusCode::OK, body.as_bytes())
        }
    }

    fn all_acked(count: u8, limit: usize, order: SearchOrder) -> SearchCase {
        SearchCase { summary: (1..=count).map(summary).collect(), limit, order }
    }

    #[test]
    fn newest_first_must_be_exact() {
        let case = all_acked(3, 10, SearchOrder::Newest);
        assert_eq!(case.compare(&[0, 1, 2]), Vec::<String>::new());
        assert!(!case.compare(&[0, 2, 1]).is_empty());
        assert!(!case.compare(&[0, 1]).is_empty());
        assert!(!case.compare(&[0, 1, 2, 2]).is_empty());
        let cut = all_acked(3, 2, SearchOrder::Newest);
        assert_eq!(cut.compare(&[0, 1]), Vec::<String>::new());
        assert!(!cut.compare(&[0, 2]).is_empty());
        assert!(!cut.compare(&[0]).is_empty());
        assert!(!cut.compare(&[0, 1, 2]).is_empty());
    }

    #[test]
    fn any_order_takes_every_choice_of_the_right_size() {
        let case = all_acked(3, 2, SearchOrder::Any);
        assert_eq!(case.compare(&[2, 0]), Vec::<String>::new());
        assert!(!case.compare(&[2]).is_empty());
        let all = all_acked(3, 3, SearchOrder::Any);
        assert_eq!(all.compare(&[2, 0, 1]), Vec::<String>::new());
    }

    #[test]
    fn uncertain_traces_are_optional() {
        let mut case = all_acked(4, 10, SearchOrder::Newest);
        case.summary[1].is_acked = false;
        assert_eq!(case.compare(&[0, 1, 2, 3]), Vec::<String>::new());
        assert_eq!(case.compare(&[0, 2, 3]), Vec::<String>::new());
        assert!(!case.compare(&[0, 1, 2]).is_empty());
        case.limit = 3;
        assert_eq!(case.compare(&[0, 1, 2]), Vec::<String>::new());
        assert_eq!(case.compare(&[0, 2, 3]), Vec::<String>::new());
        assert!(!case.compare(&[0, 1, 3]).is_empty());
    }

    #[test]
    fn every_summary_field_is_compared() {
        let case = all_acked(1, 10, SearchOrder::Newest);
        let changes = [
            ("/rootServiceName", json!("x")),
            ("/rootTraceName", json!("x")),
            ("/startTimeUnixNano", json!("1")),
            ("/durationMs", json!(6)),
            ("/spanSets/0/matched", json!(2)),
            ("/spanSets/0/spans", json!([])),
            ("/serviceStats/db/spanCount", json!(2)),
            ("/serviceStats/db/errorCount", json!(2)),
        ];
        for (pointer, value) in changes {
            let mut trace = trace(&case.summary[0]);
            match trace.pointer_mut(pointer) {
                Some(position) => *position = value,
                None => trace["serviceStats"]["db"]["errorCount"] = value,
            }
            let found = case.compare_json(&json!({ "traces": [trace] }));
            assert_eq!(found.len(), 1, "{pointer}: {found:?}");
        }
    }

    #[test]
    fn partial_and_malformed_responses_are_mismatches() {
        let case = all_acked(0, 10, SearchOrder::Newest);
        assert_eq!(case.compare_json(&json!({})), Vec::<String>::new());
        assert!(!case.compare_json(&json!({ "status": "PARTIAL" })).is_empty());
        assert!(!case.compare_json(&json!([])).is_empty());
        let index = ExpectedSummaryIndex::new(&[]);
        let status = StatusCode::BAD_REQUEST;
        assert!(!compare_search(&[], &index, 1, SearchOrder::Any, status, b"no").is_empty());
    }

    #[test]
    fn a_named_trace_is_found_without_leading_zeros() {
        let mut id = [0; 16];
        id[15] = 0x0a;
        let body = json!({ "traces": [{ "traceID": "a", "startTimeUnixNano": "1" }] }).to_string();
        assert!(contains_trace(body.as_bytes(), TraceId(id)));
        assert!(!contains_trace(body.as_bytes(), TraceId([1; 16])));
    }
}
