//! Divides a query that meets many split traces, so that no node and no message has them all.
//!
//! The fragments of a trace are nearly always in one shard. So any querier can evaluate a group of
//! shards like a small cluster of its own. It *defers* the few traces that may be in several shards:
//! to the root, it is a leaf for which only these are split.

pub(crate) mod cross_shard;
mod remote;
mod time_slices;

use std::collections::BTreeMap;

use async_trait::async_trait;
use clew_engine::{LogPlan, SplitSet};
use clew_model::time::HOUR_NANOS;
use clew_model::{TimeRange, TraceId};
use clew_proto::query::v1::leaf_request::LeafOperation;
use clew_proto::query::v1::leaf_response::LeafResult;
use clew_runtime::{ServiceError, memory_budget};
use futures::stream::{self, StreamExt};

use self::cross_shard::CrossShardQuery;
use crate::cost::StepCost;
use crate::error::{ReadError, ReadResult, unless_restarted};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::routing::PeerQuerier;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;
use crate::split::detached::TracesWithLogsElsewhere;

/// A query whose results for groups of shards can be merged.
#[async_trait]
pub(crate) trait ShardQuery: Sync {
    type Partial: Send;

    /// Number of groups that one querier evaluates at a time. Each may fill a quarter of the query's
    /// memory with the columns of blocks.
    const GROUPS_AT_ONCE: usize = 4;

    /// Evaluates all traces but the `deferred` ones. The result lists those of them that may count.
    async fn evaluate(
        &self,
        scope: QueryScope<'_>,
        deferred: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<Self::Partial>;

    async fn merge(
        &self,
        scope: QueryScope<'_>,
        parts: [Self::Partial; 2],
    ) -> Result<Self::Partial, ServiceError>;

    /// Approximate size of a result in memory.
    fn bytes(partial: &Self::Partial) -> u64;

    fn message(&self) -> LeafOperation;

    fn encode(partial: Self::Partial) -> Result<LeafResult, ServiceError>;

    fn decode(&self, answer: Option<LeafResult>) -> Result<Self::Partial, ServiceError>;
}

/// A query that looks at each trace as a whole.
#[async_trait]
pub(crate) trait TraceQuery: ShardQuery {
    /// The log records that it depends on.
    fn log_plan(&self) -> Option<&LogPlan> {
        None
    }

    /// Lists traces as split in `partial`. No leaf can tell whether they count.
    fn add_detached(&self, _partial: &mut Self::Partial, _traces: TracesWithLogsElsewhere) {}

    /// Gathers and evaluates the split traces that `partial` lists, except for the `deferred` ones.
    async fn join(
        &self,
        scope: QueryScope<'_>,
        partial: Self::Partial,
        deferred: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<Self::Partial>;
}

/// Removes the candidates that are not `deferred`, and returns them.
pub(crate) fn take_undeferred(candidates: &mut Vec<TraceId>, deferred: &SplitSet) -> SplitSet {
    candidates.extract_if(.., |id| !deferred.contains(id)).collect()
}

/// Shards that one querier evaluates together. Without a `peer`, this process does.
struct ShardGroup {
    peer: Option<PeerQuerier>,
    snapshot: TenantSnapshot,
}

impl QueryScope<'_> {
    /// Evaluates all traces. Those in `at_root` are treated as split, and are joined by this process.
    pub(crate) async fn evaluate<Q: TraceQuery>(
        self,
        query: &Q,
        at_root: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<Q::Partial> {
        let detached = self.detached_traces(query.log_plan(), missing).await?;
        let at_root = &at_root.union(&detached.ids);
        let (groups, mut deferred) = (self.shard_groups(), at_root.clone());
        let mut partial = if groups.len() < 2 {
            query.evaluate(self, &deferred, missing).await?
        } else {
            deferred = self
                .evaluate_groups(&groups, &CrossShardQuery, &SplitSet::default(), missing)
                .await?
                .union(at_root);
            let (partial, nanos) =
                self.context.timed(self.evaluate_groups(&groups, query, &deferred, missing)).await;
            let kept = deferred.ids().len() as u64;
            self.record(StepCost {
                kept,
                nanos,
                ..StepCost::new("evaluate groups of shards", groups.len())
            });
            partial?
        };
        if !detached.ids.is_empty() {
            query.add_detached(&mut partial, detached);
        }
        match deferred.is_empty() {
            true => Ok(partial),
            false => query.join(self, partial, &SplitSet::default(), missing).await,
        }
    }

    /// The period in which the traces of the range are gathered. A trace may go on beyond the first
    /// horizon, and expired spans count at the start of their hour.
    pub(crate) fn reach(self) -> TimeRange {
        self.range.widened(self.context.horizon().saturating_mul(2).max(HOUR_NANOS))
    }

    /// Groups with a limited number of marks each. Empty if the query need not or cannot be divided.
    fn shard_groups(self) -> Vec<ShardGroup> {
        let QueryScope { context, snapshot, .. } = self;
        let marks_max = context.config.split_set_max;
        let heads = snapshot.head_split_ids.iter();
        let mut marks =
            BTreeMap::from_iter(heads.map(|(shard, ids)| (*shard, ids.ids().len() as u64)));
        for block in self.marked_blocks() {
            *marks.entry(block.object.shard().0).or_default() += block.block.splits;
        }
        if marks.values().sum::<u64>() <= marks_max || snapshot.view.map_guessed {
            return Vec::new();
        }
        let mut blocks: BTreeMap<u32, Vec<BlockRef>> =
            marks.keys().map(|shard| (*shard, Vec::new())).collect();
        for block in snapshot.select_blocks(self.reach(), |_| true) {
            blocks.entry(block.object.shard().0).or_default().push(block);
        }
        let shards = Vec::from_iter(blocks.keys().copied());
        let assigned =
            context.placer.assign(&context.router.queriers(), &shards, |shard| (*shard).into());
        let mut groups = Vec::new();
        for (peer, shards) in assigned.unwrap_or_else(|| vec![(None, shards)]) {
            for (turn, shards) in pack_shards(&shards, &marks, marks_max).into_iter().enumerate() {
                let blocks = shards.iter().filter_map(|shard| blocks.remove(shard)).flatten();
                let snapshot =
                    snapshot.with_sources(blocks.collect(), |shard| shards.contains(&shard));
                groups.push((turn, ShardGroup { peer: peer.clone(), snapshot }));
            }
        }
        // In turns, so that the groups that run together are on different queriers.
        groups.sort_by_key(|(turn, _)| *turn);
        groups.into_iter().map(|(_, group)| group).collect()
    }

    async fn evaluate_groups<Q: ShardQuery>(
        self,
        groups: &[ShardGroup],
        query: &Q,
        deferred: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<Q::Partial> {
        let known = missing.clone();
        let runs = Vec::from_iter(
            groups
                .iter()
                .map(|group| Box::pin(self.evaluate_group(group, query, deferred, &known))),
        );
        let queriers = self.context.router.queriers().len().max(1);
        let mut runs = stream::iter(runs).buffer_unordered(Q::GROUPS_AT_ONCE * queriers);
        let (mut sum, mut reservation) = (None, memory_budget::new_reservation());
        while let Some(run) = runs.next().await {
            let (mut partial, of_group) = run?;
            missing.merge(of_group);
            if let Some(earlier) = sum.take() {
                reservation.grow(Q::bytes(&partial)).await?;
                partial = query.merge(self, [earlier, partial]).await?;
            }
            reservation.set(Q::bytes(&partial)).await?;
            sum = Some(partial);
        }
        match sum {
            Some(sum) => Ok(sum),
            None => query.evaluate(self, deferred, missing).await,
        }
    }

    /// Blocks that are `known` to be missing stay so: their traces were not deferred, and might count twice.
    async fn evaluate_group<Q: ShardQuery>(
        self,
        group: &ShardGroup,
        query: &Q,
        deferred: &SplitSet,
        known: &MissingSources,
    ) -> ReadResult<(Q::Partial, MissingSources)> {
        let scope = self.with_snapshot(&group.snapshot);
        let local = async {
            let mut missing = known.clone();
            self.context.metrics.shard_groups.inc();
            let partial = query.evaluate(scope, deferred, &mut missing).await?;
            Ok((partial, missing))
        };
        let Some(peer) = &group.peer else { return local.await };
        let remote = |client| scope.evaluate_remotely(client, query, deferred, known);
        let local = async { unless_restarted(local.await) };
        self.context.call_hedged(peer, remote, local).await?.ok_or(ReadError::Restart)
    }
}

/// Divides shards into lists with up to `marks_max` marks, or with a single shard.
fn pack_shards(shards: &[u32], marks: &BTreeMap<u32, u64>, marks_max: u64) -> Vec<Vec<u32>> {
    let mut lists: Vec<(u64, Vec<u32>)> = Vec::new();
    for shard in shards {
        let more = marks.get(shard).copied().unwrap_or(0);
        match lists.last_mut().filter(|(total, _)| total + more <= marks_max) {
            Some((total, list)) => {
                *total += more;
                list.push(*shard);
            }
            None => lists.push((more, vec![*shard])),
        }
    }
    lists.into_iter().map(|(_, list)| list).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_shard_exceeds_the_marks_of_a_group() {
        let marks = BTreeMap::from([(0, 4), (1, 6), (3, 50), (4, 1)]);
        assert_eq!(pack_shards(&[0, 1, 2, 3, 4], &marks, 10), [vec![0, 1, 2], vec![3], vec![4]]);
    }
}
