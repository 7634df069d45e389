//! Tempo's API over HTTP and gRPC, with Clew's extensions to it.

pub(crate) mod client_options;
mod diff;
pub(crate) mod encode;
pub(crate) mod grpc;
mod handlers;
mod info;
mod logfmt;
pub(crate) mod metrics_params;
mod outline;
mod paging;
pub(crate) mod params;
mod responses;
mod scalar_values;
mod sse;
mod streaming_body;
mod tag_path;

use std::sync::Arc;

use axum::Router;
use axum::routing::any;

use crate::state::QuerierState;

/// As in Tempo, routes accept any method.
pub(crate) fn routes() -> Router<Arc<QuerierState>> {
    Router::new()
        .route("/api/echo", any(info::echo))
        .route("/api/status/buildinfo", any(info::build_info))
        .route("/api/openapi.yaml", any(info::openapi))
        .route("/api/traces/{id}", any(handlers::trace_v1))
        .route("/api/v2/traces/{id}", any(handlers::trace_v2))
        .route("/api/v2/traces/{id}/outline", any(outline::trace_outline))
        .route("/api/v2/traces/diff", any(diff::diff_traces))
        .route("/api/search", any(handlers::search))
        .route("/api/search/tags", any(handlers::tag_names_v1))
        .route("/api/v2/search/tags", any(handlers::tag_names_v2))
        // The name may contain slashes, which some proxies decode.
        .route("/api/search/tag/{*rest}", any(handlers::tag_values_v1))
        .route("/api/v2/search/tag/{*rest}", any(handlers::tag_values_v2))
        .route("/api/metrics/query_range", any(handlers::metrics_range))
        .route("/api/metrics/query", any(handlers::metrics_instant))
}
