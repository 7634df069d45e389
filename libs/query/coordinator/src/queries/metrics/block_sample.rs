//! Chooses the blocks from which a metrics query is estimated, by what the catalog knows of them.
//!
//! Blocks differ in size and in length. So the spans of each are taken to be spread evenly over its
//! time, and every step is scaled by the share of its spans that is in the sample.

use clew_block::StepGrid;

use crate::snapshot::block_ref::BlockRef;

/// A sample has the spans of at least this many blocks.
const BLOCKS_MIN: f64 = 8.0;

/// The same for each step. Few spans start near the ends of a block, so one is not enough.
const STEP_BLOCKS_MIN: f64 = 2.0;

/// What the choice of a block depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct BlockExtent {
    hash: u64,
    spans: u64,
    /// Its first and last time, in nanoseconds since 1970.
    first: u64,
    last: u64,
}

impl BlockExtent {
    pub(super) fn new(of: &BlockRef) -> BlockExtent {
        let (first, last) = (of.block.min_time.0, of.block.max_time.0);
        BlockExtent { hash: of.hash(), spans: of.block.spans, first, last: last.max(first) }
    }

    /// The steps that it overlaps, each with the spans that it is expected to have there.
    fn spans_by_step(self, grid: StepGrid) -> impl Iterator<Item = (usize, f64)> {
        let (first, last) = (self.first.max(grid.after() + 1), self.last.min(grid.until()));
        let steps = if first <= last { grid.step_at(first)..grid.step_at(last) + 1 } else { 0..0 };
        let per_nano = self.spans as f64 / ((self.last - self.first) as f64 + 1.0);
        steps.map(move |step| {
            let end = grid.step_end(step);
            let nanos = last.min(end) - first.max(end - grid.step() + 1) + 1;
            (step as usize, per_nano * nanos as f64)
        })
    }
}

/// The expected spans of one step.
#[derive(Debug, Clone, Copy, Default)]
struct StepSpans {
    all: f64,
    of_largest_block: f64,
    sampled: f64,
    is_thinned: bool,
}

/// Some of the blocks of a range, which stand for all of them.
#[derive(Debug)]
pub(super) struct BlockSample {
    /// For each block, whether it is read.
    pub(super) is_chosen: Vec<bool>,
    /// For each step, the number of spans that a sampled one stands for.
    pub(super) factors: Vec<f64>,
    /// The expected spans of all blocks in each step.
    pub(super) step_spans: Vec<f64>,
    /// The expected spans within the steps: of all blocks, and of the chosen ones.
    pub(super) all_spans: f64,
    pub(super) sampled_spans: f64,
}

impl BlockSample {
    /// Chooses blocks with about `spans_max` spans, or more if the steps need them.
    pub(super) fn choose(blocks: &[BlockExtent], grid: StepGrid, spans_max: u64) -> BlockSample {
        let mut steps = vec![StepSpans::default(); grid.count() as usize];
        for (at, spans) in blocks.iter().flat_map(|block| block.spans_by_step(grid)) {
            steps[at].all += spans;
            steps[at].of_largest_block = steps[at].of_largest_block.max(spans);
        }
        let all_spans = steps.iter().map(|step| step.all).sum();
        let one_in = f64::from(thinning(all_spans, spans_max));
        let blocks_min = STEP_BLOCKS_MIN.max(BLOCKS_MIN / f64::from(grid.count()));
        let needs_more = |step: &StepSpans| {
            step.sampled < (step.all / one_in).max(blocks_min * step.of_largest_block)
        };
        // In the order of their hashes, a refresh chooses the same blocks, whose results are cached.
        let mut order = Vec::from_iter(0..blocks.len());
        order.sort_by_key(|at| blocks[*at].hash);
        let mut is_chosen = vec![true; blocks.len()];
        for at in order {
            let parts = || blocks[at].spans_by_step(grid);
            let is_needed = one_in <= 1.0 || parts().any(|(step, _)| needs_more(&steps[step]));
            is_chosen[at] = is_needed;
            for (step, spans) in parts() {
                match is_needed {
                    true => steps[step].sampled += spans,
                    false => steps[step].is_thinned = true,
                }
            }
        }
        let factor = |step: &StepSpans| if step.is_thinned { step.all / step.sampled } else { 1.0 };
        BlockSample {
            is_chosen,
            factors: steps.iter().map(factor).collect(),
            step_spans: steps.iter().map(|step| step.all).collect(),
            all_spans,
            sampled_spans: steps.iter().map(|step| step.sampled).sum(),
        }
    }

    /// Whether no block with spans in the steps is left out.
    pub(super) fn is_whole(&self) -> bool {
        self.factors.iter().all(|factor| *factor <= 1.0)
    }
}

/// One in how many of `spans` can be read, so that these are at most `spans_max`. It is a power of
/// two, and so rarely changes from one refresh to the next.
#[allow(clippy::cast_possible_truncation, reason = "it saturates")]
pub(super) fn thinning(spans: f64, spans_max: u64) -> u32 {
    let one_in = (spans.round() / spans_max.max(1) as f64).ceil() as u32;
    one_in.checked_next_power_of_two().unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use clew_model::hash::hash;
    use clew_model::time::SECOND_NANOS;

    use super::*;

    fn grid(after: u64, step: u64, count: u32) -> StepGrid {
        StepGrid::new(after * SECOND_NANOS, step * SECOND_NANOS, count).unwrap()
    }

    /// A block with `rate` spans in each of the `seconds` that follow the second `after`.
    fn block(number: u64, after: u64, seconds: u64, rate: u64) -> BlockExtent {
        BlockExtent {
            hash: hash(number, b"block"),
            spans: rate * seconds,
            first: after * SECOND_NANOS + 1,
            last: (after + seconds) * SECOND_NANOS,
        }
    }

    /// An hour of 40 shards, whose blocks differ in their rates and lengths.
    fn unequal_blocks() -> Vec<BlockExtent> {
        let mut blocks = Vec::new();
        for (shard, seconds) in (0..40).zip([40, 90, 200].into_iter().cycle()) {
            for at in 0..3_600 / seconds {
                let rate = 1 + (shard * 7 + at * 13) % 50;
                blocks.push(block(shard * 1_000 + at, at * seconds, seconds, rate));
            }
        }
        blocks
    }

    /// The spans of the blocks in the `step` seconds that follow the second `after`.
    fn count<'a>(blocks: impl Iterator<Item = &'a BlockExtent>, after: u64, step: u64) -> f64 {
        let spans = blocks.map(|block| {
            let (start, end) = (block.first / SECOND_NANOS, block.last / SECOND_NANOS);
            block.spans / (end - start) * end.min(after + step).saturating_sub(start.max(after))
        });
        spans.sum::<u64>() as f64
    }

    fn chosen<'a>(
        blocks: &'a [BlockExtent],
        sample: &'a BlockSample,
    ) -> impl Iterator<Item = &'a BlockExtent> {
        blocks.iter().zip(&sample.is_chosen).filter_map(|(block, is)| is.then_some(block))
    }

    #[test]
    fn unequal_blocks_give_the_right_count_in_every_step() {
        let blocks = unequal_blocks();
        for (step, steps) in [(3_000, 1), (300, 10), (28, 100)] {
            let sample = BlockSample::choose(&blocks, grid(280, step, steps), 200_000);
            assert!(sample.sampled_spans < sample.all_spans / 2.0, "{step}");
            for (at, factor) in (0..).zip(&sample.factors) {
                let after = 280 + at * step;
                let estimate = factor * count(chosen(&blocks, &sample), after, step);
                let exact = count(blocks.iter(), after, step);
                assert!((estimate - exact).abs() < 0.01, "{after}: {estimate} for {exact}");
            }
        }
    }

    #[test]
    fn ten_times_the_spans_do_not_enlarge_the_sample() {
        for count in [100, 1_000, 10_000] {
            let blocks = Vec::from_iter((0..count).map(|number| block(number, 0, 100, 10)));
            let sample = BlockSample::choose(&blocks, grid(0, 100, 1), 50_000);
            assert!((25..=51).contains(&chosen(&blocks, &sample).count()), "{count}");
        }
    }

    #[test]
    fn half_an_hour_at_5000_spans_per_second_is_read_whole() {
        let blocks = Vec::from_iter((0..180).map(|at| block(at, at / 10 * 100, 100, 500)));
        let sample = BlockSample::choose(&blocks, grid(0, 28, 65), 20_000_000);
        assert!(sample.is_whole() && !sample.is_chosen.contains(&false));
        assert!(!BlockSample::choose(&blocks, grid(0, 28, 65), 2_000_000).is_whole());
    }

    #[test]
    fn the_only_block_of_a_step_is_read_however_small_it_is() {
        let mut blocks = Vec::from_iter((0..100).map(|number| block(number, 0, 60, 1_000)));
        blocks.push(BlockExtent { hash: u64::MAX, ..block(100, 130, 1, 1) });
        let sample = BlockSample::choose(&blocks, grid(0, 60, 3), 1_000);
        assert!(sample.is_chosen[100] && sample.factors[0] > 10.0);
        assert_eq!(sample.factors[1..], [1.0, 1.0]);
    }

    #[test]
    fn a_refresh_chooses_the_same_blocks() {
        let blocks = unequal_blocks();
        let [before, after] =
            [280, 308].map(|after| BlockSample::choose(&blocks, grid(after, 28, 100), 300_000));
        let is_new = |at: &usize| after.is_chosen[*at] && !before.is_chosen[*at];
        let new = (0..blocks.len()).filter(is_new).count();
        assert!(new * 10 < chosen(&blocks, &after).count(), "{new}");
    }

    #[test]
    fn thinning_is_a_power_of_two() {
        let one_in = [0.0, 1_000.0, 1_001.0, 5_000.0, 1e30].map(|spans| thinning(spans, 1_000));
        assert_eq!(one_in, [1, 1, 2, 8, u32::MAX]);
    }
}
