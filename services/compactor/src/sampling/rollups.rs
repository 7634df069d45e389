//! The rollups of a merge that drops traces. They must go on counting every trace, whether this merge
//! or an earlier one dropped it, so they cannot be computed from the spans that are written.
//!
//! Two rules decide what a block's rollup has:
//!
//! - It has the block's own traces, counted with the options that it records. Otherwise, queries and
//!   later merges could not subtract them.
//! - It has the traces that this merge drops from the block's range of IDs.
//!
//! Usually, the sum of the inputs' rollups meets both rules, and only traces that are joined or
//! deleted must be decoded. If an input has other options, or the merge may write several blocks,
//! traces are counted again. Traces that were dropped earlier then go to the last block. So a query
//! must not add the rollups of some sampled blocks to the weights of others.
//!
//! Of a dropped trace with fragments in other blocks, the merge only counts the operations. The other
//! families are [counted beforehand](super::split_traces), and go to the last block as well.

use clew_block::{BlockError, MergedTrace};
use clew_engine::{count_trace, count_trace_with_logs};
use clew_model::{TimeInterval, Trace, TraceId};
use clew_rollup::{FamilySet, Rollup, RollupBuilder, RollupOptions, RollupSelection, SeriesFamily};

use super::split_traces::SplitTraceCounts;
use crate::context::MergeContext;
use crate::pages::InputBlock;
use crate::rollup_accumulator::{BUILDER_CELLS_MAX, RollupAccumulator};
use crate::{CompactorConfig, CompactorError};

pub(crate) struct SampledRollups {
    /// The sum of the rollups of the inputs, less the traces that were deleted or counted again.
    inherited: Rollup,
    /// The traces that were counted for the current block.
    counted: RollupAccumulator,
    /// The dropped traces with fragments in other blocks, ascending.
    split_ids: Vec<TraceId>,
    /// Their operations, for the current block.
    split_operations: RollupAccumulator,
    /// Their other families.
    split_rollup: Rollup,
    /// For each input; `None` if its rollup is not in `inherited`.
    inputs: Vec<Option<InheritedInput>>,
    /// For each log block of the merge, the input in which it is nested.
    log_owners: Vec<usize>,
    period: TimeInterval,
    is_single_block: bool,
}

/// An input whose rollup is part of the sum.
struct InheritedInput {
    /// Whether its traces are already counted as the output needs them.
    is_reusable: bool,
    /// The traces that are yet to be subtracted, counted with the options of the input.
    subtrahend: RollupBuilder,
    /// The last deleted trace, which may continue on the next page.
    deleted: Option<Trace>,
}

impl InheritedInput {
    fn finish_deleted(&mut self) {
        if let Some(trace) = self.deleted.take() {
            // A trace that cannot be read was not counted either, and must not prevent its deletion.
            let _ = count_trace(&trace, &mut self.subtrahend);
        }
    }
}

impl SampledRollups {
    /// Reads the rollups of the inputs, one at a time.
    pub(super) async fn load(
        context: &MergeContext<'_>,
        inputs: &[InputBlock],
        split: SplitTraceCounts,
    ) -> Result<SampledRollups, CompactorError> {
        let output_options = context.rollup_options(inputs);
        let is_single_block = fit_one_block(inputs, context.config)
            && fit_one_block(&InputBlock::open_logs(context.bucket, inputs).await?, context.config);
        let (mut inherited, mut inherited_inputs) = (Rollup::default(), Vec::new());
        for input in inputs {
            let is_reusable =
                |options: &RollupOptions| is_single_block && *options == output_options;
            // The spans of a block that was never sampled have all that its rollup has.
            let counted =
                RollupSelection { families: FamilySet::OF_TRACES, ..RollupSelection::STORED };
            let stored = match is_single_block || input.is_sampled() {
                true => context.read_rollup(input, counted).await?,
                false => None,
            };
            let stored = stored.filter(|(_, options)| input.is_sampled() || is_reusable(options));
            let Some((rollup, options)) = stored else {
                inherited_inputs.push(None);
                continue;
            };
            let add = move || {
                inherited.merge(rollup);
                inherited.limit_cardinality();
                inherited
            };
            inherited = context.throttle.compute(add).await?;
            inherited_inputs.push(Some(InheritedInput {
                is_reusable: is_reusable(&options),
                subtrahend: RollupBuilder::new(RollupSelection::STORED).with_options(options),
                deleted: None,
            }));
        }
        let families = FamilySet::from_slice(&[SeriesFamily::Operations]);
        let operations = RollupSelection { families, ..RollupSelection::STORED };
        Ok(SampledRollups {
            inherited,
            split_ids: split.ids,
            split_operations: RollupAccumulator::new(operations, output_options.clone()),
            split_rollup: split.rollup,
            counted: RollupAccumulator::new(RollupSelection::STORED, output_options),
            inputs: inherited_inputs,
            log_owners: (0..inputs.len()).filter(|at| inputs[*at].entry.logs.is_some()).collect(),
            period: InputBlock::period_of_all(inputs).covering(split.period),
            is_single_block,
        })
    }

    /// The time range of all traces that the rollups count.
    pub(crate) const fn period(&self) -> TimeInterval {
        self.period
    }

    /// Whether all traces must be written to one block, because its rollup already has them.
    pub(crate) const fn is_single_block(&self) -> bool {
        self.is_single_block
    }

    /// Accounts for the next trace of the merge, whether it is kept or dropped.
    pub(super) fn add_trace(
        &mut self,
        merged: &MergedTrace,
        logs: Option<&MergedTrace>,
    ) -> Result<(), BlockError> {
        let only_input = merged.only_input();
        // Records from another input may give its failures other fingerprints.
        let has_own_logs =
            logs.is_none_or(|logs| logs.only_input().map(|at| self.log_owners[at]) == only_input);
        let is_split = self.split_ids.binary_search(&merged.id).is_ok();
        if has_own_logs
            && !is_split
            && only_input.and_then(|input| self.input(input)).is_some_and(|input| input.is_reusable)
        {
            return Ok(());
        }
        let (trace, carriers) = (merged.trace()?, logs.map(MergedTrace::trace).transpose()?);
        let sum = if is_split { &mut self.split_operations } else { &mut self.counted };
        sum.add_trace(&trace, carriers.as_ref())?;
        for (input, fragment) in fragments(merged, &trace) {
            let mut records = logs
                .zip(carriers.as_ref())
                .into_iter()
                .flat_map(|(logs, all)| fragments(logs, all));
            let own = records.find(|(at, _)| self.log_owners[*at] == input).map(|(_, own)| own);
            if let Some(input) = self.input(input) {
                count_trace_with_logs(fragment, own, &mut input.subtrahend)?;
            }
        }
        self.subtract_above(BUILDER_CELLS_MAX);
        Ok(())
    }

    /// Subtracts what one page of an input has of a deleted trace. Pages must come in order.
    pub(crate) fn subtract_deleted(&mut self, input: usize, fragment: Trace) {
        let Some(input) = self.input(input) else { return };
        match &mut input.deleted {
            Some(start) if start.id == fragment.id => start.spans.extend(fragment.spans),
            _ => {
                input.finish_deleted();
                input.deleted = Some(fragment);
            }
        }
        self.subtract_above(BUILDER_CELLS_MAX);
    }

    /// The rollup for the block that has the traces since the previous call.
    pub(crate) fn finish_block(&mut self, is_last: bool) -> Rollup {
        let mut parts = vec![self.split_operations.take()];
        if is_last {
            self.inputs.iter_mut().flatten().for_each(InheritedInput::finish_deleted);
            self.subtract_above(0);
            parts.extend([&mut self.inherited, &mut self.split_rollup].map(std::mem::take));
        }
        // Merging an empty rollup could still replace the IDs in the other one.
        for part in parts.into_iter().filter(|part| !part.is_empty()) {
            self.counted.add_rollup(part);
        }
        self.counted.take()
    }

    fn input(&mut self, number: usize) -> Option<&mut InheritedInput> {
        self.inputs.get_mut(number)?.as_mut()
    }

    /// Carries out the pending subtractions, if they have more than this many cells.
    fn subtract_above(&mut self, cells_max: usize) {
        let cells: usize = self.inputs.iter().flatten().map(|input| input.subtrahend.len()).sum();
        if cells > cells_max {
            for input in self.inputs.iter_mut().flatten() {
                self.inherited.subtract(input.subtrahend.take());
            }
        }
    }
}

/// What each input has of a trace, which is `whole` when decoded.
fn fragments<'a>(
    merged: &'a MergedTrace,
    whole: &'a Trace,
) -> impl Iterator<Item = (usize, &'a Trace)> {
    let joined = merged.input_fragments.iter().map(|(input, fragment)| (*input, fragment));
    joined.chain(merged.only_input().map(|input| (input, whole)))
}

/// Whether the inputs stay below the limits of a block even if no trace is dropped.
fn fit_one_block(inputs: &[InputBlock], config: &CompactorConfig) -> bool {
    let pages = || inputs.iter().flat_map(|input| input.block.pages().entries());
    let spans: u64 = pages().map(|page| u64::from(page.rows)).sum();
    let bytes: u64 = pages().map(|page| u64::from(page.raw_length)).sum();
    spans < u64::from(config.block_spans_max) && bytes < config.block_bytes_max.0
}
