//! `GET /api/changes`: releases, and what appeared or vanished. `GET /api/release-check`: the
//! verdict on one version.

use clew_analysis::TenantReader;
use clew_analysis::changes::{
    ChangeReport, ChangesRequest, RELEASE_OPERATIONS_MAX, ReleaseGate, ReleaseGateReport,
    check_release, find_changes,
};
use clew_api::changes::{
    ChangesQuery, ChangesResponse, ComparedOperation, ComparedRelease, PresenceEvent, ReleaseCheck,
    ReleaseCheckQuery, VersionStats,
};
use clew_api::{PartialNotice, ScopeLabels};
use clew_coordinator::PartialResult;
use clew_diagnose::changes::{
    OperationComparison, PresenceChange, ReleaseComparison, RequestStats, ServiceRelease,
};
use clew_diagnose::encode::{self, time};
use clew_model::TenantId;
use clew_rollup::ServiceIdentity;

use crate::comparison::{ComparedPeriods, parse_comparison};
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::query::QueryHandler;
use crate::http::query_string::QueryParams;
use crate::scope::{resolve_scope, resolve_service};
use crate::state::QuerierState;
use crate::tail_sampler::find_sampler;

/// The comparable requests that a version needs to pass, unless the request says otherwise.
const REQUESTS_MIN: u64 = 100;

impl QueryHandler for ChangesQuery {
    const ROUTE: &str = "changes";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(ChangesQuery {
            comparison: parse_comparison(parameters)?,
            scope: parameters.scope(),
            service: parameters.text("service"),
            releases_only: Some(parameters.flag("releases_only")?),
            hourly: Some(parameters.flag("hourly")?),
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<ChangesResponse> {
        let limits = api.limits.for_tenants(tenants);
        let ComparedPeriods { window, baseline } =
            ComparedPeriods::resolve(self.comparison, &limits, api.deps.clock.now_unix())?;
        let request = ChangesRequest {
            window,
            baseline,
            service: self.service.as_deref().map(resolve_service),
            scope: resolve_scope(&self.scope)?,
            has_only_releases: self.releases_only == Some(true),
            is_hourly: self.hourly == Some(true),
        };
        let reader = TenantReader::new(&api.coordinator, tenants);
        let sampler = find_sampler(api, tenants, &request.window).await?;
        let reader = reader.with_sampler(sampler.value.as_ref());
        let PartialResult { value, mut missing } = find_changes(reader, &request).await?;
        missing.merge(sampler.missing);
        Ok(PartialResult {
            value: build_response(&value, PartialNotice::new(missing.message())),
            missing,
        })
    }
}

impl QueryHandler for ReleaseCheckQuery {
    const ROUTE: &str = "release_check";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(ReleaseCheckQuery {
            service: parameters.text("service").unwrap_or_default(),
            version: parameters.text("version").unwrap_or_default(),
            against: parameters.text("against"),
            requests_min: parameters.integer("requests_min", 1..)?,
            comparison: parse_comparison(parameters)?,
            scope: parameters.scope(),
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<ReleaseCheck> {
        let ReleaseCheckQuery { service, version, against, requests_min, comparison, scope } = self;
        if service.is_empty() || version.is_empty() || against.as_ref() == Some(&version) {
            return Err(ApiError::bad_request(
                "give a service and a version, and if you give against, another version",
            ));
        }
        let limits = api.limits.for_tenants(tenants);
        let ComparedPeriods { window, baseline } =
            ComparedPeriods::resolve(comparison, &limits, api.deps.clock.now_unix())?;
        let request = ChangesRequest {
            window,
            baseline,
            service: Some(resolve_service(&service)),
            scope: resolve_scope(&scope)?,
            has_only_releases: true,
            is_hourly: false,
        };
        let gate =
            ReleaseGate { version, against, requests_min: requests_min.unwrap_or(REQUESTS_MIN) };
        let sampler = find_sampler(api, tenants, &request.window).await?;
        let reader =
            TenantReader::new(&api.coordinator, tenants).with_sampler(sampler.value.as_ref());
        let PartialResult { value, missing } =
            Box::pin(check_release(reader, &request, &gate, sampler.missing)).await?;
        let ReleaseGateReport { result, reason, releases } = value;
        let releases = releases.iter().map(compared_release).collect();
        let partial = PartialNotice::new(missing.message());
        Ok(PartialResult { value: ReleaseCheck { result, reason, releases, partial }, missing })
    }
}

fn build_response(report: &ChangeReport, partial: PartialNotice) -> ChangesResponse {
    let ChangeReport {
        timeline,
        releases,
        services,
        dependencies,
        operations,
        is_estimated,
        suggestion,
    } = report;
    let service_events =
        services.entries.iter().map(|change| presence_event(change, &change.subject));
    let dependency_events = dependencies.entries.iter().map(|change| PresenceEvent {
        caller: Some(change.subject.caller.name.to_string()),
        caller_namespace: namespace_of(&change.subject.caller),
        ..presence_event(change, &change.subject.service)
    });
    let operation_events = operations.entries.iter().map(|change| PresenceEvent {
        operation: Some(change.subject.operation.to_string()),
        ..presence_event(change, &change.subject.service)
    });
    ChangesResponse {
        start: time(timeline.window.start),
        end: time(timeline.window.end),
        baseline_start: time(timeline.baseline.start),
        baseline_end: time(timeline.baseline.end),
        step_seconds: timeline.step * 60,
        releases: releases.entries.iter().map(compared_release).collect(),
        releases_total: releases.total,
        services: service_events.collect(),
        services_total: services.total,
        dependencies: dependency_events.collect(),
        dependencies_total: dependencies.total,
        operations: operation_events.collect(),
        operations_total: operations.total,
        estimated: *is_estimated,
        suggestion: suggestion.clone(),
        partial,
    }
}

/// What identifies a release, here and in a diagnosis.
fn compared_release(
    (release, comparison): &(ServiceRelease, ReleaseComparison),
) -> ComparedRelease {
    let stats = |stats: &RequestStats| VersionStats {
        requests: stats.requests,
        errors: stats.errors,
        p50_ms: stats.p50_ms.map(rounded),
        p99_ms: stats.p99_ms.map(rounded),
    };
    let operation = |each: &OperationComparison| ComparedOperation {
        operation: each.operation.to_string(),
        verdict: each.verdict,
        old: stats(&each.old),
        new: stats(&each.new),
        spans: each.spans.clone(),
    };
    let operations = &comparison.operations;
    ComparedRelease {
        release: encode::describe_release(release),
        share: rounded(release.share),
        series: release.shares.iter().map(|share| share.map(rounded)).collect(),
        verdict: comparison.verdict,
        verdict_text: comparison.verdict.text().to_owned(),
        operations: operations.iter().take(RELEASE_OPERATIONS_MAX).map(operation).collect(),
        operations_total: operations.len(),
        llm_usage: comparison.usage,
    }
}

fn presence_event<T>(change: &PresenceChange<T>, service: &ServiceIdentity) -> PresenceEvent {
    PresenceEvent {
        caller: None,
        caller_namespace: None,
        service: service.name.to_string(),
        scope: ScopeLabels::new(&service.namespace, &service.environment),
        operation: None,
        change: change.presence,
        at: time(change.at),
        per_minute: rounded(change.per_minute),
    }
}

fn namespace_of(service: &ServiceIdentity) -> Option<String> {
    (!service.namespace.is_empty()).then(|| service.namespace.to_string())
}

fn rounded(number: f64) -> f64 {
    encode::rounded(number, 3)
}
