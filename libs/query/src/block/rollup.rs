//! The rollup that is stored with a block. Some traces do not count there, because they are also
//! stored elsewhere or have been deleted since. They are counted separately from the index and
//! subtracted.

use std::sync::Arc;

use bytes::Bytes;
use clew_block::Block;
use clew_model::{TraceId, planted};
use clew_rollup::{Rollup, Wanted};

use super::cache::{Cached, Entry, Part};
use super::reads::Via;
use super::source::BlockSource;
use crate::metrics::{MetricsPlan, OfSource, Told, measure_rollup};
use crate::rollup::{FoundSkeletons, OfIndex, RollupPlan, count_skeletons, count_traces, is_near};
use crate::{Candidate, QueryError};

impl BlockSource {
    /// The requested part of the block's rollup, or `None` if it has none.
    pub(super) async fn stored_rollup(
        &self,
        plan: &RollupPlan,
    ) -> Result<Option<OfIndex>, QueryError> {
        let block = self.opened().await?;
        let Some(mut rollup) = self.read_stored(&block, plan.wanted()).await? else {
            return Ok(None);
        };
        let alike = plan.replacing_ids(rollup.is_without_ids());
        let (apart, split) = self.counted_apart(&block, &alike).await?;
        if !apart.is_empty() {
            rollup.subtract(&apart);
        }
        if plan.replaces_ids() {
            rollup.replace_ids();
        }
        let spans = usize::try_from(self.block.place.spans).unwrap_or(usize::MAX);
        Ok(Some(OfIndex { rollup, undecided: Vec::new(), split, spans }))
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
        if block.has_sender_weights(plan.senders().attribute()) {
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
        let Some(mut rollup) = self.read_stored(&block, wanted).await? else { return Ok(None) };
        if rollup.is_without_ids() {
            return Ok(None);
        }
        if is_apart {
            let split = plan.split().ids().iter().copied();
            let apart = RollupPlan::new(wanted.clone()).with_split(split);
            rollup.subtract(&self.counted_apart(&block, &apart).await?.0);
        }
        let mut told = Told::default();
        if plan.told().ids().iter().any(is_here) {
            let (index, tell) = (self.lend_index().await?, self.teller(plan));
            told = self.look_up(&index, move |index| Ok(tell(index))).await?;
        }
        let plan = plan.clone();
        let measured = self.compute(move || Ok(measure_rollup(&rollup, &plan, told))).await?;
        measured.transpose()
    }

    /// Reads the requested part of the block's rollup, or returns `None` if it has none.
    async fn read_stored(
        &self,
        block: &Arc<Block>,
        wanted: &Wanted,
    ) -> Result<Option<Rollup>, QueryError> {
        if block.rollup_range().is_none() {
            return Ok(None);
        }
        let make = self.twice(|via| self.read_rollup(block, via));
        let Cached::Rollup(stored) = Box::pin(self.part(Part::Rollup, make)).await? else {
            return Err(self.confused());
        };
        let wanted = wanted.clone();
        let decoded = self.compute(move || Ok(Rollup::decode(&stored, &wanted))).await?;
        decoded.map(Some).map_err(|_| self.corrupt("rollup", "it cannot be read"))
    }

    async fn read_rollup(&self, block: &Arc<Block>, via: Via) -> Result<Entry, QueryError> {
        let range = block.rollup_range().unwrap_or_default();
        let section = self.read(range, via).await?;
        let (block, packed) = (Arc::clone(block), section.bytes.clone());
        let raw: Bytes = self.compute(move || block.rollup(&packed)).await?;
        self.keep_on_disk([section]);
        let bytes = raw.len();
        Ok(Entry { cached: Cached::Rollup(raw), bytes })
    }

    /// Counts the traces that do not count here, and returns those in F among them.
    async fn counted_apart(
        &self,
        block: &Block,
        plan: &RollupPlan,
    ) -> Result<(Rollup, Vec<TraceId>), QueryError> {
        let ids = [plan.split().ids(), &self.block.deleted].concat();
        let mut traces = self.traces_among(block, &ids).await?;
        traces.retain(|trace| is_near(plan, trace));
        if traces.is_empty() {
            return Ok((Rollup::default(), Vec::new()));
        }
        let FoundSkeletons { skeletons, undecided } = self.skeletons_of(&traces).await?;
        let own = plan.clone();
        // With one skeleton for each trace, nothing can be ambiguous.
        let count = move || Ok(count_skeletons(&[skeletons], &own, |_| true).0);
        let mut rollup = self.compute(count).await?;
        let is_undecided = |trace: &&Candidate| undecided.binary_search(&trace.id).is_ok();
        let undecided: Vec<u32> =
            traces.iter().filter(is_undecided).map(|trace| trace.ordinal).collect();
        if !undecided.is_empty() {
            let (traces, plan) = (self.fetch_traces(&undecided).await?, plan.clone());
            let counted = self.compute(move || Ok(count_traces(&traces, &plan))).await?;
            rollup.absorb(counted.map_err(|_| self.corrupt("page", "a span cannot be read"))?);
        }
        Ok((
            rollup,
            traces.iter().map(|trace| trace.id).filter(|id| !self.is_deleted(id)).collect(),
        ))
    }
}
