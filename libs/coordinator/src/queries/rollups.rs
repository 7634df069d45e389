//! Computes rollups. Whole hours and days come from merged rollups, and recent minutes from a
//! checkpoint, where these are up to date. The other minutes come from blocks and heads.

mod detached_logs;
mod scan;
mod scoped;
mod split_traces;

use async_trait::async_trait;
use clew_model::TenantId;
use clew_promql::halve_selection;
use clew_proto::query::v1::Inspected;
use clew_query::{RollupPlan, RollupSum, SplitSet};
use clew_rollup::{PeerDirectory, Rollup, RollupSelection};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use futures::future::BoxFuture;

pub use self::scoped::PEER_LOOKBACK;
use crate::coordinator::QueryCoordinator;
use crate::cost::StepCost;
use crate::fanout::run::{ReadStep, SnapshotRead, done};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::{MissingSources, PartialResult};
use crate::request::RequestRange;
use crate::snapshot::tenant::TenantSnapshot;

/// The sum of the rollups of some tenants.
#[derive(Debug)]
pub struct TenantRollups {
    pub rollup: Rollup,
    /// Empty unless calls or gaps were selected [in a scope](RollupSelection::in_scope).
    pub peers: PeerDirectory,
    /// What was read from blocks and heads.
    pub(crate) inspected: Inspected,
    pub reservation: MemoryReservation,
}

#[async_trait]
impl SnapshotRead for RollupPlan {
    type Value = TenantRollups;

    async fn read(
        &self,
        coordinator: &QueryCoordinator,
        snapshot: &TenantSnapshot,
        last: bool,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<TenantRollups>, ServiceError> {
        coordinator.read_rollups(snapshot, self, last, missing).await
    }
}

pub(crate) fn request_range(plan: &RollupPlan) -> RequestRange {
    let clew_query::TimeRange { start, end } = plan.range();
    RequestRange { start, end }
}

/// A selection, or a part of one, with its result.
type RollupPart = (RollupSelection, PartialResult<TenantRollups>);

impl QueryCoordinator {
    /// The selected part of the rollups of `tenants`.
    ///
    /// # Errors
    /// [`ServiceError`] if a limit is exceeded, or if nothing can be read.
    pub fn rollups<'a>(
        &'a self,
        tenants: &'a [TenantId],
        selection: &'a RollupSelection,
    ) -> BoxFuture<'a, Result<PartialResult<TenantRollups>, ServiceError>> {
        Box::pin(async move {
            match &selection.scope {
                Some(scope) => Box::pin(self.scoped_rollups(tenants, selection, scope)).await,
                None => self.rollups_as_counted(tenants, selection).await,
            }
        })
    }

    async fn rollups_as_counted(
        &self,
        tenants: &[TenantId],
        selection: &RollupSelection,
    ) -> Result<PartialResult<TenantRollups>, ServiceError> {
        let plan = RollupPlan::new(selection.clone()).with_options(self.rollup_options());
        let (mut of_tenants, missing) = self.run(tenants, &plan).await?;
        let mut value = of_tenants.pop().unwrap_or_else(|| TenantRollups {
            rollup: Rollup::default(),
            peers: PeerDirectory::default(),
            inspected: Inspected::default(),
            reservation: memory_budget::new_reservation(),
        });
        if !of_tenants.is_empty() {
            let add = move || {
                of_tenants.into_iter().for_each(|other| value.rollup.merge(other.rollup));
                value.rollup.limit_cardinality();
                value
            };
            value = self.compute(add).await?;
            value.reservation.set(value.rollup.bytes() as u64).await?;
        }
        Ok(PartialResult { value, missing })
    }

    /// Reads the last of the `pending` selections. While that needs more memory than a query may
    /// have, it is halved, and the other half stays pending.
    ///
    /// # Errors
    /// As [`QueryCoordinator::rollups`].
    pub fn next_rollups<'a>(
        &'a self,
        tenants: &'a [TenantId],
        pending: &'a mut Vec<RollupSelection>,
    ) -> BoxFuture<'a, Result<Option<RollupPart>, ServiceError>> {
        Box::pin(async move {
            while let Some(selection) = pending.pop() {
                match self.rollups(tenants, &selection).await {
                    Ok(read) => return Ok(Some((selection, read))),
                    Err(error) if memory_budget::is_too_large(&error) => {
                        pending.extend(halve_selection(&selection).ok_or(error)?.into_iter().rev());
                    }
                    Err(error) => return Err(error),
                }
            }
            Ok(None)
        })
    }

    /// Computes the rollup of one snapshot.
    pub(crate) async fn read_rollups(
        &self,
        snapshot: &TenantSnapshot,
        plan: &RollupPlan,
        last: bool,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<TenantRollups>, ServiceError> {
        snapshot.report_known_missing(request_range(plan), missing);
        let (sum, mut reservation) =
            (RollupSum::new(plan.selection()), memory_budget::new_reservation());
        let mut cost = StepCost::new("read rollups", 0);
        let mut pending = self.add_merged_rollups(snapshot, plan, &sum, &mut reservation).await?;
        while let Some(minutes) = pending.pop() {
            let (start, plan) = (minutes.start, plan.with_minutes(minutes));
            let scope = QueryScope::new(self, snapshot, request_range(&plan), last);
            let part = match done!(Box::pin(scope.read_checkpoint(&plan, missing)).await?) {
                Some((from, part)) => {
                    pending.extend((start < from).then_some(start..from));
                    part
                }
                None => done!(Box::pin(scope.roll_up(&plan, &SplitSet::default(), missing)).await?),
            };
            cost.add(0, Some(&part.inspected));
            let total = sum.clone();
            self.compute(move || total.add(part.rollup)).await?;
            reservation.set(sum.bytes()).await?;
        }
        let plan = plan.clone();
        let finish = move || {
            let mut rollup = sum.take();
            // Leaves of earlier releases respond with all series.
            if plan.options().is_legacy() {
                rollup.project(plan.selection());
            }
            rollup
        };
        let rollup = self.compute(finish).await?;
        reservation.set(rollup.bytes() as u64).await?;
        Ok(ReadStep::Done(TenantRollups {
            rollup,
            peers: PeerDirectory::default(),
            inspected: cost.inspected,
            reservation,
        }))
    }
}
