//! The data that a query reads: the blocks in a view of the catalog, and a cut through the log of
//! every shard.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_catalog::{
    DeletionId, Gap, ObjectKey, ObjectMeta, Quarantine, ShardId, TenantBlock, View,
};
use clew_model::{TenantId, TraceId};
use clew_node::Problem;
use clew_proto::query::v1::Cut;
use clew_query::DeletedNames;
use futures::future::join_all;

use super::Root;
use super::cut::CutError;
use super::missing::Missing;
use super::run::place;
use crate::ask::TimeRange;

/// How many views a query may take if shards say that the view is too old.
const VIEWS_MAX: usize = 3;

/// The traces and names that were deleted after a block was written.
type Tombstones = (Arc<[TraceId]>, DeletedNames);

/// A block to read.
#[derive(Debug, Clone)]
pub(super) struct BlockRef {
    /// The object with the block.
    pub(super) object: ObjectKey,
    /// Its position in the object, and what the catalog knows about it.
    pub(super) block: TenantBlock,
    /// Traces that were deleted after the block was written, in ascending order.
    pub(super) deleted: Arc<[TraceId]>,
    /// Names that were deleted from rollups since then.
    pub(super) deleted_names: DeletedNames,
}

/// A consistent cut through the data of one tenant.
#[derive(Debug)]
pub(super) struct Snapshot {
    pub(super) tenant: TenantId,
    /// The tenant's readable blocks, with the latest end first.
    pub(super) blocks: Vec<BlockRef>,
    /// Blocks that only have rollups, and no spans.
    pub(super) rollups: Vec<BlockRef>,
    /// The entries to read from the heads.
    pub(super) cuts: Vec<Cut>,
    /// Split traces in the heads.
    pub(super) head_split_ids: Vec<TraceId>,
    /// The tenant's damaged blocks, which are not read.
    quarantined: Vec<Quarantine>,
    /// Data that is known to be lost since the catalog was restored, for all tenants.
    gaps: Vec<Gap>,
    /// Places that cannot be read.
    pub(super) missing: Missing,
}

impl Root {
    /// Takes a snapshot of all data of `tenant` or, if only one trace is read, of the shards that
    /// may contain it.
    pub(super) async fn snapshot(
        &self,
        tenant: &TenantId,
        trace: Option<TraceId>,
    ) -> Result<Snapshot, Problem> {
        let mut taken = 0;
        loop {
            let mut missing = Missing::default();
            let view = self.views.take(tenant, &mut missing).await?;
            // A restored catalog may not know earlier shard maps.
            let trace = trace.filter(|_| !view.map_guessed);
            let homes = trace.and_then(|trace| self.homes.of(&view.generations, tenant, trace));
            let is_asked = |shard: ShardId| homes.as_ref().is_none_or(|h| h.contains(&shard));
            let shards: Vec<_> = view.shards.values().filter(|s| is_asked(s.shard)).collect();
            let cuts = join_all(shards.iter().map(|shard| self.shards.cut(tenant, shard))).await;
            taken += 1;
            if taken < VIEWS_MAX && cuts.iter().any(|cut| matches!(cut, Err(CutError::TooOld))) {
                continue;
            }
            let mut snapshot = Snapshot {
                tenant: tenant.clone(),
                blocks: Vec::new(),
                rollups: Vec::new(),
                cuts: Vec::new(),
                head_split_ids: Vec::new(),
                quarantined: view
                    .quarantined(tenant)
                    .filter(|damaged| is_asked(damaged.object.shard()))
                    .cloned()
                    .collect(),
                gaps: view.gaps.iter().filter(|gap| is_asked(gap.shard)).cloned().collect(),
                missing,
            };
            let mut newer = Vec::new();
            for (shard, cut) in shards.iter().zip(cuts) {
                match cut {
                    Ok(cut) => {
                        snapshot.cuts.push(cut.cut);
                        snapshot.head_split_ids.extend(cut.split_ids);
                        newer.extend(cut.objects);
                    }
                    Err(error) => snapshot.miss_shard(shard.shard.0, error),
                }
            }
            snapshot.take_blocks(&view, newer, is_asked);
            return Ok(snapshot);
        }
    }
}

impl Snapshot {
    fn miss_shard(&mut self, shard: u32, error: CutError) {
        let why = match error {
            CutError::TooOld => {
                "every view of the catalog was older than its last flushes".to_owned()
            }
            CutError::Away(problem) => problem.message,
        };
        self.missing.add("shard", place(shard), why);
    }

    fn take_blocks(
        &mut self,
        view: &View,
        newer: Vec<Arc<ObjectMeta>>,
        is_asked: impl Fn(ShardId) -> bool,
    ) {
        // A map by key, because a view that was taken during a flush may already contain its
        // objects.
        let mut blocks: BTreeMap<ObjectKey, (TenantBlock, Tombstones)> = BTreeMap::new();
        // Many blocks can share a list, because a deletion applies to all blocks that are older
        // than it.
        let mut deleted: BTreeMap<Option<DeletionId>, Tombstones> = BTreeMap::new();
        let known = view.blocks(&self.tenant).filter(|(object, _)| is_asked(object.shard()));
        for (object, block) in known {
            let first = view.first_deletion(&self.tenant, object.revision);
            let lists = deleted.entry(first).or_insert_with(|| {
                let names = view.deleted_names(&self.tenant, object.revision);
                (view.deleted(&self.tenant, object.revision).into(), names.into_iter().collect())
            });
            blocks.insert(object.key, (block.clone(), lists.clone()));
        }
        for object in newer {
            if let Some(block) = object.block(&self.tenant)
                && !blocks.contains_key(&object.key)
                && self.quarantined.iter().all(|damaged| damaged.object != object.key)
            {
                // No deletion in the view applies to objects that were flushed after the view was
                // taken.
                blocks.insert(object.key, (block.clone(), Tombstones::default()));
            }
        }
        let block_of = |(object, (block, (deleted, deleted_names)))| BlockRef {
            object,
            block,
            deleted,
            deleted_names,
        };
        let blocks = blocks.into_iter().map(block_of);
        (self.rollups, self.blocks) = blocks.partition(|block| block.block.spans == 0);
        let newest = |block: &BlockRef| (std::cmp::Reverse(block.block.max_time), block.object);
        self.blocks.sort_by_key(newest);
    }

    /// Reports damaged and lost data that may overlap `range`.
    pub(super) fn miss_known(&self, range: TimeRange, missing: &mut Missing) {
        for damaged in &self.quarantined {
            if range.overlaps(damaged.min_time, damaged.max_time) {
                let why = format!("quarantined: {}", damaged.reason);
                missing.add("quarantined", format!("block {}", damaged.object), why);
            }
        }
        for gap in &self.gaps {
            if range.overlaps(gap.min_time, gap.max_time) {
                let why = "it was found to be lost when the catalog was restored".to_owned();
                missing.add("gap", gap.to_string(), why);
            }
        }
    }

    /// Whether nothing could be read: neither a head nor any of the blocks.
    pub(super) fn is_blind(&self, missing: &Missing) -> bool {
        let heads = self.cuts.iter().filter(|cut| !missing.has(&place(cut.shard))).count();
        let named = |block: &&BlockRef| !missing.has(&block.place());
        heads == 0 && !missing.is_empty() && !self.blocks.iter().any(|block| named(&block))
    }

    /// The blocks that overlap `range`. With `wide`, this includes blocks within `horizon`
    /// nanoseconds of it, which may have fragments of traces in the range.
    pub(super) fn blocks_in(&self, range: TimeRange, horizon: u64, wide: bool) -> Vec<BlockRef> {
        let range = if wide { range.widened(horizon) } else { range };
        let wanted = |block: &&BlockRef| range.overlaps(block.block.min_time, block.block.max_time);
        self.blocks.iter().filter(wanted).cloned().collect()
    }

    /// The result of [`Snapshot::blocks_in`], without blocks that are already reported as missing.
    /// If a block could not list its split traces but can now be read, their spans would count
    /// twice.
    pub(super) fn blocks_left(
        &self,
        range: TimeRange,
        horizon: u64,
        wide: bool,
        missing: &Missing,
    ) -> Vec<BlockRef> {
        let mut blocks = self.blocks_in(range, horizon, wide);
        blocks.retain(|block| !missing.has(&block.place()));
        blocks
    }
}

impl BlockRef {
    /// The name of the block in messages.
    pub(super) fn place(&self) -> String {
        format!("block {}", self.object)
    }
}
