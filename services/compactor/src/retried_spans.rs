//! Makes a span count once in the rollups that outlive it, although a retry has left copies of it in
//! blocks that no merge has joined. Rollups have no span IDs, so this is the last chance.
//!
//! The last block to expire counts the span. An earlier one counts the whole trace, less what the
//! later blocks have of it.

use std::collections::{BTreeMap, BTreeSet};

use clew_block::BlockError;
use clew_catalog::JobSpec;
use clew_engine::count_trace;
use clew_model::{TenantId, Trace, TraceId};
use clew_ring::ShardId;
use clew_rollup::{Rollup, RollupBuilder, RollupOptions};

use crate::CompactorError;
use crate::context::MergeContext;
use crate::pages::InputBlock;
use crate::rollup_accumulator::RollupAccumulator;
use crate::rollups::HOURLY;
use crate::sampling::fetch_fragments;

/// The number of traces whose fragments are in memory at once.
const TRACES_AT_ONCE: usize = 512;

/// An expired block, and the options with which it was added to the sum.
pub(crate) struct CountedBlock {
    pub(crate) input: InputBlock,
    pub(crate) options: RollupOptions,
}

/// The fragments of one trace.
#[derive(Default)]
struct TraceFragments {
    /// By the position of their expired block. A large trace has one for each page.
    expired: BTreeMap<usize, Vec<Trace>>,
    later: Vec<Trace>,
}

/// Corrects the sum of the rollups of the `expired` blocks.
pub(crate) async fn count_retries_once(
    context: &MergeContext<'_>,
    spec: &JobSpec,
    tenant: &TenantId,
    expired: &[CountedBlock],
    mut sum: Box<RollupAccumulator>,
) -> Result<Box<RollupAccumulator>, CompactorError> {
    let marked = expired.iter().flat_map(|block| block.input.block.split_ids().ids());
    let mut ids = BTreeSet::from_iter(marked.copied());
    // The copy in a fallback shard has the mark even if it came first. That in the home then has none.
    let mut homes = find_homes(context, tenant, ids.clone()).await?;
    homes.insert(spec.shard);
    let mut later = Vec::new();
    for object in spec.around.iter().flatten() {
        let Some(entry) = object.block(tenant) else { continue };
        let read = async {
            let marked = context.splits.split_ids(context.bucket, object.key, entry).await?;
            let is_shared = |id: &&TraceId| expired.iter().any(|it| may_hold(&it.input, id));
            let shared = Vec::from_iter(marked.iter().filter(is_shared).copied());
            if shared.is_empty() && !homes.contains(&object.shard()) {
                return Ok(None);
            }
            ids.extend(shared);
            InputBlock::open(context.bucket, object.key, entry.clone()).await.map(Some)
        };
        later.extend(unless_damaged(read.await)?);
    }
    // Most marked traces are in one of these blocks alone, or their other part has expired.
    let blocks = || expired.iter().map(|it| &it.input).chain(&later);
    let is_in_several = |id: &TraceId| blocks().filter(|it| may_hold(it, id)).nth(1).is_some();
    let ids = Vec::from_iter(ids.into_iter().filter(is_in_several));
    for ids in ids.chunks(TRACES_AT_ONCE) {
        let mut traces: BTreeMap<TraceId, TraceFragments> = BTreeMap::new();
        for (at, block) in expired.iter().enumerate() {
            for fragment in fetch_fragments(context, &block.input, ids).await? {
                let trace = traces.entry(fragment.id).or_default();
                trace.expired.entry(at).or_default().push(fragment);
            }
        }
        let found = Vec::from_iter(traces.keys().copied());
        for block in &later {
            for fragment in unless_damaged(fetch_fragments(context, block, &found).await)? {
                traces.entry(fragment.id).or_default().later.push(fragment);
            }
        }
        let options = Vec::from_iter(expired.iter().map(|block| block.options.clone()));
        let correct = move || recount(&mut sum, traces.into_values(), &options).map(|()| sum);
        sum = context.throttle.compute(correct).await??;
    }
    Ok(sum)
}

/// The home shards of the traces, under any generation of the shard map.
async fn find_homes(
    context: &MergeContext<'_>,
    tenant: &TenantId,
    ids: BTreeSet<TraceId>,
) -> Result<BTreeSet<ShardId>, CompactorError> {
    let rings = context.rings.for_tenant(&context.topology.generations, tenant);
    context
        .throttle
        .compute(move || {
            let mut homes = BTreeSet::new();
            for id in ids {
                homes.extend(rings.iter().map(|ring| ring.candidate_shards(id).home));
            }
            homes
        })
        .await
}

fn may_hold(input: &InputBlock, id: &TraceId) -> bool {
    input.entry.spans > 0 && input.may_hold(id)
}

/// A later block that is damaged will not count its spans, and must not hold up the job.
fn unless_damaged<T: Default>(read: Result<T, CompactorError>) -> Result<T, CompactorError> {
    match read {
        Err(CompactorError::Input { .. }) => Ok(T::default()),
        read => read,
    }
}

/// Counts the traces again that have a span in several fragments.
fn recount(
    sum: &mut RollupAccumulator,
    traces: impl Iterator<Item = TraceFragments>,
    options_of_blocks: &[RollupOptions],
) -> Result<(), BlockError> {
    let count = |trace: &Trace, options: &RollupOptions| {
        let mut builder = RollupBuilder::new(HOURLY).with_options(options.clone());
        count_trace(trace, &mut builder).map(|()| builder.take())
    };
    let (mut counted, mut recounted) = (Vec::new(), Vec::<Rollup>::new());
    for TraceFragments { expired, later } in traces {
        let merge = |(at, pages)| Some((at, Trace::merge(pages)?));
        let expired: Vec<(usize, Trace)> = expired.into_iter().filter_map(merge).collect();
        let later = Trace::merge(later);
        let fragments = || expired.iter().map(|(_, fragment)| fragment).chain(&later);
        let spans: usize = fragments().map(|fragment| fragment.spans.len()).sum();
        let whole = Trace::merge(fragments().cloned());
        let Some(whole) = whole.filter(|whole| whole.spans.len() < spans) else { continue };
        for (at, fragment) in &expired {
            counted.push(count(fragment, &options_of_blocks[*at])?);
        }
        let mut own = count(&whole, sum.options())?;
        if let Some(later) = &later {
            own.subtract(count(later, sum.options())?);
        }
        recounted.extend(Some(own).filter(|own| !own.is_empty()));
    }
    sum.replace(counted, recounted);
    Ok(())
}
