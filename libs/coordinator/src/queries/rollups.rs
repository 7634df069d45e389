//! Computes rollups. Leaves count the traces that are in one place, and the root counts split
//! traces.

use async_trait::async_trait;
use clew_model::{TenantId, Trace, TraceId};
use clew_proto::query::v1::Inspected;
use clew_query::{PartialRollup, RollupPlan, SplitSet, count_span_trees};
use clew_rollup::{Rollup, RollupSelection};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};

use crate::fanout::heads::collect_head_responses;
use crate::fanout::leaf_query::{FetchDetail, FetchLeafQuery, RollupLeafQuery};
use crate::fanout::run::{ReadStep, SnapshotRead};
use crate::partial::missing::MissingSources;
use crate::request::RequestRange;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;
use crate::split::batches::{PendingSplitTraces, count_skipping_damaged};
use crate::split::fetch::exceeds_fetch_limit;
use crate::{PartialResult, QueryCoordinator, StepCost};

/// Number of traces whose skeletons are requested in one step. This is large, because each step
/// reads the names of all spans in every place again.
const SKELETONS_AT_ONCE: usize = 4096;

/// Rollups of several tenants.
#[derive(Debug)]
pub struct TenantRollups {
    pub rollup: Rollup,
    /// The memory reserved for them.
    pub reservation: MemoryReservation,
}

/// A question about rollups. All of its parts read the same cut.
struct RollupRead {
    plan: RollupPlan,
    range: RequestRange,
}

#[async_trait]
impl SnapshotRead for RollupRead {
    type Value = (PartialRollup, MemoryReservation);

    async fn read(
        &self,
        root: &QueryCoordinator,
        snapshot: &TenantSnapshot,
        last: bool,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<Self::Value>, ServiceError> {
        let range = self.range;
        snapshot.report_known_missing(range, missing);
        let split = root.split_set(snapshot, range, missing).await?;
        let plan = self.plan.with_split(split.ids().iter().copied());
        // Every span counts by its own start, so there are none in blocks outside of the range.
        let mut blocks = snapshot.remaining_blocks(range, 0, false, missing);
        let is_near = |kept: &&BlockRef| range.overlaps(kept.block.min_time, kept.block.max_time);
        blocks.extend(snapshot.rollups.iter().filter(is_near).cloned());
        let question = RollupLeafQuery(&plan);
        let (of_blocks, heads) = futures::join!(
            root.query_blocks(snapshot, &blocks, &question, missing),
            root.query_heads(snapshot, &question)
        );
        let of_blocks = of_blocks?;
        let ReadStep::Done(heads) = collect_head_responses(heads, last, missing)? else {
            return Ok(ReadStep::Moved);
        };
        let parts: Vec<PartialRollup> =
            of_blocks.into_iter().chain(heads.into_iter().map(|(_, part)| part)).collect();
        let mut reservation = memory_budget::new_reservation();
        reservation.set(parts.iter().map(PartialRollup::bytes).sum()).await?;
        let mut rolled_up = PartialRollup::default();
        parts.into_iter().for_each(|part| rolled_up.merge(part));
        // There is no limit on spans that were counted by indexes.
        root.check_cost(&Inspected { spans: 0, ..rolled_up.inspected })?;
        let gathering = SplitRollupRun { root, snapshot, range, last, plan: &plan };
        match gathering.run(&mut rolled_up, &mut reservation, missing).await? {
            ReadStep::Done(()) => Ok(ReadStep::Done((rolled_up, reservation))),
            ReadStep::Moved => Ok(ReadStep::Moved),
        }
    }
}

/// The traces in F.
#[derive(Clone, Copy)]
struct SplitRollupRun<'a> {
    root: &'a QueryCoordinator,
    snapshot: &'a TenantSnapshot,
    range: RequestRange,
    last: bool,
    plan: &'a RollupPlan,
}

impl SplitRollupRun<'_> {
    /// Counts them from indexes or, if these are not sufficient, from their spans.
    async fn run(
        self,
        rolled_up: &mut PartialRollup,
        reservation: &mut MemoryReservation,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<()>, ServiceError> {
        let split: SplitSet = std::mem::take(&mut rolled_up.split).into_iter().collect();
        for ids in split.ids().chunks(SKELETONS_AT_ONCE) {
            let ReadStep::Done(part) = self.count_span_trees(ids, missing).await? else {
                return Ok(ReadStep::Moved);
            };
            rolled_up.merge(part);
            reservation.set(rolled_up.bytes()).await?;
        }
        self.count_spans(rolled_up, reservation, missing).await
    }

    /// The result lists the traces that could not be counted.
    async fn count_span_trees(
        self,
        ids: &[TraceId],
        missing: &mut MissingSources,
    ) -> Result<ReadStep<PartialRollup>, ServiceError> {
        let SplitRollupRun { root, snapshot, range, last, plan } = self;
        let (wanted, mut lacks) = (
            FetchLeafQuery { ids, detail: FetchDetail::SpanTrees(plan.options()) },
            MissingSources::default(),
        );
        let found = match root.gather_fragments(snapshot, wanted, range, last, &mut lacks).await {
            Ok(ReadStep::Done(found)) => found,
            Ok(ReadStep::Moved) => return Ok(ReadStep::Moved),
            Err(problem) if exceeds_fetch_limit(&problem) => {
                return Ok(ReadStep::Done(PartialRollup {
                    split: ids.to_vec(),
                    ..PartialRollup::default()
                }));
            }
            Err(problem) => return Err(problem),
        };
        missing.merge(lacks);
        // Places that run an earlier release respond with spans.
        let decoded = found.traces.iter().map(|trace| trace.id);
        let (rest, plan) = (SplitSet::from_iter(decoded.chain(found.unevaluated)), plan.clone());
        let count = move || {
            let is_wanted = |id: &TraceId| !rest.contains(id);
            let (rollup, mut split) = count_span_trees(&found.span_trees, &plan, is_wanted);
            split.extend(rest.ids());
            PartialRollup { rollup, split, inspected: found.inspected }
        };
        root.compute(count).await.map(ReadStep::Done)
    }

    /// Gathers the remaining traces a few at a time, and counts them.
    async fn count_spans(
        self,
        rolled_up: &mut PartialRollup,
        reservation: &mut MemoryReservation,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<()>, ServiceError> {
        let SplitRollupRun { root, snapshot, range, last, plan } = self;
        let mut ids = std::mem::take(&mut rolled_up.split);
        ids.sort_unstable();
        let mut cost = StepCost::new("gather split traces", ids.len());
        let mut waiting = PendingSplitTraces::new(&ids);
        loop {
            let next = root.next_whole_traces(snapshot, &mut waiting, range, last, missing).await?;
            let whole = match next {
                ReadStep::Done(Some(whole)) => whole,
                ReadStep::Done(None) => return Ok(ReadStep::Done(())),
                ReadStep::Moved => return Ok(ReadStep::Moved),
            };
            for part in root.roll_up_traces(whole.traces, plan, missing).await? {
                cost.add(0, Some(&part.inspected));
                root.check_cost(&cost.inspected)?;
                rolled_up.merge(part);
            }
            reservation.set(rolled_up.bytes()).await?;
        }
    }
}

impl QueryCoordinator {
    /// The rollups of `tenants`.
    ///
    /// # Errors
    /// [`ServiceError`] if a limit is exceeded, or if nothing can be read.
    pub async fn rollups(
        &self,
        tenants: &[TenantId],
        wanted: &RollupSelection,
    ) -> Result<PartialResult<TenantRollups>, ServiceError> {
        let plan = RollupPlan::new(wanted.clone()).with_options(self.rollup_options());
        let clew_query::TimeRange { start, end } = plan.range();
        let rolling_up = RollupRead { plan, range: RequestRange { start, end } };
        let (of_tenants, missing) = self.run(tenants, &rolling_up).await?;
        let (mut sum, mut reservations) = (PartialRollup::default(), Vec::new());
        for (rolled_up, reservation) in of_tenants {
            sum.merge(rolled_up);
            reservations.push(reservation);
        }
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(sum.bytes()).await?;
        Ok(PartialResult { value: TenantRollups { rollup: sum.rollup, reservation }, missing })
    }

    /// Counts whole traces. Damaged ones are reported as missing, and do not affect the others.
    pub async fn roll_up_traces(
        &self,
        traces: Vec<Trace>,
        plan: &RollupPlan,
        missing: &mut MissingSources,
    ) -> Result<Vec<PartialRollup>, ServiceError> {
        count_skipping_damaged(traces, missing, |traces| {
            self.blocks.engine().rollup_from_traces(traces, plan)
        })
        .await
    }
}
