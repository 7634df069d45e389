//! The rollup that is stored with a block. Some traces do not count there, because they are also
//! stored elsewhere or have been deleted since. They are counted from their skeletons, and
//! subtracted.

use std::sync::Arc;

use bytes::Bytes;
use clew_block::{Block, BlockError};
use clew_model::{TraceId, planted};
use clew_rollup::Rollup;

use super::cache::{Cached, Entry, Part};
use super::reads::Via;
use super::skeletons::Fragments;
use super::source::BlockSource;
use crate::metrics::{MetricsPlan, OfSource, Told, measure_rollup};
use crate::rollup::{
    FoundSkeletons, OfIndex, RollupPlan, RollupSum, count_skeletons, count_traces,
};
use crate::{Candidate, QueryError};

impl BlockSource {
    /// Adds the requested part of the block's rollup to `sum`, or returns `None` if it has none.
    pub(super) async fn add_stored_rollup(
        &self,
        plan: &RollupPlan,
        sum: &RollupSum,
    ) -> Result<Option<OfIndex>, QueryError> {
        let block = self.opened().await?;
        if block.rollup_range().is_none() {
            return Ok(None);
        }
        let apart = self.traces_apart(&block, plan).await?;
        let split = apart.ids().filter(|id| !self.is_deleted(id)).copied().collect();
        let sum = sum.clone();
        self.rollup_without(&block, &apart, plan, move |rollup| sum.add(rollup)).await?;
        let spans = usize::try_from(self.block.place.spans).unwrap_or(usize::MAX);
        Ok(Some(OfIndex { split, spans, ..OfIndex::default() }))
    }

    /// Answers a metrics query from the block's rollup, or returns `None` if that is not
    /// sufficient.
    pub(super) async fn measure_stored(
        &self,
        plan: &MetricsPlan,
    ) -> Result<Option<OfSource>, QueryError> {
        let Some(wanted) = plan.of_rollups() else { return Ok(None) };
        let block = self.opened().await?;
        // Rollups count what arrived.
        if block.rollup_range().is_none() || block.has_sender_weights(plan.senders().attribute()) {
            return Ok(None);
        }
        let is_here = |id: &TraceId| block.filter().contains(id);
        let has_deleted = self.block.deleted.iter().any(is_here);
        let is_apart = has_deleted && !planted("bug::rollup_of_deleted")
            || plan.split().ids().iter().any(is_here);
        // The traces that were thinned out with age are only in the rollup.
        if is_apart && !block.footer().heritage.thinned {
            return Ok(None);
        }
        let split = plan.split().ids().iter().copied();
        let counting = RollupPlan::new(wanted.clone()).with_split(split);
        let apart = match is_apart {
            true => self.traces_apart(&block, &counting).await?,
            false => Fragments::default(),
        };
        let mut told = Told::default();
        if plan.told().ids().iter().any(is_here) {
            told = self.told(&self.lend_index().await?, plan).await?;
        }
        let plan = plan.clone();
        let measure = move |rollup: Rollup| {
            (!rollup.is_without_ids()).then(|| measure_rollup(&rollup, &plan, told)).flatten()
        };
        self.rollup_without(&block, &apart, &counting, measure).await?.transpose()
    }

    /// Decodes the requested part of the block's rollup, subtracts some traces, and passes the rest
    /// to `then`.
    async fn rollup_without<R: Send + 'static>(
        &self,
        block: &Arc<Block>,
        apart: &Fragments,
        plan: &RollupPlan,
        then: impl FnOnce(Rollup) -> R + Send + 'static,
    ) -> Result<R, QueryError> {
        let make = self.twice(|via| self.read_rollup(block, via));
        let Cached::Section(stored) = Box::pin(self.part(Part::Rollup, make)).await? else {
            return Err(self.confused());
        };
        let FoundSkeletons { skeletons, undecided } = self.skeletons_of(apart).await?;
        let is_undecided = |trace: &&Candidate| undecided.binary_search(&trace.id).is_ok();
        let undecided: Vec<u32> =
            apart.indexed.iter().filter(is_undecided).map(|trace| trace.ordinal).collect();
        let decoded =
            if undecided.is_empty() { Vec::new() } else { self.fetch_traces(&undecided).await? };
        let (plan, deleted_names) = (plan.clone(), self.block.deleted_names.clone());
        // One piece of work, so that the rollup stays in the caches of the CPU.
        self.compute(move || {
            let damaged = BlockError::Corrupt { section: "rollup", reason: "it cannot be read" };
            let mut rollup = Rollup::decode(&stored, plan.wanted()).map_err(|_| damaged)?;
            if !skeletons.is_empty() || !decoded.is_empty() {
                let alike = plan.replacing_ids(rollup.is_without_ids());
                // With one skeleton for each trace, nothing can be ambiguous.
                let (mut apart, _) = count_skeletons(&skeletons, &alike, |_| true);
                apart.absorb(count_traces(&decoded, &alike)?);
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

    async fn read_rollup(&self, block: &Arc<Block>, via: Via) -> Result<Entry, QueryError> {
        let range = block.rollup_range().unwrap_or_default();
        let section = self.read(range, via).await?;
        let (block, packed) = (Arc::clone(block), section.bytes.clone());
        let raw: Bytes = self.compute(move || block.rollup(&packed)).await?;
        self.keep_on_disk([section]);
        let bytes = raw.len();
        Ok(Entry { cached: Cached::Section(raw), bytes })
    }

    /// The traces that are in the rollup, but do not count here.
    async fn traces_apart(
        &self,
        block: &Arc<Block>,
        plan: &RollupPlan,
    ) -> Result<Fragments, QueryError> {
        let ids = plan.split().ids().iter().chain(&*self.block.deleted);
        self.fragments_of(block, ids, Some(plan.range())).await
    }
}
