//! The state that the handlers of all APIs share.

use std::sync::Arc;

use clew_coordinator::QueryCoordinator;
use clew_ruler::Ruler;
use clew_runtime::Deps;

use crate::config::QuerierConfig;
use crate::http::limiter::QueryLimiter;
use crate::limits::TenantQueryLimits;
use crate::metrics::QuerierMetrics;

/// Version information for `/api/status/buildinfo`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VersionInfo {
    pub version: String,
    /// The commit that it was built from.
    pub revision: String,
    pub build_date: String,
}

/// State that handlers share.
pub(crate) struct QuerierState {
    pub(crate) config: QuerierConfig,
    pub(crate) deps: Deps,
    pub(crate) coordinator: Arc<QueryCoordinator>,
    pub(crate) metrics: Arc<QuerierMetrics>,
    pub(crate) version: VersionInfo,
    pub(crate) gate: QueryLimiter,
    pub(crate) limits: TenantQueryLimits,
    pub(crate) ruler: Arc<Ruler>,
}
