//! Follows the state of the cluster: one task keeps the nodes, shards and leaders that this process
//! knows up to date.

use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{ReplicaId, SharedTopology, Topology};
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_proto::metastore::v1::WatchRequest;
use clew_proto::metastore::v1::cluster_service_client::ClusterServiceClient;
use clew_raft::{AddressResolver, GroupId, NodeAddr};
use clew_runtime::{Clock, ServiceError, StopToken};
use tokio::sync::watch;

const LOG_TARGET: &str = "clew::topology";

/// Delay before asking the metastore again after a failure.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// How long a member of the metastore may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Keeps the topology up to date until `stop`, from any member of the metastore that responds.
pub(crate) async fn follow(
    members: Vec<Channel>,
    clock: Clock,
    topology: watch::Sender<SharedTopology>,
    stop: StopToken,
) {
    for member in members.iter().cycle() {
        if let Some(Err(error)) =
            stop.run_until_stopped(follow_one(member, &clock, &topology)).await
        {
            tracing::debug!(target: LOG_TARGET, problem = %error, "cannot follow the state of the \
                                                                   cluster");
        }
        if stop.run_until_stopped(clock.sleep(RETRY_DELAY)).await.is_none() {
            return;
        }
    }
}

async fn follow_one(
    member: &Channel,
    clock: &Clock,
    topology: &watch::Sender<SharedTopology>,
) -> Result<(), ServiceError> {
    let mut client =
        ClusterServiceClient::new(member.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let known_revision = topology.borrow().revision;
    let watching = client.watch(WatchRequest { known_revision });
    let silent = || ServiceError::new(clew_model::ErrorKind::Unavailable, "silent", "no answer");
    let response = clock.timeout(RESPONSE_TIMEOUT, watching).await.ok_or_else(silent)?;
    let mut updates = response?.into_inner();
    while let Some(message) = updates.message().await? {
        let next = Topology::decode(&message.topology).map_err(|error| {
            let text = format!("invalid topology: {error}");
            ServiceError::new(clew_model::ErrorKind::Internal, "topology", text)
        })?;
        topology.send_if_modified(|known| {
            let is_newer = next.revision > known.revision;
            if is_newer {
                *known = Arc::new(next);
            }
            is_newer
        });
    }
    Ok(())
}

/// The addresses of replicas. Members of the metastore are identified by their address, replicas of
/// shards by a number.
pub(crate) fn addresses(topology: watch::Receiver<SharedTopology>) -> AddressResolver {
    Arc::new(move |group: GroupId, target: &NodeAddr| match group {
        GroupId::Metastore => Some(target.0.clone()),
        GroupId::Shard { .. } => {
            let replica = ReplicaId(target.0.parse().ok()?);
            topology.borrow().node_for_replica(replica).map(|node| node.addr.clone())
        }
    })
}
