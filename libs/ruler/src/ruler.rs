//! The state that the ruler's tasks share.

use std::sync::Arc;

use clew_coordinator::QueryCoordinator;
use clew_runtime::Deps;

use crate::config::RulerConfig;
use crate::metrics::RulerMetrics;
use crate::owners::OwnerCache;
use crate::slo::state::SloState;

/// Keeps the SLOs of all tenants, and runs the periodic tasks of a querier.
pub struct Ruler {
    pub(crate) config: RulerConfig,
    pub(crate) deps: Deps,
    pub(crate) coordinator: Arc<QueryCoordinator>,
    pub(crate) metrics: RulerMetrics,
    pub(crate) slos: SloState,
    pub(crate) owners: OwnerCache,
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
            owners: OwnerCache::default(),
        }
    }
}
