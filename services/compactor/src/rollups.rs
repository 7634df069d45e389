//! Keeps the rollups of expired spans, by the hour and by the day.

use std::sync::Arc;

use bytes::Bytes;
use clew_block::{BlockError, BlockMeta, BlockOrigin, write_rollup};
use clew_catalog::{JobSpec, ObjectKey, ObjectMeta, TenantJobSpec};
use clew_model::{TimeInterval, Trace};
use clew_query::count_trace;
use clew_rollup::{Rollup, RollupBuilder, RollupSelection, SERIES_MAX};

use crate::CompactorError;
use crate::context::MergeContext;
use crate::deleted_names::deleted_names;
use crate::merge::OutputBlock;
use crate::output::OutputWriter;
use crate::pages::{InputBlock, damaged};

const HOURS: RollupSelection = RollupSelection { step: 60, ..RollupSelection::ALL };

/// With more figures than this, they are added to the sum, which limits its series.
const FIGURES_MAX: usize = 1 << 17;

/// Puts one block with the sum of a tenant's rollups into `output`. Traces that lie in several of
/// the inputs were put together when those were merged; what is still apart counts as it lies.
pub(crate) async fn keep_rollups(
    context: &MergeContext<'_>,
    spec: &JobSpec,
    terms: &TenantJobSpec,
    inputs: &[&Arc<ObjectMeta>],
    output: &mut OutputWriter<'_>,
) -> Result<(), CompactorError> {
    let (mut sum, mut period, mut lineage) =
        (Rollup::default(), TimeInterval::default(), Vec::new());
    for input in inputs {
        let Some(place) = input.block(&terms.tenant) else { continue };
        let opened = InputBlock::open(context.bucket, input.key, place.clone()).await?;
        lineage.push(input.key.to_string());
        sum = match opened.rollup(context.bucket).await? {
            Some(stored) => add_stored(context, sum, stored, input.key).await?,
            None => add_spans(context, sum, opened).await?,
        };
        period = period.covering(TimeInterval { start: place.min_time.0, end: place.max_time.0 });
    }
    if sum.is_empty() {
        return Ok(());
    }
    let meta = BlockMeta {
        tenant: terms.tenant.clone(),
        origin: BlockOrigin { shard: u64::from(spec.shard.0), ..BlockOrigin::default() },
        lineage,
        compaction_meta: context.compaction_meta.clone(),
    };
    let (names, replaces_ids) = (deleted_names(spec, &terms.tenant), context.config.replace_ids);
    let write =
        move || write_rollup(&names.erase(sum, replaces_ids), (period.start, period.end), meta);
    let piece = async { context.deps.tasks.compute(write).await };
    let bytes = context.throttle.paced(piece).await??;
    output.put(terms, OutputBlock { bytes, ids: None }).await
}

async fn add_stored(
    context: &MergeContext<'_>,
    mut sum: Rollup,
    stored: Bytes,
    object: ObjectKey,
) -> Result<Rollup, CompactorError> {
    let add = move || {
        sum.merge(Rollup::decode(&stored, &HOURS)?);
        sum.bound(SERIES_MAX);
        Ok::<_, clew_rollup::RollupDecodeError>(sum)
    };
    let added = context.throttle.paced(context.deps.tasks.compute(add)).await?;
    added.map_err(|error| damaged(object, &error.to_string()))
}

/// Counts the spans of a block without a rollup: it is from an earlier release, or had too many
/// figures.
async fn add_spans(
    context: &MergeContext<'_>,
    sum: Rollup,
    mut input: InputBlock,
) -> Result<Rollup, CompactorError> {
    let counter = RollupBuilder::new(HOURS).replacing_ids(context.config.replace_ids);
    let mut counting = Box::new(RollupCompaction { sum, counter, open: None });
    let pages = input.block.pages().entries().len();
    for number in 0..pages {
        let (stored, block) = (input.page(context.bucket, number).await?, input.block.clone());
        let count = move || {
            let page = block.page(number, &stored.packed, &stored.columns)?;
            counting.add(page.all_traces(block.records())?, number + 1 == pages)?;
            Ok::<_, BlockError>(counting)
        };
        let counted = context.throttle.paced(context.deps.tasks.compute(count)).await?;
        counting = counted.map_err(|error| damaged(input.object, &error.to_string()))?;
    }
    Ok(counting.sum)
}

struct RollupCompaction {
    sum: Rollup,
    counter: RollupBuilder,
    /// The last trace so far, which may continue on the next page.
    open: Option<Trace>,
}

impl RollupCompaction {
    /// Adds the traces of a page.
    fn add(&mut self, traces: Vec<Trace>, is_last: bool) -> Result<(), BlockError> {
        let mut whole = Vec::new();
        for trace in traces {
            match &mut self.open {
                Some(open) if open.id == trace.id => open.spans.extend(trace.spans),
                open => whole.extend(open.replace(trace)),
            }
        }
        whole.extend(self.open.take_if(|_| is_last));
        whole.iter().try_for_each(|trace| count_trace(trace, &mut self.counter))?;
        if is_last || self.counter.len() > FIGURES_MAX {
            self.sum.merge(self.counter.take());
            self.sum.bound(SERIES_MAX);
        }
        Ok(())
    }
}
