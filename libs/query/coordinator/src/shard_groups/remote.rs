//! The call by which another querier evaluates a group of shards.

use clew_engine::{SplitSet, encode_ids};
use clew_model::TimeRange;
use clew_proto::query::v1::leaf_request::{LeafOperation, LeafSources};
use clew_proto::query::v1::leaf_response::{LeafResult, Moved};
use clew_proto::query::v1::shard_group_request::Head;
use clew_proto::query::v1::{
    Cut, LeafRequest, LeafResponse, ShardGroupRequest, ShardGroupResponse,
};
use clew_runtime::ServiceError;
use tonic::Status;

use super::ShardQuery;
use crate::error::unless_restarted;
use crate::fanout::block_placer::BlockClient;
use crate::fanout::block_set;
use crate::fanout::blocks::invalid_response_error;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::request::encode_range;

impl QueryScope<'_> {
    /// The request with which another querier runs a query on the same sources.
    pub(crate) fn encode_sources(
        self,
        leaf_operation: LeafOperation,
        deferred: &SplitSet,
        known: &MissingSources,
    ) -> ShardGroupRequest {
        let snapshot = self.snapshot;
        let mut blocks = snapshot.select_blocks(TimeRange::ALL, |_| true);
        blocks.retain(|block| known.is_empty() || !known.contains(&block.display_name()));
        let head = |cut: &Cut| {
            let ids = snapshot.head_split_ids.get(&cut.shard).map_or(&[][..], SplitSet::ids);
            Head { cut: Some(*cut), split_ids: encode_ids(ids).into() }
        };
        ShardGroupRequest {
            query: Some(LeafRequest {
                tenant: snapshot.tenant.to_string(),
                leaf_sources: Some(LeafSources::Blocks(block_set::encode(&blocks))),
                leaf_operation: Some(leaf_operation),
            }),
            heads: snapshot.cuts.iter().map(head).collect(),
            range: Some(encode_range(self.range)),
            deferred_ids: encode_ids(deferred.ids()).into(),
            is_last_attempt: self.last,
        }
    }

    /// `None` if the query has to start again.
    pub(super) async fn evaluate_remotely<Q: ShardQuery>(
        self,
        mut client: BlockClient,
        query: &Q,
        deferred: &SplitSet,
        known: &MissingSources,
    ) -> Result<Option<(Q::Partial, MissingSources)>, Status> {
        let request = self.encode_sources(query.message(), deferred, known);
        let ShardGroupResponse { result, missing, missing_reasons } =
            client.evaluate_shards(request).await?.into_inner();
        Ok(match result.and_then(|result| result.leaf_result) {
            Some(LeafResult::Moved(_)) => None,
            answer => {
                let partial = query.decode(answer).map_err(invalid_response_error)?;
                Some((partial, MissingSources::decode(missing, &missing_reasons)))
            }
        })
    }

    pub(crate) async fn respond<Q: ShardQuery<Partial: 'static>>(
        self,
        query: &Q,
        deferred: &SplitSet,
    ) -> Result<ShardGroupResponse, ServiceError> {
        let (context, mut missing) = (self.context, MissingSources::default());
        let evaluate =
            async { unless_restarted(query.evaluate(self, deferred, &mut missing).await) };
        let encode: fn(Q::Partial) -> _ = Q::encode;
        let answer =
            match context.reads.run_shard_group(self.snapshot.tenant.as_str(), evaluate).await? {
                Some(partial) => context.compute(move || encode(partial)).await??,
                None => LeafResult::Moved(Moved {}),
            };
        let (missing, missing_reasons) = missing.encode();
        Ok(ShardGroupResponse {
            result: Some(LeafResponse { leaf_result: Some(answer), failed: Vec::new() }),
            missing,
            missing_reasons,
        })
    }
}
