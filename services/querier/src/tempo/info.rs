//! Endpoints that do not read data.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use clew_api::status::BuildInfo;
use http::HeaderMap;

use super::client_options::may_be_from_grafana;
use crate::http::error::ApiError;
use crate::http::response::serialize_json;
use crate::http::tenant::request_tenants;
use crate::state::QuerierState;

/// The version of Tempo whose API this implements. It tells Grafana which features to use: search
/// streaming from 2.2.0, and metrics streaming from 2.7.0.
pub(crate) const TEMPO_API_VERSION: &str = "2.7.0";

/// The test of Grafana's data source, which must fail if its queries would. Load balancers also
/// use this route, and have no tenant.
pub(crate) async fn echo(
    State(api): State<Arc<QuerierState>>,
    headers: HeaderMap,
) -> Result<&'static str, ApiError> {
    if may_be_from_grafana(&headers) {
        request_tenants(&headers, &api.config)?;
    }
    Ok("echo\n")
}

/// `GET /api/openapi.yaml`
pub(crate) async fn openapi() -> impl IntoResponse {
    let description = include_str!("../../../../docs/reference/openapi.yaml");
    ([(http::header::CONTENT_TYPE, "application/yaml")], description)
}

/// `GET /api/status/buildinfo`
pub(crate) async fn build_info(State(api): State<Arc<QuerierState>>) -> Result<Response, ApiError> {
    let version = &api.version;
    serialize_json(&BuildInfo {
        version: TEMPO_API_VERSION.to_owned(),
        revision: version.revision.clone(),
        branch: format!("clew-{}", version.version),
        build_date: version.build_date.clone(),
        build_user: String::new(),
        go_version: String::new(),
    })
}
