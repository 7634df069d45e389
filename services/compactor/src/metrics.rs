//! The compactor's metrics: jobs, merged data, deletions and backlog.

use clew_catalog::SharedTopology;
use clew_runtime::MetricsRegistry;
use prometheus::core::Collector as _;
use prometheus::{Histogram, IntCounter, IntCounterVec, IntGauge};
use tokio::sync::watch;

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

    /// Removes the series of rules with a condition after each deletion. A condition may contain
    /// the deleted value, and its series would otherwise outlive the rule.
    pub(crate) async fn follow_deletions(&self, mut topology: watch::Receiver<SharedTopology>) {
        let mut known = topology.borrow_and_update().clone();
        while topology.changed().await.is_ok() {
            let current = topology.borrow_and_update().clone();
            if current.latest_deletions != known.latest_deletions {
                remove_conditional_rules(&self.sampled_traces);
                remove_conditional_rules(&self.sampled_bytes);
            }
            known = current;
        }
    }
}

fn remove_conditional_rules(counters: &IntCounterVec) {
    for family in counters.collect() {
        for series in family.get_metric() {
            // Collected labels are sorted by name.
            if let [outcome, rule] = series.get_label()
                && rule.value().contains('{')
            {
                let _ = counters.remove_label_values(&[rule.value(), outcome.value()]);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use clew_model::TenantId;
    use clew_runtime::Deps;
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_deletion_removes_the_series_of_rules_with_conditions() {
        let metrics = CompactorMetrics::new(&Deps::system(1).metrics);
        let counters = [&metrics.sampled_traces, &metrics.sampled_bytes];
        for counter in counters {
            counter.with_label_values(&[r#"keep all when { name = "jo" }"#, "kept"]).inc();
            counter.with_label_values(&["keep 1% after 3d", "kept"]).inc();
        }
        let topology = watch::Sender::new(SharedTopology::default());
        let mut follow = Box::pin(metrics.follow_deletions(topology.subscribe()));
        let mut count_series = || {
            assert!(follow.as_mut().now_or_never().is_none());
            counters.map(|counter| counter.collect()[0].get_metric().len())
        };
        assert_eq!(count_series(), [2, 2]);
        topology.send_modify(|known| Arc::make_mut(known).revision += 1);
        assert_eq!(count_series(), [2, 2]);
        topology.send_modify(|known| {
            Arc::make_mut(known).latest_deletions.insert(TenantId::single(), 7);
        });
        assert_eq!(count_series(), [1, 1]);
    }
}
