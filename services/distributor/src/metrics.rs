//! The distributor's metrics. Tenant IDs come from clients, so the number of tenant labels is
//! capped.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use clew_model::TenantId;
use clew_model::otlp::{Rejections, Signal};
use clew_redaction::RedactionCounts;
use parking_lot::{Mutex, RwLock};
use prometheus::{HistogramVec, IntCounter, IntCounterVec, IntGauge};

use crate::attributes::HeavyAttributes;
use crate::error::PushError;
use crate::router::WriteRouter;

/// Tenants with a label of their own; later ones are counted together.
const TENANTS_MAX: usize = 1_000;

/// The label of the tenants past [`TENANTS_MAX`], and of requests whose tenant is not known. It is
/// no tenant id, since those have no spaces.
const OTHER_TENANTS: &str = "other tenants";

pub(crate) struct IngestMetrics {
    spans_received: IntCounterVec,
    bytes_received: IntCounterVec,
    attribute_bytes: IntCounterVec,
    spans_rejected: IntCounterVec,
    requests_refused: IntCounterVec,
    redacted: IntCounterVec,
    log_records_received: IntCounterVec,
    log_bytes_received: IntCounterVec,
    log_records_rejected: IntCounterVec,
    log_requests_refused: IntCounterVec,
    tenants: RwLock<HashMap<TenantId, Arc<TenantMetrics>>>,
    others: Arc<TenantMetrics>,
    /// Requests answered, by protocol and by HTTP status or gRPC code.
    pub(crate) requests: IntCounterVec,
    /// Seconds from a request's headers to its response, by protocol.
    request_seconds: HistogramVec,
    /// Bytes of memory held by requests.
    pub(crate) inflight_bytes: IntGauge,
    pub(crate) log_inflight_bytes: IntGauge,
    /// Batches that a shard did not acknowledge, by reason.
    pub(crate) append_failures: IntCounterVec,
    /// Batches sent to a shard that is not the home of their traces.
    pub(crate) fallback_batches: IntCounter,
    /// Batches sent to shards.
    pub(crate) batches: IntCounter,
    /// Requests that were sent together with others.
    pub(crate) combined_requests: IntCounter,
    pub(crate) payloads: IntCounter,
    pub(crate) payload_bytes: IntCounter,
    pub(crate) payload_failures: IntCounter,
}

/// The counters of one tenant.
pub(crate) struct TenantMetrics {
    /// The value of the label `tenant`.
    label: String,
    /// Spans of requests that could be read, also the rejected ones.
    pub(crate) spans_received: IntCounter,
    /// OTLP bytes after decompression.
    pub(crate) bytes_received: IntCounter,
    pub(crate) attributes: Mutex<HeavyAttributes>,
}

impl IngestMetrics {
    pub(crate) fn new(metrics: &clew_runtime::MetricsRegistry) -> IngestMetrics {
        let spans_received = metrics.counters(
            "clew_distributor_spans_received_total",
            "Received spans, whether accepted or rejected.",
            &["tenant"],
        );
        let bytes_received = metrics.counters(
            "clew_distributor_bytes_received_total",
            "Received bytes of OTLP, after decompression.",
            &["tenant"],
        );
        let attribute_bytes = metrics.counters(
            "clew_distributor_attribute_bytes_total",
            "Received bytes of the 20 heaviest attributes of each tenant, estimated from a sample.",
            &["tenant", "attribute"],
        );
        let append_failures = metrics.counters(
            "clew_distributor_append_failures_total",
            "Batches that a shard did not acknowledge.",
            &["reason"],
        );
        // If a series exists before the first failure, its rate is right when the failure comes.
        for reason in ["no_leader", "timeout", "unavailable"] {
            append_failures.with_label_values(&[reason]).inc_by(0);
        }
        let others =
            TenantMetrics::new(OTHER_TENANTS, &spans_received, &bytes_received, &attribute_bytes);
        IngestMetrics {
            spans_rejected: metrics.counters(
                "clew_distributor_spans_rejected_total",
                "Invalid spans that were rejected for good, by reason.",
                &["tenant", "reason"],
            ),
            requests_refused: metrics.counters(
                "clew_distributor_requests_refused_total",
                "Refused requests, by reason.",
                &["tenant", "reason"],
            ),
            log_records_received: metrics.counters(
                "clew_distributor_log_records_received_total",
                "Received log records, whether accepted or rejected.",
                &["tenant"],
            ),
            log_bytes_received: metrics.counters(
                "clew_distributor_log_bytes_received_total",
                "Received bytes of OTLP logs, after decompression.",
                &["tenant"],
            ),
            log_records_rejected: metrics.counters(
                "clew_distributor_log_records_rejected_total",
                "Log records that were rejected for good or filtered out, by reason.",
                &["tenant", "reason"],
            ),
            log_requests_refused: metrics.counters(
                "clew_distributor_log_requests_refused_total",
                "Refused requests with logs, by reason.",
                &["tenant", "reason"],
            ),
            log_inflight_bytes: metrics.gauge(
                "clew_distributor_log_inflight_bytes",
                "Memory used by requests with logs in progress.",
            ),
            redacted: metrics.counters(
                "clew_distributor_redacted_total",
                "Attributes and parts of values removed by redaction rules, by action.",
                &["tenant", "action"],
            ),
            requests: metrics.counters(
                "clew_distributor_requests_total",
                "Requests, by HTTP status or gRPC code.",
                &["protocol", "code"],
            ),
            request_seconds: metrics.seconds_by(
                "clew_distributor_request_duration_seconds",
                "Duration of requests, from their headers to the response.",
                &["protocol"],
            ),
            inflight_bytes: metrics
                .gauge("clew_distributor_inflight_bytes", "Memory used by requests in progress."),
            append_failures,
            batches: metrics.counter(
                "clew_distributor_batches_total",
                "Batches sent to shards. The fewer spans a batch has, the more each of them costs.",
            ),
            payloads: metrics.counter(
                "clew_distributor_payloads_total",
                "Objects with batches that were uploaded to the bucket.",
            ),
            payload_bytes: metrics.counter("clew_distributor_payload_bytes_total", "Bytes of these payloads."),
            payload_failures: metrics.counter(
                "clew_distributor_payload_failures_total",
                "Times that a payload could not be written, or a leader could not read it. The batches then \
                 go into the logs.",
            ),
            combined_requests: metrics.counter(
                "clew_distributor_combined_requests_total",
                "Requests that were sent to the shards together with concurrent ones.",
            ),
            fallback_batches: metrics.counter(
                "clew_distributor_fallback_batches_total",
                "Batches sent to another shard than usual, because the shard of their traces was \
                 unavailable.",
            ),
            spans_received,
            bytes_received,
            attribute_bytes,
            tenants: RwLock::default(),
            others: Arc::new(others),
        }
    }

    /// The counters of `tenant`, or of all others together.
    pub(crate) fn tenant(&self, tenant: &TenantId) -> Arc<TenantMetrics> {
        let known = self.tenants.read();
        if let Some(found) = known.get(tenant) {
            return found.clone();
        }
        if known.len() >= TENANTS_MAX {
            return self.others.clone();
        }
        drop(known);
        let mut known = self.tenants.write();
        if known.len() >= TENANTS_MAX && !known.contains_key(tenant) {
            return self.others.clone();
        }
        let new = || {
            TenantMetrics::new(
                tenant.as_str(),
                &self.spans_received,
                &self.bytes_received,
                &self.attribute_bytes,
            )
        };
        known.entry(tenant.clone()).or_insert_with(|| Arc::new(new())).clone()
    }

    /// Drops the names of attributes of the tenants that have deleted anything since the last call.
    pub(crate) fn follow_deletions(&self, router: &dyn WriteRouter) {
        for (tenant, metrics) in self.tenants.read().iter() {
            metrics.attributes.lock().follow_deletion(router.latest_deletion(Some(tenant)));
        }
        self.others.attributes.lock().follow_deletion(router.latest_deletion(None));
    }

    pub(crate) fn record_rejected(&self, tenant: &TenantMetrics, reason: &str, spans: u64) {
        self.spans_rejected.with_label_values(&[tenant.label.as_str(), reason]).inc_by(spans);
    }

    pub(crate) fn record_redacted(&self, tenant: &TenantId, counts: &RedactionCounts) {
        let tenant = self.tenant(tenant);
        for (action, count) in counts.by_action().into_iter().filter(|(_, count)| *count > 0) {
            self.redacted.with_label_values(&[tenant.label.as_str(), action]).inc_by(count);
        }
    }

    /// Counts a request that was answered with `code`.
    pub(crate) fn record_request(&self, protocol: &str, code: &str, elapsed: Duration) {
        self.requests.with_label_values(&[protocol, code]).inc();
        self.request_seconds.with_label_values(&[protocol]).observe(elapsed.as_secs_f64());
    }

    pub(crate) fn record_logs(
        &self,
        tenant: &TenantId,
        bytes: u64,
        records: u64,
        dropped: [&Rejections; 2],
    ) {
        let tenant = self.tenant(tenant);
        let tenant = tenant.label.as_str();
        self.log_bytes_received.with_label_values(&[tenant]).inc_by(bytes);
        self.log_records_received.with_label_values(&[tenant]).inc_by(records);
        for (reason, records, _) in dropped.into_iter().flat_map(Rejections::iter) {
            self.log_records_rejected.with_label_values(&[tenant, reason.as_str()]).inc_by(records);
        }
    }

    /// Refused logs are counted apart, so that they do not fire the alerts for spans. While logs
    /// are turned off, they count like any other signal that is not stored.
    pub(crate) fn record_refused_export(
        &self,
        signal: Signal,
        tenant: Option<&TenantId>,
        refusal: &PushError,
    ) {
        if signal == Signal::Traces || *refusal == PushError::LogsDisabled {
            return self.record_refused(tenant, refusal.reason());
        }
        let tenant = tenant.map_or_else(|| self.others.clone(), |tenant| self.tenant(tenant));
        self.log_requests_refused
            .with_label_values(&[tenant.label.as_str(), refusal.reason()])
            .inc();
    }

    /// Counts a refused request, with its tenant if that is known.
    pub(crate) fn record_refused(&self, tenant: Option<&TenantId>, reason: &str) {
        let tenant = tenant.map_or_else(|| self.others.clone(), |tenant| self.tenant(tenant));
        self.requests_refused.with_label_values(&[tenant.label.as_str(), reason]).inc();
    }
}

impl TenantMetrics {
    fn new(
        label: &str,
        spans: &IntCounterVec,
        bytes: &IntCounterVec,
        attributes: &IntCounterVec,
    ) -> TenantMetrics {
        TenantMetrics {
            label: label.to_owned(),
            spans_received: spans.with_label_values(&[label]),
            bytes_received: bytes.with_label_values(&[label]),
            attributes: Mutex::new(HeavyAttributes::new(label, attributes)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenants_past_the_limit_are_counted_together() {
        let registry = clew_runtime::MetricsRegistry::new();
        let metrics = IngestMetrics::new(&registry);
        for n in 0..TENANTS_MAX + 5 {
            let tenant = TenantId::parse(&format!("t{n}")).unwrap();
            metrics.tenant(&tenant).spans_received.inc();
            metrics.record_refused(Some(&tenant), "busy");
        }
        let text = registry.render().unwrap();
        let name = "clew_distributor_spans_received_total";
        assert!(text.contains(&format!("{name}{{tenant=\"{OTHER_TENANTS}\"}} 5")), "{text}");
        assert!(text.contains(&format!("{name}{{tenant=\"t999\"}} 1")));
        assert!(!text.contains("tenant=\"t1000\""));
    }
}
