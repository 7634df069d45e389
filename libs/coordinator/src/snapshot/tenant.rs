//! The data that a query reads: the blocks in a view of the catalog, and a cut through the log of
//! every shard.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_catalog::{
    CatalogView, DataGap, DeletionId, ObjectKey, ObjectMeta, QuarantinedBlock, ShardId, TenantBlock,
};
use clew_model::{TenantId, TraceId};
use clew_proto::query::v1::Cut;
use clew_query::DeletedNames;
use clew_runtime::ServiceError;
use futures::future::join_all;

use super::block_ref::BlockRef;
use super::shard::ShardSnapshotError;
use crate::coordinator::QueryCoordinator;
use crate::partial::missing::{MissingSources, shard_name};
use crate::request::RequestRange;

/// How many views a query may fetch if shards report that the view is too old.
const VIEWS_MAX: usize = 3;

/// The traces and names that were deleted after a block was written.
type Tombstones = (Arc<[TraceId]>, DeletedNames);

/// A consistent cut through the data of one tenant.
#[derive(Debug)]
pub(crate) struct TenantSnapshot {
    pub(crate) tenant: TenantId,
    /// The tenant's readable blocks, with the latest end first.
    pub(crate) blocks: Vec<BlockRef>,
    /// Blocks that only have rollups, and no spans.
    pub(crate) rollups: Vec<BlockRef>,
    /// Those of `rollups` whose traces were all dropped by sampling. Unlike those of expired spans,
    /// they still have every minute.
    sampled_out: Vec<BlockRef>,
    /// The entries to read from the heads.
    pub(crate) cuts: Vec<Cut>,
    /// Split traces in the heads.
    pub(crate) head_split_ids: Vec<TraceId>,
    /// The tenant's damaged blocks, which are not read.
    quarantined: Vec<QuarantinedBlock>,
    /// Data that is known to be lost since the catalog was restored, for all tenants.
    gaps: Vec<DataGap>,
    /// Sources that cannot be read.
    pub(crate) missing: MissingSources,
}

impl QueryCoordinator {
    /// Takes a snapshot of all data of `tenant` or, if only one trace is read, of the shards that
    /// may contain it.
    pub(crate) async fn snapshot(
        &self,
        tenant: &TenantId,
        trace: Option<TraceId>,
    ) -> Result<TenantSnapshot, ServiceError> {
        let mut views_taken = 0;
        loop {
            let mut missing = MissingSources::default();
            let view = self.views.fresh_view(tenant, &mut missing).await?;
            // A restored catalog may not know earlier shard maps.
            let trace = trace.filter(|_| !view.map_guessed);
            let candidates = trace
                .and_then(|trace| self.rings.candidate_shards(&view.generations, tenant, trace));
            let is_candidate =
                |shard: ShardId| candidates.as_ref().is_none_or(|h| h.contains(&shard));
            let shards: Vec<_> = view.shards.values().filter(|s| is_candidate(s.shard)).collect();
            let cuts = join_all(shards.iter().map(|shard| self.shards.cut(tenant, shard))).await;
            views_taken += 1;
            if views_taken < VIEWS_MAX
                && cuts.iter().any(|cut| matches!(cut, Err(ShardSnapshotError::TooOld)))
            {
                continue;
            }
            let mut snapshot = TenantSnapshot {
                tenant: tenant.clone(),
                blocks: Vec::new(),
                rollups: Vec::new(),
                sampled_out: Vec::new(),
                cuts: Vec::new(),
                head_split_ids: Vec::new(),
                quarantined: view
                    .quarantined(tenant)
                    .filter(|damaged| is_candidate(damaged.object.shard()))
                    .cloned()
                    .collect(),
                gaps: view.gaps.iter().filter(|gap| is_candidate(gap.shard)).cloned().collect(),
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
                    Err(error) => snapshot.mark_shard_missing(shard.shard.0, error),
                }
            }
            snapshot.take_blocks(&view, newer, is_candidate);
            return Ok(snapshot);
        }
    }
}

impl TenantSnapshot {
    /// The blocks of a tenant in a view. This is only for planning: it reports nothing as missing.
    pub(crate) fn without_heads(view: &CatalogView, tenant: &TenantId) -> TenantSnapshot {
        let mut snapshot = TenantSnapshot {
            tenant: tenant.clone(),
            blocks: Vec::new(),
            rollups: Vec::new(),
            sampled_out: Vec::new(),
            cuts: Vec::new(),
            head_split_ids: Vec::new(),
            quarantined: Vec::new(),
            gaps: Vec::new(),
            missing: MissingSources::default(),
        };
        snapshot.take_blocks(view, Vec::new(), |_| true);
        snapshot
    }

    /// A snapshot of the same tenant with one head, and nothing else.
    pub(crate) fn with_only_head(&self, cut: Cut) -> TenantSnapshot {
        TenantSnapshot {
            tenant: self.tenant.clone(),
            blocks: Vec::new(),
            rollups: Vec::new(),
            sampled_out: Vec::new(),
            cuts: vec![cut],
            head_split_ids: Vec::new(),
            quarantined: Vec::new(),
            gaps: Vec::new(),
            missing: MissingSources::default(),
        }
    }

    fn mark_shard_missing(&mut self, shard: u32, error: ShardSnapshotError) {
        let why = match error {
            ShardSnapshotError::TooOld => {
                "every view of the catalog was older than its last flushes".to_owned()
            }
            ShardSnapshotError::Unavailable(error) => error.message,
        };
        self.missing.add("shard", shard_name(shard), why);
    }

    fn take_blocks(
        &mut self,
        view: &CatalogView,
        newer: Vec<Arc<ObjectMeta>>,
        is_candidate: impl Fn(ShardId) -> bool,
    ) {
        // A map by key, because a view that was taken during a flush may already contain its
        // objects.
        let mut blocks: BTreeMap<ObjectKey, (TenantBlock, Tombstones)> = BTreeMap::new();
        // Many blocks can share a list, because a deletion applies to all blocks that are older
        // than it.
        let mut deleted: BTreeMap<Option<DeletionId>, Tombstones> = BTreeMap::new();
        let listed = view.blocks(&self.tenant).filter(|(object, _)| is_candidate(object.shard()));
        let mut expired = BTreeSet::new();
        for (object, block) in listed {
            expired.extend(object.is_rollup_only().then_some(object.key));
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
        let to_block_ref = |(object, (block, (deleted, deleted_names)))| BlockRef {
            object,
            block,
            deleted,
            deleted_names,
        };
        let blocks = blocks.into_iter().map(to_block_ref);
        (self.rollups, self.blocks) = blocks.partition(|block| block.block.spans == 0);
        let unexpired = self.rollups.iter().filter(|block| !expired.contains(&block.object));
        self.sampled_out = unexpired.cloned().collect();
        let newest = |block: &BlockRef| (std::cmp::Reverse(block.block.max_time), block.object);
        self.blocks.sort_by_key(newest);
    }

    /// Reports damaged and lost data that may overlap `range`.
    pub(crate) fn report_known_missing(&self, range: RequestRange, missing: &mut MissingSources) {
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
    pub(crate) fn is_nothing_readable(&self, missing: &MissingSources) -> bool {
        let heads =
            self.cuts.iter().filter(|cut| !missing.contains(&shard_name(cut.shard))).count();
        let named = |block: &&BlockRef| !missing.contains(&block.display_name());
        heads == 0 && !missing.is_empty() && !self.blocks.iter().any(|block| named(&block))
    }

    /// The blocks that overlap `range`. With `wide`, this includes blocks within `horizon`
    /// nanoseconds of it, which may have fragments of traces in the range.
    pub(crate) fn blocks_in(&self, range: RequestRange, horizon: u64, wide: bool) -> Vec<BlockRef> {
        let range = if wide { range.widened(horizon) } else { range };
        let wanted = |block: &&BlockRef| range.overlaps(block.block.min_time, block.block.max_time);
        self.blocks.iter().filter(wanted).cloned().collect()
    }

    /// The blocks that overlap `range` and have no spans left after sampling.
    pub(crate) fn sampled_out_in(&self, range: RequestRange) -> impl Iterator<Item = &BlockRef> {
        let overlaps =
            move |block: &&BlockRef| range.overlaps(block.block.min_time, block.block.max_time);
        self.sampled_out.iter().filter(overlaps)
    }

    /// The result of [`TenantSnapshot::blocks_in`], without blocks that are already reported as
    /// missing. If a block could not list its split traces but can now be read, their spans would
    /// count twice.
    pub(crate) fn remaining_blocks(
        &self,
        range: RequestRange,
        horizon: u64,
        wide: bool,
        missing: &MissingSources,
    ) -> Vec<BlockRef> {
        let mut blocks = self.blocks_in(range, horizon, wide);
        blocks.retain(|block| !missing.contains(&block.display_name()));
        blocks
    }
}
