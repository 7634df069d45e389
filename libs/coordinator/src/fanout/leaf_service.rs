//! Reads blocks for the coordinators of other queriers (`clew.query.v1.BlockService`).
//!
//! If the caller disconnects, its call is cancelled. The number of concurrent calls has the same
//! limit as that of queries. Further calls wait, and their coordinators may read the blocks
//! themselves in the meantime.

use std::sync::Arc;

use clew_net::rpc::MESSAGE_BYTES_MAX;
use clew_proto::query::v1::block_service_server::{BlockService, BlockServiceServer};
use clew_proto::query::v1::leaf_request::{Place, Question};
use clew_proto::query::v1::leaf_response::Answer;
use clew_proto::query::v1::{
    BlockFailure, BlockFetchRequest, BlockFetchResponse, BlockSearchRequest, BlockSearchResponse,
    BlockSet, BlockSplitIdsRequest, BlockSplitIdsResponse, BlockTagNamesRequest,
    BlockTagNamesResponse, BlockTagValuesRequest, BlockTagValuesResponse, LeafRequest,
    LeafResponse, ShardGroupRequest, ShardGroupResponse, SplitIdsRequest, SplitIdsResponse,
};
use clew_runtime::ServiceError;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};

use crate::coordinator::QueryCoordinator;

/// The gRPC service through which other queriers have this process read blocks.
#[derive(Clone)]
pub struct LeafService {
    coordinator: Arc<QueryCoordinator>,
    running: Arc<Semaphore>,
    /// Groups of shards wait for leaves, so they must not take the permits of these.
    running_groups: Arc<Semaphore>,
}

impl LeafService {
    pub fn new(coordinator: Arc<QueryCoordinator>) -> LeafService {
        let permits = || Arc::new(Semaphore::new(coordinator.config.concurrent_queries_max));
        LeafService { running: permits(), running_groups: permits(), coordinator }
    }

    pub fn server(self) -> BlockServiceServer<LeafService> {
        BlockServiceServer::new(self)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// Runs a call once it has a permit, within the query timeout.
    async fn run<T>(
        &self,
        permits: &Semaphore,
        work: impl Future<Output = Result<T, ServiceError>>,
    ) -> Result<Response<T>, Status> {
        let admitted = async {
            let permit = permits.acquire().await;
            let _permit = permit.map_err(|_| Status::unavailable("shutting down"))?;
            Ok(Response::new(work.await?))
        };
        let timed_out = || Err(Status::deadline_exceeded("the blocks were not read in time"));
        self.coordinator
            .clock
            .timeout(self.coordinator.config.query_timeout.0, admitted)
            .await
            .unwrap_or_else(timed_out)
    }

    /// Handles a call from a release before `Ask`.
    async fn execute_legacy(
        &self,
        tenant: &str,
        blocks: Option<BlockSet>,
        question: Question,
    ) -> Result<(Option<Answer>, Vec<BlockFailure>), Status> {
        let request = legacy_leaf_request(tenant, blocks, question);
        let LeafResponse { answer, failed } =
            self.run(&self.running, self.coordinator.execute_leaf(request)).await?.into_inner();
        Ok((answer, failed))
    }
}

/// Converts a request from a release before `Ask`.
fn legacy_leaf_request(tenant: &str, blocks: Option<BlockSet>, question: Question) -> LeafRequest {
    LeafRequest {
        tenant: tenant.to_owned(),
        place: blocks.map(Place::Blocks),
        question: Some(question),
    }
}

#[tonic::async_trait]
impl BlockService for LeafService {
    async fn ask(&self, request: Request<LeafRequest>) -> Result<Response<LeafResponse>, Status> {
        self.run(&self.running, self.coordinator.execute_leaf(request.into_inner())).await
    }

    async fn evaluate_shards(
        &self,
        request: Request<ShardGroupRequest>,
    ) -> Result<Response<ShardGroupResponse>, Status> {
        self.run(
            &self.running_groups,
            Box::pin(self.coordinator.serve_shard_group(request.into_inner())),
        )
        .await
    }

    async fn search(
        &self,
        request: Request<BlockSearchRequest>,
    ) -> Result<Response<BlockSearchResponse>, Status> {
        let BlockSearchRequest { blocks, request } = request.into_inner();
        let request = request.unwrap_or_default();
        let tenant = request.tenant.clone();
        let (answer, failed) =
            self.execute_legacy(&tenant, blocks, Question::Search(request)).await?;
        let response = if let Some(Answer::Search(answer)) = answer { Some(answer) } else { None };
        Ok(Response::new(BlockSearchResponse { response, failed }))
    }

    async fn fetch(
        &self,
        request: Request<BlockFetchRequest>,
    ) -> Result<Response<BlockFetchResponse>, Status> {
        let BlockFetchRequest { blocks, request } = request.into_inner();
        let request = request.unwrap_or_default();
        let tenant = request.tenant.clone();
        let (answer, failed) =
            self.execute_legacy(&tenant, blocks, Question::Fetch(request)).await?;
        let response = if let Some(Answer::Fetch(answer)) = answer { Some(answer) } else { None };
        Ok(Response::new(BlockFetchResponse { response, failed }))
    }

    async fn tag_names(
        &self,
        request: Request<BlockTagNamesRequest>,
    ) -> Result<Response<BlockTagNamesResponse>, Status> {
        let BlockTagNamesRequest { blocks, request } = request.into_inner();
        let request = request.unwrap_or_default();
        let tenant = request.tenant.clone();
        let (answer, failed) =
            self.execute_legacy(&tenant, blocks, Question::TagNames(request)).await?;
        let response = if let Some(Answer::TagNames(names)) = answer { Some(names) } else { None };
        Ok(Response::new(BlockTagNamesResponse { response, failed }))
    }

    async fn tag_values(
        &self,
        request: Request<BlockTagValuesRequest>,
    ) -> Result<Response<BlockTagValuesResponse>, Status> {
        let BlockTagValuesRequest { blocks, request } = request.into_inner();
        let request = request.unwrap_or_default();
        let tenant = request.tenant.clone();
        let (answer, failed) =
            self.execute_legacy(&tenant, blocks, Question::TagValues(request)).await?;
        let response = if let Some(Answer::TagValues(found)) = answer { Some(found) } else { None };
        Ok(Response::new(BlockTagValuesResponse { response, failed }))
    }

    async fn split_ids(
        &self,
        request: Request<BlockSplitIdsRequest>,
    ) -> Result<Response<BlockSplitIdsResponse>, Status> {
        let BlockSplitIdsRequest { blocks, tenant } = request.into_inner();
        let question = Question::SplitIds(SplitIdsRequest {});
        let (answer, failed) = self.execute_legacy(&tenant, blocks, question).await?;
        let Some(Answer::SplitIds(SplitIdsResponse { split_ids })) = answer else {
            return Err(Status::internal("the response does not match the request"));
        };
        Ok(Response::new(BlockSplitIdsResponse { split_ids, failed }))
    }
}

impl std::fmt::Debug for LeafService {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Leaf")
    }
}
