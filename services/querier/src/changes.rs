//! `GET /api/changes`: releases, and what appeared or vanished.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use clew_coordinator::PartialResult;
use clew_coordinator::changes::{
    BoundedList, ChangeReport, ChangesRequest, RELEASE_OPERATIONS_MAX, find_changes,
};
use clew_diagnose::changes::{
    OperationComparison, PresenceChange, PresenceTransition, ReleaseComparison, ReleaseVerdict,
    RequestStats, ServiceRelease,
};
use http::{HeaderMap, Uri};
use serde_json::{Value, json};

use crate::comparison::ComparisonParams;
use crate::diagnose::encode::{self, time};
use crate::http::admission::run_limited;
use crate::http::query_string::QueryParams;
use crate::http::response::{serialize_json, with_partial_header};
use crate::http::tenant;
use crate::state::QuerierState;
use crate::tempo::encode::PARTIAL;

/// `GET /api/changes`
pub(crate) async fn changes(
    State(api): State<Arc<QuerierState>>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    run_limited(&api, "changes", &headers, async {
        let tenants = tenant::request_tenants(&headers, &api.config)?;
        let parameters = QueryParams::parse(uri.query().unwrap_or(""))?;
        let limits = api.limits.for_tenants(&tenants);
        let ComparisonParams { window, baseline, service } =
            ComparisonParams::parse(&parameters, &limits, api.deps.clock.now_unix())?;
        let request = ChangesRequest { window, baseline, service };
        let PartialResult { value, missing } =
            Box::pin(find_changes(&api.coordinator, &tenants, &request)).await?;
        api.count_missing(&missing);
        let mut response = report_json(&value);
        if let Some(message) = missing.message() {
            response["status"] = json!(PARTIAL);
            response["message"] = json!(message);
        }
        Ok(with_partial_header(serialize_json(&response)?, &missing))
    })
    .await
}

fn report_json(report: &ChangeReport) -> Value {
    let ChangeReport { timeline, releases, services, dependencies, operations } = report;
    json!({
        "start": time(timeline.window.start),
        "end": time(timeline.window.end),
        "baseline_start": time(timeline.baseline.start),
        "baseline_end": time(timeline.baseline.end),
        "step_seconds": timeline.step * 60,
        "releases": Vec::from_iter(releases.entries.iter().map(compared_release_json)),
        "releases_total": releases.total,
        "services": presence_json(services, |service| json!({ "service": &**service })),
        "services_total": services.total,
        "dependencies": presence_json(dependencies, |dependency| {
            json!({ "caller": &*dependency.caller, "service": &*dependency.service })
        }),
        "dependencies_total": dependencies.total,
        "operations": presence_json(operations, |operation| {
            json!({ "service": &*operation.service, "operation": &*operation.operation })
        }),
        "operations_total": operations.total,
    })
}

/// What identifies a release, here and in a diagnosis.
pub(crate) fn release_json(release: &ServiceRelease) -> Value {
    json!({
        "service": &*release.deployment.service,
        "environment": &*release.deployment.environment,
        "version": &*release.version,
        "previous_version": &*release.previous_version,
        "attribute": release.attribute.field(),
        "rollback": release.is_rollback,
        "since": time(release.minutes.start),
    })
}

fn compared_release_json((release, comparison): &(ServiceRelease, ReleaseComparison)) -> Value {
    let stats = |stats: &RequestStats| {
        let [p50, p99] = [stats.p50_ms, stats.p99_ms].map(|ms| ms.map(rounded));
        json!({ "requests": stats.requests, "errors": stats.errors, "p50_ms": p50, "p99_ms": p99 })
    };
    let operation = |each: &OperationComparison| {
        json!({
            "operation": &*each.operation,
            "verdict": verdict_name(each.verdict),
            "old": stats(&each.old),
            "new": stats(&each.new),
        })
    };
    let operations = &comparison.operations;
    let mut shown = release_json(release);
    shown["share"] = json!(rounded(release.share));
    shown["series"] = release.shares.iter().map(|share| json!(share.map(rounded))).collect();
    shown["verdict"] = json!(verdict_name(comparison.verdict));
    shown["operations"] = operations.iter().take(RELEASE_OPERATIONS_MAX).map(operation).collect();
    shown["operations_total"] = json!(operations.len());
    shown
}

const fn verdict_name(verdict: ReleaseVerdict) -> &'static str {
    match verdict {
        ReleaseVerdict::MoreErrors => "more_errors",
        ReleaseVerdict::Slower => "slower",
        ReleaseVerdict::FewerErrors => "fewer_errors",
        ReleaseVerdict::Faster => "faster",
        ReleaseVerdict::Same => "same",
        ReleaseVerdict::TooFewRequests => "too_few_requests",
    }
}

fn presence_json<T>(
    changes: &BoundedList<PresenceChange<T>>,
    subject_json: impl Fn(&T) -> Value,
) -> Value {
    let change = |change: &PresenceChange<T>| {
        let mut shown = subject_json(&change.subject);
        shown["change"] = json!(match change.presence {
            PresenceTransition::Appeared => "appeared",
            PresenceTransition::Vanished => "vanished",
        });
        shown["at"] = json!(time(change.at));
        shown["per_minute"] = json!(rounded(change.per_minute));
        shown
    };
    changes.entries.iter().map(change).collect()
}

fn rounded(number: f64) -> f64 {
    encode::rounded(number, 3)
}
