//! How the replicas of simulated processes reach each other: as [`clew_raft::PeerTransport`] does
//! it, over the simulated network and without gRPC.

use async_trait::async_trait;
use bytes::Bytes;
use clew_raft::{AddressResolver, GroupId, MESSAGE_DEADLINE, NodeAddr, RaftGroupError, Transport};
use clew_runtime::Clock;

use crate::network::{BrokenConnection, HostName, SimNetwork};

/// The Raft transport of one simulated process.
pub(crate) struct RaftLink {
    pub(crate) network: SimNetwork,
    pub(crate) from: HostName,
    pub(crate) addresses: AddressResolver,
    pub(crate) clock: Clock,
}

#[async_trait]
impl Transport for RaftLink {
    async fn send(
        &self,
        target: &NodeAddr,
        group: GroupId,
        request: Bytes,
    ) -> Result<Bytes, RaftGroupError> {
        let unreachable = |reason: &str| RaftGroupError::Unreachable {
            target: target.clone(),
            reason: reason.to_owned(),
        };
        let addr = (self.addresses)(group, target);
        let addr = addr.ok_or_else(|| unreachable("its address is unknown"))?;
        let call = self.network.call_raft(&self.from, &addr, group, request);
        match self.clock.timeout(MESSAGE_DEADLINE, call).await {
            Some(Ok(response)) => response.map_err(|error| unreachable(&error.to_string())),
            Some(Err(BrokenConnection(why))) => Err(unreachable(why)),
            None => Err(unreachable("no answer")),
        }
    }
}
