//! How replicas reach each other: an interface that moves opaque bytes, and the network of openraft
//! on top of it.
//!
//! openraft gives an append the time of one heartbeat interval, and then sends it again. An entry
//! that takes longer, because it is large or the link or the other disk is slow, would be sent
//! forever and never arrive. So an append continues after openraft has given up on it, and the next
//! one waits for its result ([`PeerClient::append_entries`]). In the meantime, an empty append
//! tells the follower that the leader is alive.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use openraft::RaftNetworkFactory;
use openraft::error::{InstallSnapshotError, RPCError, RaftError, RemoteError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetwork};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use prometheus::IntCounter;
use tokio::sync::oneshot;

use crate::error::RaftGroupError;
use crate::ids::{GroupId, NodeAddr, ReplicaId};
use crate::runtime;
use crate::types::{RaftLogId, RaftTypeConfig, RaftVote};
use crate::wire::{RaftCall, RaftRequest, RaftResponse};

/// The backoff after a failed call: one heartbeat, so that the peer is reached again before it
/// starts an election.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Sends a request of one group to a node, and returns the response of its
/// [`RaftHost::handle`](crate::RaftHost::handle). Calls are dropped when they take too long.
#[async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Sends one request and waits for the response.
    ///
    /// # Errors
    /// [`RaftGroupError::Unreachable`], or what the other side returned.
    async fn send(
        &self,
        target: &NodeAddr,
        group: GroupId,
        request: Bytes,
    ) -> Result<Bytes, RaftGroupError>;
}

/// The transport of a process whose groups have a single replica.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoPeers;

#[async_trait]
impl Transport for NoPeers {
    async fn send(&self, target: &NodeAddr, _: GroupId, _: Bytes) -> Result<Bytes, RaftGroupError> {
        Err(RaftGroupError::Unreachable {
            target: target.clone(),
            reason: "this group has a single replica".to_owned(),
        })
    }
}

/// Makes openraft's connections to the other replicas of one group.
pub(crate) struct PeerClientFactory {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) group: GroupId,
    pub(crate) sent_bytes: IntCounter,
}

impl RaftNetworkFactory<RaftTypeConfig> for PeerClientFactory {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, addr: &NodeAddr) -> PeerClient {
        PeerClient {
            transport: Arc::clone(&self.transport),
            group: self.group,
            replica: ReplicaId(target),
            addr: addr.clone(),
            in_flight: None,
            sent_bytes: self.sent_bytes.clone(),
        }
    }
}

/// The client for one peer replica.
pub(crate) struct PeerClient {
    transport: Arc<dyn Transport>,
    group: GroupId,
    replica: ReplicaId,
    addr: NodeAddr,
    /// An append with entries that has no response yet.
    in_flight: Option<InFlightAppend>,
    sent_bytes: IntCounter,
}

struct InFlightAppend {
    vote: RaftVote,
    previous: Option<RaftLogId>,
    last: Option<RaftLogId>,
    response: oneshot::Receiver<Result<RaftResponse, RaftGroupError>>,
}

impl InFlightAppend {
    /// Whether the response to this append also applies to `request`.
    fn covers_request(&self, request: &AppendEntriesRequest<RaftTypeConfig>) -> bool {
        self.vote == request.vote && self.previous == request.prev_log_id
    }
}

type CallError<E> = RPCError<u64, NodeAddr, RaftError<u64, E>>;

impl PeerClient {
    fn encode(&self, call: RaftCall) -> Bytes {
        let request = RaftRequest { to: self.replica, call }.encode();
        self.sent_bytes.inc_by(request.len() as u64);
        request
    }

    async fn call(&self, call: RaftCall) -> Result<RaftResponse, RaftGroupError> {
        let request = self.encode(call);
        RaftResponse::decode(self.transport.send(&self.addr, self.group, request).await?)
    }

    /// Starts a call that continues even if the receiver is dropped.
    fn start_call(
        &self,
        call: RaftCall,
    ) -> oneshot::Receiver<Result<RaftResponse, RaftGroupError>> {
        let request = self.encode(call);
        let (transport, addr, group) = (self.transport.clone(), self.addr.clone(), self.group);
        let (done, response) = oneshot::channel();
        runtime::detach(async move {
            let sent = transport.send(&addr, group, request).await;
            // The receiver may have been dropped.
            let _ = done.send(sent.and_then(RaftResponse::decode));
        });
        response
    }

    /// Waits for the append in flight, which continues if this future is dropped.
    async fn wait(&mut self) -> Option<(Option<RaftLogId>, Result<RaftResponse, RaftGroupError>)> {
        let in_flight = self.in_flight.as_mut()?;
        let response = (&mut in_flight.response).await;
        let last = in_flight.last;
        self.in_flight = None;
        Some((last, response.unwrap_or(Err(RaftGroupError::Closed))))
    }

    /// Every failure counts as unreachable: openraft repeats other kinds without a pause.
    fn unreachable_error<E: std::error::Error>(&self, error: &RaftGroupError) -> CallError<E> {
        tracing::debug!(group = %self.group, replica = %self.replica, %error, "a peer failed");
        RPCError::Unreachable(Unreachable::new(error))
    }

    fn unexpected_response<E: std::error::Error>(&self) -> CallError<E> {
        self.unreachable_error(&RaftGroupError::corrupt("answer", "it belongs to another request"))
    }
}

impl RaftNetwork<RaftTypeConfig> for PeerClient {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<RaftTypeConfig>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, CallError<openraft::error::Infallible>> {
        let wanted = request.entries.last().map(|entry| entry.log_id);
        match self.in_flight.take().filter(|in_flight| in_flight.covers_request(&request)) {
            Some(in_flight) => {
                self.in_flight = Some(in_flight);
                let alive = AppendEntriesRequest { entries: Vec::new(), ..request };
                drop(self.start_call(RaftCall::Append(alive)));
            }
            None if wanted.is_none() => {
                return match self.call(RaftCall::Append(request)).await {
                    Ok(RaftResponse::Append(response)) => Ok(response),
                    Ok(_) => Err(self.unexpected_response()),
                    Err(error) => Err(self.unreachable_error(&error)),
                };
            }
            None => {
                let (vote, previous) = (request.vote, request.prev_log_id);
                let response = self.start_call(RaftCall::Append(request));
                self.in_flight = Some(InFlightAppend { vote, previous, last: wanted, response });
            }
        }
        match self.wait().await {
            Some((last, Ok(RaftResponse::Append(response)))) => Ok(match response {
                // It may have carried fewer entries than are wanted by now.
                AppendEntriesResponse::Success if wanted.is_some() && last != wanted => {
                    AppendEntriesResponse::PartialSuccess(last.min(wanted))
                }
                other => other,
            }),
            Some((_, Ok(_))) | None => Err(self.unexpected_response()),
            Some((_, Err(error))) => Err(self.unreachable_error(&error)),
        }
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<RaftTypeConfig>,
        _: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, CallError<InstallSnapshotError>> {
        match self.call(RaftCall::Snapshot(request)).await {
            Ok(RaftResponse::Snapshot(Ok(response))) => Ok(response),
            Ok(RaftResponse::Snapshot(Err(error))) => {
                let error = RaftError::APIError(error);
                Err(RPCError::RemoteError(RemoteError::new(self.replica.0, error)))
            }
            Ok(_) => Err(self.unexpected_response()),
            Err(error) => Err(self.unreachable_error(&error)),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        _: RPCOption,
    ) -> Result<VoteResponse<u64>, CallError<openraft::error::Infallible>> {
        match self.call(RaftCall::Vote(request)).await {
            Ok(RaftResponse::Vote(response)) => Ok(response),
            Ok(_) => Err(self.unexpected_response()),
            Err(error) => Err(self.unreachable_error(&error)),
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(RETRY_DELAY))
    }
}
