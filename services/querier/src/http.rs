//! The Tempo-compatible HTTP API.
//!
//! As in Tempo, routes accept any method. Errors are plain text, with the status that Tempo's
//! clients expect.

mod body;
mod client;
mod deletions;
mod diagnose;
mod diff;
mod error;
mod events;
mod gate;
mod handlers;
mod info;
mod logfmt;
mod metrics;
mod outline;
mod params;
mod prometheus;
mod query_string;
mod reply;
mod sampling;
mod slos;
mod tag_path;
mod tenant;
mod time_params;
mod ui;
mod written;

use std::sync::Arc;

use axum::Router;
use axum::routing::any;
use clew_node::Deps;
use tower_http::compression::CompressionLayer;

pub(crate) use self::client::PartialSearchPolicy;
pub(crate) use self::error::ApiError;
pub(crate) use self::gate::{Gate, admitted};
pub(crate) use self::metrics::{from_instant, from_range};
pub(crate) use self::params::{from_search, from_tag_names, from_tag_values};
pub(crate) use self::prometheus::{SpanExample, alert_rules, evaluated, examples_of_spans};
pub(crate) use self::tenant::tenants_of;
use crate::Config;
use crate::limits::Limits;
use crate::metrics::QuerierMetrics;
use crate::querier::VersionInfo;
use crate::root::Root;
use crate::slo::Slos;

/// State that handlers share.
pub(crate) struct Api {
    pub(crate) config: Config,
    pub(crate) deps: Deps,
    pub(crate) root: Root,
    pub(crate) metrics: Arc<QuerierMetrics>,
    pub(crate) version: VersionInfo,
    pub(crate) gate: Gate,
    pub(crate) limits: Limits,
    pub(crate) slos: Slos,
}

/// The API's routes and the web UI, below the configured prefix.
pub(crate) fn router(api: Arc<Api>) -> Router {
    let prefix = api.config.http_api_prefix.clone();
    let routes = Router::new()
        .route("/api/echo", any(info::echo))
        .route("/api/status/buildinfo", any(info::build_info))
        .route("/api/traces/{id}", any(handlers::trace_v1))
        .route("/api/v2/traces/{id}", any(handlers::trace_v2))
        .route("/api/v2/traces/{id}/outline", any(outline::outline))
        .route("/api/v2/traces/diff", any(diff::diff))
        .route("/api/search", any(handlers::search))
        .route("/api/search/tags", any(handlers::tag_names_v1))
        .route("/api/v2/search/tags", any(handlers::tag_names_v2))
        // The name may contain slashes, which some proxies decode.
        .route("/api/search/tag/{*rest}", any(handlers::tag_values_v1))
        .route("/api/v2/search/tag/{*rest}", any(handlers::tag_values_v2))
        .route("/api/metrics/query_range", any(handlers::metrics_range))
        .route("/api/metrics/query", any(handlers::metrics_instant))
        .route("/api/diagnose", any(diagnose::diagnose))
        .route("/api/deletions", any(deletions::deletions))
        .route("/api/tenant", any(deletions::remove_tenant))
        .route("/api/sampling", any(sampling::sampling))
        .route("/api/slos", any(slos::slos))
        .route("/api/slos/{name}", any(slos::slo))
        .merge(prometheus::routes())
        .with_state(api);
    let routes = if prefix.is_empty() { routes } else { Router::new().nest(&prefix, routes) };
    routes.merge(ui::router(&prefix)).layer(CompressionLayer::new())
}
