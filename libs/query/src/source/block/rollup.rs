//! The rollup that is stored with a block. Some traces do not count there, because they are also
//! stored elsewhere or have been deleted since. They are counted from their skeletons, and
//! subtracted.

use std::sync::Arc;

use bytes::Bytes;
use clew_block::{Block, BlockError};
use clew_model::{TraceId, inject_bug};
use clew_rollup::Rollup;

use super::cache::{BlockCacheEntry, CachedPart, CachedPartKind};
use super::reader::BlockSource;
use super::reads::ReadPath;
use super::span_trees::BlockSpanTrees;
use crate::metrics::{CountedSpanIds, MetricsPlan, SourceMetrics, aggregate_rollup};
use crate::rollup::{
    IndexRollup, RollupPlan, RollupSum, SourceSpanTrees, count_span_trees, count_traces,
};
use crate::{CandidateTrace, QueryError};

impl BlockSource {
    /// Adds the requested part of the block's rollup to `sum`, or returns `None` if it has none.
    pub(super) async fn add_stored_rollup(
        &self,
        plan: &RollupPlan,
        sum: &RollupSum,
    ) -> Result<Option<IndexRollup>, QueryError> {
        let block = self.open_block().await?;
        if block.rollup_range().is_none() {
            return Ok(None);
        }
        let apart = self.excluded_traces(&block, plan).await?;
        let split = apart.ids().filter(|id| !self.is_deleted(id)).copied().collect();
        let sum = sum.clone();
        self.rollup_without(&block, &apart, plan, move |rollup| sum.add(rollup)).await?;
        let spans = usize::try_from(self.block.place.spans).unwrap_or(usize::MAX);
        Ok(Some(IndexRollup { split, spans, ..IndexRollup::default() }))
    }

    /// Answers a metrics query from the block's rollup, or returns `None` if that is not
    /// sufficient.
    pub(super) async fn metrics_from_rollup(
        &self,
        plan: &MetricsPlan,
    ) -> Result<Option<SourceMetrics>, QueryError> {
        let Some(wanted) = plan.rollup_selection() else { return Ok(None) };
        let block = self.open_block().await?;
        // Rollups count what arrived.
        if block.rollup_range().is_none()
            || block.has_sender_weights(plan.weight_source().attribute())
        {
            return Ok(None);
        }
        let is_here = |id: &TraceId| block.filter().contains(id);
        let has_deleted = self.block.deleted.iter().any(is_here);
        inject_bug!("bug::rollup_of_deleted", let has_deleted = false);
        let is_apart = has_deleted || plan.split().ids().iter().any(is_here);
        // The traces that were thinned out with age are only in the rollup.
        if is_apart && !block.footer().compaction_meta.is_downsampled {
            return Ok(None);
        }
        let split = plan.split().ids().iter().copied();
        let counting = RollupPlan::new(wanted.clone()).with_split(split);
        let apart = match is_apart {
            true => self.excluded_traces(&block, &counting).await?,
            false => BlockSpanTrees::default(),
        };
        let mut counted_spans = CountedSpanIds::default();
        if plan.reported_traces().ids().iter().any(is_here) {
            counted_spans = self.counted_span_ids(&self.borrow_index().await?, plan).await?;
        }
        let plan = plan.clone();
        let measure = move |rollup: Rollup| {
            (!rollup.is_without_ids())
                .then(|| aggregate_rollup(&rollup, &plan, counted_spans))
                .flatten()
        };
        self.rollup_without(&block, &apart, &counting, measure).await?.transpose()
    }

    /// Decodes the requested part of the block's rollup, subtracts some traces, and passes the rest
    /// to `then`.
    async fn rollup_without<R: Send + 'static>(
        &self,
        block: &Arc<Block>,
        apart: &BlockSpanTrees,
        plan: &RollupPlan,
        then: impl FnOnce(Rollup) -> R + Send + 'static,
    ) -> Result<R, QueryError> {
        let make = self.retry_if_corrupt(|via| self.read_rollup(block, via));
        let CachedPart::Section(stored) =
            Box::pin(self.get_or_load_part(CachedPartKind::Rollup, make)).await?
        else {
            return Err(self.wrong_part_error());
        };
        let SourceSpanTrees { skeletons, undecided } = self.read_span_trees(apart).await?;
        let is_undecided = |trace: &&CandidateTrace| undecided.binary_search(&trace.id).is_ok();
        let undecided: Vec<u32> =
            apart.indexed.iter().filter(is_undecided).map(|trace| trace.ordinal).collect();
        let decoded =
            if undecided.is_empty() { Vec::new() } else { self.fetch_traces(&undecided).await? };
        let (plan, deleted_names) = (plan.clone(), self.block.deleted_names.clone());
        // One piece of work, so that the rollup stays in the caches of the CPU.
        self.compute(move || {
            let damaged = BlockError::Corrupt { section: "rollup", reason: "it cannot be read" };
            let mut rollup = Rollup::decode(&stored, plan.selection()).map_err(|_| damaged)?;
            if !skeletons.is_empty() || !decoded.is_empty() {
                let alike = plan.replacing_ids(rollup.is_without_ids());
                // With one skeleton for each trace, nothing can be ambiguous.
                let (mut apart, _) = count_span_trees(&skeletons, &alike, |_| true);
                apart.merge(count_traces(&decoded, &alike)?);
                rollup.subtract(&apart);
            }
            // Only now, because traces are subtracted by their names.
            let mut rollup = deleted_names.erase(rollup, plan.replaces_ids());
            if plan.replaces_ids() {
                rollup.replace_ids();
            }
            Ok(then(rollup))
        })
        .await
    }

    async fn read_rollup(
        &self,
        block: &Arc<Block>,
        via: ReadPath,
    ) -> Result<BlockCacheEntry, QueryError> {
        let range = block.rollup_range().unwrap_or_default();
        let section = self.read(range, via).await?;
        let (block, packed) = (Arc::clone(block), section.bytes.clone());
        let raw: Bytes = self.compute(move || block.rollup(&packed)).await?;
        self.write_disk_cache([section]);
        let bytes = raw.len();
        Ok(BlockCacheEntry { cached: CachedPart::Section(raw), bytes })
    }

    /// The traces that are in the rollup, but do not count here.
    async fn excluded_traces(
        &self,
        block: &Arc<Block>,
        plan: &RollupPlan,
    ) -> Result<BlockSpanTrees, QueryError> {
        let ids = plan.split().ids().iter().chain(&*self.block.deleted);
        self.find_fragments(block, ids, Some(plan.range())).await
    }
}
