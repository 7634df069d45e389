//! The audit log: who asked to delete data, or to change the documents or rules of a tenant, and
//! whether that has worked.

use axum::http::request::Parts;
use axum::http::{Method, StatusCode, Uri};
use clew_access::{AccessRequirement, Permission};
use clew_net::http_server::ConnectionId;

/// The longest request that is logged, in characters.
const REQUEST_CHARS_MAX: usize = 2_000;

/// Other parameters are left out: the query of a deletion is often the personal datum itself.
const LOGGED_PARAMETERS: [&str; 5] = ["traceID", "start", "end", "dryRun", "dry_run"];

/// A request that was logged, and whose outcome is still to come.
#[derive(Debug, Clone)]
pub(super) struct AuditedRequest {
    who: String,
    tenant: String,
    method: Method,
    request: String,
}

impl AuditedRequest {
    pub(super) fn log_outcome(&self, status: StatusCode) {
        let AuditedRequest { who, tenant, method, request } = self;
        let (status, succeeded) = (status.as_u16(), status.is_success());
        tracing::info!(who, tenant, %method, request, status, succeeded, "an audited request has ended");
    }
}

/// Logs an admitted request if it changes the data or the rules of a tenant. That cannot wait for the
/// outcome, because a change may take effect although its client has gone.
pub(super) fn log_change(
    who: &str,
    requirement: AccessRequirement,
    head: &Parts,
) -> Option<AuditedRequest> {
    let what = match requirement {
        AccessRequirement::Tenant(Permission::Delete) => "a deletion",
        AccessRequirement::Tenant(
            Permission::Mute | Permission::Annotate | Permission::Operate,
        ) => "a change",
        _ => return None,
    };
    let tenant =
        head.headers.get(clew_model::TENANT_HEADER).and_then(|tenant| tenant.to_str().ok());
    let (tenant, request) = (tenant.unwrap_or_default().to_owned(), redact_uri(&head.uri));
    let (peer, method) = (peer_address(head), head.method.clone());
    tracing::info!(who, peer, tenant, %method, request, "{what} was requested");
    Some(AuditedRequest { who: who.to_owned(), tenant, method, request })
}

fn redact_uri(uri: &Uri) -> String {
    let is_logged = |pair: &&str| {
        LOGGED_PARAMETERS.contains(&pair.split_once('=').map_or(*pair, |(name, _)| name))
    };
    let pairs: Vec<&str> = uri.query().unwrap_or_default().split('&').filter(is_logged).collect();
    let separator = if pairs.is_empty() { "" } else { "?" };
    let request = format!("{}{separator}{}", uri.path(), pairs.join("&"));
    request.chars().take(REQUEST_CHARS_MAX).collect()
}

pub(super) fn peer_address(head: &Parts) -> String {
    head.extensions.get::<ConnectionId>().map(|id| id.0.to_string()).unwrap_or_default()
}
