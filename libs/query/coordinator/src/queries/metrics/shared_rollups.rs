//! Lets the queries of a [batch](QueryBatch) read each rollup once.

use std::sync::Arc;

use clew_engine::{PartialRollup, RollupPlan};
use clew_rollup::RollupSelection;
use clew_runtime::memory_budget;

use crate::batch::{QueryBatch, SharedRollup};
use crate::error::{ReadError, ReadResult};
use crate::partial::missing::MissingSources;
use crate::rollup_cache::RollupReader;

impl RollupReader<'_> {
    /// Like [`RollupReader::read`], but within a batch the rollup may have further services.
    pub(super) async fn read_shared(
        self,
        plan: &RollupPlan,
        missing: &mut MissingSources,
    ) -> ReadResult<SharedRollup> {
        // A later query would not know that the snapshot of this one has lacked a shard.
        if let Some(batch) =
            QueryBatch::current().filter(|_| self.scope.snapshot.missing.is_empty())
            && let Some(rollup) = Box::pin(self.read_in_batch(&batch, plan)).await?
        {
            return Ok(rollup);
        }
        Ok(Arc::new(Box::pin(self.read(plan, missing)).await?))
    }

    async fn read_in_batch(
        self,
        batch: &QueryBatch,
        plan: &RollupPlan,
    ) -> ReadResult<Option<SharedRollup>> {
        let tenant = &self.scope.snapshot.tenant;
        let (selection, wider) = batch.widen(tenant, plan.selection());
        let Some(slot) = batch.rollup_slot(tenant, &selection) else { return Ok(None) };
        let read = || async {
            if let Some(wider) = wider
                && let Some(slot) = batch.rollup_slot(tenant, &wider)
                && let Some(whole) =
                    slot.get_or_try_init(|| self.read_complete(plan, wider)).await?
            {
                return self.cut_from(Arc::clone(whole), selection).await.map(Some);
            }
            self.read_complete(plan, selection).await
        };
        slot.get_or_try_init(read).await.cloned()
    }

    /// `None` after a failure. Each query has to report what it lacks, and alone it may be within the limits.
    async fn read_complete(
        self,
        plan: &RollupPlan,
        selection: RollupSelection,
    ) -> ReadResult<Option<SharedRollup>> {
        let mut missing = MissingSources::default();
        match Box::pin(self.read(&plan.with_selection(selection), &mut missing)).await {
            Err(ReadError::Failed(_)) => Ok(None),
            read => Ok(missing.is_empty().then_some(Arc::new(read?))),
        }
    }

    async fn cut_from(
        self,
        whole: SharedRollup,
        selection: RollupSelection,
    ) -> ReadResult<SharedRollup> {
        let rollup = self.scope.context.compute(move || whole.0.rollup.select(&selection)).await?;
        let part = PartialRollup { rollup, ..PartialRollup::default() };
        let mut reservation = memory_budget::new_reservation();
        reservation.set(part.bytes()).await?;
        Ok(Arc::new((part, reservation)))
    }
}
