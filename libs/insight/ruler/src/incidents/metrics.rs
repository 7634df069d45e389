//! The Prometheus metrics of the watcher.

use clew_runtime::MetricsRegistry;
use prometheus::{IntCounter, IntCounterVec, IntGauge};

use crate::metrics::outcome_counters;

pub(crate) struct WatchMetrics {
    pub(super) rounds: IntCounter,
    /// By outcome.
    pub(super) evaluations: IntCounterVec,
    pub(super) diagnoses: IntCounter,
    pub(super) lag: IntGauge,
    pub(super) memory: IntGauge,
    pub(super) open_incidents: IntGauge,
}

impl WatchMetrics {
    pub(crate) fn new(metrics: &MetricsRegistry) -> WatchMetrics {
        let evaluations = outcome_counters(
            metrics,
            "clew_querier_watch_evaluations_total",
            "Times that the new minutes of a tenant were searched for incidents: done or failed. Only one querier in a cluster watches.",
            &["done", "failed"],
        );
        WatchMetrics {
            rounds: metrics.counter("clew_querier_watch_rounds_total", "Times that this querier has checked for tenants with new spans."),
            evaluations,
            diagnoses: metrics.counter("clew_querier_watch_diagnoses_total", "Full diagnoses that the watcher has run, to confirm or to describe an incident."),
            lag: metrics.gauge("clew_querier_watch_lag_seconds", "The longest time for which new minutes have been waiting for the watcher, rounded up."),
            memory: metrics.gauge("clew_querier_watch_memory_bytes", "Memory for the sums that the watcher keeps."),
            open_incidents: metrics.gauge("clew_querier_incidents_open", "Open incidents of all tenants. 0 on all but the querier that watches."),
        }
    }
}
