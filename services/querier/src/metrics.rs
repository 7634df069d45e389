//! The querier's metrics.

use clew_runtime::MetricsRegistry;
use prometheus::{HistogramVec, IntCounterVec, IntGauge};

pub(crate) struct QuerierMetrics {
    /// By route and status code. 499 means that the client disconnected.
    pub(crate) requests: IntCounterVec,
    pub(crate) seconds: HistogramVec,
    pub(crate) inflight: IntGauge,
    pub(crate) queued: IntGauge,
    /// By reason.
    pub(crate) partial: IntCounterVec,
}

impl QuerierMetrics {
    pub(crate) fn new(metrics: &MetricsRegistry) -> QuerierMetrics {
        let partial = metrics.counters(
            "clew_querier_partial_total",
            "Partial responses, by what could not be read.",
            &["reason"],
        );
        // A counter must exist before the first failure, or else `rate` misses it.
        for reason in ["shard", "block", "metastore"] {
            partial.with_label_values(&[reason]).inc_by(0);
        }
        QuerierMetrics {
            requests: metrics.counters(
                "clew_querier_requests_total",
                "API requests, by route and status code.",
                &["route", "code"],
            ),
            seconds: metrics.seconds_by(
                "clew_querier_request_duration_seconds",
                "Duration of API requests in seconds, by route.",
                &["route"],
            ),
            inflight: metrics.gauge("clew_querier_inflight_queries", "Number of running queries."),
            queued: metrics.gauge("clew_querier_queued_queries", "Number of waiting queries."),
            partial,
        }
    }
}
