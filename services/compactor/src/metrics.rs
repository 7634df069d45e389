//! The compactor's metrics: jobs, merged data, deletions and backlog.

use clew_runtime::MetricsRegistry;
use prometheus::{Histogram, IntCounter, IntCounterVec, IntGauge};

#[derive(Debug, Clone)]
pub(crate) struct CompactorMetrics {
    pub(crate) jobs: IntCounterVec,
    pub(crate) job_seconds: Histogram,
    pub(crate) running: IntGauge,
    pub(crate) input_objects: IntCounter,
    pub(crate) input_bytes: IntCounter,
    pub(crate) output_objects: IntCounter,
    pub(crate) output_bytes: IntCounter,
    pub(crate) spans: IntCounter,
    pub(crate) duplicate_spans: IntCounter,
    pub(crate) joined_traces: IntCounter,
    pub(crate) cleared_marks: IntCounter,
    pub(crate) dropped_traces: IntCounterVec,
    pub(crate) dropped_log_records: IntCounterVec,
    pub(crate) orphan_check_tables: IntCounter,
    pub(crate) sampled_traces: IntCounterVec,
    pub(crate) sampled_bytes: IntCounterVec,
    pub(crate) waiting_traces: IntCounter,
    pub(crate) dropped_blocks: IntCounter,
    pub(crate) deleted_objects: IntCounterVec,
    pub(crate) delete_failures: IntCounter,
    pub(crate) live_objects: IntGauge,
    pub(crate) dead_objects: IntGauge,
    pub(crate) parked_objects: IntGauge,
    pub(crate) pending_deletions: IntGauge,
    pub(crate) orphan_collection_stopped: IntGauge,
}

impl CompactorMetrics {
    pub(crate) fn new(metrics: &MetricsRegistry) -> CompactorMetrics {
        CompactorMetrics {
            jobs: metrics.counters(
                "clew_compactor_jobs_total",
                "Finished compactions, by outcome.",
                &["outcome"],
            ),
            job_seconds: metrics
                .seconds("clew_compactor_job_duration_seconds", "Duration of compactions."),
            running: metrics.gauge("clew_compactor_jobs_running", "Running compactions."),
            input_objects: metrics
                .counter("clew_compactor_input_objects_total", "Objects read by merges."),
            input_bytes: metrics.counter(
                "clew_compactor_input_bytes_total",
                "Bytes of the objects read by merges.",
            ),
            output_objects: metrics
                .counter("clew_compactor_output_objects_total", "Objects written by merges."),
            output_bytes: metrics.counter(
                "clew_compactor_output_bytes_total",
                "Bytes of the objects written by merges.",
            ),
            spans: metrics.counter("clew_compactor_spans_total", "Spans written by merges."),
            duplicate_spans: metrics.counter(
                "clew_compactor_duplicate_spans_total",
                "Repeated spans removed by merges.",
            ),
            joined_traces: metrics.counter(
                "clew_compactor_joined_traces_total",
                "Traces with spans in several blocks that were joined by merges.",
            ),
            cleared_marks: metrics.counter(
                "clew_compactor_cleared_marks_total",
                "Traces whose spans a merge brought together in one block.",
            ),
            dropped_traces: metrics.counters(
                "clew_compactor_dropped_traces_total",
                "Traces removed by merges, by reason.",
                &["reason"],
            ),
            dropped_log_records: metrics.counters(
                "clew_compactor_dropped_log_records_total",
                "Log records removed by merges, by reason.",
                &["reason"],
            ),
            orphan_check_tables: metrics.counter("clew_compactor_orphan_check_tables_total", "Trace tables read to confirm that log records have spans."),
            sampled_traces: metrics.counters(
                "clew_compactor_sampled_traces_total",
                "Traces that a sampling rule has kept or dropped.",
                &["rule", "outcome"],
            ),
            sampled_bytes: metrics.counters(
                "clew_compactor_sampled_bytes_total",
                "Bytes in the bucket of traces that a sampling rule has kept or dropped, estimated \
                 from their number of spans.",
                &["rule", "outcome"],
            ),
            waiting_traces: metrics.counter(
                "clew_compactor_waiting_traces_total",
                "Traces that sampling rules could not judge, because their parts in other blocks could \
                 not have been removed with them.",
            ),
            dropped_blocks: metrics.counter(
                "clew_compactor_expired_blocks_total",
                "Objects and blocks deleted because they had expired.",
            ),
            deleted_objects: metrics.counters(
                "clew_compactor_deleted_objects_total",
                "Objects deleted from the bucket, by reason.",
                &["reason"],
            ),
            delete_failures: metrics.counter(
                "clew_compactor_delete_failures_total",
                "Failed deletions of objects from the bucket. They are retried.",
            ),
            live_objects: metrics
                .gauge("clew_compactor_live_objects", "Objects that queries read."),
            dead_objects: metrics.gauge(
                "clew_compactor_dead_objects",
                "Replaced or expired objects that are still in the bucket.",
            ),
            parked_objects: metrics.gauge(
                "clew_compactor_parked_objects",
                "Parked objects: compaction skips them because it could not read them.",
            ),
            pending_deletions: metrics.gauge(
                "clew_compactor_pending_deletions",
                "Deletions whose traces are still in the bucket.",
            ),
            orphan_collection_stopped: metrics.gauge(
                "clew_compactor_orphan_collection_stopped",
                "1 if unknown objects are not deleted, because the bucket has objects that are \
                 newer than the catalog, or a restored catalog is incomplete.",
            ),
        }
    }
}
