//! Keeps the rollups of expired spans, by the hour and by the day.

use std::sync::Arc;

use clew_block::{BlockError, BlockMeta, BlockOrigin, write_rollup};
use clew_catalog::{JobSpec, ObjectMeta, TenantJobSpec};
use clew_model::{TimeInterval, Trace};
use clew_rollup::{RollupSelection, SeriesFamily};

use crate::CompactorError;
use crate::context::MergeContext;
use crate::deleted_names::deleted_names;
use crate::merge::OutputBlock;
use crate::output::OutputWriter;
use crate::pages::{InputBlock, damaged};
use crate::retried_spans::{CountedBlock, count_retries_once};
use crate::rollup_accumulator::RollupAccumulator;

pub(crate) const HOURLY: RollupSelection = {
    let mut selection = RollupSelection::STORED;
    selection.step = 60;
    selection
};

/// Puts one block with the sum of a tenant's rollups into `output`. A trace that is still split
/// counts fragment by fragment, unless these have a span in common.
///
/// No trace is ever subtracted from this block, so inputs with any options can be added up.
pub(crate) async fn keep_rollups(
    context: &MergeContext<'_>,
    spec: &JobSpec,
    tenant_spec: &TenantJobSpec,
    inputs: &[&Arc<ObjectMeta>],
    output: &mut OutputWriter<'_>,
) -> Result<(), CompactorError> {
    let tenant = &tenant_spec.tenant;
    let blocks = InputBlock::open_all(context.bucket, inputs, tenant).await?;
    let options = context.rollup_options(&blocks);
    let period = InputBlock::period_of_all(&blocks);
    let lineage = blocks.iter().map(|block| block.object.to_string()).collect();
    let mut sum = Box::new(RollupAccumulator::new(HOURLY, options.clone()));
    let mut counted = Vec::new();
    for mut input in blocks {
        let stored = context.read_rollup(&input, HOURLY).await?;
        let options = stored.as_ref().map_or(&options, |(_, options)| options).clone();
        sum = match stored {
            Some((rollup, _)) => {
                let add = move || {
                    sum.add_rollup(rollup);
                    sum
                };
                context.throttle.compute(add).await?
            }
            None => add_spans(context, sum, &mut input).await?,
        };
        counted.push(CountedBlock { input, options });
    }
    let mut sum = Box::pin(count_retries_once(context, spec, tenant, &counted, sum)).await?;
    let meta = BlockMeta {
        tenant: tenant.clone(),
        origin: BlockOrigin { shard: u64::from(spec.shard.0), ..BlockOrigin::default() },
        lineage,
        compaction_meta: context.compaction_meta.clone(),
    };
    let names = deleted_names(spec, tenant);
    let block_options = context.block_options(options.clone());
    let write = move || {
        let mut rollup = names.erase(sum.take(), options.replace_ids);
        rollup.remove_exemplars();
        let TimeInterval { start, end } = period;
        // The usage of log records alone would give a block without times.
        (rollup.count(SeriesFamily::Operations) > 0)
            .then(|| write_rollup(&rollup, &block_options, (start, end), meta))
    };
    match context.throttle.compute(write).await?.transpose()? {
        Some(bytes) => output.put(tenant_spec, OutputBlock { bytes, ids: None }).await,
        None => Ok(()),
    }
}

/// Counts the spans of a block without a rollup: it is from an earlier release, or its rollup was too
/// large.
async fn add_spans(
    context: &MergeContext<'_>,
    mut sum: Box<RollupAccumulator>,
    input: &mut InputBlock,
) -> Result<Box<RollupAccumulator>, CompactorError> {
    // The last trace of a page may continue on the next one.
    let mut unfinished: Option<Trace> = None;
    let pages = input.block.pages().entries().len();
    for number in 0..pages {
        let (stored, block) = (input.page(context.bucket, number).await?, input.block.clone());
        let count = move || {
            let page = block.page(number, &stored.packed, &stored.columns)?;
            for trace in page.all_traces(block.records())? {
                match &mut unfinished {
                    Some(start) if start.id == trace.id => start.spans.extend(trace.spans),
                    other => {
                        other.replace(trace).map_or(Ok(()), |whole| sum.add_trace(&whole, None))?
                    }
                }
            }
            if let Some(whole) = unfinished.take_if(|_| number + 1 == pages) {
                sum.add_trace(&whole, None)?;
            }
            Ok::<_, BlockError>((sum, unfinished))
        };
        let counted = context.throttle.compute(count).await?;
        (sum, unfinished) = counted.map_err(|error| damaged(input.object, error))?;
    }
    Ok(sum)
}
