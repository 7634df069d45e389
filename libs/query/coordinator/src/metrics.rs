//! The coordinator's own Prometheus metrics.

use clew_runtime::MetricsRegistry;
use prometheus::{IntCounter, IntCounterVec, IntGauge};

pub(crate) struct CoordinatorMetrics {
    pub(crate) restarts: IntCounter,
    pub(crate) blocks: IntCounter,
    pub(crate) inspected_spans: IntCounter,
    /// By outcome.
    pub(crate) block_calls: IntCounterVec,
    pub(crate) damaged_blocks: IntCounter,
    pub(crate) cache_bytes: IntGauge,
    pub(crate) merged_rollup_reads: IntCounter,
    pub(crate) merge_rounds: IntCounter,
    pub(crate) unmerged_periods: IntGauge,
    pub(crate) checkpoint_reads: IntCounter,
    pub(crate) checkpoint_rounds: IntCounter,
    pub(crate) checkpoint_restarts: IntCounter,
    pub(crate) run_partitions: IntCounter,
    pub(crate) head_sum_updates: IntCounter,
    pub(crate) head_sum_increments: IntCounter,
    pub(crate) head_sum_reads: IntCounter,
    pub(crate) head_sum_misses: IntCounter,
    /// By kind of sums.
    pub(crate) sum_failures: IntCounterVec,
    pub(crate) unsummed_blocks: IntGauge,
    pub(crate) shard_groups: IntCounter,
}

impl CoordinatorMetrics {
    pub(crate) fn new(metrics: &MetricsRegistry) -> CoordinatorMetrics {
        let block_calls = metrics.counters(
            "clew_querier_block_calls_total",
            "Calls to other queriers that have blocks in their caches: answered, failed (this querier \
             read the blocks), or overtaken by this querier because they took long.",
            &["result"],
        );
        for result in ["answered", "failed", "overtaken"] {
            block_calls.with_label_values(&[result]).inc_by(0);
        }
        let sum_failures = metrics.counters(
            "clew_querier_rollup_sum_failures_total",
            "Updates of checkpoints and of head sums that failed. They are tried again.",
            &["sums"],
        );
        for sums in ["checkpoint", "head_sums"] {
            sum_failures.with_label_values(&[sums]).inc_by(0);
        }
        CoordinatorMetrics {
            sum_failures,
            head_sum_misses: metrics.counter(
                "clew_querier_head_sum_misses_total",
                "Reads of rollups that accepted head sums, but found none that would do.",
            ),
            restarts: metrics.counter(
                "clew_querier_restarts_total",
                "Queries that restarted because a shard was flushed while they ran.",
            ),
            blocks: metrics.counter(
                "clew_querier_blocks_total",
                "Blocks that were searched, counted once per query.",
            ),
            inspected_spans: metrics.counter(
                "clew_querier_inspected_spans_total",
                "Spans in blocks that queries have inspected.",
            ),
            block_calls,
            merged_rollup_reads: metrics.counter(
                "clew_querier_merged_rollup_reads_total",
                "Periods that were read from merged rollups instead of blocks.",
            ),
            merge_rounds: metrics.counter(
                "clew_querier_rollup_merge_rounds_total",
                "Times that this querier has checked for rollups to merge.",
            ),
            unmerged_periods: metrics.gauge(
                "clew_querier_unmerged_rollup_periods",
                "Periods without a current merged rollup, including those that still receive \
                 spans. 0 on all but the querier that merges.",
            ),
            checkpoint_reads: metrics.counter(
                "clew_querier_rollup_checkpoint_reads_total",
                "Reads of rollups that used the sums of a checkpoint instead of its blocks.",
            ),
            checkpoint_rounds: metrics.counter(
                "clew_querier_rollup_checkpoint_rounds_total",
                "Times that this querier has checked for flushes to sum.",
            ),
            checkpoint_restarts: metrics.counter(
                "clew_querier_rollup_checkpoint_restarts_total",
                "Times that the sums of a tenant were out of date, as after a deletion, and began again.",
            ),
            run_partitions: metrics.counter(
                "clew_querier_rollup_run_partitions_total",
                "Partitions of checkpoints and head sums that this querier has added up.",
            ),
            head_sum_updates: metrics.counter(
                "clew_querier_head_sum_updates_total",
                "Times that the heads of a tenant were summed for requests with max_age.",
            ),
            head_sum_increments: metrics.counter(
                "clew_querier_head_sum_increments_total",
                "Updates of head sums that only counted the traces that had changed since the last one.",
            ),
            head_sum_reads: metrics.counter(
                "clew_querier_head_sum_reads_total",
                "Reads of rollups that used head sums instead of heads.",
            ),
            unsummed_blocks: metrics.gauge(
                "clew_querier_unsummed_blocks",
                "Recent blocks that wait for a checkpoint. 0 on all but the querier that sums.",
            ),
            shard_groups: metrics.counter(
                "clew_querier_shard_groups_total",
                "Groups of shards that this querier has evaluated, for its own queries or for others.",
            ),
            damaged_blocks: metrics
                .counter("clew_querier_damaged_blocks_total", "Blocks that failed verification."),
            cache_bytes: metrics
                .gauge("clew_querier_cache_bytes", "Size of the block cache in memory, in bytes."),
        }
    }
}
