//! The querier's metrics.

use clew_node::Metrics;
use prometheus::{HistogramVec, IntCounter, IntCounterVec, IntGauge};

pub(crate) struct QuerierMetrics {
    /// By route and status code. 499 means that the client went away.
    pub(crate) requests: IntCounterVec,
    pub(crate) seconds: HistogramVec,
    pub(crate) inflight: IntGauge,
    pub(crate) queued: IntGauge,
    /// By reason.
    pub(crate) partial: IntCounterVec,
    pub(crate) restarts: IntCounter,
    pub(crate) blocks: IntCounter,
    /// By outcome.
    pub(crate) block_calls: IntCounterVec,
    pub(crate) damaged_blocks: IntCounter,
    pub(crate) cache_bytes: IntGauge,
    /// By outcome.
    pub(crate) remote_write: IntCounterVec,
    pub(crate) remote_write_lag: IntGauge,
    pub(crate) remote_write_memory: IntGauge,
    /// By tenant.
    pub(crate) remote_write_overflow: IntCounterVec,
    /// By outcome.
    pub(crate) alertmanager_requests: IntCounterVec,
    pub(crate) slo_errors: IntGauge,
    /// By outcome.
    pub(crate) slo_evaluations: IntCounterVec,
    /// By outcome.
    pub(crate) slo_records: IntCounterVec,
}

impl QuerierMetrics {
    pub(crate) fn new(metrics: &Metrics) -> QuerierMetrics {
        let partial = metrics.counters(
            "clew_querier_partial_total",
            "Partial responses, by what could not be read.",
            &["reason"],
        );
        // A counter must exist before the first failure, or else `rate` misses it.
        for reason in ["shard", "block", "metastore"] {
            partial.with_label_values(&[reason]).inc_by(0);
        }
        let block_calls = metrics.counters(
            "clew_querier_block_calls_total",
            "Calls to other queriers that have blocks in their caches: answered, failed (this querier \
             read the blocks), or overtaken by this querier because they took long.",
            &["result"],
        );
        for result in ["answered", "failed", "overtaken"] {
            block_calls.with_label_values(&[result]).inc_by(0);
        }
        let remote_write = metrics.counters(
            "clew_querier_remote_write_requests_total",
            "Remote write requests, by outcome: sent, failed (retried later), or refused (not retried).",
            &["result"],
        );
        for result in ["sent", "failed", "refused"] {
            remote_write.with_label_values(&[result]).inc_by(0);
        }
        let slo_evaluations = metrics.counters(
            "clew_querier_slo_evaluations_total",
            "Evaluations of all SLOs for alerts, by outcome. Only one querier in a cluster evaluates them.",
            &["result"],
        );
        for result in ["done", "failed"] {
            slo_evaluations.with_label_values(&[result]).inc_by(0);
        }
        let slo_records = metrics.counters(
            "clew_querier_slo_records_total",
            "Updates of the stored counts of SLOs that filter by attributes: stored or failed.",
            &["result"],
        );
        for result in ["stored", "failed"] {
            slo_records.with_label_values(&[result]).inc_by(0);
        }
        let alertmanager_requests = metrics.counters(
            "clew_querier_alertmanager_requests_total",
            "Requests that send alerts to an Alertmanager, by outcome: sent or failed.",
            &["result"],
        );
        for result in ["sent", "failed"] {
            alertmanager_requests.with_label_values(&[result]).inc_by(0);
        }
        QuerierMetrics {
            alertmanager_requests,
            slo_errors: metrics.gauge(
                "clew_querier_slo_errors",
                "Errors in the files of SLOs. GET /api/slos and the log name them.",
            ),
            remote_write_memory: metrics.gauge(
                "clew_querier_remote_write_memory_bytes",
                "Memory for the series that this querier sends by remote write.",
            ),
            remote_write_overflow: metrics.counters(
                "clew_querier_remote_write_overflow_total",
                "Minutes in which remote write had no memory for some series, by tenant.",
                &["tenant"],
            ),
            slo_records,
            slo_evaluations,
            remote_write,
            remote_write_lag: metrics.gauge(
                "clew_querier_remote_write_lag_seconds",
                "How long the next minute of remote write is overdue, in seconds.",
            ),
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
            restarts: metrics.counter(
                "clew_querier_restarts_total",
                "Queries that restarted because a shard was flushed while they ran.",
            ),
            blocks: metrics.counter(
                "clew_querier_blocks_total",
                "Blocks that were searched, counted once per query.",
            ),
            block_calls,
            damaged_blocks: metrics
                .counter("clew_querier_damaged_blocks_total", "Blocks that failed verification."),
            cache_bytes: metrics
                .gauge("clew_querier_cache_bytes", "Size of the block cache in memory, in bytes."),
        }
    }
}
