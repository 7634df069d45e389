//! The ruler's own Prometheus metrics.

use clew_runtime::MetricsRegistry;
use prometheus::{IntCounterVec, IntGauge};

use crate::incidents::metrics::WatchMetrics;

pub(crate) struct RulerMetrics {
    pub(crate) watch: WatchMetrics,
    /// By outcome.
    pub(crate) remote_write: IntCounterVec,
    pub(crate) remote_write_lag: IntGauge,
    pub(crate) remote_write_memory: IntGauge,
    /// By tenant.
    pub(crate) remote_write_overflow: IntCounterVec,
    /// By outcome.
    pub(crate) alertmanager_requests: IntCounterVec,
    /// By receiver and outcome.
    pub(crate) webhook_requests: IntCounterVec,
    /// By outcome.
    pub(crate) notification_rounds: IntCounterVec,
    pub(crate) slo_errors: IntGauge,
    /// By outcome.
    pub(crate) slo_evaluations: IntCounterVec,
    /// By outcome.
    pub(crate) slo_records: IntCounterVec,
}

impl RulerMetrics {
    pub(crate) fn new(metrics: &MetricsRegistry) -> RulerMetrics {
        let remote_write = metrics.counters(
            "clew_querier_remote_write_requests_total",
            "Remote write requests, by outcome: sent, failed (retried later), or refused (not retried).",
            &["result"],
        );
        for result in ["sent", "failed", "refused"] {
            remote_write.with_label_values(&[result]).inc_by(0);
        }
        let alertmanager_requests = metrics.counters(
            "clew_querier_alertmanager_requests_total",
            "Requests that send alerts to an Alertmanager, by outcome: sent or failed.",
            &["result"],
        );
        for result in ["sent", "failed"] {
            alertmanager_requests.with_label_values(&[result]).inc_by(0);
        }
        let webhook_requests = metrics.counters(
            "clew_querier_webhook_requests_total",
            "Requests that notify a webhook of an incident or an SLO, by receiver and outcome: sent or failed.",
            &["receiver", "result"],
        );
        for receiver in ["webhook", "slack"] {
            for result in ["sent", "failed"] {
                webhook_requests.with_label_values(&[receiver, result]).inc_by(0);
            }
        }
        let notification_rounds = metrics.counters(
            "clew_querier_notification_rounds_total",
            "Rounds in which the incidents were read for notifications, by outcome: done or failed.",
            &["result"],
        );
        for result in ["done", "failed"] {
            notification_rounds.with_label_values(&[result]).inc_by(0);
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
        RulerMetrics {
            watch: WatchMetrics::new(metrics),
            remote_write,
            remote_write_lag: metrics.gauge(
                "clew_querier_remote_write_lag_seconds",
                "How long the next minute of remote write is overdue, in seconds.",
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
            alertmanager_requests,
            webhook_requests,
            notification_rounds,
            slo_errors: metrics.gauge(
                "clew_querier_slo_errors",
                "Errors in the files of SLOs. GET /api/slos and the log name them.",
            ),
            slo_evaluations,
            slo_records,
        }
    }
}
