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
    /// By outcome.
    pub(crate) rule_evaluations: IntCounterVec,
    pub(crate) slo_errors: IntGauge,
    /// By outcome.
    pub(crate) slo_evaluations: IntCounterVec,
    /// By outcome.
    pub(crate) slo_records: IntCounterVec,
}

impl RulerMetrics {
    pub(crate) fn new(metrics: &MetricsRegistry) -> RulerMetrics {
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
        RulerMetrics {
            watch: WatchMetrics::new(metrics),
            remote_write: outcome_counters(
                metrics,
                "clew_querier_remote_write_requests_total",
                "Remote write requests, by outcome: sent, failed (retried later), or refused (not retried).",
                &["sent", "failed", "refused"],
            ),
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
            alertmanager_requests: outcome_counters(
                metrics,
                "clew_querier_alertmanager_requests_total",
                "Requests that send alerts to an Alertmanager, by outcome: sent or failed.",
                &["sent", "failed"],
            ),
            webhook_requests,
            notification_rounds: outcome_counters(
                metrics,
                "clew_querier_notification_rounds_total",
                "Rounds in which the incidents were read for notifications, by outcome: done or failed.",
                &["done", "failed"],
            ),
            rule_evaluations: outcome_counters(
                metrics,
                "clew_querier_alert_rule_evaluations_total",
                "Evaluations of single alert rules, by outcome: done, or failed if they have failed or are partial.",
                &["done", "failed"],
            ),
            slo_errors: metrics.gauge(
                "clew_querier_slo_errors",
                "Errors in the files of SLOs. GET /api/slos and the log name them.",
            ),
            slo_evaluations: outcome_counters(
                metrics,
                "clew_querier_slo_evaluations_total",
                "Evaluations of all SLOs for alerts, by outcome. Only one querier in a cluster evaluates them.",
                &["done", "failed"],
            ),
            slo_records: outcome_counters(
                metrics,
                "clew_querier_slo_records_total",
                "Updates of the stored counts of SLOs that filter by attributes: stored or failed.",
                &["stored", "failed"],
            ),
        }
    }
}

/// Counters by the label `result`. Each is there from the start, so that its first increase shows.
pub(crate) fn outcome_counters(
    metrics: &MetricsRegistry,
    name: &str,
    help: &str,
    results: &[&str],
) -> IntCounterVec {
    let counters = metrics.counters(name, help, &["result"]);
    for result in results {
        counters.with_label_values(&[*result]).inc_by(0);
    }
    counters
}
