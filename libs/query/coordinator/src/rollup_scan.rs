//! Computes the rollup of the sources of one scope. Leaves count the traces that are in one source,
//! and this process counts split traces.
//!
//! Blocks that a checkpoint has summed are only read for the traces that continue in other sources.
//! These are counted as a whole, and what the sums have of them is retracted. In an increment, the
//! same holds for all blocks, and for the earlier entries of heads.

mod cached_joins;
mod detached_logs;
mod split_traces;
mod trace_versions;

use std::collections::BTreeSet;

use async_trait::async_trait;
use clew_engine::{PartialRollup, RollupPlan, SplitSet};
use clew_model::time::HOUR_NANOS;
use clew_model::{TimeRange, inject_bug};
use clew_proto::query::v1::Inspected;
use clew_proto::query::v1::leaf_request::LeafOperation;
use clew_proto::query::v1::leaf_response::LeafResult;
use clew_rollup::{RollupFormat, to_minute};
use clew_runtime::{ServiceError, memory_budget};

use self::split_traces::SplitTraceCounter;
use crate::error::ReadResult;
use crate::fanout::leaf_query::{CopyPeriodLeafQuery, RollupLeafQuery, decode_leaf_response};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::request::decode_range;
use crate::shard_groups::{ShardQuery, TraceQuery, take_undeferred};

impl QueryScope<'_> {
    /// Counts the minutes of the plan, which are those of the scope.
    pub(crate) async fn roll_up(
        self,
        plan: &RollupPlan,
        at_root: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<PartialRollup> {
        let (mut sum, mut reservation) =
            (PartialRollup::default(), memory_budget::new_reservation());
        for slice in self.time_slices() {
            let plan = match slice == self.range {
                true => plan.clone(),
                false => plan.with_minutes(
                    to_minute(slice.start.0)..to_minute(slice.end.0).saturating_add(1),
                ),
            };
            let scope = self.with_range(slice);
            let detached = Box::pin(scope.traces_with_detached_errors(&plan, missing)).await?;
            let part = scope.evaluate(&plan, &at_root.union(&detached), missing).await?;
            sum = self.add_rollups(vec![sum, part]).await?;
            reservation.set(sum.bytes()).await?;
        }
        Ok(sum)
    }

    /// The period in which other sources may have copies or parts of the spans of the scope.
    pub(crate) async fn copy_period(
        self,
        missing: &mut MissingSources,
    ) -> ReadResult<Option<TimeRange>> {
        let blocks = self.snapshot.select_blocks(TimeRange::ALL, |_| true);
        // Leaves only tell the period of spans.
        if blocks.iter().any(|block| block.block.spans == 0) {
            return Ok(Some(TimeRange::ALL));
        }
        let responses = self.query_leaves(&blocks, &CopyPeriodLeafQuery, missing).await?;
        let periods =
            responses.into_iter().filter_map(|response| response.period).map(decode_range);
        Ok(periods.reduce(TimeRange::covering))
    }

    async fn add_rollups(self, parts: Vec<PartialRollup>) -> Result<PartialRollup, ServiceError> {
        let add = move || {
            let mut sum = PartialRollup::default();
            parts.into_iter().for_each(|part| sum.merge(part));
            sum
        };
        self.context.compute(add).await
    }
}

#[async_trait]
impl ShardQuery for RollupPlan {
    type Partial = PartialRollup;

    async fn evaluate(
        &self,
        scope: QueryScope<'_>,
        deferred: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<Self::Partial> {
        let split = scope.split_set(missing).await?.union(deferred);
        let plan = &self.with_split(split.ids().iter().copied());
        // Every span counts at its own start or end, so blocks outside of the range have none.
        let mut blocks = scope.blocks(false, missing);
        // Without spans, stats count from the start of their hour.
        let without_spans = scope.snapshot.select_blocks(scope.range.widened(HOUR_NANOS), |kept| {
            kept.spans == 0 && plan.overlaps(kept.min_time, kept.max_time, 0)
        });
        inject_bug!("bug::sums_without_sampled", let without_spans = Vec::new());
        blocks.extend(without_spans);
        if plan.counts_usage() {
            let known = BTreeSet::from_iter(blocks.iter().map(|block| block.object));
            let mut with_logs = scope.snapshot.blocks_with_spans_or_logs(scope.range);
            with_logs.retain(|block| {
                !known.contains(&block.object) && !missing.contains(&block.display_name())
            });
            blocks.extend(with_logs);
        }
        let is_increment = scope.snapshot.is_increment();
        blocks.retain(|block| !block.is_summed && !is_increment);
        let parts = scope.query_leaves(&blocks, &RollupLeafQuery(plan), missing).await?;
        let mut reservation = memory_budget::new_reservation();
        reservation.set(parts.iter().map(PartialRollup::bytes).sum()).await?;
        let mut partial = scope.add_rollups(parts).await?;
        drop(reservation);
        // There is no limit on spans that were counted by indexes.
        scope.context.check_cost(&Inspected { spans: 0, ..partial.inspected })?;
        let counter = SplitTraceCounter { scope, plan: self };
        // A new fragment outside of the range can change how the summed ones in it count.
        if is_increment {
            partial.split = Box::pin(counter.changed_traces(&split, missing)).await?.ids().to_vec();
        } else if scope.snapshot.has_summed_blocks() {
            partial.split = split.ids().to_vec();
            partial = Box::pin(counter.add_cached_joins(partial, deferred)).await?;
        }
        self.join(scope, partial, deferred, missing).await
    }

    async fn merge(
        &self,
        scope: QueryScope<'_>,
        parts: [Self::Partial; 2],
    ) -> Result<Self::Partial, ServiceError> {
        scope.add_rollups(parts.into()).await
    }

    fn bytes(partial: &PartialRollup) -> u64 {
        partial.bytes()
    }

    fn message(&self) -> LeafOperation {
        LeafOperation::Rollup(self.request())
    }

    fn encode(partial: Self::Partial) -> Result<LeafResult, ServiceError> {
        Ok(LeafResult::Rollup(partial.encode(RollupFormat::Current)))
    }

    fn decode(&self, answer: Option<LeafResult>) -> Result<Self::Partial, ServiceError> {
        decode_leaf_response(&RollupLeafQuery(self), answer)
    }
}

#[async_trait]
impl TraceQuery for RollupPlan {
    async fn join(
        &self,
        scope: QueryScope<'_>,
        mut partial: Self::Partial,
        deferred: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<Self::Partial> {
        let ids = take_undeferred(&mut partial.split, deferred);
        if ids.is_empty() {
            return Ok(partial);
        }
        let mut reservation = memory_budget::new_reservation();
        reservation.set(partial.bytes()).await?;
        let (whole, _reservation) =
            SplitTraceCounter { scope, plan: self }.join(&ids, missing).await?;
        Ok(scope.add_rollups(vec![partial, whole]).await?)
    }
}
