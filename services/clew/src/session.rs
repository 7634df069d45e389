//! `GET /api/session`: who the caller is, and the settings that the web UI needs.

use std::sync::Arc;

use axum::http::header;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use clew_access::{Credential, Permission, TenantScope};
use clew_model::TenantId;
use clew_wiring::Config;
use serde_json::json;

/// Describes the caller of a request.
///
/// Only tenants that the caller's own credential names are listed. Behind a proxy that assigns the
/// tenant, every caller seems to be allowed to read all tenants, and must not learn their names.
pub(crate) fn describe(config: &Config, request: &Parts) -> Response {
    let credential = request.extensions.get::<Arc<Credential>>();
    let scope = credential.map_or(Some(&TenantScope::All), |credential| {
        credential.permissions.get(&Permission::Read)
    });
    let tenants: Option<Vec<&str>> = match scope {
        Some(TenantScope::All) => None,
        Some(TenantScope::Only(tenants)) => Some(tenants.iter().map(TenantId::as_str).collect()),
        None => Some(Vec::new()),
    };
    let body = json!({
        "user": credential.map(|credential| &credential.name),
        "multitenancy_enabled": config.multitenancy_enabled,
        "tenant": request.headers.get("x-scope-orgid").and_then(|value| value.to_str().ok()),
        "tenants": tenants,
        "logs_url": config.querier.logs_url,
    });
    let headers = [(header::CONTENT_TYPE, "application/json"), (header::CACHE_CONTROL, "no-store")];
    (headers, body.to_string()).into_response()
}
