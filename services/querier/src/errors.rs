//! `GET /api/errors`: what is failing.

use std::time::Duration;

use clew_analysis::TenantReader;
use clew_analysis::error_groups::{ErrorsReport, ErrorsRequest, ReportedGroup, group_errors};
use clew_analysis::services::suggest;
use clew_api::errors::{
    EntryPointCount, ErrorGroupSummary, ErrorTrend, ErrorsQuery, ErrorsResponse, GROUPS_LIMIT,
    VersionCount,
};
use clew_api::figure::LinkedCount;
use clew_api::{PartialNotice, ScopeLabels, ScopeQuery, SpanReference};
use clew_coordinator::PartialResult;
use clew_diagnose::encode::time;
use clew_diagnose::errors::ErrorGroup;
use clew_model::otlp::round_count;
use clew_model::time::format_rfc3339_with;
use clew_model::{TenantId, UnixNanos};
use clew_rollup::ServiceIdentity;

use crate::comparison::{ComparedPeriods, parse_comparison, validate_filter};
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::query::QueryHandler;
use crate::http::query_string::QueryParams;
use crate::mutes::mark_muted_groups;
use crate::scope::{resolve_scope, resolve_service};
use crate::state::QuerierState;
use crate::tail_sampler::find_sampler;

/// Number of versions, and of entry points, that a group lists.
const BREAKDOWN_MAX: usize = 10;

/// A span above one of these has only passed a failure on. An internal span may just repeat its parent's.
const FAILED_CALLS_AND_VISITS: &str =
    "{ status = error && kind != internal && kind != unspecified }";

impl QueryHandler for ErrorsQuery {
    const ROUTE: &str = "errors";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(ErrorsQuery {
            comparison: parse_comparison(parameters)?,
            service: parameters.text("service"),
            scope: parameters.scope(),
            peer: parameters.text("peer"),
            q: parameters.text("q"),
            limit: Some(parameters.limit(GROUPS_LIMIT)?),
            hourly: Some(parameters.flag("hourly")?),
            brief: Some(parameters.flag("brief")?),
            growing_only: Some(parameters.flag("growing_only")?),
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<ErrorsResponse> {
        let limits = api.limits.for_tenants(tenants);
        let ComparedPeriods { window, baseline } =
            ComparedPeriods::resolve(self.comparison, &limits, api.deps.clock.now_unix())?;
        let mut request = ErrorsRequest {
            window,
            baseline,
            scope: resolve_scope(&self.scope)?,
            service: self.service.as_deref().map(resolve_service),
            peer: self.peer,
            query: validate_filter(self.q, &limits)?,
            limit: self.limit.unwrap_or(GROUPS_LIMIT.default).min(GROUPS_LIMIT.max),
            is_hourly: self.hourly == Some(true),
            is_brief: self.brief == Some(true),
            has_only_growing: self.growing_only == Some(true),
        };
        let reader = TenantReader::new(&api.coordinator, tenants);
        let mut report = group_errors(reader, &request).await?;
        if report.value.has_frequent_rejections() {
            let sampler = find_sampler(api, tenants, &request.window).await?;
            if sampler.value.is_some() {
                report =
                    group_errors(reader.with_sampler(sampler.value.as_ref()), &request).await?;
            }
            report.missing.merge(sampler.missing);
        }
        let PartialResult { value, missing } = report;
        // It may have been widened to whole hours.
        request.window = value.window.clone();
        let mut response = build_response(&request, &value, PartialNotice::new(missing.message()));
        mark_muted_groups(api, tenants, request.window.clone(), &mut response.groups).await;
        if response.groups_total == 0 {
            let ErrorsRequest { window, service, scope, .. } = request;
            response.suggestion = suggest(reader, window, service.as_deref(), &scope).await?;
        }
        Ok(PartialResult { value: response, missing })
    }
}

fn format_millis(nanos: u64) -> String {
    format_rfc3339_with(UnixNanos(nanos), Duration::from_millis(1))
}

fn build_response(
    request: &ErrorsRequest,
    report: &ErrorsReport,
    partial: PartialNotice,
) -> ErrorsResponse {
    let ErrorsReport { window, baseline, step, .. } = report;
    ErrorsResponse {
        start: time(window.start),
        end: time(window.end),
        baseline_start: time(baseline.start),
        baseline_end: time(baseline.end),
        step_seconds: step * 60,
        total: round_count(report.total),
        groups_total: report.groups_total,
        sampled: report.is_sampled,
        estimated: report.is_weighted,
        suggestion: None,
        groups: report.groups.iter().map(|group| summarize(group, request, *step)).collect(),
        partial,
    }
}

fn labels(service: &ServiceIdentity) -> ScopeLabels {
    ScopeLabels::new(&service.namespace, &service.environment)
}

fn summarize(reported: &ReportedGroup, request: &ErrorsRequest, step: u32) -> ErrorGroupSummary {
    let ErrorGroup { site, stats, .. } = &reported.group;
    let (window, error) = (&request.window, reported.error());
    let mut series = vec![0.0; window.len().div_ceil(step as usize)];
    for (minute, count) in stats.minutes.iter() {
        series[((minute - window.start) / step) as usize] += count;
    }
    let versions = most_frequent(&stats.versions)
        .map(|(version, count)| VersionCount { version: version.to_string(), count });
    let entry_points = most_frequent(&stats.entry_points).map(|(entry, count)| EntryPointCount {
        service: entry.service.name.to_string(),
        scope: labels(&entry.service),
        operation: entry.operation.to_string(),
        count,
    });
    let examples = stats.examples.iter().map(|example| SpanReference {
        trace_id: example.trace_id.to_string(),
        span_id: example.span_id.to_string(),
    });
    let peer = reported.server.as_ref().map_or(&site.peer, |server| &server.name);
    let (first_seen, last_seen) = stats.seen.unwrap_or_default();
    // The filter tells services of one name apart, so the scope only keeps the viewer in the environment.
    let environment = request.scope.environment.as_deref().filter(|name| !name.is_empty());
    let query = reported.query(request);
    let spans = LinkedCount {
        count: Some(round_count(stats.count())),
        q: format!("{FAILED_CALLS_AND_VISITS} !<< ({query})"),
        scope: ScopeQuery { environment: environment.map(str::to_owned), namespace: None },
        start: u64::from(window.start) * 60,
        end: u64::from(window.end) * 60,
    };
    ErrorGroupSummary {
        id: format!("{:016x}", reported.id()),
        service: site.service.name.to_string(),
        scope: labels(&site.service),
        operation: site.operation.to_string(),
        exception_type: error.and_then(|error| error.error_type.clone()).unwrap_or_default(),
        message: reported.template(),
        example_message: reported.example().map(|error| error.message.clone()).unwrap_or_default(),
        frames: error.map(|error| error.locations.clone()).unwrap_or_default(),
        unavailable: reported.example().is_none(),
        count: round_count(stats.count()),
        baseline_count: round_count(stats.baseline_count),
        sampled: reported.is_sampled,
        new: reported.trend == ErrorTrend::New,
        trend: reported.trend,
        series: series.into_iter().map(round_count).collect(),
        first_seen: format_millis(first_seen),
        last_seen: format_millis(last_seen),
        versions: versions.collect(),
        entry_points: entry_points.collect(),
        examples: examples.collect(),
        query,
        spans: Some(spans),
        peer: (!peer.is_empty()).then(|| peer.to_string()),
        ordinary: reported.is_ordinary.then_some(true),
        mute: None,
    }
}

fn most_frequent<K>(counts: &[(K, f64)]) -> impl Iterator<Item = (&K, u64)> {
    let mut counts: Vec<_> = counts.iter().map(|(key, count)| (key, round_count(*count))).collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    counts.into_iter().take(BREAKDOWN_MAX)
}
