//! The transport between processes: `clew.raft.v1.RaftService` on the internal port, over the
//! shared connection to each peer.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use clew_model::ErrorKind;
use clew_net::rpc::ChannelPool;
use clew_proto::raft::v1::raft_service_client::RaftServiceClient;
use clew_proto::raft::v1::raft_service_server::{RaftService, RaftServiceServer};
use clew_proto::raft::v1::{CallRequest, CallResponse};
use clew_runtime::{Clock, ServiceError};
use tonic::{Request, Response, Status};

use crate::error::RaftGroupError;
use crate::host::RaftHost;
use crate::ids::{GroupId, NodeAddr};
use crate::transport::Transport;
use crate::wire::MESSAGE_BYTES_MAX;

/// The size of a message in addition to its content.
const FRAMING_BYTES: usize = 1 << 10;

/// How long a message may take: enough for the largest entry over a slow link. Heartbeats and
/// votes are given up sooner.
pub const MESSAGE_DEADLINE: Duration = Duration::from_secs(30);

/// Finds the `host:port` of a replica's node, if it is known now.
pub type AddressResolver = Arc<dyn Fn(GroupId, &NodeAddr) -> Option<String> + Send + Sync>;

/// Sends messages to the replicas of other processes.
#[derive(Clone)]
pub struct PeerTransport {
    pool: ChannelPool,
    addresses: AddressResolver,
    clock: Clock,
}

impl PeerTransport {
    /// A transport over the connections of `pool`.
    pub fn new(pool: ChannelPool, addresses: AddressResolver, clock: Clock) -> PeerTransport {
        PeerTransport { pool, addresses, clock }
    }
}

impl std::fmt::Debug for PeerTransport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Peers")
    }
}

#[async_trait]
impl Transport for PeerTransport {
    async fn send(
        &self,
        target: &NodeAddr,
        group: GroupId,
        request: Bytes,
    ) -> Result<Bytes, RaftGroupError> {
        let unreachable =
            |reason: String| RaftGroupError::Unreachable { target: target.clone(), reason };
        let addr = (self.addresses)(group, target)
            .ok_or_else(|| unreachable("its address is unknown".to_owned()))?;
        let channel = self.pool.get(&addr).map_err(|error| unreachable(error.message))?;
        let mut client = RaftServiceClient::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX + FRAMING_BYTES)
            .max_encoding_message_size(MESSAGE_BYTES_MAX + FRAMING_BYTES);
        let group = Bytes::copy_from_slice(&group.to_bytes());
        let call = client.call(CallRequest { group, message: request });
        match self.clock.timeout(MESSAGE_DEADLINE, call).await {
            Some(Ok(response)) => Ok(response.into_inner().message),
            Some(Err(status)) => Err(unreachable(status.message().to_owned())),
            None => Err(unreachable("no answer".to_owned())),
        }
    }
}

/// Hands the messages of other processes to the replicas of this one.
#[derive(Debug, Clone)]
pub struct PeerServer(RaftHost);

impl PeerServer {
    /// The gRPC service over the replicas of `host`.
    pub fn server(host: RaftHost) -> RaftServiceServer<PeerServer> {
        RaftServiceServer::new(PeerServer(host))
            .max_decoding_message_size(MESSAGE_BYTES_MAX + FRAMING_BYTES)
            .max_encoding_message_size(MESSAGE_BYTES_MAX + FRAMING_BYTES)
    }
}

#[tonic::async_trait]
impl RaftService for PeerServer {
    async fn call(&self, request: Request<CallRequest>) -> Result<Response<CallResponse>, Status> {
        let CallRequest { group, message } = request.into_inner();
        let Some(group) = GroupId::from_bytes(&group) else {
            let error =
                ServiceError::new(ErrorKind::Invalid, "raft_group", "unknown kind of group");
            return Err(error.into());
        };
        let response = self.0.handle(group, message).await.map_err(|error| {
            tracing::debug!(%group, %error, "refused a message from another node");
            Status::from(ServiceError::new(error.kind(), "raft", error.to_string()))
        })?;
        Ok(Response::new(CallResponse { message: response }))
    }
}
