//! Computes rollups. Whole hours and days come from merged rollups, where these are up to date. For
//! the other minutes, leaves count the traces that are in one source, and the root counts split
//! traces.

mod split_traces;

use async_trait::async_trait;
use clew_model::TenantId;
use clew_promql::halve_selection;
use clew_proto::query::v1::Inspected;
use clew_query::{PartialRollup, RollupPlan, RollupSum, SplitSet};
use clew_rollup::{Rollup, RollupSelection};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};

use self::split_traces::SplitTraceCounter;
use crate::coordinator::QueryCoordinator;
use crate::fanout::heads::collect_head_responses;
use crate::fanout::leaf_query::RollupLeafQuery;
use crate::fanout::run::{ReadStep, SnapshotRead};
use crate::partial::missing::{MissingSources, PartialResult};
use crate::request::RequestRange;
use crate::snapshot::tenant::TenantSnapshot;

/// The sum of the rollups of some tenants.
#[derive(Debug)]
pub struct TenantRollups {
    pub rollup: Rollup,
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

const HOUR_NANOS: u64 = 3_600_000_000_000;

fn request_range(plan: &RollupPlan) -> RequestRange {
    let clew_query::TimeRange { start, end } = plan.range();
    RequestRange { start, end }
}

impl QueryCoordinator {
    /// The selected part of the rollups of `tenants`.
    ///
    /// # Errors
    /// [`ServiceError`] if a limit is exceeded, or if nothing can be read.
    pub async fn rollups(
        &self,
        tenants: &[TenantId],
        selection: &RollupSelection,
    ) -> Result<PartialResult<TenantRollups>, ServiceError> {
        let plan = RollupPlan::new(selection.clone()).with_options(self.rollup_options());
        let (mut of_tenants, missing) = self.run(tenants, &plan).await?;
        let mut value = of_tenants.pop().unwrap_or_else(|| TenantRollups {
            rollup: Rollup::default(),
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
    pub async fn next_rollups(
        &self,
        tenants: &[TenantId],
        pending: &mut Vec<RollupSelection>,
    ) -> Result<Option<(RollupSelection, PartialResult<TenantRollups>)>, ServiceError> {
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
        let (sum, mut reservation) = (RollupSum::default(), memory_budget::new_reservation());
        for minutes in self.add_merged_rollups(snapshot, plan, &sum, &mut reservation).await? {
            let plan = plan.with_selection(RollupSelection { minutes, ..plan.selection().clone() });
            let step = self.add_sources(snapshot, &plan, last, &sum, missing).await?;
            let ReadStep::Done(()) = step else { return Ok(ReadStep::Moved) };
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
        Ok(ReadStep::Done(TenantRollups { rollup, reservation }))
    }

    /// Adds the rollups of blocks and heads to `sum`.
    async fn add_sources(
        &self,
        snapshot: &TenantSnapshot,
        plan: &RollupPlan,
        last: bool,
        sum: &RollupSum,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<()>, ServiceError> {
        let range = request_range(plan);
        let split = self.split_set(snapshot, range, missing).await?;
        let plan = &plan.with_split(split.ids().iter().copied());
        // Every span counts at its own start or end, so blocks outside of the range have none.
        let mut blocks = snapshot.remaining_blocks(range, 0, false, missing);
        // Without spans, stats count from the start of their hour.
        blocks.extend(snapshot.select_blocks(range.widened(HOUR_NANOS), |_, kept| {
            kept.spans == 0 && plan.overlaps(kept.min_time, kept.max_time, 0)
        }));
        let query = RollupLeafQuery(plan);
        let (of_blocks, heads) = futures::join!(
            self.query_blocks(snapshot, &blocks, &query, missing),
            self.query_heads(snapshot, &query)
        );
        let mut parts = of_blocks?;
        let ReadStep::Done(heads) = collect_head_responses(heads, last, missing)? else {
            return Ok(ReadStep::Moved);
        };
        parts.extend(heads.into_iter().map(|(_, part)| part));
        let mut reservation = memory_budget::new_reservation();
        reservation.set(parts.iter().map(PartialRollup::bytes).sum()).await?;
        let (mut rollups, mut rest) = (Vec::new(), PartialRollup::default());
        for mut part in parts {
            rollups.push(std::mem::take(&mut part.rollup));
            rest.merge(part);
        }
        // There is no limit on spans that were counted by indexes.
        self.check_cost(&Inspected { spans: 0, ..rest.inspected })?;
        let counter = SplitTraceCounter { coordinator: self, snapshot, range, last, plan };
        let counted = counter.count(&SplitSet::from_iter(rest.split), missing).await?;
        let ReadStep::Done((of_split, _reservation)) = counted else { return Ok(ReadStep::Moved) };
        rollups.push(of_split.rollup);
        let sum = sum.clone();
        self.compute(move || rollups.into_iter().for_each(|rollup| sum.add(rollup))).await?;
        Ok(ReadStep::Done(()))
    }
}
