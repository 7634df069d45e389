//! The state that the handlers of all APIs share.

use std::sync::Arc;

use axum::response::Response;
use axum::routing::MethodRouter;
use bytes::Bytes;
use clew_access::Route;
use clew_analysis::diagnose::PreliminaryDiagnosis;
use clew_analysis::services::{DetectedSampler, ServiceGraph};
use clew_analysis::usage::UsageSampleCache;
use clew_coordinator::{ESTIMATED, EXPIRED, MissingSources, QueryCoordinator, THINNED};
use clew_ruler::Ruler;
use clew_runtime::Deps;

use crate::config::QuerierConfig;
use crate::http::limiter::QueryLimiter;
use crate::http::response::with_partial_header;
use crate::http::results_cache::ResultsCache;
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

pub(crate) struct QuerierState {
    pub(crate) config: QuerierConfig,
    pub(crate) deps: Deps,
    pub(crate) coordinator: Arc<QueryCoordinator>,
    pub(crate) metrics: Arc<QuerierMetrics>,
    pub(crate) version: VersionInfo,
    pub(crate) limiter: QueryLimiter,
    pub(crate) limits: TenantQueryLimits,
    pub(crate) results: ResultsCache<Bytes>,
    pub(crate) graphs: ResultsCache<Arc<ServiceGraph>>,
    pub(crate) diagnoses: ResultsCache<Arc<PreliminaryDiagnosis>>,
    pub(crate) samplers: ResultsCache<Option<DetectedSampler>>,
    pub(crate) usage_samples: UsageSampleCache,
    pub(crate) ruler: Arc<Ruler>,
}

impl QuerierState {
    /// Marks a partial response, and counts what is missing.
    pub(crate) fn finish(&self, response: Response, missing: &MissingSources) -> Response {
        self.count_missing(missing);
        with_partial_header(response, missing)
    }

    /// Counts a partial response in the metrics, by reason.
    pub(crate) fn count_missing(&self, missing: &MissingSources) {
        // Size limits, retention and sampling say nothing about the cluster's health.
        let is_fault =
            |reason: &&str| !["cut", "list", EXPIRED, THINNED, ESTIMATED].contains(reason);
        for reason in missing.reasons().filter(is_fault) {
            self.metrics.partial.with_label_values(&[reason]).inc();
        }
    }
}

pub(crate) type ApiRoute = Route<MethodRouter<Arc<QuerierState>>>;
