//! Divides a long time range, in which even a single shard has too many split traces.

use std::collections::BTreeMap;

use clew_model::time::HOUR_NANOS;
use clew_model::{TimeRange, UnixNanos};

use crate::fanout::scope::QueryScope;

/// A slice may have this many times the marks of a group of shards, because it also reads those of a
/// trace horizon on both sides.
const SLICE_FACTOR: u64 = 8;

/// The end, the shard and the number of marks of a block.
type BlockMarks = (UnixNanos, u32, u64);

impl QueryScope<'_> {
    /// Adjacent ranges that are divided at whole hours, the newest first. Usually there is one.
    pub(crate) fn time_slices(self) -> Vec<TimeRange> {
        let blocks = self.snapshot.marked_blocks(self.range).into_iter();
        let marks = blocks.map(|of| (of.block.max_time, of.object.shard().0, of.block.splits));
        slice(self.range, &Vec::from_iter(marks), self.context.config.split_set_max)
    }
}

/// The first slices are the shortest, because a search often needs no others.
fn slice(mut range: TimeRange, newest_first: &[BlockMarks], marks_max: u64) -> Vec<TimeRange> {
    let largest = marks_max.saturating_mul(SLICE_FACTOR);
    let (mut slices, mut rest, mut limit) = (Vec::new(), newest_first, marks_max);
    while first_beyond(rest, largest).is_some()
        && let Some(end) = first_beyond(rest, limit)
    {
        // An hour includes its end, like a step.
        let border = UnixNanos(end.min(range.end).0.saturating_sub(1) / HOUR_NANOS * HOUR_NANOS);
        if border <= range.start {
            break;
        }
        slices.push(TimeRange { start: UnixNanos(border.0 + 1), ..range });
        range.end = border;
        rest = &rest[rest.partition_point(|(end, ..)| *end > border)..];
        limit = limit.saturating_mul(2).min(largest);
    }
    slices.push(range);
    slices
}

/// The end of the first block with which a shard has more marks than `limit`.
fn first_beyond(blocks: &[BlockMarks], limit: u64) -> Option<UnixNanos> {
    let mut totals: BTreeMap<u32, u64> = BTreeMap::new();
    blocks.iter().find_map(|(end, shard, marks)| {
        let total = totals.entry(*shard).or_default();
        *total += marks;
        (*total > limit).then_some(*end)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slices_grow_up_to_the_limit_of_one_shard() {
        let hours = (1..=40).rev().map(|hour| UnixNanos(hour * HOUR_NANOS));
        let blocks = Vec::from_iter(hours.flat_map(|end| [(end, 0, 10), (end, 1, 10)]));
        assert_eq!(slice(TimeRange::ALL, &blocks, 50), [TimeRange::ALL]);
        let slices = slice(TimeRange::ALL, &blocks, 10);
        let starts = Vec::from_iter(slices.iter().map(|slice| slice.start.0 / HOUR_NANOS));
        assert_eq!(starts, [38, 35, 30, 21, 12, 3, 0]);
        assert!(slices.windows(2).all(|pair| pair[0].start.0 == pair[1].end.0 + 1));
    }
}
