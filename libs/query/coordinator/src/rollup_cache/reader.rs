//! Reads the rollup of a scope. Earlier periods come from merged rollups, and recent minutes from
//! a checkpoint, where these are up to date. The other minutes come from blocks and heads.

use std::ops::Range;
use std::sync::Arc;

use clew_engine::{PartialRollup, RollupPlan, RollupSum, SplitSet};
use clew_rollup::{Minute, RollupSelection, decode_chunks};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use futures::stream::{self, StreamExt};
use tokio::sync::Mutex;

use super::merged::period::time_range;
use super::store::{RollupStore, StoredRollup, damaged};
use crate::cost::StepCost;
use crate::error::{ReadError, ReadResult};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::request::decode_range;

/// Number of ranges of one stored rollup that are read and decoded concurrently.
const READS_AT_ONCE: usize = 4;

/// Whether sums have the selected dimensions.
pub(super) fn has_dimensions(plan: &RollupPlan) -> bool {
    plan.selection().dimensions.iter().flatten().all(|name| plan.options().has_dimension(name))
}

#[derive(Clone, Copy)]
pub(crate) struct RollupReader<'a> {
    pub(crate) store: &'a RollupStore,
    pub(crate) scope: QueryScope<'a>,
}

impl RollupReader<'_> {
    pub(crate) async fn read(
        self,
        plan: &RollupPlan,
        missing: &mut MissingSources,
    ) -> ReadResult<(PartialRollup, MemoryReservation)> {
        let QueryScope { context, snapshot, last, .. } = self.scope;
        snapshot.report_known_missing(plan.range(), missing);
        let reservation = Mutex::new(memory_budget::new_reservation());
        let (sum, mut pending) = self.sum_merged_rollups(plan, &reservation).await?;
        let (mut reservation, mut cost) =
            (reservation.into_inner(), StepCost::new("read rollups", 0));
        while let Some(minutes) = pending.pop() {
            let (start, plan) = (minutes.start, plan.with_minutes(minutes));
            let scope = QueryScope::new(context, snapshot, plan.range(), last);
            let part =
                match Box::pin(RollupReader { scope, ..self }.read_checkpoint(&plan, missing))
                    .await?
                {
                    Some((from, part)) => {
                        pending.extend((start < from).then_some(start..from));
                        part
                    }
                    None if self.head_sums_hide(&plan.selection().minutes) => {
                        return Err(ReadError::Restart);
                    }
                    None => Box::pin(scope.roll_up(&plan, &SplitSet::default(), missing)).await?,
                };
            cost.add(0, Some(&part.inspected));
            let total = sum.clone();
            context.compute(move || total.add(part.rollup)).await?;
            reservation.set(sum.bytes()).await?;
        }
        let rollup = context.compute(move || sum.take()).await?;
        reservation.set(rollup.bytes() as u64).await?;
        Ok((
            PartialRollup { rollup, inspected: cost.inspected, ..PartialRollup::default() },
            reservation,
        ))
    }

    /// Whether the snapshot has head sums in place of heads that had spans near these minutes.
    pub(super) fn head_sums_hide(self, minutes: &Range<Minute>) -> bool {
        let near = time_range(minutes).widened(self.scope.context.horizon());
        let period = self.scope.snapshot.head_sums.as_ref().and_then(|sums| sums.head_period);
        period.map(decode_range).is_some_and(|period| near.overlaps(period.start, period.end))
    }

    /// The outer error ends the query. After the inner one, it reads the blocks instead.
    pub(super) async fn read_stored_rollup(
        self,
        stored: &StoredRollup,
        selection: &RollupSelection,
        sum: &RollupSum,
        reservation: &Mutex<MemoryReservation>,
    ) -> Result<Result<(), ServiceError>, ServiceError> {
        let directory = match self.store.directory(stored).await {
            Ok(directory) => directory,
            Err(error) => return Ok(Err(error)),
        };
        let mut reads = Vec::new();
        for (part, ranges) in directory.reads(selection) {
            let part = Arc::new(part);
            reads.extend(ranges.into_iter().map(|range| (Arc::clone(&part), range)));
        }
        let add = |(part, range): (Arc<RollupSelection>, Range<u64>)| async move {
            let (chunks, total) = (self.store.chunks(stored, range).await, sum.clone());
            let decode = move || {
                total.add(decode_chunks(&chunks?, &part).map_err(damaged)?);
                Ok(())
            };
            self.scope.context.compute(decode).await
        };
        let mut additions = stream::iter(reads).map(add).buffered(READS_AT_ONCE);
        while let Some(added) = additions.next().await {
            if let Err(error) = added? {
                return Ok(Err(error));
            }
            reservation.lock().await.set(sum.bytes()).await?;
        }
        Ok(Ok(()))
    }
}
