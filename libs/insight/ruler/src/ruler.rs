//! The state that the ruler's tasks share.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clew_analysis::TenantReader;
use clew_coordinator::{QueryCoordinator, ReadFreshness};
use clew_model::TenantId;
use clew_runtime::Deps;

use crate::alert_rule::AlertRuleStates;
use crate::config::RulerConfig;
use crate::http_client::HttpClient;
use crate::metrics::RulerMetrics;
use crate::owners::OwnerCache;
use crate::slo::state::SloState;

/// The age that periodic tasks accept. It is too low to have heads summed for them, which would cost
/// more than one read a minute. But they use the head sums that dashboards have just caused.
const MAX_AGE: Duration = Duration::from_secs(5);

/// Keeps the SLOs and alert rules of all tenants, and runs the periodic tasks of a querier.
pub struct Ruler {
    pub(crate) config: RulerConfig,
    pub(crate) deps: Deps,
    pub(crate) coordinator: Arc<QueryCoordinator>,
    pub(crate) metrics: RulerMetrics,
    pub(crate) slos: SloState,
    pub(crate) alert_rules: AlertRuleStates,
    pub(crate) owners: OwnerCache,
    /// Set when the tasks start, if they may send requests.
    pub(crate) http_client: OnceLock<Arc<dyn HttpClient>>,
}

impl Ruler {
    pub fn new(config: RulerConfig, deps: Deps, coordinator: Arc<QueryCoordinator>) -> Ruler {
        let metrics = RulerMetrics::new(&deps.metrics);
        Ruler {
            config,
            deps,
            coordinator,
            metrics,
            slos: SloState::default(),
            alert_rules: AlertRuleStates::default(),
            owners: OwnerCache::default(),
            http_client: OnceLock::new(),
        }
    }

    pub(crate) fn reader<'a>(&'a self, tenant: &'a TenantId) -> TenantReader<'a> {
        TenantReader::new(&self.coordinator, std::slice::from_ref(tenant))
    }

    /// Runs a query of a periodic task, within the memory for reads.
    pub(crate) async fn read<F: Future>(&self, tenant: &TenantId, query: F) -> F::Output {
        let freshness = ReadFreshness::new(&self.deps.clock, Some(MAX_AGE));
        self.deps.reads.run_root(tenant.as_str(), freshness.scope(query)).await
    }
}
