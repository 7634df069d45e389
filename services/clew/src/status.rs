//! The routes of the API port that every process has, whatever its roles: readiness, metrics,
//! status, session, sign-in, flush and import. The query API is added once the querier is built.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, any, get, post};
use clew_access::{AccessRequirement, MONITOR, Permission, Route, RouteAccess, WRITE};
use clew_api::status::{ListenAddresses, ProcessInfo};
use clew_runtime::{Clock, Deps, MetricsRegistry};
use clew_status::tenants::{fetch_usage, usage_list_json};
use clew_status::{cluster, fetch_status, verdict};
use clew_wiring::{Config, PublicServices, Surveyor, is_grpc};
use tower::ServiceExt;

use crate::access::sign_in;
use crate::import::ImportService;
use crate::session;

/// The state of a process. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ProcessStatus(Arc<ProcessStatusInner>);

struct ProcessStatusInner {
    config: Config,
    metrics: MetricsRegistry,
    clock: Clock,
    ready: AtomicBool,
    unready_reason: OnceLock<Box<dyn Fn() -> Option<String> + Send + Sync>>,
    surveyor: OnceLock<Surveyor>,
    api: OnceLock<PublicServices>,
    import: OnceLock<ImportService>,
}

impl ProcessStatus {
    pub(crate) fn new(config: &Config, deps: &Deps) -> ProcessStatus {
        ProcessStatus(Arc::new(ProcessStatusInner {
            config: config.clone(),
            metrics: deps.metrics.clone(),
            clock: deps.clock.clone(),
            ready: AtomicBool::new(false),
            unready_reason: OnceLock::new(),
            surveyor: OnceLock::new(),
            api: OnceLock::new(),
            import: OnceLock::new(),
        }))
    }

    /// Sets whether the process is ready for requests.
    pub(crate) fn set_ready(&self, ready: bool) {
        self.0.ready.store(ready, Ordering::Release);
    }

    /// Sets where `/ready` gets its reason from. Only the first call has an effect.
    pub(crate) fn set_unready_reason(
        &self,
        reason: impl Fn() -> Option<String> + Send + Sync + 'static,
    ) {
        self.0.unready_reason.get_or_init(|| Box::new(reason));
    }

    /// Sets where the verdict on the cluster comes from. Only the first call has an effect.
    pub(crate) fn set_surveyor(&self, surveyor: Surveyor) {
        self.0.surveyor.get_or_init(|| surveyor);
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
        let mut router = Router::new().fallback(query);
        for (mount, Route { access, handler }) in routes() {
            let at_root = mount != MountPoint::Prefix || prefix.is_empty();
            if at_root {
                router = router.route(access.path, handler.clone());
            }
            if mount != MountPoint::Root && !prefix.is_empty() {
                router = router.route(&format!("{prefix}{}", access.path), handler);
            }
        }
        router.with_state(self.clone())
    }
}

/// Where a route is, if `querier.http_api_prefix` is set.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MountPoint {
    Root,
    Prefix,
    /// The web UI requests it below the prefix, because a proxy may forward nothing else.
    Both,
}

fn routes() -> Vec<(MountPoint, Route<MethodRouter<ProcessStatus>>)> {
    use AccessRequirement::{Cluster, Nothing, SignIn};
    use MountPoint::{Both, Prefix, Root};
    let mut routes = vec![
        (Root, Route::new("/ready", Nothing, get(ready))),
        (Root, Route::new("/metrics", MONITOR, get(metrics))),
        (Both, Route::new("/status", MONITOR, get(status))),
        (Both, Route::new("/status/cluster", MONITOR, get(cluster_status))),
        (Root, Route::new("/status/config", MONITOR, get(config))),
        (Both, Route::new("/status/health", MONITOR, get(health))),
        (Root, Route::new("/status/services", MONITOR, get(services))),
        (Both, Route::new("/status/tenants", MONITOR, get(tenants))),
        // Says that the process is alive, also while it starts.
        (Root, Route::new("/status/version", Nothing, get(version))),
        (Root, Route::new("/flush", Cluster(Permission::Operate), post(flush))),
        (Root, Route::new("/v1/traces", WRITE, any(misdirected_otlp))),
        (Root, Route::new("/v1/logs", WRITE, any(misdirected_otlp))),
        (Prefix, Route::new("/api/session", SignIn, get(session))),
        (Prefix, Route::new("/api/import", WRITE, post(import))),
    ];
    routes.extend(sign_in::routes().map(|route| (Prefix, route)));
    routes
}

/// Who may use each route of the API port.
pub(crate) fn route_access() -> impl Iterator<Item = RouteAccess> {
    routes().into_iter().map(|(_, route)| route.access).chain(clew_querier::route_access())
}

async fn ready(State(status): State<ProcessStatus>) -> Response {
    if status.0.ready.load(Ordering::Acquire) {
        return "ready\n".into_response();
    }
    let reason = status.0.unready_reason.get().and_then(|reason| reason());
    let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
    (StatusCode::SERVICE_UNAVAILABLE, format!("not ready{reason}\n")).into_response()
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
    json_response(&ProcessInfo {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        ready: status.0.ready.load(Ordering::Acquire),
        node: config.node_name().to_owned(),
        roles: config.roles.iter().map(|role| role.as_str().to_owned()).collect(),
        addresses: ListenAddresses {
            http: config.http_addr.clone(),
            otlp_grpc: config.otlp_grpc_addr.clone(),
            otlp_http: config.otlp_http_addr.clone(),
            rpc: config.rpc_addr.clone(),
        },
        bucket: config.redacted_bucket_url(),
        multitenancy_enabled: config.multitenancy_enabled,
    })
}

pub(crate) fn json_response(body: &impl serde::Serialize) -> Response {
    match serde_json::to_vec(body) {
        Ok(body) => ([(header::CONTENT_TYPE, "application/json")], body).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

async fn session(State(status): State<ProcessStatus>, request: Parts) -> Response {
    let body = json_response(&session::describe(&status.0.config, &request));
    ([(header::CACHE_CONTROL, "no-store")], body).into_response()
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

/// The state of the cluster: as JSON from the leader of the metastore, or as a page with the verdict.
async fn cluster_status(State(status): State<ProcessStatus>, headers: HeaderMap) -> Response {
    let accepts = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    if accepts.is_some_and(|accepts| accepts.contains("text/html")) {
        let Some(surveyor) = status.0.surveyor.get() else { return starting_response() };
        let survey = surveyor.survey_cluster().await;
        let code =
            if survey.has_leader() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
        let content_type = [(header::CONTENT_TYPE, "text/html; charset=utf-8")];
        return (code, content_type, cluster::page(&survey)).into_response();
    }
    let Some(api) = status.0.api.get() else { return starting_response() };
    let PublicServices { metastore, topology, .. } = api;
    let topology = topology.borrow().clone();
    match fetch_status(metastore.clone()).await {
        Ok(cluster_status) => json_response(&cluster::report(&topology, &cluster_status)),
        Err(error) => (error.http_status(), format!("{error}\n")).into_response(),
    }
}

/// The verdict on the cluster, which needs neither a leader nor a process that is ready.
async fn health(State(status): State<ProcessStatus>) -> Response {
    let Some(surveyor) = status.0.surveyor.get() else { return starting_response() };
    json_response(&verdict::health_report(&surveyor.survey_cluster().await))
}

/// What each tenant has in the bucket, as `clew tenant list --json` prints it.
async fn tenants(State(status): State<ProcessStatus>) -> Response {
    let Some(api) = status.0.api.get() else { return starting_response() };
    match fetch_usage(&api.metastore, status.0.clock.clone(), None).await {
        Ok(usages) => {
            ([(header::CONTENT_TYPE, "application/json")], usage_list_json(&usages)).into_response()
        }
        Err(error) => {
            (StatusCode::SERVICE_UNAVAILABLE, format!("metastore: {error}\n")).into_response()
        }
    }
}

/// Flushes all shards on all nodes, and responds when the blocks are in the catalog.
async fn flush(State(status): State<ProcessStatus>) -> Response {
    let Some(api) = status.0.api.get() else { return starting_response() };
    let shards = api.router.shard_client();
    match shards.flush_all().await {
        Ok(()) => StatusCode::NO_CONTENT.into_response(),
        Err(error) => (error.http_status(), format!("{error}\n")).into_response(),
    }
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
    let Ok(response) = querier.clone().oneshot(request).await;
    // gRPC answers every request with status 200, and only its own clients read the headers that
    // say what is wrong. Others would take the response for a success.
    if !asks_grpc && is_grpc(response.headers()) {
        let text = "this path is for gRPC: content type application/grpc\n";
        return (StatusCode::UNSUPPORTED_MEDIA_TYPE, text).into_response();
    }
    response.map(Body::new)
}

/// OTLP that was sent to this port.
async fn misdirected_otlp(State(status): State<ProcessStatus>) -> Response {
    let Config { otlp_grpc_addr, otlp_http_addr, .. } = &status.0.config;
    let text =
        format!("this port answers queries: send OTLP to {otlp_grpc_addr} or {otlp_http_addr}\n");
    (StatusCode::NOT_FOUND, text).into_response()
}
