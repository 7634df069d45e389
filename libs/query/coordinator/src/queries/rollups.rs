//! Reads the rollups of some tenants, in parts if they do not fit into memory.

mod scoped;

use async_trait::async_trait;
use clew_engine::{PartialRollup, RollupPlan};
use clew_model::{TenantId, TimeRange, Trace};
use clew_promql::halve_selection;
use clew_rollup::{PeerDirectory, Rollup, RollupSelection};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use futures::future::BoxFuture;

pub use self::scoped::PEER_LOOKBACK;
use crate::coordinator::QueryCoordinator;
use crate::error::ReadResult;
use crate::fanout::scope::QueryScope;
use crate::freshness::ReadFreshness;
use crate::partial::missing::{MissingSources, PartialResult};
use crate::rollup_cache::{RollupReader, RollupStore};
use crate::run::SnapshotRead;
use crate::split::batches::count_skipping_damaged;

/// The sum of the rollups of some tenants.
#[derive(Debug)]
pub struct TenantRollups {
    pub rollup: Rollup,
    /// Empty unless calls or gaps were selected [in a scope](RollupSelection::in_scope).
    pub peers: PeerDirectory,
    pub reservation: MemoryReservation,
}

struct RollupRead<'a> {
    store: &'a RollupStore,
    plan: &'a RollupPlan,
    freshness: ReadFreshness,
}

#[async_trait]
impl SnapshotRead for RollupRead<'_> {
    type Value = TenantRollups;

    fn only_rollups(&self, _: TimeRange) -> Option<(Vec<RollupPlan>, &ReadFreshness)> {
        Some((vec![self.plan.clone()], &self.freshness))
    }

    async fn read(
        &self,
        scope: QueryScope<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<TenantRollups> {
        let max_age = self.freshness.max_age().unwrap_or_default();
        let reader = RollupReader { store: self.store, scope, max_age };
        let (PartialRollup { rollup, .. }, reservation) = reader.read(self.plan, missing).await?;
        Ok(TenantRollups { rollup, peers: PeerDirectory::default(), reservation })
    }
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
        let freshness = ReadFreshness::current(self.clock());
        let read = RollupRead { store: &self.rollup_store, plan: &plan, freshness };
        let (mut of_tenants, missing) = self.run(tenants, plan.range(), &read).await?;
        let mut value = of_tenants.pop().unwrap_or_else(|| TenantRollups {
            rollup: Rollup::default(),
            peers: PeerDirectory::default(),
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

    /// Counts whole traces. Damaged ones are reported as missing, and do not affect the others.
    pub async fn roll_up_traces(
        &self,
        traces: Vec<Trace>,
        plan: &RollupPlan,
        missing: &mut MissingSources,
    ) -> Result<Vec<PartialRollup>, ServiceError> {
        count_skipping_damaged(traces, missing, |traces| {
            self.context.blocks.engine().rollup_from_traces(traces, plan)
        })
        .await
    }
}
