//! Requests to nodes of earlier releases during a rolling upgrade. These do not support `Ask`, and
//! have a separate RPC for each kind of query.

use clew_proto::query::v1 as query;
use clew_proto::query::v1::leaf_request::{Place, Question};
use clew_proto::query::v1::leaf_response::{Answer, Moved};
use clew_proto::query::v1::{LeafRequest, LeafResponse};
use clew_proto::shard::v1 as shard;
use tonic::{Response, Status};

use super::block_placer::BlockClient;
use super::shard_clients::ShardClient;

/// The error for queries that no earlier release supports.
fn unsupported_error() -> Status {
    Status::unimplemented(
        "the node runs an earlier release that does not support this request: upgrade it",
    )
}

/// Converts a shard leader's response to a legacy RPC into a [`LeafResponse`].
macro_rules! into_leaf_response {
    ($answer:expr, $module:ident, $kind:path) => {{
        let answer = match $answer.into_inner().answer {
            Some(shard::$module::Answer::Result(response)) => Some($kind(response)),
            Some(shard::$module::Answer::Behind(_) | shard::$module::Answer::TooOld(_)) => {
                Some(Answer::Moved(Moved {}))
            }
            None => None,
        };
        Ok(Response::new(LeafResponse { answer, failed: Vec::new() }))
    }};
}

/// Sends a leaf request to the leader of a shard.
pub(crate) async fn query_shard(
    client: ShardClient,
    request: LeafRequest,
) -> Result<Response<LeafResponse>, Status> {
    let LeafRequest { tenant, place, question } = request;
    let cut = match place {
        Some(Place::Head(cut)) => Some(cut),
        _ => None,
    };
    match question {
        Some(Question::Search(request)) => {
            let request = shard::ShardSearchRequest { cut, request: Some(request) };
            into_leaf_response!(
                client.search(request).await?,
                shard_search_response,
                Answer::Search
            )
        }
        Some(Question::Fetch(request)) => {
            let request = Some(query::FetchRequest { tenant, ..request });
            let request = shard::ShardFetchRequest { cut, request };
            into_leaf_response!(client.fetch(request).await?, shard_fetch_response, Answer::Fetch)
        }
        Some(Question::TagNames(request)) => {
            let request = shard::ShardTagNamesRequest { cut, request: Some(request) };
            into_leaf_response!(
                client.tag_names(request).await?,
                shard_tag_names_response,
                Answer::TagNames
            )
        }
        Some(Question::TagValues(request)) => {
            let request = shard::ShardTagValuesRequest { cut, request: Some(request) };
            let answer = client.tag_values(request).await?;
            into_leaf_response!(answer, shard_tag_values_response, Answer::TagValues)
        }
        // Some leaders may already run this release.
        question @ Some(Question::Metrics(_) | Question::Rollup(_)) => {
            let place = cut.map(Place::Head);
            client.ask(LeafRequest { tenant, place, question }).await
        }
        Some(Question::SplitIds(_) | Question::CopyPeriod(_) | Question::Extents(_)) | None => {
            Err(unsupported_error())
        }
    }
}

/// Sends a leaf request for blocks to another querier.
pub(crate) async fn query_peer(
    mut client: BlockClient,
    request: LeafRequest,
) -> Result<Response<LeafResponse>, Status> {
    let LeafRequest { tenant, place, question } = request;
    let blocks = match place {
        Some(Place::Blocks(blocks)) => Some(blocks),
        _ => None,
    };
    let (answer, failed) = match question {
        Some(Question::Search(request)) => {
            let request = query::BlockSearchRequest { blocks, request: Some(request) };
            let answer = client.search(request).await?.into_inner();
            (answer.response.map(Answer::Search), answer.failed)
        }
        Some(Question::Fetch(request)) => {
            let request = Some(query::FetchRequest { tenant, ..request });
            let request = query::BlockFetchRequest { blocks, request };
            let answer = client.fetch(request).await?.into_inner();
            (answer.response.map(Answer::Fetch), answer.failed)
        }
        Some(Question::TagNames(request)) => {
            let request = query::BlockTagNamesRequest { blocks, request: Some(request) };
            let answer = client.tag_names(request).await?.into_inner();
            (answer.response.map(Answer::TagNames), answer.failed)
        }
        Some(Question::TagValues(request)) => {
            let request = query::BlockTagValuesRequest { blocks, request: Some(request) };
            let answer = client.tag_values(request).await?.into_inner();
            (answer.response.map(Answer::TagValues), answer.failed)
        }
        Some(Question::SplitIds(_)) => {
            let answer = client.split_ids(query::BlockSplitIdsRequest { blocks, tenant }).await?;
            let query::BlockSplitIdsResponse { split_ids, failed } = answer.into_inner();
            (Some(Answer::SplitIds(query::SplitIdsResponse { split_ids })), failed)
        }
        Some(
            Question::Metrics(_)
            | Question::Rollup(_)
            | Question::CopyPeriod(_)
            | Question::Extents(_),
        )
        | None => {
            return Err(unsupported_error());
        }
    };
    Ok(Response::new(LeafResponse { answer, failed }))
}
