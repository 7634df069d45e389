//! Endpoints that do not read data.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;

use super::Api;
use super::error::ApiError;
use super::reply::json_of;

/// The version of Tempo whose API this implements. It tells Grafana which features to use: search
/// streaming from 2.2.0, and metrics streaming from 2.7.0.
pub(crate) const TEMPO_API_VERSION: &str = "2.7.0";

/// The health check of Grafana's data source.
pub(crate) async fn echo() -> &'static str {
    "echo\n"
}

/// `GET /api/status/buildinfo`
pub(crate) async fn build_info(State(api): State<Arc<Api>>) -> Result<Response, ApiError> {
    let version = &api.version;
    json_of(&serde_json::json!({
        "version": TEMPO_API_VERSION,
        "revision": version.revision,
        "branch": format!("clew-{}", version.version),
        "buildDate": version.build_date,
        "buildUser": "",
        "goVersion": "",
    }))
}
