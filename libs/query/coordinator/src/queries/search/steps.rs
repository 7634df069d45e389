//! The steps of a search in one scope. Leaves evaluate traces that are in a single source, and this
//! process evaluates split traces. The result has the first matches of both.

use async_trait::async_trait;
use clew_engine::{
    LogPlan, SplitCandidateQueue, SplitSet, decode_ids, encode_ids, merge_search, response_bytes,
};
use clew_model::TraceId;
use clew_proto::query::v1::leaf_request::LeafOperation;
use clew_proto::query::v1::leaf_response::LeafResult;
use clew_proto::query::v1::{SearchRequest, SearchResponse};
use clew_runtime::{ServiceError, memory_budget};
use futures::FutureExt;

use super::horizon::HorizonBlocks;
use super::scan::{PartialSearch, SearchScan, leaf_cost};
use super::split_traces::SplitSearch;
use crate::error::ReadResult;
use crate::fanout::heads::collect_head_responses;
use crate::fanout::leaf_query::{LeafQuery, SearchLeafQuery, decode_leaf_response};
use crate::fanout::resumable::ResumableScope;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::shard_groups::{ShardQuery, TraceQuery};
use crate::snapshot::selection::ShardSelection;
use crate::split::detached::TracesWithLogsElsewhere;

/// The share of the remaining time after which leaves stop, and the same if split traces are to follow.
const LEAF_SHARE: f64 = 0.8;
const LEAF_SHARE_BEFORE_JOIN: f64 = 0.5;

/// The same for another querier that evaluates a group of shards.
const GROUP_SHARE: f64 = 0.8;

#[async_trait]
impl ShardQuery for SearchScan {
    type Partial = PartialSearch;

    /// A search reads little of each block, in many round trips.
    const GROUPS_AT_ONCE: usize = 16;

    async fn evaluate(
        &self,
        scope: QueryScope<'_>,
        deferred: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<Self::Partial> {
        let scope = scope.with_slow_blocks(self.slow.as_ref());
        let QueryScope { context, snapshot, last, .. } = scope;
        let split = scope.split_set(missing).await?.union(deferred);
        let plan = &self.plan.with_split(split.ids().iter().copied());
        let request =
            &SearchRequest { split_ids: encode_ids(split.ids()).into(), ..self.request.clone() };
        let mut blocks = scope.blocks(!split.is_empty() && !self.exemplars_only, missing);
        let horizons = HorizonBlocks::extract(&mut blocks, scope.range);
        let deadline =
            self.deadline(if split.is_empty() { LEAF_SHARE } else { LEAF_SHARE_BEFORE_JOIN });
        let (query, leaves) = (
            SearchLeafQuery { request, plan, deadline: deadline.as_ref() },
            blocks.len() + snapshot.cuts.len(),
        );
        self.progress.add_steps(leaves);
        let mut heads_missing = MissingSources::default();
        // If a head no longer has the cut, there is no point in waiting for the blocks.
        let ((mut responses, blocks_nanos), (heads, heads_nanos)) = futures::try_join!(
            context
                .timed(context.query_blocks(snapshot, &blocks, &query, missing))
                .map(|(responses, nanos)| ReadResult::Ok((responses?, nanos))),
            context.timed(context.query_heads(snapshot, &query)).map(|(heads, nanos)| {
                Ok((collect_head_responses(heads, last, &mut heads_missing)?, nanos))
            })
        )?;
        missing.merge(heads_missing);
        let cost = leaf_cost("search blocks", blocks.len(), blocks_nanos, &responses);
        context.check_cost(&cost.inspected)?;
        scope.record(cost);
        let heads: Vec<_> = heads.into_iter().map(|(_, response)| response).collect();
        scope.record(leaf_cost("search heads", heads.len(), heads_nanos, &heads));
        responses.extend(heads);
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(responses.iter().map(response_bytes).sum()).await?;
        let mut response = merge_search(responses, plan);
        reservation.shrink(response_bytes(&response));
        self.report(scope, leaves, &response);
        for horizon in horizons {
            response =
                Box::pin(self.search_horizon(scope, horizon, &split, deferred, response, missing))
                    .await?;
        }
        drop(reservation);
        self.join(scope, PartialSearch { response, large: Vec::new() }, deferred, missing).await
    }

    async fn merge(
        &self,
        scope: QueryScope<'_>,
        parts: [Self::Partial; 2],
    ) -> Result<Self::Partial, ServiceError> {
        let [one, other] = parts;
        let response = merge_search([one.response, other.response], &self.plan);
        scope.context.check_cost(&response.inspected.unwrap_or_default())?;
        self.report(scope, 0, &response);
        Ok(PartialSearch { response, large: [one.large, other.large].concat() })
    }

    fn bytes(partial: &PartialSearch) -> u64 {
        response_bytes(&partial.response)
    }

    fn message(&self) -> LeafOperation {
        let deadline = self.deadline(GROUP_SHARE);
        SearchLeafQuery { deadline: deadline.as_ref(), ..self.leaf_query() }.message()
    }

    fn encode(partial: Self::Partial) -> Result<LeafResult, ServiceError> {
        Ok(LeafResult::Search(partial.response))
    }

    fn decode(&self, answer: Option<LeafResult>) -> Result<Self::Partial, ServiceError> {
        Ok(PartialSearch {
            response: decode_leaf_response(&self.leaf_query(), answer)?,
            large: Vec::new(),
        })
    }
}

#[async_trait]
impl TraceQuery for SearchScan {
    fn log_plan(&self) -> Option<&LogPlan> {
        self.plan.log_plan()
    }

    fn add_detached(&self, partial: &mut Self::Partial, traces: TracesWithLogsElsewhere) {
        // Otherwise, leaves have returned the extents.
        let split_extents =
            if self.plan.page().needs_split_extents() { Vec::new() } else { traces.extents };
        let split_candidates = encode_ids(traces.ids.ids()).into();
        let more = SearchResponse { split_candidates, split_extents, ..SearchResponse::default() };
        partial.response = merge_search([std::mem::take(&mut partial.response), more], &self.plan);
    }

    async fn join(
        &self,
        scope: QueryScope<'_>,
        mut partial: Self::Partial,
        deferred: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<Self::Partial> {
        let (plan, response) = (&self.plan, &mut partial.response);
        let mut candidates = decode_ids(&response.split_candidates)?;
        candidates.retain(|id| !self.skipped.contains(id));
        let (kept, candidates): (Vec<_>, _) =
            candidates.into_iter().partition(|id| deferred.contains(id));
        response.split_candidates = encode_ids(&kept).into();
        let is_deferred =
            |id: &[u8]| TraceId::from_wire(id).is_some_and(|id| deferred.contains(&id));
        let extents = response
            .split_extents
            .extract_if(.., |extent| !is_deferred(&extent.trace_id))
            .collect();
        let mut candidates = SplitCandidateQueue::new(candidates, extents, plan);
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(response_bytes(response)).await?;
        let mut split = SplitSearch {
            sources: ResumableScope::new(scope, ShardSelection::All),
            scan: self,
            merged: partial.response,
            reservation,
            large: partial.large,
        };
        if let Some(ids) = candidates.to_rerank(&split.merged, plan) {
            let extents = loop {
                let read = Box::pin(split.sources.current().extents_in_range(&ids, missing)).await;
                if let Some(extents) = split.sources.finish_step(read, missing).await? {
                    break extents;
                }
            };
            candidates.rerank(&ids, extents.into_values().flatten().collect(), plan);
        }
        split.evaluate_queue(candidates, missing).await?;
        Ok(PartialSearch { response: split.merged, large: split.large })
    }
}
