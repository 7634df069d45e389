//! The ingester's metrics: rate, errors, duration and saturation of appends, heads, flushes, reads.

use std::collections::BTreeSet;

use clew_model::TenantId;
use clew_runtime::MetricsRegistry;
use parking_lot::Mutex;
use prometheus::{Histogram, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec};

/// Metrics of all shards of a process.
#[derive(Debug)]
pub(crate) struct IngesterMetrics {
    pub(crate) requests: IntCounterVec,
    pub(crate) request_seconds: HistogramVec,
    pub(crate) watermark: IntGaugeVec,
    pub(crate) consumed: IntGaugeVec,
    pub(crate) leading: IntGaugeVec,
    pub(crate) unflushed_age: IntGaugeVec,
    pub(crate) payload_stalled: IntGaugeVec,
    pub(crate) head_bytes: IntGauge,
    pub(crate) leased_bytes: IntGauge,
    pub(crate) replicas_stopped: IntCounterVec,
    pub(crate) append_seconds: Histogram,
    pub(crate) entry_bytes: IntCounter,
    pub(crate) consumed_spans: IntCounter,
    pub(crate) log_records: IntCounter,
    pub(crate) capped_log_records: IntCounter,
    pub(crate) damaged_batches: IntCounter,
    pub(crate) duplicate_spans: IntCounter,
    pub(crate) split_traces: IntCounter,
    pub(crate) late_traces: IntCounter,
    pub(crate) late_filter_reads: IntCounter,
    pub(crate) flushes: IntCounter,
    pub(crate) flush_failures: IntCounterVec,
    pub(crate) flush_seconds: HistogramVec,
    pub(crate) flushed_spans: IntCounter,
    pub(crate) flushed_bytes: IntCounter,
    pub(crate) section_bytes: IntCounterVec,
    pub(crate) overflow: TenantCounter,
    pub(crate) registering_stopped: IntGauge,
}

impl IngesterMetrics {
    pub(crate) fn new(metrics: &MetricsRegistry) -> IngesterMetrics {
        IngesterMetrics {
            requests: metrics.counters(
                "clew_ingester_requests_total",
                "Requests, by method and outcome.",
                &["method", "outcome"],
            ),
            request_seconds: metrics.seconds_by(
                "clew_ingester_request_duration_seconds",
                "Duration of requests, by method.",
                &["method"],
            ),
            watermark: metrics.gauges(
                "clew_ingester_watermark",
                "Log index up to which all spans are in blocks.",
                &["shard"],
            ),
            consumed: metrics.gauges(
                "clew_ingester_consumed_index",
                "Log index up to which all spans are searchable, in blocks or in memory.",
                &["shard"],
            ),
            replicas_stopped: metrics.counters(
                "clew_ingester_replicas_stopped_total",
                "Replicas that stopped unexpectedly and were restarted, by cause.",
                &["cause"],
            ),
            leading: metrics.gauges(
                "clew_ingester_leading",
                "1 if this node leads the shard and can answer queries about it.",
                &["shard"],
            ),
            unflushed_age: metrics.gauges(
                "clew_ingester_unflushed_age_seconds",
                "How long the oldest spans of a shard have waited to be written to the bucket. \
                 Reported by its leader.",
                &["shard"],
            ),
            payload_stalled: metrics.gauges(
                "clew_ingester_payload_stalled",
                "1 if the leader of the shard waits for a payload that it cannot read from the bucket.",
                &["shard"],
            ),
            leased_bytes: metrics.gauge(
                "clew_ingester_leased_bytes",
                "Memory used by flushed spans that running queries may still read.",
            ),
            head_bytes: metrics.gauge(
                "clew_ingester_head_bytes",
                "Memory used by recent spans that are not flushed yet.",
            ),
            append_seconds: metrics.seconds(
                "clew_ingester_append_duration_seconds",
                "Time until a log entry was committed, including the sync to disk.",
            ),
            entry_bytes: metrics.counter("clew_ingester_log_bytes_total", "Bytes of log entries."),
            consumed_spans: metrics
                .counter("clew_ingester_spans_total", "Spans added to memory from the log."),
            log_records: metrics.counter(
                "clew_ingester_log_records_total",
                "Log records of traces added to memory.",
            ),
            capped_log_records: metrics.counter(
                "clew_ingester_capped_log_records_total",
                "Log records dropped because their trace had more than `trace_logs_max`.",
            ),
            damaged_batches: metrics.counter(
                "clew_ingester_damaged_batches_total",
                "Committed batches that could not be read back, because of a bug or a bad disk.",
            ),
            duplicate_spans: metrics.counter(
                "clew_ingester_duplicate_spans_total",
                "Spans that were not stored again, because they had just arrived with the same bytes.",
            ),
            split_traces: metrics.counter(
                "clew_ingester_split_traces_total",
                "Parts of traces that are marked because other blocks may have spans of the same \
                 trace.",
            ),
            late_traces: metrics.counter(
                "clew_ingester_late_traces_total",
                "Parts of traces whose timestamps are near those of blocks beyond the trace horizon.",
            ),
            late_filter_reads: metrics.counter(
                "clew_ingester_late_filter_reads_total",
                "Trace ID filters that flushes read from the bucket to check late traces.",
            ),
            flushes: metrics.counter(
                "clew_ingester_flushes_total",
                "Objects that were flushed and added to the catalog.",
            ),
            flush_failures: init_series(
                metrics.counters(
                    "clew_ingester_flush_failures_total",
                    "Failed steps of flushes, by step. They are retried.",
                    &["step"],
                ),
                &["upload", "register"],
            ),
            flush_seconds: metrics.seconds_by(
                "clew_ingester_flush_duration_seconds",
                "Duration of flushes, by step.",
                &["step"],
            ),
            flushed_spans: metrics.counter(
                "clew_ingester_flushed_spans_total",
                "Spans written to the bucket by flushes.",
            ),
            flushed_bytes: metrics.counter(
                "clew_ingester_flushed_bytes_total",
                "Bytes written to the bucket by flushes.",
            ),
            section_bytes: metrics.counters(
                "clew_ingester_flushed_section_bytes_total",
                "Bytes written to the bucket by flushes, by section of the blocks.",
                &["section"],
            ),
            overflow: TenantCounter::new(metrics.counters(
                "clew_ingester_overflow_total",
                "Spans, calls and requests that lost their name, service or edge in metrics from \
                 spans, because there were too many.",
                &["tenant"],
            )),
            registering_stopped: metrics.gauge(
                "clew_ingester_registering_stopped",
                "Shards that have stopped because the catalog is older than their log.",
            ),
        }
    }
}

/// Tenants with a label of their own; later ones are counted together.
const TENANTS_MAX: usize = 1_000;

/// A counter with a tenant label, for up to [`TENANTS_MAX`] tenants.
#[derive(Debug)]
pub(crate) struct TenantCounter {
    counters: IntCounterVec,
    known: Mutex<BTreeSet<TenantId>>,
}

impl TenantCounter {
    fn new(counters: IntCounterVec) -> TenantCounter {
        TenantCounter { counters, known: Mutex::default() }
    }

    pub(crate) fn add(&self, tenant: &TenantId, count: u64) {
        let mut known = self.known.lock();
        if known.len() < TENANTS_MAX {
            known.insert(tenant.clone());
        }
        // No tenant id has spaces.
        let label = if known.contains(tenant) { tenant.as_str() } else { "other tenants" };
        self.counters.with_label_values(&[label]).inc_by(count);
    }
}

/// Creates the series of these label values. If a series exists before the first failure, its rate
/// is right when the failure comes.
fn init_series(counters: IntCounterVec, values: &[&str]) -> IntCounterVec {
    for value in values {
        counters.with_label_values(&[value]).inc_by(0);
    }
    counters
}
