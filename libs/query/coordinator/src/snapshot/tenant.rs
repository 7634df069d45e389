//! The data that a query reads: the blocks in a view of the catalog, and a cut through the log of
//! every shard.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_catalog::{
    CatalogView, DataGap, DeletionId, ObjectKey, ObjectMeta, QuarantinedBlock, ShardId, TenantBlock,
};
use clew_engine::{DeletedNames, SplitSet};
use clew_model::{TenantId, TimeRange, TraceId};
use clew_proto::query::v1::{Cut, HeadSums};
use clew_runtime::ServiceError;
use futures::future::join_all;
use parking_lot::Mutex;

use super::block_ref::BlockRef;
use super::catalog_view::CatalogViewCache;
use super::coverage::SpanCoverage;
use super::open_cuts::{CutGuard, OpenCuts};
use super::rings::GenerationRings;
use super::selection::ShardSelection;
use super::shard::ShardSnapshotError;
use crate::partial::missing::{MissingSources, shard_name};
use crate::routing::ShardClients;

/// How many views a query may fetch if shards report that the view is too old.
const VIEWS_MAX: usize = 3;

/// The traces and names that were deleted after a block was written.
type Tombstones = (Arc<[TraceId]>, DeletedNames);

/// A consistent cut through the data of one tenant.
#[derive(Debug)]
pub(crate) struct TenantSnapshot {
    pub(crate) tenant: TenantId,
    /// Blocks are selected from it on demand, because a query needs few of a million.
    pub(crate) view: Arc<CatalogView>,
    /// If set, these blocks are read instead, ordered by key.
    listed: Option<Vec<BlockRef>>,
    /// Whether the log blocks of the view are selected instead of its blocks of spans.
    reads_logs: bool,
    /// The shards whose blocks are read; `None` for all.
    pub(crate) shards: Option<BTreeSet<ShardId>>,
    /// Objects that were flushed after the view was taken.
    pub(crate) newer: Vec<Arc<ObjectMeta>>,
    /// The entries to read from the heads.
    pub(crate) cuts: Vec<Cut>,
    /// Keep the cuts readable if their shards are flushed.
    pub(crate) cut_guards: Vec<CutGuard>,
    /// Split traces in the heads, by shard.
    pub(crate) head_split_ids: BTreeMap<u32, SplitSet>,
    /// If set, there are no cuts, and only rollups can be read.
    pub(crate) head_sums: Option<Arc<HeadSums>>,
    /// The tenant's damaged blocks, which are not read.
    quarantined: Vec<QuarantinedBlock>,
    /// Data that is known to be lost since the catalog was restored, for all tenants.
    gaps: Vec<DataGap>,
    /// Sources that cannot be read.
    pub(crate) missing: MissingSources,
    /// The traces with a span that several of the sources have, by the range that was checked.
    pub(crate) doubled_traces: Mutex<Vec<(TimeRange, SplitSet)>>,
}

/// What it takes to make a [`TenantSnapshot`].
pub(crate) struct SnapshotSource {
    pub(crate) views: CatalogViewCache,
    pub(crate) shards: ShardClients,
    pub(crate) open_cuts: OpenCuts,
    pub(crate) rings: GenerationRings,
}

impl SnapshotSource {
    pub(crate) async fn take(
        &self,
        tenant: &TenantId,
        selection: ShardSelection<'_>,
    ) -> Result<TenantSnapshot, ServiceError> {
        let mut views_taken = 0;
        loop {
            let mut missing = MissingSources::default();
            let view = self.views.fresh_view(tenant, &mut missing).await?;
            let candidates = selection.shards(&view, tenant, &self.rings);
            let is_candidate =
                |shard: ShardId| candidates.as_ref().is_none_or(|h| h.contains(&shard));
            let has_heads = !matches!(selection, ShardSelection::BlocksOnly);
            let shards = Vec::from_iter(
                view.shards.values().filter(|of| has_heads && is_candidate(of.shard)),
            );
            let (mut cuts, mut cut_guards) = (Vec::new(), Vec::new());
            for shard in &shards {
                let guard = self.open_cuts.open(shard.shard, shard.watermark.index);
                cuts.push(self.shards.cut(tenant, shard, guard.lease));
                cut_guards.push(guard);
            }
            let cuts = join_all(cuts).await;
            views_taken += 1;
            if views_taken < VIEWS_MAX
                && cuts.iter().any(|cut| matches!(cut, Err(ShardSnapshotError::TooOld)))
            {
                continue;
            }
            let mut snapshot = TenantSnapshot {
                shards: candidates.clone(),
                cut_guards,
                quarantined: view
                    .quarantined(tenant)
                    .filter(|damaged| is_candidate(damaged.object.shard()))
                    .cloned()
                    .collect(),
                gaps: view.gaps.iter().filter(|gap| is_candidate(gap.shard)).cloned().collect(),
                missing,
                ..TenantSnapshot::without_heads(&view, tenant)
            };
            let mut newer = Vec::new();
            for (shard, cut) in shards.iter().zip(cuts) {
                match cut {
                    Ok(cut) => {
                        snapshot.cuts.push(cut.cut);
                        snapshot
                            .head_split_ids
                            .insert(cut.cut.shard, cut.split_ids.into_iter().collect());
                        newer.extend(cut.objects);
                    }
                    Err(error) => snapshot.mark_shard_missing(shard.shard.0, error),
                }
            }
            // A view that was taken during a flush may already contain its objects.
            newer.retain(|object| {
                view.object(tenant, &object.key).is_none()
                    && snapshot.quarantined.iter().all(|damaged| damaged.object != object.key)
            });
            snapshot.newer = newer;
            return Ok(snapshot);
        }
    }
}

fn has_spans_in(block: &TenantBlock, range: TimeRange) -> bool {
    range.overlaps(block.min_time, block.time_bound()) && !block.has_only_logs()
}

impl TenantSnapshot {
    /// The blocks of a tenant in a view. This is only for planning: it reports nothing as missing.
    pub(crate) fn without_heads(view: &Arc<CatalogView>, tenant: &TenantId) -> TenantSnapshot {
        TenantSnapshot {
            tenant: tenant.clone(),
            view: Arc::clone(view),
            shards: None,
            newer: Vec::new(),
            cuts: Vec::new(),
            cut_guards: Vec::new(),
            head_split_ids: BTreeMap::new(),
            head_sums: None,
            listed: None,
            reads_logs: false,
            quarantined: Vec::new(),
            gaps: Vec::new(),
            missing: MissingSources::default(),
            doubled_traces: Mutex::default(),
        }
    }

    /// The same cut through the log records. Every leaf query reads their carriers as if these were
    /// spans. It must not outlive this snapshot.
    pub(crate) fn logs(&self) -> TenantSnapshot {
        if self.reads_logs {
            return self.with_sources(Vec::new(), |_| false);
        }
        let log_block = |of: &BlockRef| {
            Some(BlockRef { block: of.block.log_block()?, is_summed: false, ..of.clone() })
        };
        let cuts = self.cuts.iter().filter(|cut| cut.has_logs);
        TenantSnapshot {
            listed: self
                .listed
                .as_ref()
                .map(|blocks| blocks.iter().filter_map(log_block).collect()),
            reads_logs: true,
            shards: self.shards.clone(),
            newer: self.newer.clone(),
            cuts: cuts.map(|cut| Cut { has_logs: false, reads_logs: true, ..*cut }).collect(),
            ..TenantSnapshot::without_heads(&self.view, &self.tenant)
        }
    }

    /// A snapshot with these blocks, and the heads of some shards. It must not outlive this one, which
    /// keeps the cuts open.
    pub(crate) fn with_sources(
        &self,
        blocks: Vec<BlockRef>,
        has_head: impl Fn(u32) -> bool,
    ) -> TenantSnapshot {
        let marks = self.head_split_ids.iter().filter(|(shard, _)| has_head(**shard));
        TenantSnapshot {
            listed: Some(blocks),
            cuts: self.cuts.iter().filter(|cut| has_head(cut.shard)).copied().collect(),
            head_split_ids: marks.map(|(shard, ids)| (*shard, ids.clone())).collect(),
            ..TenantSnapshot::without_heads(&self.view, &self.tenant)
        }
    }

    /// A snapshot with the same blocks and other heads, whose marks it lacks. It must not outlive this one.
    pub(crate) fn with_cuts(&self, cuts: Vec<Cut>) -> TenantSnapshot {
        let blocks = self.blocks_with_spans_or_logs(TimeRange::ALL);
        TenantSnapshot { cuts, ..self.with_sources(blocks, |_| false) }
    }

    /// The blocks that a checkpoint has summed, or the other sources.
    pub(crate) fn with_summed(&self, is_summed: bool) -> TenantSnapshot {
        let blocks = self.listed.iter().flatten().filter(|block| block.is_summed == is_summed);
        self.with_sources(blocks.cloned().collect(), |_| !is_summed)
    }

    pub(crate) fn has_summed_blocks(&self) -> bool {
        self.listed.iter().flatten().any(|block| block.is_summed)
    }

    /// The blocks with marks in `range` that are not summed, the latest end first.
    pub(crate) fn marked_blocks(&self, range: TimeRange) -> Vec<BlockRef> {
        let mut blocks = self.select_blocks(range, |block| block.spans > 0 && block.splits > 0);
        blocks.retain(|block| !block.is_summed);
        blocks.sort_by_key(|block| std::cmp::Reverse(block.block.max_time));
        blocks
    }

    /// Whether the view's blocks in `range` have at least this many bytes.
    pub(crate) fn has_block_bytes(&self, range: TimeRange, bytes_min: u64) -> bool {
        let mut bytes = 0;
        self.view.blocks_between(&self.tenant, range.start, range.end).any(|(_, block)| {
            bytes += block.length;
            bytes >= bytes_min
        })
    }

    /// Whether some block has log records, and none of them in `range`.
    pub(crate) fn has_logs_outside(&self, range: TimeRange) -> bool {
        let listed = self.view.blocks_near(&self.tenant, TimeRange::ALL.start, TimeRange::ALL.end);
        let newer = self.newer.iter().filter_map(|object| object.block(&self.tenant));
        let mut logs =
            listed.map(|(_, block)| block).chain(newer).filter_map(|it| it.logs.as_ref());
        logs.any(|logs| !range.overlaps(logs.min_time, logs.max_time))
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

    /// The blocks that overlap `range` and are `wanted`, ordered by key.
    pub(crate) fn select_blocks(
        &self,
        range: TimeRange,
        wanted: impl Fn(&TenantBlock) -> bool,
    ) -> Vec<BlockRef> {
        self.filter_blocks(range, |block| has_spans_in(block, range) && wanted(block))
    }

    /// The blocks whose spans or log records overlap `range`, ordered by key.
    pub(crate) fn blocks_with_spans_or_logs(&self, range: TimeRange) -> Vec<BlockRef> {
        self.filter_blocks(range, |block| {
            has_spans_in(block, range)
                || block
                    .logs
                    .as_ref()
                    .is_some_and(|logs| range.overlaps(logs.min_time, logs.max_time))
        })
    }

    /// The blocks in some objects, ordered by key.
    pub(crate) fn blocks_of_objects(&self, keys: &BTreeSet<ObjectKey>) -> Vec<BlockRef> {
        if let Some(listed) = &self.listed {
            return listed.iter().filter(|block| keys.contains(&block.object)).cloned().collect();
        }
        let objects = keys.iter().filter_map(|key| self.view.object(&self.tenant, key));
        let blocks = objects.filter_map(|object| Some((object, object.block(&self.tenant)?)));
        self.to_block_refs(Box::new(blocks), &|object, _| keys.contains(&object.key))
    }

    fn filter_blocks(
        &self,
        range: TimeRange,
        is_wanted: impl Fn(&TenantBlock) -> bool,
    ) -> Vec<BlockRef> {
        let TenantSnapshot { tenant, view, shards, .. } = self;
        if let Some(listed) = &self.listed {
            return listed.iter().filter(|block| is_wanted(&block.block)).cloned().collect();
        }
        let is_selected = |object: &ObjectMeta, block: &TenantBlock| {
            let is_wanted = match self.reads_logs {
                true => block.log_block().is_some_and(|logs| is_wanted(&logs)),
                false => is_wanted(block),
            };
            is_wanted && shards.as_ref().is_none_or(|shards| shards.contains(&object.shard()))
        };
        let listed: Box<dyn Iterator<Item = _>> = match shards {
            None => Box::new(view.blocks_near(tenant, range.start, range.end)),
            Some(shards) => Box::new(shards.iter().flat_map(|s| view.shard_blocks(tenant, *s))),
        };
        self.to_block_refs(listed, &is_selected)
    }

    /// The selected ones among some blocks of the view, and among the newer ones.
    fn to_block_refs<'a>(
        &self,
        listed: Box<dyn Iterator<Item = (&'a Arc<ObjectMeta>, &'a TenantBlock)> + 'a>,
        is_selected: &dyn Fn(&ObjectMeta, &TenantBlock) -> bool,
    ) -> Vec<BlockRef> {
        let TenantSnapshot { tenant, view, newer, .. } = self;
        let to_block_ref = |object: &ObjectMeta, block: &TenantBlock, lists: Tombstones| BlockRef {
            object: object.key,
            block: block.log_block().filter(|_| self.reads_logs).unwrap_or_else(|| block.clone()),
            deleted: lists.0,
            deleted_names: lists.1,
            is_rollup_only: object.is_rollup_only(),
            is_summed: false,
        };
        // Many blocks can share a list, because a deletion applies to all blocks that are older
        // than it.
        let mut deleted: BTreeMap<Option<DeletionId>, Tombstones> = BTreeMap::new();
        let mut blocks = Vec::new();
        for (object, block) in listed.filter(|(object, block)| is_selected(object, block)) {
            let first = view.first_deletion(tenant, object.revision);
            let lists = deleted.entry(first).or_insert_with(|| {
                let names = view.deleted_names(tenant, object.revision);
                (view.deleted(tenant, object.revision).into(), names.into_iter().collect())
            });
            blocks.push(to_block_ref(object, block, lists.clone()));
        }
        for object in newer {
            // No deletion in the view applies to objects that were flushed after it was taken.
            let block = object.block(tenant).filter(|block| is_selected(object, block));
            blocks.extend(block.map(|block| to_block_ref(object, block, Tombstones::default())));
        }
        blocks.sort_by_key(|block| block.object);
        blocks
    }

    /// Reports damaged and lost data that may overlap `range`.
    pub(crate) fn report_known_missing(&self, range: TimeRange, missing: &mut MissingSources) {
        for damaged in &self.quarantined {
            if range.overlaps(damaged.min_time, damaged.max_time) {
                let why = format!("quarantined: {}", damaged.reason);
                missing.add("quarantined", format!("block {}", damaged.object), why);
            }
        }
        for gap in &self.gaps {
            if range.overlaps(gap.min_time, gap.max_time) {
                let why = "spans were lost; `clew catalog forget` ends this notice".to_owned();
                missing.add("gap", gap.to_string(), why);
            }
        }
    }

    /// Where in `range` blocks have no spans left. Whether the others were thinned is in their
    /// footers.
    pub(crate) fn coverage(&self, range: TimeRange) -> SpanCoverage {
        let mut coverage = SpanCoverage::default();
        let blocks = self.view.blocks_between(&self.tenant, range.start, range.end);
        for (object, block) in blocks.filter(|(_, block)| block.spans == 0) {
            let period = block.period_until(object.data_at.0);
            match object.is_rollup_only() {
                true => coverage.add_expired(period, range),
                false => coverage.add_thinned(period, range),
            }
        }
        coverage
    }

    /// Whether nothing could be read: neither a head nor any of the blocks.
    pub(crate) fn is_nothing_readable(&self, missing: &MissingSources) -> bool {
        let heads =
            self.cuts.iter().filter(|cut| !missing.contains(&shard_name(cut.shard))).count();
        let is_missing = |block: &BlockRef| missing.contains(&block.display_name());
        heads == 0
            && self.head_sums.is_none()
            && !missing.is_empty()
            && self.blocks_in(TimeRange::ALL).iter().all(is_missing)
    }

    /// The blocks with spans that overlap `range`, the latest end first.
    pub(crate) fn blocks_in(&self, range: TimeRange) -> Vec<BlockRef> {
        let mut blocks = self.select_blocks(range, |block| block.spans > 0);
        blocks.sort_by_key(|block| std::cmp::Reverse(block.block.max_time));
        blocks
    }

    /// The blocks that overlap `range`, and whose range of IDs includes `id`.
    pub(crate) fn blocks_for_trace(&self, range: TimeRange, id: TraceId) -> Vec<BlockRef> {
        self.select_blocks(range, |block| block.spans > 0 && block.may_hold(&id))
    }

    /// The blocks that overlap `range` and have no spans left after sampling. Unlike those of expired
    /// spans, their rollups still have every minute.
    pub(crate) fn sampled_out_in(&self, range: TimeRange) -> Vec<BlockRef> {
        let mut blocks = self.select_blocks(range, |block| block.spans == 0);
        blocks.retain(|block| !block.is_rollup_only);
        blocks
    }
}
