//! The sources and the time range that a part of a query reads.

use clew_model::TimeRange;
use clew_query::SplitSet;
use clew_runtime::ServiceError;

use super::context::QueryContext;
use super::heads::collect_head_responses;
use super::leaf_query::{LeafQuery, SplitIdsLeafQuery};
use crate::cost::{StepCost, StepCosts};
use crate::error::ReadResult;
use crate::partial::missing::MissingSources;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;

#[derive(Clone, Copy)]
pub(crate) struct QueryScope<'a> {
    pub(crate) context: &'a QueryContext,
    pub(crate) snapshot: &'a TenantSnapshot,
    pub(crate) range: TimeRange,
    /// Whether the query is in its last attempt, in which a flushed shard is reported as missing.
    pub(crate) last: bool,
    /// Whether this is all that the query reads, so that its intermediate results may be shown.
    pub(crate) is_whole: bool,
    pub(crate) costs: Option<&'a StepCosts>,
}

impl<'a> QueryScope<'a> {
    pub(crate) fn new(
        context: &'a QueryContext,
        snapshot: &'a TenantSnapshot,
        range: TimeRange,
        last: bool,
    ) -> QueryScope<'a> {
        QueryScope { context, snapshot, range, last, is_whole: true, costs: None }
    }

    pub(crate) fn with_costs(self, costs: &'a StepCosts) -> QueryScope<'a> {
        QueryScope { costs: Some(costs), ..self }
    }

    pub(crate) fn with_range(self, range: TimeRange) -> QueryScope<'a> {
        QueryScope { range, is_whole: self.is_whole && range == self.range, ..self }
    }

    /// Some of the sources. Their steps are too many to be explained one by one.
    pub(crate) fn with_snapshot(self, snapshot: &'a TenantSnapshot) -> QueryScope<'a> {
        QueryScope { snapshot, is_whole: false, costs: None, ..self }
    }

    /// The sources that have all traces that can match. Their results are those of the whole scope.
    pub(crate) fn narrowed_to(self, snapshot: &'a TenantSnapshot) -> QueryScope<'a> {
        QueryScope { snapshot, ..self }
    }

    pub(crate) fn record(self, cost: StepCost) {
        if let Some(costs) = self.costs {
            costs.push(cost);
        }
    }

    pub(crate) fn marked_blocks(self) -> Vec<BlockRef> {
        self.snapshot.marked_blocks(self.range, self.context.horizon())
    }

    /// See [`TenantSnapshot::remaining_blocks`].
    pub(crate) fn blocks(self, wide: bool, missing: &MissingSources) -> Vec<BlockRef> {
        self.snapshot.remaining_blocks(self.range, self.context.horizon(), wide, missing)
    }

    /// The traces that may have spans in several sources, and may overlap the range.
    pub(crate) async fn split_set(
        self,
        missing: &mut MissingSources,
    ) -> Result<SplitSet, ServiceError> {
        let (QueryScope { context, snapshot, .. }, blocks) = (self, self.marked_blocks());
        let (lists, nanos) = context
            .timed(context.query_blocks(snapshot, &blocks, &SplitIdsLeafQuery, missing))
            .await;
        let of_heads = snapshot.head_split_ids.values().flat_map(SplitSet::ids).copied();
        let split: SplitSet = lists?.into_iter().flatten().chain(of_heads).collect();
        self.record(StepCost {
            kept: split.ids().len() as u64,
            nanos,
            ..StepCost::new("list split traces", 0)
        });
        Ok(split)
    }

    /// Runs a leaf query on some blocks, and on all heads.
    pub(crate) async fn query_leaves<Q: LeafQuery>(
        self,
        blocks: &[BlockRef],
        query: &Q,
        missing: &mut MissingSources,
    ) -> ReadResult<Vec<Q::Response>> {
        let QueryScope { context, snapshot, last, .. } = self;
        let (of_blocks, heads) = futures::join!(
            context.query_blocks(snapshot, blocks, query, missing),
            context.query_heads(snapshot, query)
        );
        let mut responses = of_blocks?;
        let heads = collect_head_responses(heads, last, missing)?;
        responses.extend(heads.into_iter().map(|(_, response)| response));
        Ok(responses)
    }
}
