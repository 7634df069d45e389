//! `GET /api/errors`: what is failing.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use clew_coordinator::error_groups::{ErrorsReport, ErrorsRequest, ReportedGroup, group_errors};
use clew_coordinator::{PartialResult, QueryConfig};
use clew_diagnose::errors::{ErrorGroup, ErrorTrend, FailureExample};
use clew_model::{SpanId, TraceId, UnixNanos};
use clew_rollup::{MINUTE_NANOS, Minute};
use http::{HeaderMap, Uri};
use serde_json::{Value, json};

use crate::comparison::{ComparisonParams, parse_filter};
use crate::http::admission::run_limited;
use crate::http::error::ApiError;
use crate::http::query_string::QueryParams;
use crate::http::response::{serialize_json, with_partial_header};
use crate::http::tenant;
use crate::state::QuerierState;
use crate::tempo::encode::PARTIAL;

const DEFAULT_LIMIT: usize = 100;
const LIMIT_MAX: usize = 1_000;

/// A longer window has steps of several minutes.
const STEPS_MAX: u32 = 150;

/// Number of versions, and of entry points, that a group lists.
const BREAKDOWN_MAX: usize = 10;

/// `GET /api/errors`
pub(crate) async fn errors(
    State(api): State<Arc<QuerierState>>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    run_limited(&api, "errors", &headers, async {
        let tenants = tenant::request_tenants(&headers, &api.config)?;
        let parameters = QueryParams::parse(uri.query().unwrap_or(""))?;
        let limits = api.limits.for_tenants(&tenants);
        let request = parse_request(&parameters, &limits, api.deps.clock.now_unix())?;
        let PartialResult { value, missing } =
            group_errors(&api.coordinator, &tenants, &request).await?;
        api.count_missing(&missing);
        let mut json = report_json(&value);
        if let Some(message) = missing.message() {
            json["status"] = json!(PARTIAL);
            json["message"] = json!(message);
        }
        Ok(with_partial_header(serialize_json(&json)?, &missing))
    })
    .await
}

fn parse_request(
    parameters: &QueryParams,
    limits: &QueryConfig,
    now: UnixNanos,
) -> Result<ErrorsRequest, ApiError> {
    let ComparisonParams { window, baseline, service } =
        ComparisonParams::parse(parameters, limits, now)?;
    let limit = parameters.get("limit").map_or(Ok(DEFAULT_LIMIT), |text| {
        text.parse().ok().filter(|limit| (1..=LIMIT_MAX).contains(limit)).ok_or_else(|| {
            let text = text.escape_debug();
            ApiError::bad_request(format!(
                "invalid limit: \"{text}\"; use a number from 1 to {LIMIT_MAX}"
            ))
        })
    })?;
    Ok(ErrorsRequest { window, baseline, service, query: parse_filter(parameters, limits)?, limit })
}

/// A time in RFC 3339, to the millisecond.
fn format_time(nanos: u64) -> String {
    let seconds = i64::try_from(nanos / 1_000_000_000).unwrap_or(i64::MAX);
    let millis = i32::try_from(nanos / 1_000_000 % 1_000).unwrap_or(0);
    prost_types::Timestamp { seconds, nanos: millis * 1_000_000 }.to_string()
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a sum of weights")]
fn round_count(count: f64) -> u64 {
    count.round() as u64
}

fn report_json(report: &ErrorsReport) -> Value {
    let ErrorsReport { window, baseline, .. } = report;
    let time = |minute: Minute| format_time(u64::from(minute).saturating_mul(MINUTE_NANOS));
    let step = (window.end - window.start).div_ceil(STEPS_MAX).max(1);
    json!({
        "start": time(window.start),
        "end": time(window.end),
        "baseline_start": time(baseline.start),
        "baseline_end": time(baseline.end),
        "step_seconds": step * 60,
        "total": round_count(report.total),
        "groups_total": report.groups_total,
        "sampled": report.is_sampled,
        "groups": Value::from_iter(report.groups.iter().map(|it| group_json(it, window, step))),
    })
}

fn group_json(reported: &ReportedGroup, window: &Range<Minute>, step: u32) -> Value {
    let ErrorGroup { site, template, stats, .. } = &reported.group;
    let mut series = vec![0.0; window.len().div_ceil(step as usize)];
    for (minute, count) in &stats.minutes {
        series[((minute - window.start) / step) as usize] += count;
    }
    let versions = most_frequent(&stats.versions)
        .map(|(version, count)| json!({ "version": version, "count": count }));
    let entry_points = most_frequent(&stats.entry_points).map(|(entry, count)| {
        json!({ "service": entry.service, "operation": entry.operation, "count": count })
    });
    let examples = stats.examples.iter().map(|&FailureExample { trace_id, span_id, .. }| {
        json!({ "trace_id": TraceId(trace_id).to_string(), "span_id": SpanId(span_id).to_string() })
    });
    let (first_seen, last_seen) = stats.seen.unwrap_or_default();
    let mut group = json!({
        "id": format!("{:016x}", reported.id),
        "service": site.service,
        "operation": site.operation,
        "exception_type": site.exception_type.as_deref().unwrap_or_default(),
        "message": template,
        "example_message": stats.example_message,
        "count": round_count(stats.count()),
        "baseline_count": round_count(stats.baseline_count),
        "sampled": reported.is_sampled,
        "new": reported.trend == ErrorTrend::New,
        "trend": match reported.trend {
            ErrorTrend::New => "new",
            ErrorTrend::Rising => "rising",
            ErrorTrend::Steady => "steady",
            ErrorTrend::Falling => "falling",
        },
        "series": Value::from_iter(series.into_iter().map(round_count)),
        "first_seen": format_time(first_seen),
        "last_seen": format_time(last_seen),
        "versions": Value::from_iter(versions),
        "entry_points": Value::from_iter(entry_points),
        "examples": Value::from_iter(examples),
        "query": reported.query,
    });
    if let Some(peer) = &site.peer {
        group["peer"] = json!(peer);
    }
    group
}

fn most_frequent<K>(counts: &BTreeMap<K, f64>) -> impl Iterator<Item = (&K, u64)> {
    let mut counts: Vec<_> = counts.iter().map(|(key, count)| (key, round_count(*count))).collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    counts.into_iter().take(BREAKDOWN_MAX)
}
