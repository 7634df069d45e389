//! Zipkin has one port for spans and for queries, and its clients know one address. A distributor
//! without the querier role therefore forwards queries to the internal port of a querier.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::{ACCEPT_ENCODING, CONTENT_TYPE, RETRY_AFTER};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use clew_querier::ReadRouter as _;
use clew_runtime::Clock;
use clew_wiring::{ClusterRouter, Config, PublicServices, ZIPKIN_PREFIX, is_grpc};
use futures::FutureExt as _;
use tower::ServiceExt as _;

/// How much longer than its own timeout a querier is given to respond.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(5);

/// How many queriers are tried for a query.
const ATTEMPTS_MAX: usize = 3;

struct ZipkinPort {
    spans: Option<Router>,
    queries: Option<Router>,
    cluster: Arc<ClusterRouter>,
    /// Spreads forwarded queries over the queriers.
    turn: AtomicUsize,
    timeout: Duration,
    clock: Clock,
}

pub(crate) fn router(config: &Config, services: &PublicServices, clock: &Clock) -> Router {
    let port = ZipkinPort {
        spans: services.distributor.as_ref().map(|distributor| distributor.zipkin_router()),
        queries: services.querier.as_ref().map(|querier| querier.zipkin_router()),
        cluster: Arc::clone(&services.router),
        turn: AtomicUsize::new(0),
        timeout: config.querier.query_timeout.0.saturating_add(TIMEOUT_MARGIN),
        clock: clock.clone(),
    };
    let health = async || ([(CONTENT_TYPE, "application/json")], r#"{"status":"UP"}"#);
    let api = any(dispatch).with_state(Arc::new(port));
    // Zipkin also has its API below the path of its UI, and many clients are set up with that.
    Router::new()
        .route("/health", get(health))
        .nest_service("/zipkin", api.clone())
        .fallback_service(api)
}

/// Goes by the method, as access control does.
async fn dispatch(State(port): State<Arc<ZipkinPort>>, request: Request) -> Response {
    let is_query = matches!(*request.method(), Method::GET | Method::HEAD);
    match if is_query { &port.queries } else { &port.spans } {
        Some(router) => router.clone().oneshot(request).await.into_response(),
        None if is_query => port.forward(request.into_parts().0).await,
        None => {
            let text = "this process does not run the distributor role, which takes spans\n";
            (StatusCode::NOT_FOUND, text).into_response()
        }
    }
}

impl ZipkinPort {
    async fn forward(&self, head: Parts) -> Response {
        let target = head.uri.path_and_query().map_or("/", |target| target.as_str());
        let Ok(uri) = Uri::try_from(format!("{ZIPKIN_PREFIX}{target}")) else {
            return StatusCode::URI_TOO_LONG.into_response();
        };
        let queriers = self.cluster.queriers();
        let mut channels: Vec<_> =
            queriers.iter().filter_map(|peer| peer.channel.clone()).collect();
        let first = self.turn.fetch_add(1, Ordering::Relaxed) % channels.len().max(1);
        channels.rotate_left(first);
        for channel in channels.into_iter().take(ATTEMPTS_MAX) {
            let mut request = Request::new(tonic::body::Body::empty());
            *request.uri_mut() = uri.clone();
            // The tenant and Clew's options. Credentials have been checked, and stay here.
            for (name, value) in &head.headers {
                let is_option = name.as_str().starts_with("x-clew-");
                if is_option || name == clew_model::TENANT_HEADER || name == ACCEPT_ENCODING {
                    request.headers_mut().append(name, value.clone());
                }
            }
            let sent = channel.oneshot(request).boxed();
            match self.clock.timeout(self.timeout, sent).await {
                // A querier that is starting, or lacks the API, responds with a gRPC status.
                Some(Ok(response)) if !is_grpc(response.headers()) => {
                    return response.map(Body::new);
                }
                Some(_) => {}
                None => {
                    let text = "the querier did not respond in time\n";
                    return (StatusCode::GATEWAY_TIMEOUT, text).into_response();
                }
            }
        }
        let text = "no querier with zipkin.enabled responds\n";
        (StatusCode::SERVICE_UNAVAILABLE, [(RETRY_AFTER, "1")], text).into_response()
    }
}
