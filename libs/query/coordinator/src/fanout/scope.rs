//! The sources and the time range that a part of a query reads.

use clew_engine::{SLOW_BLOCKS_MAX, SplitSet};
use clew_model::{TimeRange, TraceId, UnixNanos};
use clew_runtime::ServiceError;
use futures::stream::{self, StreamExt};

use super::context::QueryContext;
use super::heads::collect_head_responses;
use super::leaf_query::{LeafQuery, SplitIdsLeafQuery};
use super::slow_blocks::{EARLY_STEP_SHARE, SECOND_ATTEMPT_SHARE, SlowBlocks};
use crate::cost::{StepCost, StepCosts};
use crate::error::ReadResult;
use crate::partial::missing::MissingSources;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::selection::ShardSelection;
use crate::snapshot::tenant::TenantSnapshot;

/// The blocks whose marks a search with a deadline reads first.
const FIRST_MARKED_BLOCKS: usize = 16;

/// Blocks that are asked at a time after a step has run out of time. Most are cached or slow.
const SECOND_ATTEMPT_BLOCKS: usize = 2 * SLOW_BLOCKS_MAX;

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
    /// Set for a search with a deadline.
    pub(crate) slow: Option<&'a SlowBlocks>,
    /// The latest start of the traces that a step is for. A slow block takes nothing from later ones.
    pub(crate) starts_until: UnixNanos,
    /// Whether few traces are gathered from a long range, so that trace indexes are worth reading.
    pub(crate) is_sparse: bool,
}

impl<'a> QueryScope<'a> {
    pub(crate) fn new(
        context: &'a QueryContext,
        snapshot: &'a TenantSnapshot,
        range: TimeRange,
        last: bool,
    ) -> QueryScope<'a> {
        QueryScope {
            context,
            snapshot,
            range,
            last,
            is_whole: true,
            costs: None,
            slow: None,
            starts_until: UnixNanos(u64::MAX),
            is_sparse: false,
        }
    }

    pub(crate) fn with_slow_blocks(self, slow: Option<&'a SlowBlocks>) -> QueryScope<'a> {
        QueryScope { slow, ..self }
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

    /// If the snapshot has head sums, a new one with heads, for what the sums turn out not to tell.
    pub(crate) async fn snapshot_with_heads(
        self,
        missing: &mut MissingSources,
    ) -> Result<Option<TenantSnapshot>, ServiceError> {
        if self.snapshot.head_sums.is_none() {
            return Ok(None);
        }
        let take = self.context.snapshots.take(&self.snapshot.tenant, ShardSelection::All);
        let mut snapshot = Box::pin(take).await?;
        missing.merge(std::mem::take(&mut snapshot.missing));
        Ok(Some(snapshot))
    }

    pub(crate) fn record(self, cost: StepCost) {
        if let Some(costs) = self.costs {
            costs.push(cost);
        }
    }

    pub(crate) fn range_with_horizon(self) -> TimeRange {
        self.range.widened(self.context.horizon())
    }

    pub(crate) fn marked_blocks(self) -> Vec<BlockRef> {
        self.snapshot.marked_blocks(self.range_with_horizon())
    }

    /// The blocks with spans in the range or, if `wide`, within the trace horizon of it. Slow blocks are left
    /// out, and so are those that are reported as missing: if a block could not list its split traces but can
    /// now be read, their spans would count twice.
    pub(crate) fn blocks(self, wide: bool, missing: &MissingSources) -> Vec<BlockRef> {
        let mut blocks =
            self.snapshot.blocks_in(if wide { self.range_with_horizon() } else { self.range });
        blocks.retain(|block| missing.is_empty() || !missing.contains(&block.display_name()));
        self.slow.inspect(|slow| blocks.retain(|block| !slow.contains(block)));
        blocks
    }

    /// Runs a leaf query on some blocks. With a deadline, they get a `share` of the remaining time.
    pub(crate) async fn query_blocks<Q: LeafQuery>(
        self,
        blocks: &[BlockRef],
        query: &Q,
        share: f64,
        missing: &mut MissingSources,
    ) -> Result<Vec<Q::Response>, ServiceError> {
        let QueryScope { context, snapshot, slow, .. } = self;
        match slow {
            Some(slow) => {
                Box::pin(self.query_fast_blocks(slow, blocks, query, share, missing)).await
            }
            None => context.query_blocks(snapshot, blocks, query, missing).await,
        }
    }

    /// Runs a leaf query on the blocks that answer within a `share` of the remaining time, and notes
    /// the others.
    async fn query_fast_blocks<Q: LeafQuery>(
        self,
        slow: &SlowBlocks,
        blocks: &[BlockRef],
        query: &Q,
        share: f64,
        missing: &mut MissingSources,
    ) -> Result<Vec<Q::Response>, ServiceError> {
        let QueryScope { context, snapshot, starts_until, .. } = self;
        let blocks = Vec::from_iter(blocks.iter().filter(|it| !slow.contains(it)).cloned());
        let all = context.query_blocks(snapshot, &blocks, query, missing);
        if let Some(responses) = slow.deadline.share(share).run(all).await {
            return responses;
        }
        // What has arrived is in the caches by now, so asking each block on its own tells them apart.
        let blocks = &blocks;
        let ask = |at: usize| async move {
            let mut missing = MissingSources::default();
            let responses =
                context.query_blocks(snapshot, &blocks[at..=at], query, &mut missing).await;
            (at, responses, missing)
        };
        let mut outcomes =
            stream::iter(0..blocks.len()).map(ask).buffer_unordered(SECOND_ATTEMPT_BLOCKS);
        let deadline = slow.deadline.share(share * SECOND_ATTEMPT_SHARE);
        let (mut all, mut is_slow) = (Vec::new(), vec![true; blocks.len()]);
        while let Some(Some((at, responses, of_block))) = deadline.run(outcomes.next()).await {
            all.extend(responses?);
            missing.merge(of_block);
            is_slow[at] = false;
        }
        let late = blocks.iter().zip(is_slow).filter(|(_, is_slow)| *is_slow);
        slow.extend(late.map(|(it, _)| (it.object, it.block.time_bound().min(starts_until))));
        Ok(all)
    }

    /// The marks of the newest blocks. If there is a deadline, a first few show how many can be read in
    /// time. Reads that are given up would still keep a slow bucket from answering the next steps.
    async fn read_marks(
        self,
        missing: &mut MissingSources,
    ) -> Result<Vec<Vec<TraceId>>, ServiceError> {
        let (blocks, query) = (self.marked_blocks(), &SplitIdsLeafQuery);
        let Some(slow) = self.slow.filter(|_| blocks.len() > 2 * FIRST_MARKED_BLOCKS) else {
            return self.query_blocks(&blocks, query, EARLY_STEP_SHARE, missing).await;
        };
        let deadline = slow.deadline.share(EARLY_STEP_SHARE);
        let (mut lists, mut rest, mut count) = (Vec::new(), blocks.as_slice(), FIRST_MARKED_BLOCKS);
        while count > 0 && !rest.is_empty() {
            let (next, before);
            ((next, rest), before) = (rest.split_at(count.min(rest.len())), deadline.remaining());
            lists.extend(self.query_blocks(next, query, EARLY_STEP_SHARE, missing).await?);
            let remaining = deadline.remaining();
            let took = before.saturating_sub(remaining).as_nanos();
            let in_time = (next.len() as u128 * remaining.as_nanos()).checked_div(took);
            count = match slow.count() {
                0 => in_time.and_then(|count| usize::try_from(count).ok()).unwrap_or(usize::MAX),
                // A few slow blocks say nothing about the pace of the others.
                1..=SLOW_BLOCKS_MAX => usize::MAX,
                _ => 0,
            };
        }
        slow.extend(rest.iter().map(|it| (it.object, it.block.time_bound())));
        Ok(lists)
    }

    /// The traces that may have spans in several sources, and may overlap the range.
    pub(crate) async fn split_set(
        self,
        missing: &mut MissingSources,
    ) -> Result<SplitSet, ServiceError> {
        let QueryScope { context, snapshot, .. } = self;
        let (lists, nanos) = context.timed(self.read_marks(missing)).await;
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
            self.query_blocks(blocks, query, EARLY_STEP_SHARE, missing),
            context.query_heads(snapshot, query)
        );
        let mut responses = of_blocks?;
        let heads = collect_head_responses(heads, last, missing)?;
        responses.extend(heads.into_iter().map(|(_, response)| response));
        Ok(responses)
    }
}
