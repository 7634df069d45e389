//! The tools that read span metrics: `service_health` and `dependencies`.

use clew_analysis::TenantReader;
use clew_analysis::services::{CallSummary, list_calls, suggest};
use clew_api::link::escape;
use clew_api::services::{
    Health, RequestHealth, ServiceGraphQuery, ServiceHealthQuery, TrafficFigures,
};
use clew_api::slos::{SloReport, SloWindow, SlosQuery};
use clew_api::{ESTIMATE_NOTE, variant_name};
use clew_coordinator::PartialResult;
use clew_promql::connection_name;
use serde_json::json;

use super::call::ToolCall;
use super::report::{ReportList, ToolReport, round_number, without};
use crate::http::error::ApiError;
use crate::http::query::QueryHandler;
use crate::scope::resolve_scope;
use crate::services::resolve_minutes;
use crate::tail_sampler::find_sampler;

const SLO_WARNINGS_MAX: usize = 3;

pub(super) async fn report_health(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let (window, service) = (call.arguments.window()?, call.arguments.text("service"));
    let query = ServiceHealthQuery {
        range: window.range(),
        service: service.map(str::to_owned),
        owner: None,
        scope: call.arguments.scope(),
    };
    let (found, note) = call.query(query).await?;
    let (list, column, mut entries) = match service {
        Some(_) => ("operations", "operation", found.operations),
        None => ("services", "service", found.services.into_iter().map(|it| it.summary).collect()),
    };
    let rank = |RequestHealth { traffic, .. }: &RequestHealth| match call.arguments.text("sort") {
        Some("requests") => traffic.requests,
        Some("latency") => traffic.mean_ms.unwrap_or(0.0),
        Some("error_rate") => traffic.failures / traffic.requests,
        _ => traffic.failures,
    };
    entries.sort_by(|a, b| {
        let by_traffic = b.traffic.requests.total_cmp(&a.traffic.requests);
        rank(b).total_cmp(&rank(a)).then(by_traffic).then_with(|| a.name.cmp(&b.name))
    });
    let row = |entry: &RequestHealth| {
        let TrafficFigures { requests, failures, mean_ms } = entry.traffic;
        let row = json!({
            column: entry.name,
            "namespace": entry.scope.namespace,
            "environment": entry.scope.environment,
            variant_name(entry.unit): round_number(requests),
            "errors": round_number(failures),
            "error_rate": round_number(failures / requests),
            "mean_ms": mean_ms.map(round_number),
            "p99_ms": entry.p99_ms.map(round_number),
            "health": (entry.health != Health::Healthy).then_some(entry.health),
        });
        without(&row, &[])
    };
    let rows = ReportList::page(list, &entries, call.arguments.offset(), row);
    let window = window.whole_minutes();
    let report =
        ToolReport::new(window.to_json(), call.link(&service_page(call, ""), Some(window), &[]))
            .with_list(rows.with_advice("Or choose a service, or another sort."))
            .with_notes(note)
            .with_notes(found.suggestion)
            .with_notes(found.estimated.then_some(ESTIMATE_NOTE))
            .with_notes(found.partial.warning())
            .with_notes(["Rates and means are rounded. p99_ms is accurate to 1 %."]);
    Ok(add_slos(call, report).await)
}

/// Adds the SLOs, those with alerts first. The rest of the report is of use without them.
async fn add_slos(call: &ToolCall, report: ToolReport) -> ToolReport {
    let (found, note) = match call.query(SlosQuery { scope: call.arguments.scope() }).await {
        Ok(found) => found,
        Err(error) => return report.with_notes([format!("SLOs are missing: {}", error.message)]),
    };
    let (service, mut slos) = (call.arguments.text("service"), found.slos);
    slos.retain(|slo| service.is_none_or(|name| slo.service == name));
    let alerts = |slo: &SloReport| [slo.page, slo.absent, slo.ticket];
    slos.sort_by(|a, b| alerts(b).cmp(&alerts(a)).then(a.budget_left.total_cmp(&b.budget_left)));
    let row = |slo: &SloReport| {
        let burn_rate = |of: &SloWindow| (of.window.clone(), round_number(of.burn_rate));
        let mut row =
            without(&json!(slo), &["windows", "query", "source", "since", "recordedSince"]);
        row["burnRates"] = slo.windows.iter().map(burn_rate).collect();
        row["badRequestsQuery"] = json!(slo.query.bad);
        row
    };
    let warnings = found.warnings.iter().take(SLO_WARNINGS_MAX);
    let scope = (!slos.is_empty()).then_some("SLOs are as of now, whatever the time range.");
    report
        .with_list(ReportList::page("slos", &slos, call.arguments.offset(), row))
        .with_notes(note)
        .with_notes(warnings.map(|warning| format!("Warning: {warning}")))
        .with_notes(found.problem.map(|problem| format!("SLOs may be outdated: {problem}")))
        .with_notes(scope)
}

pub(super) async fn list_dependencies(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let window = call.arguments.window()?;
    let read = async {
        let minutes = resolve_minutes(window.range(), &call.api, &call.tenants)?;
        let reader = TenantReader::new(&call.api.coordinator, &call.tenants);
        let scope = resolve_scope(&call.arguments.scope())?;
        let sampler = find_sampler(&call.api, &call.tenants, &minutes).await?;
        let reader = reader.with_sampler(sampler.value.as_ref());
        let mut calls = list_calls(reader, minutes, call.arguments.text("service"), &scope).await?;
        calls.missing.merge(sampler.missing);
        Ok(calls)
    };
    let (mut edges, note) = call.run(ServiceGraphQuery::ROUTE, read).await?;
    edges.sort_by(|CallSummary { traffic: a, .. }, CallSummary { traffic: b, .. }| {
        b.failures.total_cmp(&a.failures).then(b.requests.total_cmp(&a.requests))
    });
    let row = |edge: &CallSummary| {
        let row = json!({
            "caller": &*edge.client.name,
            "caller_namespace": &*edge.client.namespace,
            "caller_environment": Some(&*edge.client.environment)
                .filter(|own| **own != *edge.server.environment),
            "callee": &*edge.server.name,
            "namespace": &*edge.server.namespace,
            "environment": &*edge.server.environment,
            "type": connection_name(edge.connection),
            "calls": round_number(edge.traffic.requests),
            "failed": round_number(edge.traffic.failures),
            "mean_ms": edge.traffic.mean_ms.map(round_number),
        });
        without(&row, &[])
    };
    let rows = ReportList::page("dependencies", &edges, call.arguments.offset(), row);
    let window = window.whole_minutes();
    Ok(ToolReport::new(window.to_json(), call.link(&service_page(call, "map"), Some(window), &[]))
        .with_list(rows.with_advice("Or choose a service."))
        .with_notes(note)
        .with_notes(if edges.is_empty() { suggest_names(call).await } else { None })
        .with_notes(edges.iter().any(|edge| edge.is_estimated).then_some(ESTIMATE_NOTE))
        .with_notes(["Means are rounded, and measured by the caller if it sends spans."]))
}

/// The page of the service in the arguments, or else `overview`.
pub(super) fn service_page(call: &ToolCall, overview: &str) -> String {
    let service = call.arguments.text("service");
    service.map_or_else(|| overview.to_owned(), |name| format!("service/{}", escape(name)))
}

/// A note if the service or the scope in the arguments has no spans.
pub(super) async fn suggest_names(call: &ToolCall) -> Option<String> {
    let read = async {
        let minutes = resolve_minutes(call.arguments.window()?.range(), &call.api, &call.tenants)?;
        let reader = TenantReader::new(&call.api.coordinator, &call.tenants);
        let scope = resolve_scope(&call.arguments.scope())?;
        let value = suggest(reader, minutes, call.arguments.text("service"), &scope).await?;
        Ok(PartialResult::complete(value))
    };
    call.run(ServiceHealthQuery::ROUTE, read).await.ok()?.0
}
