//! The state that the ruler's tasks share, and their start.

use std::sync::Arc;

use async_trait::async_trait;
use clew_coordinator::queries::promql::SloProvider;
use clew_coordinator::{MissingSources, QueryCoordinator};
use clew_model::TenantId;
use clew_promql::{SeriesLoader, SloObjective};
use clew_runtime::{Deps, ServiceError, StopToken};

use crate::config::RulerConfig;
use crate::http_client::HttpClient;
use crate::metrics::RulerMetrics;
use crate::remote_write;
use crate::slo::{self, SloState};

/// Keeps the SLOs of all tenants, and runs the periodic tasks of a querier.
pub struct Ruler {
    pub(crate) config: RulerConfig,
    pub(crate) deps: Deps,
    pub(crate) coordinator: Arc<QueryCoordinator>,
    pub(crate) metrics: RulerMetrics,
    pub(crate) slos: SloState,
}

impl Ruler {
    pub fn new(config: RulerConfig, deps: Deps, coordinator: Arc<QueryCoordinator>) -> Ruler {
        let metrics = RulerMetrics::new(&deps.metrics);
        Ruler { config, deps, coordinator, metrics, slos: SloState::default() }
    }

    /// Records SLOs until `stop`. With a `client`, it also sends alerts and metrics.
    pub async fn run(self: &Arc<Self>, client: Option<Arc<dyn HttpClient>>, stop: &StopToken) {
        let remote_write = remote_write::run(self, client.clone(), stop);
        futures::join!(remote_write, slo::watch(self, client, stop), slo::record(self, stop));
    }
}

#[async_trait]
impl SloProvider for Ruler {
    async fn objectives(&self, tenants: &[TenantId]) -> Vec<SloObjective> {
        self.slo_objectives(tenants).await
    }

    async fn add_records(
        &self,
        tenants: &[TenantId],
        loader: SeriesLoader,
        missing: &mut MissingSources,
    ) -> Result<SeriesLoader, ServiceError> {
        self.load_records(tenants, loader, missing).await
    }
}
