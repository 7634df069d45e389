//! `clew cluster drain`: moves all replicas off a node.

use std::time::Duration;

use clew_catalog::{NodeState, RoleSet, ShardPlacement, Topology};
use clew_model::ErrorKind;
use clew_net::rpc::Channel;
use clew_runtime::{Clock, ServiceError};
use clew_status::fetch_topology;

use crate::metastore::{set_state, with_retries};

/// Number of replicas of a shard.
pub(crate) const REPLICAS: usize = 3;

/// Time between two checks of a node that is being drained.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) async fn drain(
    channel: &Channel,
    node: &str,
    waits: bool,
) -> Result<String, ServiceError> {
    let clock = Clock::system();
    let topology = with_retries(&clock, async || fetch_topology(channel).await).await?;
    let ingesters = ingesters_without(node, &topology);
    if ingesters == Some(0) {
        let message =
            format!("no other node can take the replicas of {node}: start another ingester first");
        return Err(ServiceError::new(ErrorKind::Conflict, "nowhere_to_go", message));
    }
    with_retries(&clock, async || set_state(channel, node, NodeState::Draining).await).await?;
    if !waits {
        return Ok(String::new());
    }
    loop {
        let topology = with_retries(&clock, async || fetch_topology(channel).await).await?;
        let left = topology
            .shards
            .values()
            .filter(|placement| has_replica_on(&topology, placement, node))
            .count();
        if left == 0 {
            let few = ingesters.filter(|left| *left < REPLICAS).map_or(String::new(), |left| {
                format!(
                    "only {left} ingesters are left, but shards need {REPLICAS} replicas: add an \
                     ingester\n"
                )
            });
            return Ok(format!("{node} has no replicas left and can be removed\n{few}"));
        }
        clock.sleep(POLL_INTERVAL).await;
    }
}

/// The number of ingesters that remain without this node; `None` if it is not an ingester.
fn ingesters_without(node: &str, topology: &Topology) -> Option<usize> {
    let ingesters = topology.nodes.iter().filter(|info| info.roles.contains(RoleSet::INGESTER));
    let (own, others): (Vec<_>, Vec<_>) = ingesters.partition(|info| info.node.as_str() == node);
    let stay = others.iter().filter(|info| info.state == NodeState::Active).count();
    (!own.is_empty()).then_some(stay)
}

/// Whether the node has a replica of the shard, or will get one.
fn has_replica_on(topology: &Topology, placement: &ShardPlacement, node: &str) -> bool {
    let voters = placement.lead.iter().flat_map(|lead| lead.voters.iter().chain(&lead.learners));
    placement.placed.iter().chain(voters).any(|replica| {
        topology.node_for_replica(*replica).is_some_and(|info| info.node.as_str() == node)
    })
}
