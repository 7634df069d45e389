//! The routes of the API port that every process has, whatever its roles: readiness, metrics,
//! status, session, flush and import. The query API is added once the querier is built.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get, post};
use clew_model::ErrorKind;
use clew_proto::shard::v1::FlushRequest;
use clew_proto::shard::v1::shard_service_client::ShardServiceClient;
use clew_ring::NodeId;
use clew_runtime::{MetricsRegistry, ServiceError};
use clew_tools::{cluster, tenant};
use clew_wiring::{Config, PublicServices, is_grpc};
use serde_json::json;
use tower::ServiceExt;

use crate::import::ImportService;
use crate::{grpc_errors, session};

/// The state of a process. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ProcessStatus(Arc<ProcessStatusInner>);

struct ProcessStatusInner {
    config: Config,
    metrics: MetricsRegistry,
    ready: AtomicBool,
    api: OnceLock<PublicServices>,
    import: OnceLock<ImportService>,
}

impl ProcessStatus {
    pub(crate) fn new(config: &Config, metrics: MetricsRegistry) -> ProcessStatus {
        ProcessStatus(Arc::new(ProcessStatusInner {
            config: config.clone(),
            metrics,
            ready: AtomicBool::new(false),
            api: OnceLock::new(),
            import: OnceLock::new(),
        }))
    }

    /// Sets whether the process is ready for requests.
    pub(crate) fn set_ready(&self, ready: bool) {
        self.0.ready.store(ready, Ordering::Release);
    }

    /// Adds the query API. Only the first call has an effect.
    pub(crate) fn set_api(&self, started: PublicServices) {
        if self.0.api.set(started).is_err() {
            tracing::error!("the query API was set twice");
        }
    }

    /// Starts to accept imports. Only the first call has an effect.
    pub(crate) fn set_import(&self, service: ImportService) {
        self.0.import.get_or_init(|| service);
    }

    /// The routes of the API port.
    pub(crate) fn router(&self) -> Router {
        let prefix = &self.0.config.querier.http_api_prefix;
        let mut routes = Router::new()
            .route("/ready", get(ready))
            .route("/metrics", get(metrics))
            .route("/status", get(status))
            .route("/status/cluster", get(cluster_status))
            .route("/status/config", get(config))
            .route("/status/services", get(services))
            .route("/status/tenants", get(tenants))
            .route("/status/version", get(version))
            .route("/flush", post(flush))
            .route("/v1/traces", any(misdirected_otlp))
            .route(&format!("{prefix}/api/session"), get(session))
            .route(&format!("{prefix}/api/import"), post(import))
            .fallback(query);
        if !prefix.is_empty() {
            // The web UI requests these below the prefix, because a proxy may forward nothing else.
            routes = routes
                .route(&format!("{prefix}/status"), get(status))
                .route(&format!("{prefix}/status/cluster"), get(cluster_status))
                .route(&format!("{prefix}/status/tenants"), get(tenants));
        }
        routes.with_state(self.clone())
    }
}

async fn ready(State(status): State<ProcessStatus>) -> Response {
    if status.0.ready.load(Ordering::Acquire) {
        return "ready\n".into_response();
    }
    (StatusCode::SERVICE_UNAVAILABLE, "not ready\n").into_response()
}

async fn metrics(State(status): State<ProcessStatus>) -> Response {
    match status.0.metrics.render() {
        Ok(text) => {
            let content_type = "text/plain; version=0.0.4; charset=utf-8";
            ([(header::CONTENT_TYPE, content_type)], text).into_response()
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

async fn status(State(status): State<ProcessStatus>) -> Response {
    let config = &status.0.config;
    let roles: Vec<&str> = config.roles.iter().map(|role| role.as_str()).collect();
    let body = json!({
        "version": env!("CARGO_PKG_VERSION"),
        "ready": status.0.ready.load(Ordering::Acquire),
        "node": config.node_name(),
        "roles": roles,
        "addresses": {
            "http": config.http_addr,
            "otlp_grpc": config.otlp_grpc_addr,
            "otlp_http": config.otlp_http_addr,
            "rpc": config.rpc_addr,
        },
        "bucket": config.redacted_bucket_url(),
        "multitenancy_enabled": config.multitenancy_enabled,
    });
    ([(header::CONTENT_TYPE, "application/json")], body.to_string()).into_response()
}

async fn session(State(status): State<ProcessStatus>, request: Parts) -> Response {
    session::describe(&status.0.config, &request)
}

async fn import(State(status): State<ProcessStatus>, request: Request) -> Response {
    match status.0.import.get() {
        Some(service) => service.import(request).await,
        None => starting_response(),
    }
}

async fn config(State(status): State<ProcessStatus>) -> Response {
    match status.0.config.to_yaml() {
        Ok(text) => ([(header::CONTENT_TYPE, "application/yaml")], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

/// The state of each role, one per line. Tempo's clients use this as a health check.
async fn services(State(status): State<ProcessStatus>) -> String {
    let state = if status.0.ready.load(Ordering::Acquire) { "Running" } else { "Not ready" };
    let roles = status.0.config.roles.iter().map(|role| role.as_str());
    std::iter::once(("SERVICE", "STATUS"))
        .chain(roles.map(|role| (role, state)))
        .map(|(role, state)| format!("{role:<16}{state}\n"))
        .collect()
}

async fn version() -> String {
    format!("clew {}\n", env!("CARGO_PKG_VERSION"))
}

/// The state of the cluster, as JSON or as a page for browsers.
async fn cluster_status(State(status): State<ProcessStatus>, headers: HeaderMap) -> Response {
    let Some(api) = status.0.api.get() else { return starting_response() };
    let PublicServices { metastore, topology, .. } = api;
    let topology = topology.borrow().clone();
    let cluster_status = match cluster::fetch_status(metastore.clone()).await {
        Ok(cluster_status) => cluster_status,
        Err(error) => return (error.http_status(), format!("{error}\n")).into_response(),
    };
    let accepts = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    if accepts.is_some_and(|accepts| accepts.contains("text/html")) {
        let page = cluster::page(&topology, &cluster_status);
        return ([(header::CONTENT_TYPE, "text/html; charset=utf-8")], page).into_response();
    }
    let body = cluster::json(&topology, &cluster_status).to_string();
    ([(header::CONTENT_TYPE, "application/json")], body).into_response()
}

/// What each tenant has in the bucket, as `clew tenant list --json` prints it.
async fn tenants(State(status): State<ProcessStatus>) -> Response {
    let Some(api) = status.0.api.get() else { return starting_response() };
    match tenant::all_json(api.metastore.clone()).await {
        Ok(body) => ([(header::CONTENT_TYPE, "application/json")], body).into_response(),
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")).into_response(),
    }
}

/// Flushes all shards on all nodes, and responds when the blocks are in the catalog.
async fn flush(State(status): State<ProcessStatus>) -> Response {
    let Some(api) = status.0.api.get() else { return starting_response() };
    let leaders = api.router.leading_nodes();
    let flushes = leaders.into_iter().map(|(node, leader)| async move {
        let flushed = ShardServiceClient::new(leader).flush(FlushRequest::default()).await;
        flushed.map_err(|status| flush_error(&node, status))
    });
    for flushed in futures::future::join_all(flushes).await {
        if let Err(error) = flushed {
            return (error.http_status(), format!("{error}\n")).into_response();
        }
    }
    StatusCode::NO_CONTENT.into_response()
}

/// Why a node did not flush its shards.
fn flush_error(node: &NodeId, status: tonic::Status) -> ServiceError {
    let is_service_status = clew_runtime::error::is_service_status(&status);
    let mut error = ServiceError::from(status);
    if is_service_status {
        error.message = format!("node {node}: {}", error.message);
    } else {
        error.kind = ErrorKind::Unavailable;
        error.message = format!(
            "node {node} does not respond ({}): other nodes will soon lead its shards, so flush \
             again",
            error.message
        );
    }
    error
}

fn starting_response() -> Response {
    let retry = [(header::RETRY_AFTER, "1")];
    (StatusCode::SERVICE_UNAVAILABLE, retry, "starting\n").into_response()
}

/// Passes all other requests to the query API.
async fn query(State(status): State<ProcessStatus>, request: Request) -> Response {
    let Some(api) = status.0.api.get() else { return starting_response() };
    let Some(querier) = &api.queries else {
        return (StatusCode::NOT_FOUND, "this process does not run the querier role\n")
            .into_response();
    };
    let asks_grpc = is_grpc(request.headers());
    match querier.clone().oneshot(request).await {
        Ok(response) => grpc_errors::error_response(asks_grpc, response.map(Body::new)),
        Err(never) => match never {},
    }
}

/// OTLP that was sent to this port.
async fn misdirected_otlp(State(status): State<ProcessStatus>) -> Response {
    let Config { otlp_grpc_addr, otlp_http_addr, .. } = &status.0.config;
    let text =
        format!("this port answers queries: send OTLP to {otlp_grpc_addr} or {otlp_http_addr}\n");
    (StatusCode::NOT_FOUND, text).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_does_not_flush_is_named() {
        let node = NodeId::parse("ing-1").unwrap();
        let dead = flush_error(&node, tonic::Status::unknown("transport error"));
        assert_eq!(dead.http_status(), StatusCode::SERVICE_UNAVAILABLE);
        assert!(
            dead.to_string().contains("node ing-1 does not respond (transport error)"),
            "{dead}"
        );
        let refusal = ServiceError::new(ErrorKind::Unavailable, "bucket", "another bucket");
        let refused = flush_error(&node, refusal.into());
        assert!(refused.to_string().contains("node ing-1: another bucket"), "{refused}");
    }
}
