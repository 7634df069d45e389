//! `clew cluster`: shows the state of a cluster and changes it.

use clew_catalog::{
    AddGeneration, ForgetNode, ForgetNodeOutcome, GenerationOutcome, NodeState, OpenLogOutcome,
    OpenShardLog, ReplicaId, RequestId, RoleSet, ShardId,
};
use clew_model::ErrorKind;
use clew_net::rpc::Channel;
use clew_proto::metastore::v1::TrustClockRequest;
use clew_proto::metastore::v1::cluster_service_client::ClusterServiceClient;
use clew_runtime::{Rng, ServiceError};
use clew_status::clocks::describe_status;
use clew_status::cluster::{replica_rows, watermark};
use clew_status::{fetch_status, fetch_topology};

use crate::cli::{ClusterArgs, ClusterCommand};
use crate::drain::{REPLICAS, drain};
use crate::health::{CommandOutput, cluster_status};
use crate::metastore::{MetastoreConnection, apply, node_id, set_state};

/// Runs `clew cluster` and returns what to print.
pub async fn run(cluster: ClusterArgs) -> Result<CommandOutput, String> {
    let MetastoreConnection { addr, channel, .. } = cluster.member.connect()?;
    let with_address = |error: ServiceError| format!("{addr}: {error}");
    let done = match cluster.command {
        ClusterCommand::Status { check, json } => {
            return cluster_status(&channel, json, check).await.map_err(with_address);
        }
        ClusterCommand::Drain { node, no_wait } => drain(&channel, &node, !no_wait).await,
        ClusterCommand::Undrain { node } => {
            set_state(&channel, &node, NodeState::Active).await.map(|()| String::new())
        }
        ClusterCommand::Forget { node } => forget(&channel, &node).await,
        ClusterCommand::Scale { targets } => crate::scale::run(&channel, &targets).await,
        ClusterCommand::Recover { shard, force } => recover(&channel, ShardId(shard), force).await,
        ClusterCommand::Shards { count } => grow(&channel, count).await,
        ClusterCommand::TrustClock { yes } => trust_clock(&channel, yes).await,
    };
    done.map(CommandOutput::from).map_err(with_address)
}

/// Removes a node that is silent and has no replicas.
async fn forget(channel: &Channel, name: &str) -> Result<String, ServiceError> {
    let node = node_id(name)?;
    let (topology, cluster_status) =
        (fetch_topology(channel).await?, fetch_status(channel.clone()).await?);
    let refuse = |why: String| Err(ServiceError::new(ErrorKind::Conflict, "node_is_used", why));
    if cluster_status.nodes.iter().any(|status| status.node == name && status.alive) {
        return refuse(format!("{name} is running and would register again: stop it first"));
    }
    let addr = topology.node(&node).map(|info| &info.addr);
    // A successor under another name may have taken over the address.
    let is_taken = |addr: &String| {
        let mut alive = cluster_status.nodes.iter().filter(|status| status.alive);
        let at_addr = Vec::from_iter(topology.nodes.iter().filter(|info| info.addr == *addr));
        alive.any(|status| at_addr.iter().any(|info| info.node.as_str() == status.node))
    };
    if addr.is_some_and(|addr| cluster_status.voters.contains(addr) && !is_taken(addr)) {
        return refuse(format!("{name} is a member of the metastore"));
    }
    match apply(channel, ForgetNode { node }).await? {
        ForgetNodeOutcome::Forgotten => Ok(format!("removed {name}\n")),
        ForgetNodeOutcome::HoldsReplicas => refuse(format!(
            "{name} still has replicas: drain it, or wait until they have been moved"
        )),
    }
}

/// Starts a new log for a shard on nodes that are running. Spans that were not flushed are lost.
async fn recover(channel: &Channel, shard: ShardId, force: bool) -> Result<String, ServiceError> {
    let (topology, cluster_status) =
        (fetch_topology(channel).await?, fetch_status(channel.clone()).await?);
    let Some(placement) = topology.shards.get(&shard) else {
        let message = format!("there is no shard {shard}");
        return Err(ServiceError::new(ErrorKind::NotFound, "shard", message));
    };
    let rows = replica_rows(&topology, &cluster_status, placement);
    if let Some(leader) = rows.iter().find(|row| row.report.is_some_and(|r| r.leads))
        && !force
    {
        let message = format!(
            "{} leads shard {shard}, so it is not lost; --force starts a new log anyway",
            leader.node
        );
        return Err(ServiceError::new(ErrorKind::Conflict, "shard_is_led", message));
    }
    let is_alive = |name: &str| cluster_status.nodes.iter().any(|n| n.node == name && n.alive);
    let able = topology.nodes.iter().filter(|info| {
        info.roles.contains(RoleSet::INGESTER)
            && info.state == NodeState::Active
            && is_alive(info.node.as_str())
    });
    let mut replicas: Vec<ReplicaId> = able.filter_map(|info| info.replica).collect();
    // Prefer the nodes that the shard is assigned to, so that fewer replicas move afterwards.
    replicas.sort_by_key(|replica| !placement.placed.contains(replica));
    replicas.truncate(REPLICAS);
    let rng = Rng::from_os();
    let mut request = [0; 16];
    request[..8].copy_from_slice(&rng.next_u64().to_be_bytes());
    request[8..].copy_from_slice(&rng.next_u64().to_be_bytes());
    let open = OpenShardLog {
        shard,
        replicas,
        replaces: Some(placement.incarnation),
        request: RequestId(request),
    };
    match apply(channel, open).await? {
        OpenLogOutcome::Opened { incarnation } | OpenLogOutcome::AlreadyOpened { incarnation } => {
            let mut report = format!(
                "shard {shard} has a new log, incarnation {incarnation}; incarnation {} lost all \
                 entries after {} that were not flushed. `clew catalog gaps` shows whether queries report a \
                 loss, and `clew catalog forget` accepts it\n",
                placement.incarnation,
                watermark(&cluster_status, placement)
            );
            // Otherwise the verdict would ask to start the nodes that were just given up. This is
            // refused for those that still have other replicas.
            let ingesters = topology.nodes.iter().filter(|info| info.replica.is_some());
            for info in ingesters.filter(|info| !is_alive(info.node.as_str())) {
                report.extend(forget(channel, info.node.as_str()).await.ok());
            }
            Ok(report)
        }
        OpenLogOutcome::Conflict { .. } | OpenLogOutcome::UnknownShard => {
            let message = "the shard was changed at the same time: try again";
            Err(ServiceError::new(ErrorKind::Conflict, "shard", message))
        }
    }
}

async fn grow(channel: &Channel, shard_count: u32) -> Result<String, ServiceError> {
    let topology = fetch_topology(channel).await?;
    let after = topology.generations.last().map_or(0, |newest| newest.map.generation());
    match apply(channel, AddGeneration { after, shard_count }).await? {
        GenerationOutcome::Added { generation }
        | GenerationOutcome::AlreadyAdded { generation } => {
            Ok(format!("the cluster has {shard_count} shards (map generation {generation})\n"))
        }
        GenerationOutcome::Conflict { newest } => {
            let message = format!(
                "the number of shards was changed at the same time (generation {newest}): try again"
            );
            Err(ServiceError::new(ErrorKind::Conflict, "generation", message))
        }
    }
}

/// Confirms the clock of the leader if `is_sure`; otherwise shows what that would mean.
async fn trust_clock(channel: &Channel, is_sure: bool) -> Result<String, ServiceError> {
    if !is_sure {
        let cluster_status = fetch_status(channel.clone()).await?;
        let (leader, clocks) = (cluster_status.leader, cluster_status.clocks.unwrap_or_default());
        return Ok(format!(
            "{}\nIf this is right, repeat the command with --yes. If not, correct the clock of \
             {leader}.\n",
            describe_status(&clocks)
        ));
    }
    let mut client = ClusterServiceClient::new(channel.clone());
    let before = client.trust_clock(TrustClockRequest {}).await?.into_inner();
    Ok(format!("{}\nThe clock is confirmed.\n", describe_status(&before)))
}
