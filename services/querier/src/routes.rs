//! The querier's routes on the API port, each with its path, permission and handler.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::from_fn_with_state;
use axum::routing::any;
use clew_access::{READ, Route, RouteAccess};
use clew_api::ApiQuery as _;
use clew_api::alert_rules::{AlertRulePreviewQuery, AlertRulesQuery};
use clew_api::changes::{ChangesQuery, ReleaseCheckQuery};
use clew_api::diagnose::DiagnoseQuery;
use clew_api::errors::ErrorsQuery;
use clew_api::llm_usage::LlmUsageQuery;
use clew_api::markers::MarkersQuery;
use clew_api::operation_tree::OperationTreeQuery;
use clew_api::search::TranslateQuery;
use clew_api::services::{ScopesQuery, ServiceGraphQuery, ServiceHealthQuery, ServiceHistoryQuery};
use clew_api::usage::UsageQuery;
use tower::ServiceExt as _;
use tower_http::compression::CompressionLayer;

use crate::http::body::receive_body;
use crate::http::freshness::report_freshness;
use crate::http::query::handle;
use crate::state::{ApiRoute, QuerierState};
use crate::tempo::grpc::StreamingService;
use crate::{admin, documents, export, incidents, mcp, mutes, prometheus, receivers, tempo, ui};

/// The routes below `http_api_prefix`.
fn http_routes() -> impl Iterator<Item = ApiRoute> {
    let own = vec![
        Route::new(AlertRulePreviewQuery::PATH, READ, any(handle::<AlertRulePreviewQuery>)),
        Route::new(AlertRulesQuery::PATH, READ, any(handle::<AlertRulesQuery>)),
        Route::new(MarkersQuery::PATH, READ, any(handle::<MarkersQuery>)),
        Route::new(ReleaseCheckQuery::PATH, READ, any(handle::<ReleaseCheckQuery>)),
        Route::new(ChangesQuery::PATH, READ, any(handle::<ChangesQuery>)),
        Route::new(DiagnoseQuery::PATH, READ, any(handle::<DiagnoseQuery>)),
        Route::new(ErrorsQuery::PATH, READ, any(handle::<ErrorsQuery>)),
        Route::new("/api/export", READ, any(export::export)),
        Route::new(ServiceGraphQuery::PATH, READ, any(handle::<ServiceGraphQuery>)),
        Route::new(ServiceHealthQuery::PATH, READ, any(handle::<ServiceHealthQuery>)),
        Route::new(ServiceHistoryQuery::PATH, READ, any(handle::<ServiceHistoryQuery>)),
        Route::new(ScopesQuery::PATH, READ, any(handle::<ScopesQuery>)),
        Route::new(TranslateQuery::PATH, READ, any(handle::<TranslateQuery>)),
        Route::new(OperationTreeQuery::PATH, READ, any(handle::<OperationTreeQuery>)),
        Route::new(LlmUsageQuery::PATH, READ, any(handle::<LlmUsageQuery>)),
        Route::new(UsageQuery::PATH, READ, any(handle::<UsageQuery>)),
        // Its tools only read.
        Route::new("/api/mcp", READ, any(mcp::respond)),
    ];
    [
        own,
        admin::routes(),
        documents::routes(),
        incidents::routes(),
        mutes::routes(),
        receivers::routes(),
        tempo::routes(),
        prometheus::routes(),
    ]
    .into_iter()
    .flatten()
}

/// Paths of gRPC have no prefix, and its messages have their own compression.
fn grpc_route() -> ApiRoute {
    let handler = |State(api): State<Arc<QuerierState>>, request: Request| {
        StreamingService::new(api).server().oneshot(request)
    };
    Route::new("/tempopb.StreamingQuerier/{*method}", READ, any(handler))
}

/// Who may use the routes of [`crate::Querier::router`]. Access control needs this before there is a querier.
pub fn route_access() -> Vec<RouteAccess> {
    http_routes().chain(ui::routes()).chain([grpc_route()]).map(|route| route.access).collect()
}

pub(crate) fn router(api: &Arc<QuerierState>) -> Router {
    let (prefix, grpc) = (&api.config.http_api_prefix, grpc_route());
    let receive_body = from_fn_with_state(Arc::clone(api), receive_body);
    let router = http_routes()
        .fold(Router::new(), |router, route| router.route(route.access.path, route.handler))
        .route_layer(from_fn_with_state(Arc::clone(api), report_freshness))
        .route_layer(receive_body.clone());
    let router = if prefix.is_empty() { router } else { Router::new().nest(prefix, router) };
    router
        .merge(ui::router(prefix))
        .layer(CompressionLayer::new())
        .route(grpc.access.path, grpc.handler.layer(receive_body))
        .with_state(Arc::clone(api))
}
