//! Tells operators that a restore has paused retention and sampling.

use clew_runtime::MetricsRegistry;
use prometheus::IntGauge;

/// Whether they are paused, as the leader reports it.
pub(crate) struct PauseGauge(IntGauge);

impl PauseGauge {
    pub(crate) fn new(metrics: &MetricsRegistry) -> PauseGauge {
        PauseGauge(metrics.gauge(
            "clew_metastore_retention_paused",
            "1 if retention and sampling are paused since the catalog was restored. Reported by \
             the leader; 0 on other members.",
        ))
    }

    /// Sets the gauge, and logs a change.
    pub(crate) fn report(&self, is_paused: bool) {
        match (self.0.get() > 0, is_paused) {
            (false, true) => tracing::warn!(
                "retention and sampling are paused since the catalog was restored: check the \
                 settings of tenants, and then run `clew catalog resume`"
            ),
            (true, false) => tracing::info!("an operator has resumed retention and sampling"),
            _ => {}
        }
        self.0.set(i64::from(is_paused));
    }

    /// For a member that no longer leads.
    pub(crate) fn clear(&self) {
        self.0.set(0);
    }
}
