//! Finds the traces that may have fragments in several shards. One of these fragments is marked, in
//! a shard that is or was not the home of the trace.

use std::collections::BTreeMap;

use async_trait::async_trait;
use clew_engine::{SplitSet, encode_ids};
use clew_model::{TraceId, UnixNanos, inject_bug};
use clew_proto::query::v1::SplitIdsResponse;
use clew_proto::query::v1::leaf_request::LeafOperation;
use clew_proto::query::v1::leaf_response::LeafResult;
use clew_runtime::ServiceError;
use futures::stream::{self, StreamExt};

use super::ShardQuery;
use crate::error::ReadResult;
use crate::fanout::leaf_query::{LeafQuery, SplitIdsLeafQuery, decode_leaf_response};
use crate::fanout::scope::QueryScope;
use crate::fanout::slow_blocks::EARLY_STEP_SHARE;
use crate::partial::missing::MissingSources;
use crate::snapshot::block_ref::BlockRef;

/// Number of shards whose marks are read concurrently.
const SHARDS_AT_ONCE: usize = 16;

pub(crate) struct CrossShardQuery;

#[async_trait]
impl ShardQuery for CrossShardQuery {
    type Partial = SplitSet;

    async fn evaluate(
        &self,
        scope: QueryScope<'_>,
        _: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<SplitSet> {
        inject_bug!("bug::traces_stay_home", return Ok(SplitSet::default()));
        Ok(scope.cross_shard_traces(missing).await?)
    }

    async fn merge(
        &self,
        _: QueryScope<'_>,
        [one, other]: [SplitSet; 2],
    ) -> Result<SplitSet, ServiceError> {
        Ok(one.union(&other))
    }

    fn bytes(ids: &SplitSet) -> u64 {
        size_of_val(ids.ids()) as u64
    }

    fn message(&self) -> LeafOperation {
        SplitIdsLeafQuery.message()
    }

    fn encode(ids: SplitSet) -> Result<LeafResult, ServiceError> {
        Ok(LeafResult::SplitIds(SplitIdsResponse { split_ids: encode_ids(ids.ids()).into() }))
    }

    fn decode(&self, answer: Option<LeafResult>) -> Result<SplitSet, ServiceError> {
        decode_leaf_response(&SplitIdsLeafQuery, answer).map(SplitSet::from_iter)
    }
}

impl QueryScope<'_> {
    pub(crate) async fn cross_shard_traces(
        self,
        missing: &mut MissingSources,
    ) -> Result<SplitSet, ServiceError> {
        self.traces_away_from_home(self.earliest_arrival(), missing).await
    }

    /// When the first fragment of a trace that is marked in a block may have arrived.
    pub(crate) fn earliest_arrival(self) -> UnixNanos {
        let snapshot = self.snapshot;
        // Spans from a clock that is ahead arrived before their time.
        let earliest = |block: &BlockRef| {
            let object = snapshot.view.object(&snapshot.tenant, &block.object);
            block.block.min_time.min(object.map_or(block.block.min_time, |object| object.data_at))
        };
        let first = self.marked_blocks().iter().map(earliest).min().unwrap_or(UnixNanos(0));
        UnixNanos(first.0.saturating_sub(self.context.horizon()))
    }

    /// The marked traces whose home was another shard at some time `since`.
    pub(crate) async fn traces_away_from_home(
        self,
        since: UnixNanos,
        missing: &mut MissingSources,
    ) -> Result<SplitSet, ServiceError> {
        let QueryScope { context, snapshot, .. } = self;
        let away = |shard: u32, ids: &[TraceId], since: UnixNanos| {
            let rings = context.snapshots.rings.in_use_since(
                &snapshot.view.generations,
                &snapshot.tenant,
                since,
            );
            let is_away = |id: &&TraceId| {
                snapshot.view.map_guessed
                    || rings.iter().any(|ring| ring.candidate_shards(**id).home.0 != shard)
            };
            Vec::from_iter(ids.iter().filter(is_away).copied())
        };
        // A head may have spans of any age.
        let heads = snapshot.head_split_ids.iter();
        let mut ids =
            Vec::from_iter(heads.flat_map(|(shard, ids)| away(*shard, ids.ids(), UnixNanos(0))));
        let mut by_shard: BTreeMap<u32, Vec<BlockRef>> = BTreeMap::new();
        for block in self.marked_blocks() {
            by_shard.entry(block.object.shard().0).or_default().push(block);
        }
        let list = |(shard, blocks): (u32, Vec<BlockRef>)| async move {
            let mut missing = MissingSources::default();
            let lists = self
                .query_blocks(&blocks, &SplitIdsLeafQuery, EARLY_STEP_SHARE, &mut missing)
                .await;
            (shard, lists, missing)
        };
        let mut reads = stream::iter(by_shard).map(list).buffer_unordered(SHARDS_AT_ONCE);
        while let Some((shard, lists, of_shard)) = reads.next().await {
            ids.extend(away(shard, &lists?.concat(), since));
            missing.merge(of_shard);
        }
        Ok(ids.into_iter().collect())
    }
}
