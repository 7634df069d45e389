//! Asks heads: one request to the leader of every shard, for exactly the entries in the cut.

use clew_catalog::ShardId;
use clew_model::ErrorKind;
use clew_proto::query::v1::LeafRequest;
use clew_proto::query::v1::leaf_request::Place;
use clew_proto::query::v1::leaf_response::Answer;
use clew_runtime::ServiceError;
use futures::future::join_all;

use super::leaf_query::{LeafQuery, read_answer};
use super::legacy_rpc;
use super::run::{ReadStep, is_of_request, shard_name};
use super::shard_clients::ShardClient;
use crate::QueryCoordinator;
use crate::partial::missing::MissingSources;
use crate::snapshot::tenant::TenantSnapshot;

/// Why a shard is missing if it was flushed during each attempt.
const MOVED_TOO_OFTEN: &str = "it was flushed during every attempt to read it";

/// The result from each shard, with the shard's number.
pub(crate) type HeadResponses<T> = Vec<(u32, Result<ReadStep<T>, ServiceError>)>;

impl QueryCoordinator {
    /// Asks the head of every shard in the cut.
    pub(crate) async fn query_heads<Q: LeafQuery>(
        &self,
        snapshot: &TenantSnapshot,
        question: &Q,
    ) -> HeadResponses<Q::Answer> {
        let is_known = self.supports_leaf_requests();
        let tenant = &snapshot.tenant;
        join_all(snapshot.cuts.iter().map(|cut| async move {
            let call = |client: ShardClient| {
                let request = LeafRequest {
                    tenant: tenant.to_string(),
                    place: Some(Place::Head(*cut)),
                    question: Some(question.message()),
                };
                async move {
                    match is_known {
                        true => client.ask(request).await,
                        false => legacy_rpc::query_shard(client, request).await,
                    }
                }
            };
            let step = match self.shards.call(ShardId(cut.shard), call).await {
                Ok(answer) => match answer.answer {
                    Some(Answer::Moved(_)) => Ok(ReadStep::Moved),
                    answer => read_answer(question, answer).map(ReadStep::Done),
                },
                // The log of the shard was recreated.
                Err(problem) if problem.kind == ErrorKind::Conflict => Ok(ReadStep::Moved),
                Err(problem) => Err(problem),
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
) -> Result<ReadStep<Vec<(u32, T)>>, ServiceError> {
    let mut answers = Vec::new();
    for (shard, answer) in heads {
        match answer {
            Ok(ReadStep::Done(answer)) => answers.push((shard, answer)),
            Ok(ReadStep::Moved) if !last => return Ok(ReadStep::Moved),
            Ok(ReadStep::Moved) => missing.add("shard", shard_name(shard), MOVED_TOO_OFTEN),
            Err(problem) if is_of_request(&problem) => return Err(problem),
            Err(problem) => missing.add("shard", shard_name(shard), problem.message),
        }
    }
    Ok(ReadStep::Done(answers))
}
