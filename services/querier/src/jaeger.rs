//! Jaeger's query API, on a port of its own: the API of Jaeger's UI (`v1`, with the metrics of the
//! Monitor tab in `monitor`), API v3 over HTTP, and the UI itself or a redirect to Clew's.
//!
//! Requests become those of [`TraceReader`], and errors get the JSON that Jaeger's clients expect.

mod filter;
mod monitor;
mod params;
mod redirect;
mod ui;
mod v1;
mod v3;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::from_fn_with_state;
use axum::response::Response;
use axum::routing::{get, post};
use clew_coordinator::PartialResult;
use clew_jaeger::NO_SERVICE_NAME;
use clew_model::TraceId;
use http::{HeaderMap, HeaderValue, StatusCode, Uri, header};

use self::monitor::MonitorMetric;
use self::params::JaegerParams;
use self::redirect::UiRedirect;
pub use self::ui::{JaegerUi, JaegerUiError};
use crate::http::admission::try_run_limited;
use crate::http::body::receive_body;
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::partial::{PartialMark, TRACE_TOO_LARGE};
use crate::state::QuerierState;
use crate::trace_reader::{FetchedTrace, TraceReader};

/// The operations of a service are below this path.
const SERVICES_PATH: &str = "/api/services/";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum JaegerEndpoint {
    Services,
    OperationNames,
    Operations,
    Search,
    Trace,
    Dependencies,
    Metric(MonitorMetric),
    MinStep,
    ServicesV3,
    OperationsV3,
    SearchV3,
    SummariesV3,
    TraceV3,
    DependenciesV3,
}

/// Each endpoint with its path, and its label in the metrics.
const ENDPOINTS: [(JaegerEndpoint, &str, &str); 16] = [
    (JaegerEndpoint::Services, "/api/services", "jaeger_services"),
    // The name of the service may contain slashes, which Grafana does not escape.
    (JaegerEndpoint::OperationNames, "/api/services/{*rest}", "jaeger_operations"),
    (JaegerEndpoint::Operations, "/api/operations", "jaeger_operations"),
    (JaegerEndpoint::Search, "/api/traces", "jaeger_search"),
    (JaegerEndpoint::Trace, "/api/traces/{id}", "jaeger_trace"),
    (JaegerEndpoint::Dependencies, "/api/dependencies", "jaeger_dependencies"),
    (JaegerEndpoint::Metric(MonitorMetric::Latencies), "/api/metrics/latencies", "jaeger_metrics"),
    (JaegerEndpoint::Metric(MonitorMetric::Calls), "/api/metrics/calls", "jaeger_metrics"),
    (JaegerEndpoint::Metric(MonitorMetric::Errors), "/api/metrics/errors", "jaeger_metrics"),
    (JaegerEndpoint::MinStep, "/api/metrics/minstep", "jaeger_metrics"),
    (JaegerEndpoint::ServicesV3, "/api/v3/services", "jaeger_services"),
    (JaegerEndpoint::OperationsV3, "/api/v3/operations", "jaeger_operations"),
    (JaegerEndpoint::SearchV3, "/api/v3/traces", "jaeger_search"),
    (JaegerEndpoint::SummariesV3, "/api/v3/trace-summaries", "jaeger_search"),
    (JaegerEndpoint::TraceV3, "/api/v3/traces/{id}", "jaeger_trace"),
    (JaegerEndpoint::DependenciesV3, "/api/v3/dependencies", "jaeger_dependencies"),
];

/// The routes of the port. Without `ui`, pages redirect to Clew's UI on `http_port`.
pub(crate) fn router(api: &Arc<QuerierState>, ui: Option<JaegerUi>, http_port: u16) -> Router {
    let mut router = Router::new();
    for (endpoint, path, route) in ENDPOINTS {
        let handler = move |State(api): State<Arc<QuerierState>>, request: Request| async move {
            respond(&api, endpoint, route, request).await
        };
        let has_body = matches!(endpoint, JaegerEndpoint::SearchV3 | JaegerEndpoint::SummariesV3);
        router =
            router.route(path, if has_body { get(handler).post(handler) } else { get(handler) });
    }
    let archive = async |uri: Uri| {
        let message = "there is no archive: traces stay for as long as their retention says";
        error_response(uri.path(), ApiError::new(StatusCode::NOT_IMPLEMENTED, message))
    };
    let ui = ui.map(|ui| ui.with_version(&api.version));
    let pages = Arc::new((ui, UiRedirect::new(&api.config, http_port)));
    let page = move |request: Request| async move {
        let path = request.uri().path();
        match &*pages {
            _ if path == "/api" || path.starts_with("/api/") => {
                error_response(path, unknown_path())
            }
            (Some(ui), _) => ui.respond(path),
            (None, redirect) => redirect.respond(request.uri(), request.headers()),
        }
    };
    router
        .route_layer(from_fn_with_state(Arc::clone(api), receive_body))
        .route("/api/archive/{id}", post(archive))
        .route("/", get(page.clone()))
        .route("/{*page}", get(page))
        .with_state(Arc::clone(api))
}

async fn respond(
    api: &Arc<QuerierState>,
    endpoint: JaegerEndpoint,
    route: &'static str,
    request: Request,
) -> Response {
    let (head, body) = request.into_parts();
    let query = Box::pin(async {
        let reader = TraceReader::new(api, &head.headers, partial_mark(endpoint, &head.headers))?;
        let parameters = JaegerParams::read(&head, body, &reader.limits).await?;
        let PartialResult { value, missing } =
            execute(&reader, endpoint, head.uri.path(), &parameters).await?;
        Ok(reader.finish(value, &missing))
    });
    let result = try_run_limited(api, route, &head.headers, query).await;
    result.unwrap_or_else(|error| error_response(head.uri.path(), error))
}

/// Only version 1 of the API has a field for what is missing, and Jaeger's UI does not show it.
fn partial_mark(endpoint: JaegerEndpoint, headers: &HeaderMap) -> PartialMark {
    let agent = headers.get(header::USER_AGENT).map(HeaderValue::as_bytes).unwrap_or_default();
    let has_field = matches!(
        endpoint,
        JaegerEndpoint::Services
            | JaegerEndpoint::OperationNames
            | JaegerEndpoint::Operations
            | JaegerEndpoint::Search
            | JaegerEndpoint::Trace
            | JaegerEndpoint::Dependencies
    );
    match has_field && !agent.starts_with(b"Mozilla/") {
        true => PartialMark::Shown,
        false => PartialMark::Hidden,
    }
}

async fn execute(
    reader: &TraceReader<'_>,
    endpoint: JaegerEndpoint,
    path: &str,
    parameters: &JaegerParams,
) -> QueryOutcome<Response> {
    match endpoint {
        JaegerEndpoint::Services => v1::services(reader, parameters).await,
        JaegerEndpoint::OperationNames => {
            let rest = path.strip_prefix(SERVICES_PATH);
            let service = rest.and_then(|rest| rest.strip_suffix("/operations"));
            let service = params::decode_path(service.ok_or_else(unknown_path)?)?;
            v1::operation_names(reader, parameters, &service).await
        }
        JaegerEndpoint::Operations => v1::operations(reader, parameters).await,
        JaegerEndpoint::Search => v1::search(reader, parameters).await,
        JaegerEndpoint::Trace => v1::trace(reader, parameters, params::id_in_path(path)?).await,
        JaegerEndpoint::Dependencies => v1::dependencies(reader, parameters).await,
        JaegerEndpoint::Metric(metric) => monitor::metric(reader, parameters, metric).await,
        JaegerEndpoint::MinStep => v1::min_step(parameters),
        JaegerEndpoint::ServicesV3 => v3::services(reader).await,
        JaegerEndpoint::OperationsV3 => v3::operations(reader, parameters).await,
        JaegerEndpoint::SearchV3 => v3::search(reader, parameters).await,
        JaegerEndpoint::SummariesV3 => v3::summaries(reader, parameters).await,
        JaegerEndpoint::TraceV3 => v3::trace(reader, parameters, params::id_in_path(path)?).await,
        JaegerEndpoint::DependenciesV3 => v3::dependencies(reader, parameters).await,
    }
}

/// Looks up a trace. It only counts as not found if everything could be read.
async fn find_trace(reader: &TraceReader<'_>, id: TraceId) -> QueryOutcome<FetchedTrace> {
    let PartialResult { mut value, missing } = reader.fetch_traces(&[id]).await?;
    let is_too_large = missing.reasons().any(|reason| reason == TRACE_TOO_LARGE);
    match (value.pop(), missing.causes()) {
        (Some(value), _) => Ok(PartialResult { value, missing }),
        (None, Some(why)) if is_too_large => {
            Err(ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, why))
        }
        (None, Some(why)) => Err(ApiError::unavailable(why)),
        (None, None) => Err(ApiError::new(StatusCode::NOT_FOUND, v1::TRACE_NOT_FOUND)),
    }
}

/// The name that Jaeger shows for a service, which is never empty.
fn shown_service(stored: &str) -> &str {
    if stored.is_empty() { NO_SERVICE_NAME } else { stored }
}

/// The reverse of [`shown_service`].
fn stored_service(shown: &str) -> &str {
    if shown == NO_SERVICE_NAME { "" } else { shown }
}

fn unknown_path() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, "Jaeger's API has no such path")
}

/// An error in the format of the API that `path` belongs to.
fn error_response(path: &str, error: ApiError) -> Response {
    let body = match path.starts_with("/api/v3/") {
        true => v3::error_body(&error),
        false => v1::error_body(&error),
    };
    error.into_json_response(&body)
}
