//! Both sides of the call by which another querier evaluates a group of shards.

use clew_model::TenantId;
use clew_proto::query::v1::leaf_request::{Place, Question};
use clew_proto::query::v1::leaf_response::{Answer, Moved};
use clew_proto::query::v1::shard_group_request::Head;
use clew_proto::query::v1::{
    Cut, LeafRequest, LeafResponse, ShardGroupRequest, ShardGroupResponse,
};
use clew_query::{RollupPlan, SplitSet, decode_ids, encode_ids};
use clew_runtime::ServiceError;
use tonic::Status;

use super::ShardQuery;
use super::cross_shard::CrossShardQuery;
use crate::coordinator::QueryCoordinator;
use crate::error::{invalid_request, to_service_error};
use crate::fanout::block_placer::BlockClient;
use crate::fanout::block_set;
use crate::fanout::blocks::invalid_response_error;
use crate::fanout::run::ReadStep;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::queries::metrics::scan::MetricsScan;
use crate::queries::search::scan::SearchScan;
use crate::queries::tags::scan::TagScan;
use crate::request::RequestRange;
use crate::snapshot::tenant::TenantSnapshot;

impl QueryScope<'_> {
    pub(super) async fn evaluate_remotely<Q: ShardQuery>(
        self,
        mut client: BlockClient,
        query: &Q,
        deferred: &SplitSet,
        known: &MissingSources,
    ) -> Result<ReadStep<(Q::Partial, MissingSources)>, Status> {
        let snapshot = self.snapshot;
        let mut blocks = snapshot.select_blocks(RequestRange::ALL, |_| true);
        blocks.retain(|block| known.is_empty() || !known.contains(&block.display_name()));
        let head = |cut: &Cut| {
            let ids = snapshot.head_split_ids.get(&cut.shard).map_or(&[][..], SplitSet::ids);
            Head { cut: Some(*cut), split_ids: encode_ids(ids).into() }
        };
        let request = ShardGroupRequest {
            query: Some(LeafRequest {
                tenant: snapshot.tenant.to_string(),
                place: Some(Place::Blocks(block_set::encode(&blocks))),
                question: Some(query.message()),
            }),
            heads: snapshot.cuts.iter().map(head).collect(),
            range: Some(self.range.to_message()),
            deferred_ids: encode_ids(deferred.ids()).into(),
            is_last_attempt: self.last,
        };
        let ShardGroupResponse { result, missing, missing_reasons } =
            client.evaluate_shards(request).await?.into_inner();
        Ok(match result.and_then(|result| result.answer) {
            Some(Answer::Moved(_)) => ReadStep::Moved,
            answer => {
                let partial = query.decode(answer).map_err(invalid_response_error)?;
                ReadStep::Done((partial, MissingSources::decode(missing, &missing_reasons)))
            }
        })
    }

    async fn respond<Q: ShardQuery<Partial: 'static>>(
        self,
        query: &Q,
        deferred: &SplitSet,
    ) -> Result<ShardGroupResponse, ServiceError> {
        let (coordinator, mut missing) = (self.coordinator, MissingSources::default());
        let evaluate = query.evaluate(self, deferred, &mut missing);
        let encode: fn(Q::Partial) -> _ = Q::encode;
        let answer =
            match coordinator.reads.run_shard_group(self.snapshot.tenant.as_str(), evaluate).await?
            {
                ReadStep::Done(partial) => coordinator.compute(move || encode(partial)).await??,
                ReadStep::Moved => Answer::Moved(Moved {}),
            };
        let (missing, missing_reasons) = missing.encode();
        Ok(ShardGroupResponse {
            result: Some(LeafResponse { answer: Some(answer), failed: Vec::new() }),
            missing,
            missing_reasons,
        })
    }
}

fn decode_set(ids: &[u8]) -> Result<SplitSet, ServiceError> {
    decode_ids(ids).map(SplitSet::from_iter).map_err(to_service_error)
}

impl QueryCoordinator {
    pub(crate) async fn serve_shard_group(
        &self,
        request: ShardGroupRequest,
    ) -> Result<ShardGroupResponse, ServiceError> {
        let ShardGroupRequest { query, heads, range, deferred_ids, is_last_attempt } = request;
        let Some((
            LeafRequest { tenant, place: Some(Place::Blocks(blocks)), question: Some(question) },
            range,
        )) = query.zip(range)
        else {
            return Err(invalid_request("a group of shards needs blocks, a query and a range"));
        };
        let tenant =
            TenantId::parse(&tenant).map_err(|error| invalid_request(error.to_string()))?;
        // Only its shard maps are used, and it has at least those of the root.
        let view = Box::pin(self.views.refresh(&tenant)).await?;
        let blocks = block_set::decode(&tenant, Some(blocks))?;
        let mut snapshot =
            TenantSnapshot::without_heads(&view, &tenant).with_sources(blocks, |_| false);
        for Head { cut, split_ids } in heads {
            let cut = cut.ok_or_else(|| invalid_request("a head needs a cut"))?;
            snapshot.head_split_ids.insert(cut.shard, decode_set(&split_ids)?);
            snapshot.cuts.push(cut);
        }
        let scope =
            QueryScope::new(self, &snapshot, RequestRange::from_message(range), is_last_attempt);
        let deferred = &decode_set(&deferred_ids)?;
        self.metrics.shard_groups.inc();
        match question {
            Question::SplitIds(_) => scope.respond(&CrossShardQuery, deferred).await,
            Question::Search(request) => scope.respond(&SearchScan::new(request)?, deferred).await,
            Question::TagNames(request) => scope.respond(&TagScan::new(request), deferred).await,
            Question::TagValues(request) => scope.respond(&TagScan::new(request), deferred).await,
            Question::Metrics(request) => {
                scope.respond(&MetricsScan::new(self, request)?, deferred).await
            }
            Question::Rollup(request) => {
                scope
                    .respond(
                        &RollupPlan::from_request(&request).map_err(to_service_error)?,
                        deferred,
                    )
                    .await
            }
            Question::Fetch(_) | Question::CopyPeriod(_) | Question::Extents(_) => {
                Err(invalid_request("only leaves answer this query"))
            }
        }
    }
}
