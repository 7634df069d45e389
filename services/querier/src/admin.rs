//! The API for deletions, sampling rules and SLOs.

mod deletions;
mod sampling;
mod slos;

use std::sync::Arc;

use axum::Router;
use axum::routing::any;

use crate::state::QuerierState;

/// The handlers check the method.
pub(crate) fn routes() -> Router<Arc<QuerierState>> {
    Router::new()
        .route("/api/deletions", any(deletions::handle_deletions))
        .route("/api/tenant", any(deletions::remove_tenant))
        .route("/api/sampling", any(sampling::handle_sampling))
        .route("/api/slos", any(slos::list_slos))
        .route("/api/slos/{name}", any(slos::handle_slo))
}
