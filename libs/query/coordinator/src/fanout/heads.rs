//! Queries heads: one request to the leader of every shard, for exactly the log entries in the cut.

use clew_catalog::ShardId;
use clew_model::ErrorKind;
use clew_proto::query::v1::LeafRequest;
use clew_proto::query::v1::leaf_request::LeafSources;
use clew_proto::query::v1::leaf_response::LeafResult;
use futures::future::join_all;

use super::context::QueryContext;
use super::leaf_query::{LeafQuery, decode_leaf_response};
use crate::error::{ReadError, ReadResult, is_request_error};
use crate::partial::missing::{MissingSources, shard_name};
use crate::routing::ShardClient;
use crate::snapshot::tenant::TenantSnapshot;

/// Why a shard is missing if it was flushed during each attempt.
const FLUSHED_TOO_OFTEN: &str = "it was flushed during every attempt to read it";

/// The result from each shard, with the shard's number.
pub(crate) type HeadResponses<T> = Vec<(u32, ReadResult<T>)>;

impl QueryContext {
    /// Runs a leaf query on the head of every shard in the snapshot.
    pub(crate) async fn query_heads<Q: LeafQuery>(
        &self,
        snapshot: &TenantSnapshot,
        query: &Q,
    ) -> HeadResponses<Q::Response> {
        let tenant = &snapshot.tenant;
        join_all(snapshot.cuts.iter().map(|cut| async move {
            let call = |client: ShardClient| {
                let request = LeafRequest {
                    tenant: tenant.to_string(),
                    leaf_sources: Some(LeafSources::Head(*cut)),
                    leaf_operation: Some(query.message()),
                };
                client.ask(request)
            };
            let step = match self.shards.call(ShardId(cut.shard), call).await {
                Ok(answer) => match answer.leaf_result {
                    Some(LeafResult::Moved(_)) => Err(ReadError::Restart),
                    answer => decode_leaf_response(query, answer).map_err(ReadError::from),
                },
                // The log of the shard was recreated.
                Err(error) if error.kind == ErrorKind::Conflict => Err(ReadError::Restart),
                Err(error) => Err(error.into()),
            };
            (cut.shard, step)
        }))
        .await
    }
}

/// The responses of the heads that could be read, with their shards. If a shard was flushed, the
/// query starts again. In the `last` attempt, the shard is reported as missing instead.
pub(crate) fn collect_head_responses<T>(
    heads: HeadResponses<T>,
    last: bool,
    missing: &mut MissingSources,
) -> ReadResult<Vec<(u32, T)>> {
    let mut responses = Vec::new();
    for (shard, answer) in heads {
        match answer {
            Ok(answer) => responses.push((shard, answer)),
            Err(ReadError::Restart) if last => {
                missing.add("shard", shard_name(shard), FLUSHED_TOO_OFTEN)
            }
            Err(ReadError::Failed(error)) if !is_request_error(&error) => {
                missing.add("shard", shard_name(shard), error.message)
            }
            Err(error) => return Err(error),
        }
    }
    Ok(responses)
}
