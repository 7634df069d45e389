//! The internal port, for the other nodes of the cluster. It opens before the roles are built,
//! because the members of the metastore need it to find each other. Until a service exists, callers
//! are told to retry.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, Response, StatusCode, Version};
use axum::response::IntoResponse;
use clew_model::ErrorKind;
use clew_runtime::ServiceError;
use parking_lot::RwLock;
use tonic::service::Routes;
use tower::ServiceExt;

use crate::write_gate::WriteGate;

/// The response to requests other than gRPC.
const WRONG_PORT: &str = "this port is for nodes of the cluster: by default, send OTLP to 4317 or \
                          4318, and queries to 3200\n";

/// Below this path, queriers answer the Zipkin queries that distributors forward.
pub const ZIPKIN_PREFIX: &str = "/zipkin";

/// The calls that store spans, or change the catalog.
const WRITE_PATHS: [&str; 2] =
    ["/clew.shard.v1.ShardService/Append", "/clew.metastore.v1.MetastoreService/Apply"];

/// The services that exist so far. Cheap to clone.
#[derive(Clone)]
pub(crate) struct InternalRouter {
    services: Arc<RwLock<Router>>,
    /// It only closes for a final flush, because a node with peers serves them to the end.
    pub(crate) writes: WriteGate,
}

impl InternalRouter {
    /// A port without services.
    pub(crate) fn new() -> InternalRouter {
        let services = Arc::new(RwLock::new(Router::new().fallback(not_ready_response)));
        InternalRouter { services, writes: WriteGate::default() }
    }

    /// Replaces the services.
    pub(crate) fn set_services(&self, routes: Routes) {
        *self.services.write() = routes.into_axum_router().fallback(not_ready_response);
    }

    /// The routes of the listener.
    pub(crate) fn router(&self) -> Router {
        Router::new().fallback(forward).with_state(self.clone())
    }
}

/// Whether these are the headers of a gRPC request or response.
pub fn is_grpc(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE).map(|value| value.as_bytes().to_ascii_lowercase());
    content_type.is_some_and(|content_type| content_type.starts_with(b"application/grpc"))
}

async fn forward(
    State(internal_router): State<InternalRouter>,
    request: Request,
) -> Response<Body> {
    let is_call = is_grpc(request.headers()) || request.uri().path().starts_with(ZIPKIN_PREFIX);
    // Browsers only speak HTTP/2 with TLS, so this keeps web pages away from a port on loopback.
    if !is_call || request.version() != Version::HTTP_2 {
        return (StatusCode::NOT_FOUND, WRONG_PORT).into_response();
    }
    let router = internal_router.services.read().clone();
    let call = async |request| router.oneshot(request).await.into_response();
    if WRITE_PATHS.contains(&request.uri().path()) {
        return internal_router.writes.pass(request, call).await;
    }
    call(request).await
}

async fn not_ready_response() -> impl IntoResponse {
    let error =
        ServiceError::new(ErrorKind::Unavailable, "not_here", "this service has not started yet");
    tonic::Status::from(error).into_http::<Body>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_service_that_has_not_started_is_unavailable() {
        let request = Request::post("/clew.raft.v1.RaftService/Call")
            .version(Version::HTTP_2)
            .header("content-type", "application/grpc")
            .body(Body::empty())
            .unwrap();
        let response = InternalRouter::new().router().oneshot(request).await.unwrap();
        assert_eq!(response.headers()["grpc-status"], "14");
    }

    #[tokio::test]
    async fn what_a_browser_can_send_is_refused() {
        for path in ["/zipkin/api/v2/traces", "/clew.metastore.v1.MetastoreService/Apply"] {
            let request = Request::post(path).header("content-type", "application/grpc");
            let request = request.body(Body::empty()).unwrap();
            let response = InternalRouter::new().router().oneshot(request).await.unwrap();
            assert_eq!(response.status(), StatusCode::NOT_FOUND, "{path}");
        }
    }

    #[tokio::test]
    async fn requests_other_than_grpc_are_refused() {
        for path in ["/", "/v1/traces", "/clew.raft.v1.RaftService/Call"] {
            let request = Request::post(path).header("content-type", "application/json");
            let request = request.version(Version::HTTP_2).body(Body::empty()).unwrap();
            let response = InternalRouter::new().router().oneshot(request).await.unwrap();
            assert_eq!(response.status(), StatusCode::NOT_FOUND, "{path}");
        }
    }
}
