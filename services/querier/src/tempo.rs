//! Tempo's API over HTTP and gRPC, with Clew's extensions to it.

pub(crate) mod client_options;
mod diff;
pub(crate) mod encode;
pub(crate) mod grpc;
pub(crate) mod handlers;
mod info;
mod logfmt;
pub(crate) mod metrics_params;
pub(crate) mod not_found;
mod outline;
mod paging;
pub(crate) mod params;
pub(crate) mod responses;
pub(crate) mod scalar_values;
mod sse;
mod streaming_body;
pub(crate) mod tag_path;

use axum::routing::any;
use clew_access::{READ, Route};

use crate::state::ApiRoute;

/// As in Tempo, routes accept any method.
pub(crate) fn routes() -> Vec<ApiRoute> {
    vec![
        Route::new("/api/echo", READ, any(info::echo)),
        Route::new("/api/status/buildinfo", READ, any(info::build_info)),
        Route::new("/api/openapi.yaml", READ, any(info::openapi)),
        Route::new("/api/traces/{id}", READ, any(handlers::trace_v1)),
        Route::new("/api/v2/traces/{id}", READ, any(handlers::trace_v2)),
        Route::new("/api/v2/traces/{id}/outline", READ, any(outline::trace_outline)),
        Route::new("/api/v2/traces/diff", READ, any(diff::diff_traces)),
        Route::new("/api/search", READ, any(handlers::search)),
        Route::new("/api/search/tags", READ, any(handlers::tag_names_v1)),
        Route::new("/api/v2/search/tags", READ, any(handlers::tag_names_v2)),
        // The name may contain slashes, which some proxies decode.
        Route::new("/api/search/tag/{*rest}", READ, any(handlers::tag_values_v1)),
        Route::new("/api/v2/search/tag/{*rest}", READ, any(handlers::tag_values_v2)),
        Route::new("/api/metrics/query_range", READ, any(handlers::metrics_range)),
        Route::new("/api/metrics/query", READ, any(handlers::metrics_instant)),
    ]
}
