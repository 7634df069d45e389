//! How replicas reach each other: an interface that moves opaque bytes, and the network of openraft
//! on top of it.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use clew_runtime::Clock;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use prometheus::IntCounter;

use crate::error::RaftGroupError;
use crate::ids::{GroupId, NodeAddr, ReplicaId};
use crate::snapshot_transfer::split_snapshot;
use crate::types::{RaftTypeConfig, RaftVote, Snapshot};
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
    pub(crate) clock: Clock,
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
            clock: self.clock.clone(),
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
    clock: Clock,
    sent_bytes: IntCounter,
}

type CallError = RPCError<RaftTypeConfig>;

impl PeerClient {
    async fn call(&self, call: RaftCall) -> Result<RaftResponse, CallError> {
        let request = RaftRequest { to: self.replica, call }.encode();
        self.sent_bytes.inc_by(request.len() as u64);
        let sent = self.transport.send(&self.addr, self.group, request).await;
        sent.and_then(RaftResponse::decode)
            .map_err(|error| self.unreachable_error(&error.to_string()))
    }

    /// openraft leaves timeouts to the network, and sends no heartbeat while one is unanswered.
    async fn call_in_time(
        &self,
        call: RaftCall,
        option: RPCOption,
    ) -> Result<RaftResponse, CallError> {
        let response = self.clock.timeout(option.hard_ttl(), self.call(call)).await;
        response.unwrap_or_else(|| Err(self.unreachable_error("it did not respond in time")))
    }

    /// Every failure counts as unreachable: openraft repeats other kinds without a pause.
    fn unreachable_error(&self, error: &str) -> CallError {
        tracing::debug!(group = %self.group, replica = %self.replica, error, "a peer failed");
        RPCError::Unreachable(Unreachable::from_string(error))
    }

    fn unexpected_response(&self) -> CallError {
        self.unreachable_error("its response does not fit the request")
    }
}

impl RaftNetworkV2<RaftTypeConfig> for PeerClient {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<RaftTypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<RaftTypeConfig>, CallError> {
        let (previous, last) = (request.prev_log_id, request.last_log_id());
        // Entries may take longer than a heartbeat, if they are large or the other disk is slow.
        // With its timeout, they would be sent for ever and never arrive.
        let response = match request.entries.is_empty() {
            true => self.call_in_time(RaftCall::Append(request), option).await?,
            false => self.call(RaftCall::Append(request)).await?,
        };
        match (response, previous) {
            (RaftResponse::Appended, _) => Ok(Ok(last)),
            (RaftResponse::Conflict, Some(log_id)) => {
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
            (RaftResponse::HigherVote(vote), _) => Ok(Err(AppendError::HigherVote(vote))),
            _ => Err(self.unexpected_response()),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: RaftVote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<RaftTypeConfig>, StreamingError<RaftTypeConfig>> {
        let send = async {
            let mut vote_there = vote;
            for chunk in split_snapshot(vote, &snapshot) {
                match self.call(RaftCall::Snapshot(chunk)).await? {
                    RaftResponse::Snapshot(higher) if higher > vote => return Ok(higher),
                    RaftResponse::Snapshot(other) => vote_there = other,
                    _ => return Err(self.unexpected_response()),
                }
            }
            Ok(vote_there)
        };
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            sent = send => Ok(SnapshotResponse::new(sent?)),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<RaftTypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<RaftTypeConfig>, CallError> {
        match self.call_in_time(RaftCall::Vote(request), option).await? {
            RaftResponse::Vote(response) => Ok(response),
            _ => Err(self.unexpected_response()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<RaftTypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<RaftTypeConfig>, CallError> {
        // The other voters learn of the transfer from the request for their vote.
        if *request.to_node_id() != self.replica.0 {
            return Ok(Ok(()));
        }
        match self.call_in_time(RaftCall::Lead(Some(request)), option).await? {
            RaftResponse::Willing(true) => Ok(Ok(())),
            _ => Err(self.unreachable_error("it cannot take over now")),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(RETRY_DELAY)))
    }
}
