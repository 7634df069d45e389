//! Where the nodes of the cluster are. Calls to the leader of a shard are retried while there is none.

use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{FeatureLevel, FeatureRange, PendingErasures, ShardId, TenantLimits};
use clew_model::{ErrorKind, TenantId};
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_proto::query::v1::{LeafRequest, LeafResponse};
use clew_proto::shard::v1 as shard;
use clew_proto::shard::v1::shard_service_client::ShardServiceClient;
use clew_proto::shard::v1::shard_service_server::ShardService;
use clew_ring::NodeId;
use clew_runtime::{Clock, ServiceError};
use futures::future::{BoxFuture, Either, select};
use tonic::{Request, Response, Status};

use crate::timeout::with_timeout;

/// Delay between two attempts to reach a shard's leader.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Additional time for a leader to respond to a call that is normally quick.
const RESPONSE_MARGIN: Duration = Duration::from_secs(1);

/// Timeout of one attempt of such a call. After that, the leader is looked up again, because it may
/// be partitioned from the cluster.
const ATTEMPT_MAX: Duration = Duration::from_millis(1500);

/// A connection to a shard's leader.
#[derive(Clone)]
pub enum LeaderConnection {
    /// The leader is in this process, so messages are passed directly. This saves encoding and
    /// decoding large responses.
    Here(Arc<dyn ShardService>),
    /// The leader is on another node.
    There(Channel),
}

/// A querier of the cluster.
#[derive(Debug, Clone)]
pub struct PeerQuerier {
    pub node: NodeId,
    /// The channel to the querier, or `None` for the one in this process.
    pub channel: Option<Channel>,
}

/// Provides the cluster's topology to queries: shard leaders, peers, tenant limits and feature
/// level.
pub trait ReadRouter: Send + Sync + 'static {
    /// The node that probably leads `shard`. This is called again after every failure, in case
    /// there is a new leader.
    fn leader(&self, shard: ShardId) -> Option<LeaderConnection>;

    /// Completes when the leader of `shard` changes. Never completes if the router is not notified
    /// of changes.
    fn moved(&self, _shard: ShardId) -> BoxFuture<'static, ()> {
        Box::pin(std::future::pending())
    }

    /// The shards with an open log. Queries go by their view of the catalog instead.
    fn shard_ids(&self) -> Vec<ShardId> {
        Vec::new()
    }

    /// The feature level that all nodes of the cluster support.
    fn feature_level(&self) -> FeatureLevel {
        FeatureRange::SUPPORTED.newest
    }

    /// The ID of the latest deletion of `tenant`, or 0.
    fn latest_deletion(&self, _tenant: &TenantId) -> u64 {
        0
    }

    /// The erasures in progress.
    fn erasures(&self) -> PendingErasures {
        PendingErasures::default()
    }

    /// The address of this node.
    fn addr(&self) -> &str {
        ""
    }

    /// The limits that are set for `tenant`.
    fn limits(&self, _tenant: &TenantId) -> TenantLimits {
        TenantLimits::default()
    }

    /// The queriers that share the blocks, including this one. Empty if this one reads all blocks.
    fn queriers(&self) -> Arc<[PeerQuerier]> {
        Arc::new([])
    }
}

#[derive(Clone)]
pub(crate) struct ShardClients {
    router: Arc<dyn ReadRouter>,
    clock: Clock,
    wait: Duration,
}

/// A client for the leader of a shard.
pub(crate) struct ShardClient(LeaderConnection);

macro_rules! calls {
    ($($name:ident($request:ty) -> $response:ty;)*) => {
        impl ShardClient {$(
            pub(crate) async fn $name(
                self,
                request: $request,
            ) -> Result<Response<$response>, Status> {
                match self.0 {
                    LeaderConnection::Here(service) => service.$name(Request::new(request)).await,
                    LeaderConnection::There(channel) => {
                        ShardServiceClient::new(channel)
                            .max_decoding_message_size(MESSAGE_BYTES_MAX)
                            .max_encoding_message_size(MESSAGE_BYTES_MAX)
                            .$name(request)
                            .await
                    }
                }
            }
        )*}
    };
}
calls! {
    cut(shard::CutRequest) -> shard::CutResponse;
    ask(LeafRequest) -> LeafResponse;
    arrivals(shard::ArrivalsRequest) -> shard::ArrivalsResponse;
    flush(shard::FlushRequest) -> shard::FlushResponse;
}

impl ShardClients {
    pub(crate) fn new(router: Arc<dyn ReadRouter>, clock: Clock, wait: Duration) -> ShardClients {
        ShardClients { router, clock, wait }
    }

    /// Calls the leader of `shard`. While there is none, or the node turns out not to be the
    /// leader, this retries until the wait is over.
    pub(crate) async fn call<T, F>(
        &self,
        shard: ShardId,
        call: impl Fn(ShardClient) -> F,
    ) -> Result<T, ServiceError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.attempt(shard, None, call).await
    }

    async fn attempt<T, F>(
        &self,
        shard: ShardId,
        attempt_max: Option<Duration>,
        call: impl Fn(ShardClient) -> F,
    ) -> Result<T, ServiceError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let deadline = self.clock.monotonic().saturating_add(self.wait);
        loop {
            // Subscribe before looking up the leader, so that no change is missed in between.
            let moved = self.router.moved(shard);
            let error = match self.router.leader(shard) {
                None => {
                    ServiceError::new(ErrorKind::Unavailable, "no_leader", "no leader is known")
                }
                Some(leader) => {
                    let client = ShardClient(leader);
                    // A leader that is partitioned or stopped never responds, but its successor
                    // will.
                    let first = select(Box::pin(call(client)), moved);
                    let response = match attempt_max {
                        Some(limit) => with_timeout(&self.clock, limit, first).await,
                        None => Some(first.await),
                    };
                    match response {
                        Some(Either::Left((Ok(response), _))) => return Ok(response.into_inner()),
                        Some(Either::Left((Err(status), _))) => ServiceError::from(status),
                        Some(Either::Right(_)) => continue,
                        None => timeout_error(),
                    }
                }
            };
            let over = self.clock.monotonic().saturating_add(RETRY_DELAY) >= deadline;
            // A node without memory for the query may have some in a moment.
            // A bucket that refuses the object of a flush will not take it from another leader.
            if error.kind != ErrorKind::Unavailable || error.reason == "upload" || over {
                return Err(error);
            }
            self.clock.sleep(RETRY_DELAY).await;
        }
    }

    /// Like [`ShardClients::call`], for calls that are normally quick. All attempts together take
    /// no longer than the leader wait, so that a hanging leader does not hold up the query.
    pub(crate) async fn call_with_deadline<T, F>(
        &self,
        shard: ShardId,
        call: impl Fn(ShardClient) -> F,
    ) -> Result<T, ServiceError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        // Allow a little more time, so that the result is an error from the leader rather than a
        // timeout.
        let wait = self.wait.saturating_add(RESPONSE_MARGIN);
        let response = self.attempt(shard, Some(ATTEMPT_MAX), call);
        with_timeout(&self.clock, wait, response).await.unwrap_or_else(|| Err(timeout_error()))
    }
}

fn timeout_error() -> ServiceError {
    let message = "the leader did not respond in time";
    ServiceError::new(ErrorKind::Unavailable, "shard_silent", message)
}
