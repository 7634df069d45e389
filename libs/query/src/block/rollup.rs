//! The rollup that is stored with a block. Some traces do not count there, because they are also
//! stored elsewhere or have been deleted since. They are counted separately from the index and
//! subtracted.

use std::hash::BuildHasher;
use std::sync::Arc;

use bytes::Bytes;
use clew_block::Block;
use clew_model::{TraceId, planted};
use clew_rollup::{Family, Rollup, Wanted, minute_of};
use rustc_hash::FxBuildHasher;

use super::cache::{Cached, Entry, Part};
use super::reads::Via;
use super::source::BlockSource;
use crate::metrics::{MetricsPlan, OfSource, Told, measure_rollup};
use crate::rollup::{FoundSkeletons, OfIndex, RollupPlan, count_skeletons, count_traces, is_near};
use crate::{Candidate, QueryError};

/// A decoded rollup in the cache.
#[derive(Debug)]
pub(super) struct Counted {
    /// What was wanted, whether IDs in names were replaced, and which traces were subtracted.
    purpose: (Wanted, bool, Vec<TraceId>),
    rollup: Arc<Rollup>,
}

impl BlockSource {
    /// The requested part of the block's rollup, or `None` if it has none.
    pub(super) async fn stored_rollup(
        &self,
        plan: &RollupPlan,
    ) -> Result<Option<OfIndex>, QueryError> {
        let block = self.opened().await?;
        if block.rollup_range().is_none() {
            return Ok(None);
        }
        let apart = self.traces_apart(&block, plan).await?;
        let ids: Vec<TraceId> = apart.iter().map(|trace| trace.id).collect();
        let split = ids.iter().filter(|id| !self.is_deleted(id)).copied().collect();
        let purpose = (self.simplest(&block, plan.wanted()), plan.replaces_ids(), ids);
        let part = Part::Counted(FxBuildHasher.hash_one(&purpose));
        let rollup = match self.cached(part) {
            Some(Cached::Counted(known)) if known.purpose == purpose => Arc::clone(&known.rollup),
            _ => {
                let rollup = Arc::new(self.rollup_without(&block, plan, &apart).await?);
                // Only diagnoses need these series. They are by far the most, and are asked for
                // again and again during an incident.
                if plan.wanted().families.has(Family::OwnTimes) {
                    let counted = Arc::new(Counted { purpose, rollup: Arc::clone(&rollup) });
                    self.keep(
                        part,
                        Entry { cached: Cached::Counted(counted), bytes: rollup.bytes() },
                    );
                }
                rollup
            }
        };
        let spans = usize::try_from(self.block.place.spans).unwrap_or(usize::MAX);
        Ok(Some(OfIndex { rollup, undecided: Vec::new(), split, spans }))
    }

    /// The same for all time ranges that include the same minutes of this block.
    fn simplest(&self, block: &Block, wanted: &Wanted) -> Wanted {
        let (place, mut minutes) = (&self.block.place, wanted.minutes.clone());
        // Without spans, figures are stored by the hour, which may begin before the block.
        if wanted.step == 1 && place.spans > 0 && !block.footer().heritage.thinned {
            minutes.start = minutes.start.max(minute_of(place.min_time.0));
            minutes.end = minutes.end.min(minute_of(place.max_time.0).saturating_add(1));
        }
        Wanted { minutes, ..wanted.clone() }
    }

    async fn rollup_without(
        &self,
        block: &Arc<Block>,
        plan: &RollupPlan,
        apart: &[Candidate],
    ) -> Result<Rollup, QueryError> {
        let stored = self.read_stored(block, plan.wanted()).await?.unwrap_or_default();
        let alike = plan.replacing_ids(stored.is_without_ids());
        let mut rollup = self.subtract(stored, apart, &alike).await?;
        if plan.replaces_ids() {
            rollup.replace_ids();
        }
        Ok(rollup)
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
            let traces = self.traces_apart(&block, &apart).await?;
            rollup = self.subtract(rollup, &traces, &apart).await?;
        }
        let mut told = Told::default();
        if plan.told().ids().iter().any(is_here) {
            told = self.told(&self.lend_index().await?, plan).await?;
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

    /// The traces that are in the rollup, but do not count here.
    async fn traces_apart(
        &self,
        block: &Block,
        plan: &RollupPlan,
    ) -> Result<Vec<Candidate>, QueryError> {
        let ids = plan.split().ids().iter().chain(&*self.block.deleted);
        let mut traces = self.traces_among(block, ids).await?;
        traces.retain(|trace| is_near(plan, trace));
        Ok(traces)
    }

    async fn subtract(
        &self,
        mut rollup: Rollup,
        traces: &[Candidate],
        plan: &RollupPlan,
    ) -> Result<Rollup, QueryError> {
        if traces.is_empty() {
            return Ok(rollup);
        }
        let FoundSkeletons { skeletons, undecided } = self.skeletons_of(traces).await?;
        let is_undecided = |trace: &&Candidate| undecided.binary_search(&trace.id).is_ok();
        let undecided: Vec<u32> =
            traces.iter().filter(is_undecided).map(|trace| trace.ordinal).collect();
        let decoded =
            if undecided.is_empty() { Vec::new() } else { self.fetch_traces(&undecided).await? };
        let plan = plan.clone();
        self.compute(move || {
            // With one skeleton for each trace, nothing can be ambiguous.
            let (mut apart, _) = count_skeletons(&[skeletons], &plan, |_| true);
            apart.absorb(count_traces(&decoded, &plan)?);
            rollup.subtract(&apart);
            Ok(rollup)
        })
        .await
    }
}
