//! The HTTP API of Prometheus over rollups, for Grafana's data source. Requests use GET, or POST
//! with a form. Errors are JSON, and partial responses have warnings.

mod alerts;
mod exemplars;
mod request;
mod response;

use std::sync::Arc;

use axum::extract::{Path, Request, State};
use axum::response::Response;
use axum::routing::any;
use clew_access::{READ, Route};
use clew_coordinator::queries::budgeted::{BudgetedState, reserve};
use clew_coordinator::queries::promql::{PromqlResult, SloProvider as _};
use clew_coordinator::{MissingSources, promql_error};
use clew_promql::{
    EvalGrid, LabelListing, ListingKind, METADATA, QueryBudget, SeriesSelector, format_query,
};
use clew_rollup::RollupSelection;
use clew_runtime::memory_budget::{self, MemoryReservation};
use serde_json::json;

use self::request::PrometheusRequest;
use self::response::{PrometheusResponse, ResponseData, error_response};
use crate::http::admission::try_run_limited;
use crate::http::error::ApiError;
use crate::state::{ApiRoute, QuerierState};

/// The version of Prometheus whose API this implements. Grafana uses it to decide how to request
/// label values.
const PROMETHEUS_API_VERSION: &str = "2.24.0";

/// Maximum number of series, names or values in a list.
const LISTED_MAX: usize = 100_000;

#[derive(Debug, Clone, PartialEq, Eq)]
enum PrometheusEndpoint {
    Query,
    QueryRange,
    Exemplars,
    Series,
    Labels,
    Values(String),
    Metadata,
    Rules,
    Alerts,
    FormatQuery,
    BuildInfo,
}

/// Each endpoint with its path, and its label in the metrics.
const ENDPOINTS: [(PrometheusEndpoint, &str, &str); 10] = [
    (PrometheusEndpoint::Query, "/prometheus/api/v1/query", "prometheus_query"),
    (PrometheusEndpoint::QueryRange, "/prometheus/api/v1/query_range", "prometheus_query_range"),
    (
        PrometheusEndpoint::Exemplars,
        "/prometheus/api/v1/query_exemplars",
        "prometheus_query_exemplars",
    ),
    (PrometheusEndpoint::Series, "/prometheus/api/v1/series", "prometheus_series"),
    (PrometheusEndpoint::Labels, "/prometheus/api/v1/labels", "prometheus_labels"),
    (PrometheusEndpoint::Metadata, "/prometheus/api/v1/metadata", "prometheus_metadata"),
    (PrometheusEndpoint::Rules, "/prometheus/api/v1/rules", "prometheus_rules"),
    (PrometheusEndpoint::Alerts, "/prometheus/api/v1/alerts", "prometheus_alerts"),
    (PrometheusEndpoint::FormatQuery, "/prometheus/api/v1/format_query", "prometheus_format_query"),
    (PrometheusEndpoint::BuildInfo, "/prometheus/api/v1/status/buildinfo", "prometheus_buildinfo"),
];

/// The routes below the prefix of Tempo's API.
pub(crate) fn routes() -> Vec<ApiRoute> {
    let values = |State(api): State<Arc<QuerierState>>,
                  Path(name): Path<String>,
                  request: Request| async move {
        respond(&api, PrometheusEndpoint::Values(name), "prometheus_label_values", request).await
    };
    let mut routes = vec![Route::new("/prometheus/api/v1/label/{name}/values", READ, any(values))];
    for (call, path, route) in ENDPOINTS {
        let handler = move |State(api): State<Arc<QuerierState>>, request: Request| async move {
            respond(&api, call, route, request).await
        };
        routes.push(Route::new(path, READ, any(handler)));
    }
    routes
}

async fn respond(
    api: &Arc<QuerierState>,
    call: PrometheusEndpoint,
    route: &'static str,
    request: Request,
) -> Response {
    let headers = request.headers().clone();
    let query = Box::pin(async {
        let mut request = PrometheusRequest::read(request, &api.config).await?;
        request.limits = api.limits.for_tenants(&request.tenants);
        let response = execute(api, &call, &request).await?;
        api.count_missing(&response.missing);
        response.response(api).await
    });
    let result = try_run_limited(api, route, &headers, query).await;
    result.unwrap_or_else(error_response)
}

async fn execute(
    api: &QuerierState,
    call: &PrometheusEndpoint,
    request: &PrometheusRequest,
) -> Result<PrometheusResponse, ApiError> {
    match call {
        PrometheusEndpoint::Query => {
            evaluate(api, request, request.instant(api.deps.clock.now_unix())?).await
        }
        PrometheusEndpoint::QueryRange => {
            evaluate(api, request, request.steps(api.deps.clock.now_unix())?).await
        }
        PrometheusEndpoint::Exemplars => exemplars::query_exemplars(api, request).await,
        PrometheusEndpoint::Series if request.selectors()?.is_empty() => {
            Err(ApiError::bad_request("invalid match[]: expected at least one selector"))
        }
        PrometheusEndpoint::Series => list(api, request, ListingKind::Series).await,
        PrometheusEndpoint::Labels => list(api, request, ListingKind::Names).await,
        PrometheusEndpoint::Values(name) => {
            list(api, request, ListingKind::Values(name.clone())).await
        }
        PrometheusEndpoint::Metadata => Ok(PrometheusResponse::complete(metadata(request)?)),
        PrometheusEndpoint::Rules => Ok(PrometheusResponse::complete(json!({"groups": []}))),
        PrometheusEndpoint::Alerts => alerts::list_alerts(api, &request.tenants).await,
        PrometheusEndpoint::FormatQuery => {
            let query = request.query()?.to_owned();
            let formatted = api.coordinator.compute(move || format_query(&query)).await?;
            Ok(PrometheusResponse::complete(formatted.map_err(promql_error)?.into()))
        }
        PrometheusEndpoint::BuildInfo => Ok(PrometheusResponse::complete(json!({
            "version": PROMETHEUS_API_VERSION,
            "revision": api.version.revision,
            "branch": format!("clew-{}", api.version.version),
            "buildUser": "",
            "buildDate": api.version.build_date,
            "goVersion": "",
        }))),
    }
}

/// Evaluates a query at the times of `grid`.
async fn evaluate(
    api: &QuerierState,
    request: &PrometheusRequest,
    grid: EvalGrid,
) -> Result<PrometheusResponse, ApiError> {
    let query = request.query()?.to_owned();
    let check = |wanted: &[RollupSelection]| request.check_range(wanted);
    let PromqlResult { value, missing, warnings, reservation } = api
        .coordinator
        .evaluate_promql(&*api.ruler, &request.tenants, &request.limits, query, grid, check)
        .await?;
    let data = ResponseData::Value { value, grid };
    Ok(PrometheusResponse { data, missing, warnings, reservation })
}

/// Lists the series in the requested range.
async fn list(
    api: &QuerierState,
    request: &PrometheusRequest,
    listed: ListingKind,
) -> Result<PrometheusResponse, ApiError> {
    let max = request.limit()?.unwrap_or(LISTED_MAX).min(LISTED_MAX);
    let (selectors, _reservation) = compile_selectors(api, request).await?;
    let schema = api.coordinator.metric_schema();
    // Ask for one more to know whether the list is complete.
    let listing = BudgetedState::new(LabelListing::new(listed.clone(), selectors, schema, max + 1));
    let objectives = api.ruler.objectives(&request.tenants).await;
    let add_objectives = move |listing: &mut LabelListing, budget: &mut QueryBudget| {
        objectives.iter().try_for_each(|objective| listing.add_objective(objective, budget))
    };
    let (mut listing, ()) = listing.run(&api.coordinator, add_objectives).await?;
    let (start, end) = request.range(api.deps.clock.now_unix())?;
    let mut wanted = listing.state.required_rollups(start, end, api.coordinator.now_millis());
    request.check_range(&wanted)?;
    let mut missing = MissingSources::default();
    while let Some((_, part)) = api.coordinator.next_rollups(&request.tenants, &mut wanted).await? {
        missing.merge(part.missing);
        let read = part.value;
        let add = move |listing: &mut LabelListing, budget: &mut QueryBudget| {
            // The closure owns the reservation of the rollup, too.
            let read = &read;
            listing.add(&read.rollup, budget)
        };
        (listing, ()) = listing.run(&api.coordinator, add).await?;
    }
    let (listing, reservation) = listing.into_parts();
    let is_cut = listing.is_full();
    let warnings =
        if is_cut { vec!["results truncated due to limit".to_owned()] } else { Vec::new() };
    let data = match listed {
        ListingKind::Series => ResponseData::Series(listing.into_series().take(max).collect()),
        _ => ResponseData::Json(listing.texts().take(max).collect()),
    };
    Ok(PrometheusResponse { data, missing, warnings, reservation })
}

/// The selectors of a request for a list, and the memory reserved for them.
async fn compile_selectors(
    api: &QuerierState,
    request: &PrometheusRequest,
) -> Result<(Vec<SeriesSelector>, MemoryReservation), ApiError> {
    let (mut selectors, mut reservation) = (Vec::new(), memory_budget::new_reservation());
    for text in request.selectors()? {
        let text = text.to_owned();
        let parsed = api.coordinator.compute(move || SeriesSelector::parse(&text)).await?;
        selectors.push(parsed.map_err(promql_error)?);
        reserve(&mut reservation, selectors.iter().map(SeriesSelector::bytes).sum()).await?;
    }
    Ok((selectors, reservation))
}

/// Descriptions of all metrics.
fn metadata(request: &PrometheusRequest) -> Result<serde_json::Value, ApiError> {
    let wanted = request.parameters.get("metric");
    let known = METADATA.iter().filter(|metric| wanted.is_none_or(|name| name == metric.name));
    let entry = |metric: &clew_promql::MetricMetadata| {
        (metric.name.to_owned(), json!([{"type": metric.kind, "help": metric.help, "unit": ""}]))
    };
    Ok(known.take(request.limit()?.unwrap_or(usize::MAX)).map(entry).collect())
}
