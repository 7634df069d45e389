//! `GET /api/session`: who the caller is, and the settings that the web UI needs.

use std::sync::Arc;

use axum::http::request::Parts;
use clew_access::{Credential, Permission, TenantScope};
use clew_api::status::SessionResponse;
use clew_model::TENANT_HEADER;
use clew_wiring::Config;

use crate::access::SessionCookie;

/// Describes the caller of a request.
///
/// Only tenants that the caller's own credential names are listed. Behind a proxy that assigns the
/// tenant, every caller seems to be allowed to read all tenants, and must not learn their names.
pub(crate) fn describe(config: &Config, request: &Parts) -> SessionResponse {
    let credential = request.extensions.get::<Arc<Credential>>();
    let scope = credential.map_or(Some(&TenantScope::All), |credential| {
        credential.permissions.get(&Permission::Read)
    });
    let tenants = match scope {
        Some(TenantScope::All) => None,
        Some(TenantScope::Only(tenants)) => Some(tenants.iter().map(ToString::to_string).collect()),
        None => Some(Vec::new()),
    };
    let tenant = request.headers.get(TENANT_HEADER).and_then(|value| value.to_str().ok());
    SessionResponse {
        user: credential.map(|credential| credential.name.clone()),
        can_sign_out: request.extensions.get::<SessionCookie>().map(|_| true),
        multitenancy_enabled: config.multitenancy_enabled,
        tenant: tenant.map(str::to_owned),
        tenants,
        logs_url: config.querier.logs_url.clone(),
        link_patterns: Some(config.querier.link_patterns.clone()).filter(|all| !all.is_empty()),
    }
}
