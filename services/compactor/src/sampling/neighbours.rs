//! Searches other blocks for the traces of a job: which have fragments there, and which were
//! dropped there.
//!
//! In the job's own shard, any block can have a fragment of any trace, because a trace that
//! continues after the horizon is not marked as split. The filters of the blocks find these.

use std::sync::Arc;

use clew_block::RemovedTraces;
use clew_catalog::{ObjectKey, ObjectMeta, TenantBlock};
use clew_model::{TimeInterval, TraceId, UnixNanos, inject_bug};
use futures::future::try_join_all;

use super::budget::BlockUsage;
use super::fetch::fetch_fragments;
use super::other_shards::HomeShards;
use super::tenant_job::TenantJob;
use super::traces::{RootNames, TraceRecord, TraceStatus, find_mut};
use crate::CompactorError;
use crate::config::nanos;
use crate::pages::{InputBlock, block_period};

/// Blocks that are opened at the same time.
const READS_AT_ONCE: usize = 8;

/// The most blocks of other shards in which a job looks for the removal of late traces.
const LATE_BLOCKS_MAX: usize = 512;

/// Up to this many filter hits are probably false positives. Reading their pages to find out is
/// cheaper than reading the trace table.
const FALSE_HITS_MAX: usize = 8;

/// What a job has found in other blocks.
#[derive(Default)]
pub(super) struct NeighbourFindings {
    /// The blocks that have fragments of its traces.
    pub(super) blocks: Vec<InputBlock>,
    /// For each of them, the traces whose fragments its job will drop if this one does, ascending.
    pub(super) followers: Vec<Vec<TraceId>>,
    /// Has the spans of its traces that earlier jobs have counted.
    pub(super) counted_ahead: RemovedTraces,
    /// The sizes of all blocks of its shard.
    pub(super) usage: Vec<BlockUsage>,
}

/// A block that the job has opened.
struct NeighbourBlock<'a> {
    object: &'a ObjectMeta,
    input: InputBlock,
    removed: RemovedTraces,
    /// The traces of the job to look for, ascending.
    wanted: Arc<[TraceId]>,
}

struct NeighbourSearch<'a> {
    job: &'a TenantJob<'a>,
    /// All traces of the job, ascending.
    ids: Arc<[TraceId]>,
    homes: HomeShards,
    late: LateTraces,
}

/// Updates the records of the traces with what is found in the objects `around`.
///
/// # Errors
/// [`CompactorError::Contended`] if another job may be deciding about one of them.
pub(super) async fn search_neighbours(
    job: &TenantJob<'_>,
    around: &[Arc<ObjectMeta>],
    traces: &mut [TraceRecord],
) -> Result<NeighbourFindings, CompactorError> {
    let ids: Arc<[TraceId]> = traces.iter().map(|trace| trace.id).collect();
    let homes = HomeShards::find(job, Arc::clone(&ids)).await?;
    let with_block = around.iter().filter_map(|o| Some((&**o, o.block(&job.tenant_spec.tenant)?)));
    let blocks: Vec<(&ObjectMeta, &TenantBlock)> = with_block.collect();
    let late = LateTraces::find(job, traces, &blocks);
    let search = NeighbourSearch { job, ids, homes, late };
    let input_period = InputBlock::period_of_all(job.inputs);
    let (mut found, mut parts) = (NeighbourFindings::default(), Vec::new());
    let removed = job.removed.clone();
    search.follow_removals(removed, &search.ids, input_period, traces, &mut found).await?;
    for blocks in blocks.chunks(READS_AT_ONCE) {
        let opening: Vec<_> = blocks.iter().map(|(o, entry)| search.open(o, entry)).collect();
        for neighbour in try_join_all(opening).await?.into_iter().flatten() {
            let (count, is_pending) = (parts.len(), search.is_pending(&neighbour));
            parts.extend(search.find_fragments(&neighbour, traces).await?);
            let NeighbourBlock { object, input, removed, wanted } = neighbour;
            if object.shard() == job.spec.shard {
                found.usage.push(BlockUsage::new(job, object, &input, removed.len(), is_pending));
            }
            let period = block_period(&input.entry);
            search.follow_removals(removed, &wanted, period, traces, &mut found).await?;
            if parts.len() > count {
                let following =
                    parts[count..].iter().filter(|it| it.status == TraceStatus::Undecided);
                found.followers.push(following.map(|part| part.id).collect());
                found.blocks.push(input);
            }
        }
    }
    // This comes last, because the lists of removed traces are compared with the job's own
    // fragments.
    for part in parts {
        find_mut(traces, &part.id).into_iter().for_each(|trace| trace.merge_fragment(&part));
    }
    Ok(found)
}

impl NeighbourSearch<'_> {
    /// Opens a block, unless it is known to have nothing of the traces.
    async fn open<'o>(
        &self,
        object: &'o ObjectMeta,
        entry: &TenantBlock,
    ) -> Result<Option<NeighbourBlock<'o>>, CompactorError> {
        let context = self.job.context;
        let mut wanted = Arc::clone(&self.ids);
        if object.shard() != self.job.spec.shard {
            let mut ids = self.homes.others.get(&object.shard()).cloned().unwrap_or_default();
            if entry.splits > 0 {
                let marked = context.splits.split_ids(context.bucket, object.key, entry).await?;
                ids.extend(marked.iter().filter(|id| self.ids.binary_search(id).is_ok()));
            }
            ids.extend(self.late.ids_for(object));
            ids.sort_unstable();
            ids.dedup();
            wanted = ids.into();
        }
        if wanted.is_empty() {
            return Ok(None);
        }
        let input = InputBlock::open(context.bucket, object.key, entry.clone()).await?;
        let removed = input.removed(context.bucket).await?;
        Ok(Some(NeighbourBlock { object, input, removed, wanted }))
    }

    /// Whether the rules are yet to be applied to a block at the age of this job.
    fn is_pending(&self, neighbour: &NeighbourBlock<'_>) -> bool {
        match &self.job.tenant_spec.pending {
            Some(pending) => pending.binary_search(&neighbour.object.key).is_ok(),
            None => !neighbour.input.is_sampled(),
        }
    }

    /// The records of the traces' fragments in a block.
    async fn find_fragments(
        &self,
        neighbour: &NeighbourBlock<'_>,
        traces: &[TraceRecord],
    ) -> Result<Vec<TraceRecord>, CompactorError> {
        let (context, input) = (self.job.context, &neighbour.input);
        inject_bug!("bug::sample_parts", return Ok(Vec::new()));
        if input.entry.spans == 0 {
            return Ok(Vec::new());
        }
        let (filter, entry) = (Arc::clone(input.block.filter()), input.entry.clone());
        let wanted = Arc::clone(&neighbour.wanted);
        let probe = move || -> Vec<TraceId> {
            wanted.iter().filter(|id| entry.may_hold(id) && filter.contains(id)).copied().collect()
        };
        let hits = context.throttle.compute(probe).await?;
        if hits.len() <= FALSE_HITS_MAX && fetch_fragments(context, input, &hits).await?.is_empty()
        {
            return Ok(Vec::new());
        }
        let table = input.trace_table(context.bucket).await?;
        let read = move || -> Vec<TraceRecord> {
            let mut names = RootNames::default();
            let entries = hits.iter().filter_map(|id| table.get(table.find(id)?));
            entries.map(|trace| TraceRecord::new(trace, &mut names)).collect()
        };
        let mut parts = context.throttle.compute(read).await?;
        inject_bug!("bug::parts_within_horizon", {
            parts.retain(|part| {
                let mut own = traces.iter().filter(|trace| trace.id == part.id);
                own.any(|trace| overlap(widen(self.job, trace.period), part.period))
            });
        });
        if !parts.is_empty() && self.job.spec.contended.binary_search(&input.object).is_ok() {
            return Err(CompactorError::Contended { object: input.object });
        }
        for part in &mut parts {
            (part.spans, part.status) = (0, self.fragment_status(&part.id, neighbour));
        }
        Ok(parts)
    }

    /// The status that a trace gets from having a fragment in that block.
    fn fragment_status(&self, id: &TraceId, neighbour: &NeighbourBlock<'_>) -> TraceStatus {
        // Jobs of other shards read our list of removed traces only for traces whose home is this
        // shard.
        let reads_our_list = neighbour.object.shard() == self.job.spec.shard
            || self.homes.diverted.binary_search(id).is_err();
        match self.is_pending(neighbour) {
            false => TraceStatus::KeptElsewhere,
            true if self.job.tenant_spec.pending.is_some() && reads_our_list => {
                TraceStatus::Undecided
            }
            true => TraceStatus::Waiting,
        }
    }

    /// Marks those of the `wanted` traces that were `removed` from a block with spans of that
    /// `period`.
    async fn follow_removals(
        &self,
        removed: RemovedTraces,
        wanted: &Arc<[TraceId]>,
        period: TimeInterval,
        traces: &mut [TraceRecord],
        found: &mut NeighbourFindings,
    ) -> Result<(), CompactorError> {
        inject_bug!("bug::forget_removed", return Ok(()));
        if removed.is_empty() {
            return Ok(());
        }
        let wanted = Arc::clone(wanted);
        let probe = move || {
            (Vec::from_iter(wanted.iter().filter(|id| removed.contains(id)).copied()), removed)
        };
        let (ids, removed) = self.job.context.throttle.compute(probe).await?;
        if !ids.is_empty() {
            found.counted_ahead.merge_counted_spans(&removed);
        }
        for id in ids {
            let Some(trace) = find_mut(traces, &id) else { continue };
            let is_same_time = overlap(widen(self.job, trace.period), period);
            trace.status = trace.status.max(match is_same_time || !trace.has_root() {
                true => TraceStatus::RemovedElsewhere,
                false => TraceStatus::ProbablyRemoved,
            });
        }
        Ok(())
    }
}

/// The traces that began long before they arrived. Their first parts may have been diverted to any
/// shard, and removed there since.
struct LateTraces {
    ids: Vec<TraceId>,
    /// The objects of other shards from which they may have been removed, ascending.
    objects: Vec<ObjectKey>,
}

impl LateTraces {
    fn find(
        job: &TenantJob<'_>,
        traces: &[TraceRecord],
        blocks: &[(&ObjectMeta, &TenantBlock)],
    ) -> LateTraces {
        // Clocks may be off by a part of the lowest age, or altogether.
        let first = job.rules.ages().first().copied().unwrap_or_default();
        let arrived = job.context.compaction_meta.arrived;
        let in_time = arrived.saturating_sub(nanos(first / 2))..=arrived;
        let late = || traces.iter().filter(|trace| !in_time.contains(&trace.period.start));
        let period = late().fold(TimeInterval::default(), |all, trace| all.covering(trace.period));
        let may_be_sampled = |(object, _): &&(&ObjectMeta, &TenantBlock)| {
            let newer_by = object.data_at.since(UnixNanos(arrived));
            object.shard() != job.spec.shard
                && object.level > 0
                && job.spec.age.saturating_sub(newer_by) >= first
        };
        let mut thinned: Vec<_> = blocks.iter().filter(may_be_sampled).collect();
        if thinned.len() > LATE_BLOCKS_MAX {
            thinned.retain(|(_, entry)| overlap(widen(job, period), block_period(entry)));
            thinned.truncate(LATE_BLOCKS_MAX);
        }
        let objects = thinned.into_iter().map(|(object, _)| object.key).collect();
        LateTraces { ids: late().map(|trace| trace.id).collect(), objects }
    }

    /// The traces to look for in an object of another shard.
    fn ids_for(&self, object: &ObjectMeta) -> &[TraceId] {
        if self.objects.binary_search(&object.key).is_ok() { &self.ids } else { &[] }
    }
}

/// A period with the trace horizon before and after it.
fn widen(job: &TenantJob<'_>, period: TimeInterval) -> TimeInterval {
    let horizon = nanos(job.context.config.trace_horizon.0);
    TimeInterval {
        start: period.start.saturating_sub(horizon),
        end: period.end.saturating_add(horizon),
    }
}

fn overlap(a: TimeInterval, b: TimeInterval) -> bool {
    a.start <= b.end && b.start <= a.end
}
