//! Finds out what other blocks tell about the traces of a job: which have parts there, and of which
//! parts were removed.
//!
//! In the job's own shard, any block can have a part of any trace, because a trace that continues
//! after the horizon is not marked as split. The filters of the blocks find these.

use std::sync::Arc;

use clew_block::RemovedTraces;
use clew_catalog::{ObjectKey, ObjectMeta, TenantBlock};
use clew_model::{TimeInterval, TraceId, UnixNanos, inject_bug};
use clew_runtime::units::HumanDuration;
use futures::future::try_join_all;

use super::budget::BlockUsage;
use super::fetch::fetch_parts;
use super::other_shards::HomeShards;
use super::traces::{RootNames, TraceRecord, TraceStatus, find_mut};
use super::{TenantJob, compute};
use crate::CompactorError;
use crate::config::nanos;
use crate::pages::InputBlock;

/// Blocks that are opened at the same time.
const READS_AT_ONCE: usize = 8;

/// The most blocks of other shards in which a job looks for the removal of late traces.
const LATE_BLOCKS_MAX: usize = 512;

/// A few hits in a filter are usually false. Their pages show that for less than the trace table.
const FALSE_HITS_MAX: usize = 8;

/// What a job has found in other blocks.
#[derive(Default)]
pub(super) struct NeighbourParts {
    /// The blocks that have parts of its traces.
    pub(super) blocks: Vec<InputBlock>,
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

/// Adds what the objects `around` tell to the records of the traces.
///
/// # Errors
/// [`CompactorError::Contended`] if another job may be deciding about one of them.
pub(super) async fn search_neighbours(
    job: &TenantJob<'_>,
    around: &[Arc<ObjectMeta>],
    traces: &mut [TraceRecord],
) -> Result<NeighbourParts, CompactorError> {
    let ids: Arc<[TraceId]> = traces.iter().map(|trace| trace.id).collect();
    let homes = HomeShards::find(job, Arc::clone(&ids)).await?;
    let with_block = around.iter().filter_map(|o| Some((&**o, o.block(&job.terms.tenant)?)));
    let places: Vec<(&ObjectMeta, &TenantBlock)> = with_block.collect();
    let late = LateTraces::find(job, traces, &places);
    let search = NeighbourSearch { job, ids, homes, late };
    let of_inputs = job.inputs.iter().map(|input| trace_period(&input.place));
    let of_inputs = of_inputs.fold(TimeInterval::default(), TimeInterval::covering);
    search.follow_removals(job.removed.clone(), &search.ids, of_inputs, traces).await?;
    let (mut found, mut parts) = (NeighbourParts::default(), Vec::new());
    for places in places.chunks(READS_AT_ONCE) {
        let opening: Vec<_> = places.iter().map(|(o, place)| search.open(o, place)).collect();
        for neighbour in try_join_all(opening).await?.into_iter().flatten() {
            let (count, is_pending) = (parts.len(), search.is_pending(&neighbour));
            parts.extend(search.find_parts(&neighbour, traces).await?);
            let NeighbourBlock { object, input, removed, wanted } = neighbour;
            if object.shard() == job.spec.shard {
                found.usage.push(BlockUsage::new(job, object, &input, removed.len(), is_pending));
            }
            search.follow_removals(removed, &wanted, trace_period(&input.place), traces).await?;
            if parts.len() > count {
                found.blocks.push(input);
            }
        }
    }
    // Not before, because the lists of removed traces are compared with the job's own parts.
    for part in parts {
        find_mut(traces, &part.id).into_iter().for_each(|trace| trace.absorb(&part));
    }
    Ok(found)
}

impl NeighbourSearch<'_> {
    /// Opens a block, unless it is known to have nothing of the traces.
    async fn open<'o>(
        &self,
        object: &'o ObjectMeta,
        place: &TenantBlock,
    ) -> Result<Option<NeighbourBlock<'o>>, CompactorError> {
        let context = self.job.context;
        let mut wanted = Arc::clone(&self.ids);
        if object.shard() != self.job.spec.shard {
            let mut ids = self.homes.others.get(&object.shard()).cloned().unwrap_or_default();
            if place.splits > 0 {
                let marked = context.splits.split_ids(context.bucket, object.key, place).await?;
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
        let input = InputBlock::open(context.bucket, object.key, place.clone()).await?;
        let removed = input.removed(context.bucket).await?;
        Ok(Some(NeighbourBlock { object, input, removed, wanted }))
    }

    /// Whether the rules are yet to be applied to a block at the age of this job.
    fn is_pending(&self, neighbour: &NeighbourBlock<'_>) -> bool {
        match &self.job.terms.pending {
            Some(pending) => pending.binary_search(&neighbour.object.key).is_ok(),
            None => !neighbour.input.is_thinned(),
        }
    }

    /// What a block has of the traces.
    async fn find_parts(
        &self,
        neighbour: &NeighbourBlock<'_>,
        traces: &[TraceRecord],
    ) -> Result<Vec<TraceRecord>, CompactorError> {
        let (context, input) = (self.job.context, &neighbour.input);
        inject_bug!("bug::sample_parts", return Ok(Vec::new()));
        if input.place.spans == 0 {
            return Ok(Vec::new());
        }
        let (filter, place) = (Arc::clone(input.block.filter()), input.place.clone());
        let wanted = Arc::clone(&neighbour.wanted);
        let probe = move || -> Vec<TraceId> {
            wanted.iter().filter(|id| place.may_hold(id) && filter.contains(id)).copied().collect()
        };
        let hits = compute(context, probe).await?;
        if hits.len() <= FALSE_HITS_MAX && fetch_parts(context, input, &hits).await?.is_empty() {
            return Ok(Vec::new());
        }
        let table = input.trace_table(context.bucket).await?;
        let read = move || -> Vec<TraceRecord> {
            let mut names = RootNames::default();
            let entries = hits.iter().filter_map(|id| table.get(table.find(id)?));
            entries.map(|entry| TraceRecord::new(entry, &mut names)).collect()
        };
        let mut parts = compute(context, read).await?;
        inject_bug!("bug::parts_within_horizon", {
            parts.retain(|part| {
                let mut own = traces.iter().filter(|trace| trace.id == part.id);
                own.any(|trace| overlap(widen(self.job, trace.period), part.period))
            });
        });
        if !parts.is_empty() && self.job.spec.contended.binary_search(&input.object).is_ok() {
            return Err(CompactorError::Contended);
        }
        for part in &mut parts {
            (part.spans, part.status) = (0, self.part_status(&part.id, neighbour));
        }
        Ok(parts)
    }

    /// What follows for a trace from having a part in that block.
    fn part_status(&self, id: &TraceId, neighbour: &NeighbourBlock<'_>) -> TraceStatus {
        // Jobs of other shards only read our list of removed traces for traces at home here.
        let reads_our_list = neighbour.object.shard() == self.job.spec.shard
            || self.homes.diverted.binary_search(id).is_err();
        match self.is_pending(neighbour) {
            false => TraceStatus::KeptElsewhere,
            true if self.job.terms.pending.is_some() && reads_our_list => TraceStatus::Undecided,
            true => TraceStatus::Waiting,
        }
    }

    /// Marks those of the `wanted` traces that were `removed` from a block with spans of that `period`.
    async fn follow_removals(
        &self,
        removed: RemovedTraces,
        wanted: &Arc<[TraceId]>,
        period: TimeInterval,
        traces: &mut [TraceRecord],
    ) -> Result<(), CompactorError> {
        inject_bug!("bug::forget_removed", return Ok(()));
        if removed.is_empty() {
            return Ok(());
        }
        let wanted = Arc::clone(wanted);
        let probe = move || -> Vec<TraceId> {
            wanted.iter().filter(|id| removed.contains(id)).copied().collect()
        };
        for id in compute(self.job.context, probe).await? {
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
        places: &[(&ObjectMeta, &TenantBlock)],
    ) -> LateTraces {
        // Clocks may be off by a part of the lowest age, or altogether.
        let first = job.rules.ages().first().copied().unwrap_or_default();
        let arrived = job.context.compaction_meta.arrived;
        let in_time = arrived.saturating_sub(nanos(HumanDuration(first / 2)))..=arrived;
        let late = || traces.iter().filter(|trace| !in_time.contains(&trace.period.start));
        let period = late().fold(TimeInterval::default(), |all, trace| all.covering(trace.period));
        let may_be_thinned = |(object, _): &&(&ObjectMeta, &TenantBlock)| {
            let newer_by = object.data_at.since(UnixNanos(arrived));
            object.shard() != job.spec.shard
                && object.level > 0
                && job.spec.age.saturating_sub(newer_by) >= first
        };
        let mut thinned: Vec<_> = places.iter().filter(may_be_thinned).collect();
        if thinned.len() > LATE_BLOCKS_MAX {
            thinned.retain(|(_, place)| overlap(widen(job, period), trace_period(place)));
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

fn trace_period(place: &TenantBlock) -> TimeInterval {
    TimeInterval { start: place.min_time.0, end: place.max_time.0 }
}

/// A period with the trace horizon before and after it.
fn widen(job: &TenantJob<'_>, period: TimeInterval) -> TimeInterval {
    let horizon = nanos(job.context.config.trace_horizon);
    TimeInterval {
        start: period.start.saturating_sub(horizon),
        end: period.end.saturating_add(horizon),
    }
}

fn overlap(a: TimeInterval, b: TimeInterval) -> bool {
    a.start <= b.end && b.start <= a.end
}
