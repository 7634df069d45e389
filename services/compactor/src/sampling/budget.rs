//! How many spans of a job may stay under `bytes_per_day`.
//!
//! Traces are spread evenly, so each shard gets an equal part of the budget. Within the shard, the
//! job gets its part of what arrived in the 24 hours around its inputs. Blocks that were thinned out
//! still tell how many traces they had, by their lists of removed traces.

#![allow(clippy::cast_precision_loss, reason = "estimates")]

use std::ops::Range;

use clew_catalog::ObjectMeta;
use clew_model::TimeInterval;
use clew_runtime::units::HumanDuration;
use clew_sampling::DailyUsage;

use super::TenantJob;
use crate::config::nanos;
use crate::pages::InputBlock;

const DAY_NANOS: u64 = 86_400_000_000_000;

/// What a block of the job's shard adds to the usage of a day.
pub(super) struct BlockUsage {
    /// About when its spans arrived.
    arrival: TimeInterval,
    /// The traces that arrived, including those that were removed since.
    traces: u64,
    spans: u64,
    bytes: u64,
    is_thinned: bool,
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
        let place = &input.place;
        let length = place.max_time.0.saturating_sub(place.min_time.0);
        let (length, end) = (length.min(nanos(job.context.config.window)), object.data_at.0);
        BlockUsage {
            arrival: TimeInterval { start: end.saturating_sub(length), end },
            traces: place.traces.saturating_add(removed_traces as u64),
            spans: place.spans,
            bytes: place.length,
            is_thinned: input.is_thinned(),
            is_pending,
        }
    }

    /// The part of it that arrived within `day`, from 0 to 1.
    fn part_within(&self, day: TimeInterval) -> f64 {
        let (start, end) = (self.arrival.start.max(day.start), self.arrival.end.min(day.end));
        end.checked_sub(start)
            .map_or(0.0, |within| (within as f64 + 1.0) / (self.arrival.nanos() as f64 + 1.0))
    }
}

/// How many spans of the inputs may stay, given the other blocks of the shard.
pub(super) fn allot_spans(job: &TenantJob<'_>, others: &[BlockUsage]) -> f64 {
    let mut inputs = Vec::new();
    for input in job.inputs {
        let Some(object) = job.spec.inputs.iter().find(|o| o.key == input.object) else { continue };
        // The lists of all inputs are one by now.
        let removed = if inputs.is_empty() { job.removed.len() } else { 0 };
        inputs.push(BlockUsage::new(job, object, input, removed, true));
    }
    let arrival =
        inputs.iter().fold(TimeInterval::default(), |all, input| all.covering(input.arrival));
    let now = arrival.end.saturating_add(nanos(HumanDuration(job.spec.age)));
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
    let of_shard = job.bytes_per_day as f64 / f64::from(job.terms.shards.max(1));
    let bytes = usage.allot(of_shard, inputs.iter().map(|input| input.traces as f64).sum());
    let bytes_per_span = bytes_per_whole_span(&inputs).or_else(|| bytes_per_whole_span(others));
    bytes / bytes_per_span.unwrap_or_else(|| bytes_per_thinned_span(job.inputs))
}

/// What a span takes in those of the blocks that were never thinned out, if there are any.
fn bytes_per_whole_span(blocks: &[BlockUsage]) -> Option<f64> {
    let whole = || blocks.iter().filter(|block| !block.is_thinned);
    let spans: f64 = whole().map(|block| block.spans as f64).sum();
    (spans > 0.0).then(|| whole().map(|block| block.bytes as f64).sum::<f64>() / spans)
}

/// What a span takes in blocks that were thinned out, without what does not shrink with them.
fn bytes_per_thinned_span(inputs: &[InputBlock]) -> f64 {
    let length = |range: Option<Range<u64>>| range.map_or(0, |at| at.end.saturating_sub(at.start));
    let of_spans = |input: &InputBlock| {
        let fixed = length(input.block.removed_range()) + length(input.block.rollup_range());
        input.place.length.saturating_sub(fixed + u64::from(input.place.tail_length)) as f64
    };
    let spans: f64 = inputs.iter().map(|input| input.place.spans as f64).sum();
    (inputs.iter().map(of_spans).sum::<f64>() / spans.max(1.0)).max(1.0)
}
