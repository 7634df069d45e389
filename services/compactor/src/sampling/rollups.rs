//! The rollup of a merge that removes traces: the sum of those of its inputs. Only traces that come
//! together, and those that are deleted, have to be counted.

use std::ops::Range;

use bytes::Bytes;
use clew_block::{Block, BlockError, MergedTrace};
use clew_model::{TimeInterval, Trace};
use clew_query::count_trace;
use clew_rollup::{Rollup, RollupBuilder, RollupSelection, SERIES_MAX};

use crate::CompactorError;
use crate::pages::{InputBlock, damaged};

/// With more figures than this, the counters are emptied.
const FIGURES_MAX: usize = 1 << 17;

pub(crate) struct SampledRollups {
    sum: Rollup,
    period: TimeInterval,
    /// What comes on top of the sum, and what is too much in it.
    more: RollupBuilder,
    less: RollupBuilder,
    /// Whether the rollup of an input is in the sum. Earlier releases wrote none.
    summed: Vec<bool>,
    /// The last deleted trace. Its next page may have more of it.
    deleted: Option<(usize, Trace)>,
}

impl Default for SampledRollups {
    fn default() -> SampledRollups {
        SampledRollups {
            sum: Rollup::default(),
            period: TimeInterval::default(),
            more: RollupBuilder::new(RollupSelection::ALL),
            less: RollupBuilder::new(RollupSelection::ALL),
            summed: Vec::new(),
            deleted: None,
        }
    }
}

impl SampledRollups {
    /// Adds the rollup of the next input.
    pub(super) fn add(
        &mut self,
        rollup: Option<Bytes>,
        input: &InputBlock,
    ) -> Result<(), CompactorError> {
        self.summed.push(rollup.is_some());
        if let Some(rollup) = rollup {
            let rollup = Rollup::decode(&rollup, &RollupSelection::ALL);
            self.sum.merge(rollup.map_err(|error| damaged(input.object, &error.to_string()))?);
        }
        let (start, end) = (input.entry.min_time.0, input.entry.max_time.0);
        self.period = self.period.covering(TimeInterval { start, end });
        Ok(())
    }

    fn is_summed(&self, input: usize) -> bool {
        self.summed.get(input).copied().unwrap_or(false)
    }

    /// Counts what the sum does not have right of a trace.
    pub(super) fn count(&mut self, merged: &MergedTrace) -> Result<(), BlockError> {
        self.settle(FIGURES_MAX);
        if merged.input_fragments.is_empty() {
            if merged.only_input().is_some_and(|input| !self.is_summed(input)) {
                count_trace(&merged.trace()?, &mut self.more)?;
            }
            return Ok(());
        }
        count_trace(&merged.trace()?, &mut self.more)?;
        for (input, piece) in &merged.input_fragments {
            if self.is_summed(*input) {
                count_trace(piece, &mut self.less)?;
            }
        }
        Ok(())
    }

    /// Takes out what an input has of a deleted trace. Pages come in order, and a large trace has
    /// several.
    pub(super) fn forget(&mut self, input: usize, piece: Trace) {
        match &mut self.deleted {
            Some((of, before)) if *of == input && before.id == piece.id => {
                before.spans.extend(piece.spans);
            }
            _ => {
                self.end_deleted();
                self.deleted = Some((input, piece));
            }
        }
    }

    fn end_deleted(&mut self) {
        let deleted = self.deleted.take().filter(|(input, _)| self.is_summed(*input));
        if let Some((_, trace)) = deleted {
            // What cannot be read was not counted either.
            let _ = count_trace(&trace, &mut self.less);
        }
    }

    /// Keeps the counters small.
    fn settle(&mut self, least: usize) {
        if self.more.len() + self.less.len() > least {
            self.sum.merge(self.more.take());
            self.sum.subtract(&self.less.take());
            self.sum.bound(SERIES_MAX);
        }
    }

    /// Takes out what a finished block of the merge says itself.
    pub(crate) fn take_out(&mut self, block: &Bytes) -> Result<(), BlockError> {
        let opened = Block::open(block)?;
        let place = |at: u64| usize::try_from(at).unwrap_or(usize::MAX);
        let part = |range: &Range<u64>| block.slice(place(range.start)..place(range.end));
        if let Some(range) = opened.rollup_range() {
            let rollup = opened.rollup(&part(&range))?;
            let rollup = Rollup::decode(&rollup, &RollupSelection::ALL);
            let reason = "it was written wrong";
            let invalid = |_| BlockError::Corrupt { section: "rollup", reason };
            self.sum.subtract(&rollup.map_err(invalid)?);
            return Ok(());
        }
        // There was too much to tell, so whoever asks counts the spans of the block.
        for (number, entry) in opened.pages().entries().iter().enumerate() {
            let page = opened.page(number, &part(&entry.bytes), &part(&entry.columns))?;
            for trace in page.all_traces(opened.records())? {
                count_trace(&trace, &mut self.less)?;
            }
            self.settle(FIGURES_MAX);
        }
        Ok(())
    }

    /// What is left for the last block, and when that was.
    pub(crate) fn finish(mut self) -> (Rollup, TimeInterval) {
        self.end_deleted();
        self.settle(0);
        (self.sum, self.period)
    }
}
