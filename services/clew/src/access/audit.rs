//! The audit log: who asked to delete or change what, from which value to which, and whether that
//! has worked.

use axum::http::request::Parts;
use axum::http::{Method, StatusCode, Uri};
use clew_access::{AccessRequirement, ChangedValues, DELETE};
use clew_net::http_server::ConnectionId;
use clew_redaction::mask_secrets_in_json;

pub(super) const LOG_TARGET: &str = "clew::audit";

/// The longest request that is logged, in characters.
const REQUEST_CHARS_MAX: usize = 2_000;

/// Other parameters are left out: the query of a deletion is often the personal datum itself.
const LOGGED_PARAMETERS: [&str; 6] = ["traceID", "start", "end", "dryRun", "dry_run", "author"];

/// A request for a change. Its outcome is logged when it is dropped, which also happens if its client
/// goes away.
pub(super) struct AuditedRequest {
    who: String,
    peer: String,
    tenant: String,
    method: Method,
    request: String,
    values: ChangedValues,
    status: Option<StatusCode>,
}

impl AuditedRequest {
    pub(super) fn new(who: &str, head: &mut Parts) -> AuditedRequest {
        let tenant = head.headers.get(clew_model::TENANT_HEADER).and_then(|id| id.to_str().ok());
        AuditedRequest {
            who: who.to_owned(),
            peer: peer_address(head),
            tenant: tenant.unwrap_or_default().chars().take(REQUEST_CHARS_MAX).collect(),
            method: head.method.clone(),
            request: redact_uri(&head.uri),
            values: head.extensions.get_or_insert_default::<ChangedValues>().clone(),
            status: None,
        }
    }

    /// This cannot wait for the outcome, because a change may take effect although the process dies.
    pub(super) fn log_start(&self, requirement: AccessRequirement) {
        let AuditedRequest { who, peer, tenant, method, request, .. } = self;
        let what = if requirement == DELETE { "a deletion" } else { "a change" };
        tracing::info!(target: LOG_TARGET, who, peer, tenant, %method, request, "{what} was requested");
    }

    pub(super) fn end(mut self, status: StatusCode) {
        self.status = Some(status);
    }
}

impl Drop for AuditedRequest {
    fn drop(&mut self) {
        let AuditedRequest { who, peer, tenant, method, request, values, status } = &*self;
        let [from, to] = [0, 1].map(|at| {
            let mut value = values.get()?[at].clone();
            mask_secrets_in_json(&mut value);
            Some(value.to_string())
        });
        let (succeeded, status) = status.map(|of| (of.is_success(), of.as_u16())).unzip();
        tracing::info!(
            target: LOG_TARGET, who, peer, tenant, %method, request, from, to, status, succeeded,
            "an audited request has ended"
        );
    }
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
