//! Says why a trace may be missing. Grafana shows the body of a 404 to its user.

use clew_coordinator::MissingSources;
use clew_model::time::format_rfc3339;
use clew_model::{TenantId, TimeRange, UnixNanos};
use http::StatusCode;

use crate::http::error::ApiError;
use crate::state::QuerierState;

/// An ID does not tell its age, so the message can only say up to when traces have expired.
pub(crate) async fn trace_not_found(
    api: &QuerierState,
    tenants: &[TenantId],
    id: &str,
) -> ApiError {
    let mut missing = MissingSources::default();
    let coverage = api.coordinator.expired_spans(tenants, TimeRange::ALL, &mut missing).await;
    let expired = coverage.ok().map(|coverage| coverage.expired).filter(|it| it.is_known());
    let until = expired.map(|period| format_rfc3339(UnixNanos(period.end)));
    let like = until.map(|time| format!(" (like those up to {time})")).unwrap_or_default();
    let elsewhere =
        if api.config.multitenancy_enabled { ", or belong to another tenant" } else { "" };
    let message = format!(
        "trace not found: {id} may have expired{like}, been dropped by sampling or deleted, \
         or not have arrived yet{elsewhere}"
    );
    ApiError::new(StatusCode::NOT_FOUND, message)
}
