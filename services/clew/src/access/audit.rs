//! The audit log: who asked to delete data, or to change the SLOs or sampling rules of a tenant.

use axum::http::Uri;
use axum::http::request::Parts;
use clew_access::{AccessRequirement, Permission};
use clew_net::http_server::ConnectionId;

/// The longest request that is logged, in characters.
const REQUEST_CHARS_MAX: usize = 2_000;

/// Other parameters are left out: the query of a deletion is often the personal datum itself.
const LOGGED_PARAMETERS: [&str; 4] = ["traceID", "start", "end", "dryRun"];

/// Logs an admitted request if it changes the data or the rules of a tenant.
pub(super) fn log_change(who: &str, requirement: AccessRequirement, head: &Parts) {
    let what = match requirement {
        AccessRequirement::Tenant(Permission::Delete) => "a deletion",
        AccessRequirement::Tenant(Permission::Mute | Permission::Operate) => "a change",
        _ => return,
    };
    let tenant =
        head.headers.get(clew_model::TENANT_HEADER).and_then(|tenant| tenant.to_str().ok());
    tracing::info!(
        who,
        peer = peer_address(head),
        tenant = tenant.unwrap_or_default(),
        method = %head.method,
        request = redact_uri(&head.uri),
        "{what} was requested"
    );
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
