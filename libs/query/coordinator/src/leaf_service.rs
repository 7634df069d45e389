//! Reads blocks for the coordinators of other queriers (`clew.query.v1.BlockService`).
//!
//! If the caller disconnects, its call is cancelled. The number of concurrent calls has the same
//! limit as that of queries. Further calls wait, and their coordinators may read the blocks
//! themselves in the meantime.

use std::sync::Arc;

use clew_engine::{RollupPlan, SplitSet, decode_ids};
use clew_model::{TenantId, TimeRange};
use clew_net::rpc::MESSAGE_BYTES_MAX;
use clew_proto::query::v1::block_service_server::{BlockService, BlockServiceServer};
use clew_proto::query::v1::leaf_request::{LeafOperation, LeafSources};
use clew_proto::query::v1::shard_group_request::Head;
use clew_proto::query::v1::{
    HeadSumsRequest, HeadSumsResponse, LeafRequest, LeafResponse, ShardGroupRequest,
    ShardGroupResponse, WriteRunRequest, WriteRunResponse,
};
use clew_runtime::ServiceError;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};

use crate::coordinator::QueryCoordinator;
use crate::error::invalid_request;
use crate::fanout::block_set;
use crate::fanout::context::QueryContext;
use crate::fanout::scope::QueryScope;
use crate::queries::metrics::scan::MetricsScan;
use crate::queries::search::scan::SearchScan;
use crate::queries::tags::scan::TagScan;
use crate::request::decode_range;
use crate::rollup_cache::{RollupReader, RunWriter};
use crate::shard_groups::cross_shard::CrossShardQuery;
use crate::snapshot::tenant::TenantSnapshot;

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
        let permits =
            || Arc::new(Semaphore::new(coordinator.context.config.concurrent_queries_max));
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
        let (clock, timeout) = (self.coordinator.clock(), self.coordinator.query_timeout());
        clock.timeout(timeout, admitted).await.unwrap_or_else(timed_out)
    }
}

#[tonic::async_trait]
impl BlockService for LeafService {
    async fn ask(&self, request: Request<LeafRequest>) -> Result<Response<LeafResponse>, Status> {
        self.run(&self.running, self.coordinator.context.execute_leaf(request.into_inner())).await
    }

    async fn evaluate_shards(
        &self,
        request: Request<ShardGroupRequest>,
    ) -> Result<Response<ShardGroupResponse>, Status> {
        let serve = self.coordinator.context.serve_shard_group(request.into_inner());
        self.run(&self.running_groups, Box::pin(serve)).await
    }

    async fn write_run(
        &self,
        request: Request<WriteRunRequest>,
    ) -> Result<Response<WriteRunResponse>, Status> {
        let QueryCoordinator { context, rollup_store: store, rng, .. } = &*self.coordinator;
        let mut request = request.into_inner();
        let group = context.decode_shard_group(request.sources.take().unwrap_or_default()).await?;
        let reader = RollupReader::new(store, group.scope(context));
        let writer = RunWriter { reader, rng };
        let written =
            Box::pin(writer.serve(group.leaf_operation.clone(), &group.deferred, &request));
        Ok(Response::new(written.await?))
    }

    async fn head_sums(
        &self,
        request: Request<HeadSumsRequest>,
    ) -> Result<Response<HeadSumsResponse>, Status> {
        let QueryCoordinator { context, rollup_store, .. } = &*self.coordinator;
        let now = context.clock.monotonic();
        Ok(Response::new(rollup_store.head_sums.respond(request.get_ref(), now)))
    }
}

/// A query of another querier, with the sources that it reads.
struct RemoteQuery {
    snapshot: TenantSnapshot,
    leaf_operation: LeafOperation,
    range: TimeRange,
    deferred: SplitSet,
    is_last_attempt: bool,
}

impl RemoteQuery {
    fn scope<'a>(&'a self, context: &'a QueryContext) -> QueryScope<'a> {
        QueryScope::new(context, &self.snapshot, self.range, self.is_last_attempt)
    }
}

fn decode_set(ids: &[u8]) -> Result<SplitSet, ServiceError> {
    Ok(SplitSet::from_iter(decode_ids(ids)?))
}

impl QueryContext {
    async fn decode_shard_group(
        &self,
        request: ShardGroupRequest,
    ) -> Result<RemoteQuery, ServiceError> {
        let ShardGroupRequest { query, heads, range, deferred_ids, is_last_attempt } = request;
        let Some((
            LeafRequest {
                tenant,
                leaf_sources: Some(LeafSources::Blocks(blocks)),
                leaf_operation: Some(leaf_operation),
            },
            range,
        )) = query.zip(range)
        else {
            return Err(invalid_request("a group of shards needs blocks, a query and a range"));
        };
        let tenant =
            TenantId::parse(&tenant).map_err(|error| invalid_request(error.to_string()))?;
        // Only its shard maps are used, and it has at least those of the root.
        let view = Box::pin(self.snapshots.views.refresh(&tenant)).await?;
        let blocks = block_set::decode(&tenant, Some(blocks))?;
        let mut snapshot =
            TenantSnapshot::without_heads(&view, &tenant).with_sources(blocks, |_| false);
        for Head { cut, split_ids } in heads {
            let cut = cut.ok_or_else(|| invalid_request("a head needs a cut"))?;
            snapshot.head_split_ids.insert(cut.shard, decode_set(&split_ids)?);
            snapshot.cuts.push(cut);
        }
        let (range, deferred) = (decode_range(range), decode_set(&deferred_ids)?);
        Ok(RemoteQuery { snapshot, leaf_operation, range, deferred, is_last_attempt })
    }

    async fn serve_shard_group(
        &self,
        request: ShardGroupRequest,
    ) -> Result<ShardGroupResponse, ServiceError> {
        let group = self.decode_shard_group(request).await?;
        let (scope, deferred) = (group.scope(self), &group.deferred);
        self.metrics.shard_groups.inc();
        match group.leaf_operation.clone() {
            LeafOperation::SplitIds(_) => scope.respond(&CrossShardQuery, deferred).await,
            LeafOperation::Search(request) => {
                scope.respond(&SearchScan::new(self, request)?, deferred).await
            }
            LeafOperation::TagNames(request) => {
                scope.respond(&TagScan::new(request), deferred).await
            }
            LeafOperation::TagValues(request) => {
                scope.respond(&TagScan::new(request), deferred).await
            }
            LeafOperation::Metrics(request) => {
                let query = request.query.as_str().into();
                scope.respond(&MetricsScan::new(self, query, request)?, deferred).await
            }
            LeafOperation::Rollup(request) => {
                let plan = RollupPlan::from_request(&request)?;
                scope.respond(&plan, deferred).await
            }
            LeafOperation::Fetch(_) | LeafOperation::CopyPeriod(_) | LeafOperation::Extents(_) => {
                Err(invalid_request("only leaves answer this query"))
            }
        }
    }
}
