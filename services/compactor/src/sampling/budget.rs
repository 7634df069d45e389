//! How many spans a job may keep under `bytes_per_day`.
//!
//! Traces are spread evenly, so each shard gets an equal part of the budget. Within the shard, the
//! job gets its part of what arrived in the 24 hours around its inputs. For sampled blocks, the
//! lists of removed traces give the original number of traces.

#![allow(clippy::cast_precision_loss, reason = "estimates")]

use std::ops::Range;

use clew_catalog::ObjectMeta;
use clew_model::TimeInterval;
use clew_model::time::DAY_NANOS;
use clew_sampling::DailyUsage;

use super::tenant_job::TenantJob;
use crate::config::nanos;
use crate::pages::InputBlock;

/// What a block of the job's shard adds to the usage of a day.
pub(super) struct BlockUsage {
    /// About when its spans arrived.
    arrival: TimeInterval,
    /// The traces that arrived, including those that were removed since.
    traces: u64,
    spans: u64,
    bytes: u64,
    is_sampled: bool,
    /// The rules are yet to be applied to it at the age of the job.
    is_pending: bool,
}

impl BlockUsage {
    pub(super) fn new(
        job: &TenantJob<'_>,
        object: &ObjectMeta,
        input: &InputBlock,
        removed_traces: usize,
        is_pending: bool,
    ) -> BlockUsage {
        let entry = &input.entry;
        let length = entry.max_time.0.saturating_sub(entry.min_time.0);
        let (length, end) = (length.min(nanos(job.context.config.window.0)), object.data_at.0);
        BlockUsage {
            arrival: TimeInterval { start: end.saturating_sub(length), end },
            traces: entry.traces.saturating_add(removed_traces as u64),
            spans: entry.spans,
            bytes: entry.length,
            is_sampled: input.is_sampled(),
            is_pending,
        }
    }

    /// The fraction of the block that arrived within `day`.
    fn part_within(&self, day: TimeInterval) -> f64 {
        let (start, end) = (self.arrival.start.max(day.start), self.arrival.end.min(day.end));
        end.checked_sub(start)
            .map_or(0.0, |within| (within as f64 + 1.0) / (self.arrival.nanos() as f64 + 1.0))
    }
}

/// How many spans of the inputs may be kept, given the other blocks of the shard.
pub(super) fn allot_spans(job: &TenantJob<'_>, others: &[BlockUsage]) -> f64 {
    let mut inputs = Vec::new();
    for input in job.inputs {
        let Some(object) = job.spec.inputs.iter().find(|o| o.key == input.object) else { continue };
        // The inputs' lists of removed traces are already merged, so count them once.
        let removed = if inputs.is_empty() { job.removed.len() } else { 0 };
        inputs.push(BlockUsage::new(job, object, input, removed, true));
    }
    let arrival =
        inputs.iter().fold(TimeInterval::default(), |all, input| all.covering(input.arrival));
    let now = arrival.end.saturating_add(nanos(job.spec.age));
    let end = now.min(arrival.start.midpoint(arrival.end).saturating_add(DAY_NANOS / 2));
    let day = TimeInterval { start: end.saturating_sub(DAY_NANOS), end };
    let mut usage = DailyUsage::default();
    for block in inputs.iter().chain(others) {
        let part = block.part_within(day);
        usage.traces += part * block.traces as f64;
        match block.is_pending {
            true => usage.pending_traces += part * block.traces as f64,
            false => usage.kept_bytes += part * block.bytes as f64,
        }
    }
    let per_shard = job.bytes_per_day as f64 / f64::from(job.tenant_spec.shards.max(1));
    let bytes = usage.allot(per_shard, inputs.iter().map(|input| input.traces as f64).sum());
    let bytes_per_span =
        bytes_per_unsampled_span(&inputs).or_else(|| bytes_per_unsampled_span(others));
    bytes / bytes_per_span.unwrap_or_else(|| bytes_per_sampled_span(job.inputs))
}

/// The average size of a span in the blocks that were never sampled, if there are any.
fn bytes_per_unsampled_span(blocks: &[BlockUsage]) -> Option<f64> {
    let whole = || blocks.iter().filter(|block| !block.is_sampled);
    let spans: f64 = whole().map(|block| block.spans as f64).sum();
    (spans > 0.0).then(|| whole().map(|block| block.bytes as f64).sum::<f64>() / spans)
}

/// The average size of a span in sampled blocks, without the sections that sampling does not
/// shrink.
fn bytes_per_sampled_span(inputs: &[InputBlock]) -> f64 {
    let length = |range: Option<Range<u64>>| range.map_or(0, |at| at.end.saturating_sub(at.start));
    let span_bytes = |input: &InputBlock| {
        let fixed = length(input.block.removed_range()) + length(input.block.rollup_range());
        input.entry.length.saturating_sub(fixed + u64::from(input.entry.tail_length)) as f64
    };
    let spans: f64 = inputs.iter().map(|input| input.entry.spans as f64).sum();
    (inputs.iter().map(span_bytes).sum::<f64>() / spans.max(1.0)).max(1.0)
}
