//! `clew cluster` and `/status/cluster`: show the state of a cluster and change it.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{
    AddGeneration, CatalogRequest, ForgetNode, ForgetOutcome, GenerationOutcome, NodeId, NodeState,
    OpenOutcome, OpenShardLog, ReplicaId, RequestId, RoleSet, SetNodeState, ShardId,
    ShardPlacement, SharedTopology, Topology,
};
use clew_metastore_client::MetastoreClient;
use clew_model::time::format_rfc3339;
use clew_model::{ErrorKind, UnixNanos};
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_net::tls::MutualTlsConfig;
use clew_proto::metastore::v1::cluster_service_client::ClusterServiceClient;
use clew_proto::metastore::v1::{ReplicaReport, StatusRequest, StatusResponse, WatchRequest};
use clew_runtime::{Clock, Rng, ServiceError};
use serde_json::{Value, json};

use crate::cli::{ClusterArgs, ClusterCommand};
use crate::clocks;
use crate::metastore::MetastoreConnection;

/// Number of replicas of a shard.
const REPLICAS: usize = 3;

/// How long to wait for the metastore. Sending the whole catalog may take a while.
const ANSWER_MAX: Duration = Duration::from_secs(300);

/// Time between two checks of a node that is being drained.
const LOOK_DELAY: Duration = Duration::from_millis(500);

/// The state of the cluster as the leader of the metastore sees it.
pub async fn fetch_status(metastore: Channel) -> Result<StatusResponse, ServiceError> {
    let mut client =
        ClusterServiceClient::new(metastore).max_decoding_message_size(MESSAGE_BYTES_MAX);
    Ok(client.status(StatusRequest {}).await?.into_inner())
}

/// Runs `clew cluster` and returns what to print.
pub async fn run(cluster: ClusterArgs) -> Result<String, String> {
    let MetastoreConnection { addr, channel } =
        cluster.member.connect(MutualTlsConfig::default())?;
    let done = match cluster.command {
        ClusterCommand::Status { json } => status(&channel, json).await,
        ClusterCommand::Drain { node, no_wait } => drain(&channel, &node, !no_wait).await,
        ClusterCommand::Undrain { node } => {
            set_state(&channel, &node, NodeState::Active).await.map(|()| String::new())
        }
        ClusterCommand::Forget { node } => forget(&channel, &node).await,
        ClusterCommand::Scale { targets } => crate::scale::run(&channel, &targets).await,
        ClusterCommand::Recover { shard, force } => recover(&channel, ShardId(shard), force).await,
        ClusterCommand::Shards { count } => grow(&channel, count).await,
        ClusterCommand::TrustClock { yes } => clocks::trust(&channel, yes).await,
    };
    done.map_err(|problem| format!("{addr}: {problem}"))
}

async fn status(channel: &Channel, as_json: bool) -> Result<String, ServiceError> {
    let (topology, account) =
        (fetch_topology(channel).await?, fetch_status(channel.clone()).await?);
    Ok(match as_json {
        true => format!("{:#}\n", json(&topology, &account)),
        false => text(&topology, &account),
    })
}

pub(crate) async fn fetch_topology(channel: &Channel) -> Result<SharedTopology, ServiceError> {
    let mut client =
        ClusterServiceClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let mut news = client.watch(WatchRequest::default()).await?.into_inner();
    let unreadable = |what: String| ServiceError::new(ErrorKind::Internal, "topology", what);
    let first = news.message().await?.ok_or_else(|| unreadable("no answer".to_owned()))?;
    let topology = Topology::decode(&first.topology);
    Ok(Arc::new(topology.map_err(|error| unreadable(error.to_string()))?))
}

/// Applies a command to the catalog.
pub(crate) async fn apply<R: CatalogRequest>(
    channel: &Channel,
    request: R,
) -> Result<R::Answer, ServiceError> {
    catalog(channel).apply(request).await.map_err(ServiceError::from)
}

/// The catalog, for commands of an operator.
pub(crate) fn catalog(channel: &Channel) -> MetastoreClient {
    MetastoreClient::new(channel.clone(), Clock::system()).with_timeout(ANSWER_MAX)
}

pub(crate) async fn set_state(
    channel: &Channel,
    node: &str,
    state: NodeState,
) -> Result<(), ServiceError> {
    apply(channel, SetNodeState { node: node_id(node)?, state }).await
}

fn node_id(name: &str) -> Result<NodeId, ServiceError> {
    NodeId::parse(name)
        .map_err(|error| ServiceError::new(ErrorKind::Invalid, "node", error.to_string()))
}

pub(crate) async fn drain(
    channel: &Channel,
    node: &str,
    waits: bool,
) -> Result<String, ServiceError> {
    let topology = fetch_topology(channel).await?;
    let ingesters = ingesters_without(node, &topology);
    if ingesters == Some(0) {
        let message =
            format!("no other node can take the replicas of {node}: start another ingester first");
        return Err(ServiceError::new(ErrorKind::Conflict, "nowhere_to_go", message));
    }
    set_state(channel, node, NodeState::Draining).await?;
    if !waits {
        return Ok(String::new());
    }
    let clock = Clock::system();
    loop {
        let topology = fetch_topology(channel).await?;
        let left = topology.shards.values().filter(|place| is_on(&topology, place, node)).count();
        if left == 0 {
            let few = ingesters.filter(|left| *left < REPLICAS).map_or(String::new(), |left| {
                format!(
                    "only {left} ingesters are left, but shards need {REPLICAS} replicas: add an \
                     ingester\n"
                )
            });
            return Ok(format!("{node} has no replicas left and can be removed\n{few}"));
        }
        clock.sleep(LOOK_DELAY).await;
    }
}

/// The number of ingesters that remain without this node; `None` if it is not an ingester.
fn ingesters_without(node: &str, topology: &Topology) -> Option<usize> {
    let ingesters = topology.nodes.iter().filter(|info| info.roles.contains(RoleSet::INGESTER));
    let (own, others): (Vec<_>, Vec<_>) = ingesters.partition(|info| info.node.as_str() == node);
    let stay = others.iter().filter(|info| info.state == NodeState::Active).count();
    (!own.is_empty()).then_some(stay)
}

/// Removes a node that is unreachable and has no replicas.
async fn forget(channel: &Channel, name: &str) -> Result<String, ServiceError> {
    let node = node_id(name)?;
    let (topology, account) =
        (fetch_topology(channel).await?, fetch_status(channel.clone()).await?);
    let refuse = |why: String| Err(ServiceError::new(ErrorKind::Conflict, "node_is_used", why));
    if account.nodes.iter().any(|status| status.node == name && status.alive) {
        return refuse(format!("{name} is running and would register again: stop it first"));
    }
    let addr = topology.node(&node).map(|info| info.addr.clone());
    if addr.is_some_and(|addr| account.voters.contains(&addr)) {
        return refuse(format!("{name} is a member of the metastore"));
    }
    match apply(channel, ForgetNode { node }).await? {
        ForgetOutcome::Forgotten => Ok(format!("removed {name}\n")),
        ForgetOutcome::HoldsReplicas => refuse(format!(
            "{name} still has replicas: drain it, or wait until they have been moved"
        )),
    }
}

/// Whether the node has a replica of the shard, or will get one.
fn is_on(topology: &Topology, place: &ShardPlacement, node: &str) -> bool {
    let voters = place.lead.iter().flat_map(|lead| lead.voters.iter().chain(&lead.learners));
    place.placed.iter().chain(voters).any(|replica| {
        topology.node_for_replica(*replica).is_some_and(|info| info.node.as_str() == node)
    })
}

/// Starts a new log for a shard on nodes that are running. Spans that were not flushed are lost.
async fn recover(channel: &Channel, shard: ShardId, force: bool) -> Result<String, ServiceError> {
    let (topology, account) =
        (fetch_topology(channel).await?, fetch_status(channel.clone()).await?);
    let Some(place) = topology.shards.get(&shard) else {
        let message = format!("there is no shard {shard}");
        return Err(ServiceError::new(ErrorKind::NotFound, "shard", message));
    };
    let copies = replica_rows(&topology, &account, place);
    if let Some(leader) = copies.iter().find(|copy| copy.report.is_some_and(|r| r.leads))
        && !force
    {
        let message = format!(
            "{} leads shard {shard}, so it is not lost; --force starts a new log anyway",
            leader.node
        );
        return Err(ServiceError::new(ErrorKind::Conflict, "shard_is_led", message));
    }
    let is_alive = |name: &str| account.nodes.iter().any(|n| n.node == name && n.alive);
    let able = topology.nodes.iter().filter(|info| {
        info.roles.contains(RoleSet::INGESTER)
            && info.state == NodeState::Active
            && is_alive(info.node.as_str())
    });
    let mut replicas: Vec<ReplicaId> = able.filter_map(|info| info.replica).collect();
    // Prefer the nodes that the shard is assigned to, so that fewer replicas move afterwards.
    replicas.sort_by_key(|replica| !place.placed.contains(replica));
    replicas.truncate(REPLICAS);
    let rng = Rng::from_os();
    let mut request = [0; 16];
    request[..8].copy_from_slice(&rng.next_u64().to_be_bytes());
    request[8..].copy_from_slice(&rng.next_u64().to_be_bytes());
    let open = OpenShardLog {
        shard,
        replicas,
        replaces: Some(place.incarnation),
        request: RequestId(request),
    };
    match apply(channel, open).await? {
        OpenOutcome::Opened { incarnation } | OpenOutcome::AlreadyOpened { incarnation } => {
            Ok(format!(
                "shard {shard} has a new log, incarnation {incarnation}; incarnation {} lost all \
                 entries after {} that were not flushed\n",
                place.incarnation,
                watermark(&account, place)
            ))
        }
        OpenOutcome::Conflict { .. } | OpenOutcome::UnknownShard => {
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

/// A replica of a shard, its node and its state.
pub struct ReplicaRow<'a> {
    replica: ReplicaId,
    node: String,
    pub role: &'static str,
    pub report: Option<&'a ReplicaReport>,
}

pub fn replica_rows<'a>(
    topology: &Topology,
    account: &'a StatusResponse,
    place: &ShardPlacement,
) -> Vec<ReplicaRow<'a>> {
    let lead = place.lead.as_ref();
    let mut replicas: Vec<ReplicaId> = place.placed.clone();
    for member in lead.iter().flat_map(|lead| lead.voters.iter().chain(&lead.learners)) {
        if !replicas.contains(member) {
            replicas.push(*member);
        }
    }
    let copy = |replica: ReplicaId| {
        let node = topology.node_for_replica(replica);
        let node = node.map_or_else(|| "unknown".to_owned(), |info| info.node.to_string());
        let role = match lead {
            Some(lead) if lead.leader == replica => "leader",
            Some(lead) if lead.voters.contains(&replica) && place.placed.contains(&replica) => {
                "voter"
            }
            Some(lead) if lead.voters.contains(&replica) => "leaving",
            _ => "joining",
        };
        let reports = account.nodes.iter().filter(|status| status.alive);
        let report = reports.flat_map(|status| &status.replicas).find(|report| {
            report.shard == place.shard.0
                && report.incarnation == place.incarnation.0
                && report.replica == replica.0
        });
        ReplicaRow { replica, node, role, report }
    };
    replicas.into_iter().map(copy).collect()
}

/// The number of entries that the slowest replica lacks.
fn lag(copies: &[ReplicaRow<'_>]) -> Option<u64> {
    let known = || copies.iter().filter_map(|copy| copy.report);
    let last = known().map(|report| report.last_index).max()?;
    Some(last.saturating_sub(known().map(|report| report.last_index).min()?))
}

/// Whether the shard has a leader and all its replicas are members that responded recently.
fn is_healthy(place: &ShardPlacement, copies: &[ReplicaRow<'_>]) -> bool {
    let led = copies.iter().any(|copy| copy.report.is_some_and(|report| report.leads));
    led && place.is_settled() && copies.iter().all(|copy| copy.report.is_some())
}

/// The state of the cluster as JSON.
pub fn json(topology: &Topology, account: &StatusResponse) -> Value {
    let nodes = topology.nodes.iter().map(|info| {
        let status = account.nodes.iter().find(|status| status.node == info.node.as_str());
        json!({
            "node": info.node.as_str(),
            "addr": info.addr,
            "zone": info.zone,
            "capacity": info.capacity,
            "state": state_name(info.state),
            "alive": status.is_some_and(|status| status.alive),
            "leaving": status.is_some_and(|status| status.leaving),
            "silent_ms": status.and_then(|status| status.silent_millis),
            "replica": info.replica.map(|replica| replica.0),
            "clock_ahead_seconds": status
                .and_then(|status| status.clock_ahead_nanos)
                .map(clocks::seconds),
            "disk": status.and_then(|status| status.disk).map(|disk| json!({
                "size_bytes": disk.size_bytes,
                "available_bytes": disk.available_bytes,
            })),
            "feature_levels": status.and_then(|status| status.features).map(|features| json!({
                "oldest": features.oldest,
                "newest": features.newest,
            })),
        })
    });
    let shards = topology.shards.values().map(|place| {
        let copies = replica_rows(topology, account, place);
        let replicas = copies.iter().map(|copy| {
            json!({
                "replica": copy.replica.0,
                "node": copy.node,
                "role": copy.role,
                "last_index": copy.report.map(|report| report.last_index),
                "applied_index": copy.report.map(|report| report.applied_index),
            })
        });
        json!({
            "shard": place.shard.0,
            "incarnation": place.incarnation.0,
            "term": place.lead.as_ref().map(|lead| lead.term),
            "watermark": watermark(account, place),
            "healthy": is_healthy(place, &copies),
            "settled": place.is_settled(),
            "lag": lag(&copies),
            "replicas": replicas.collect::<Vec<_>>(),
        })
    });
    json!({
        "cluster": topology.cluster.map(|cluster| cluster.to_string()),
        "revision": account.revision,
        "metastore": {
            "leader": account.leader,
            "term": account.term,
            "voters": account.voters,
        },
        "feature_level": {
            "level": account.feature_level,
            "next": account.feature_level_next,
            "held_by": account.held_by,
        },
        "clocks": clocks::json(account),
        "retention": {
            "paused": account.retention_paused_unix_nanos.is_some(),
            "paused_since": paused_since(account),
        },
        "generations": topology.generations.iter().map(|generation| json!({
            "generation": generation.map.generation(),
            "shards": generation.map.shards().len(),
        })).collect::<Vec<_>>(),
        "nodes": nodes.collect::<Vec<_>>(),
        "shards": shards.collect::<Vec<_>>(),
    })
}

fn watermark(account: &StatusResponse, place: &ShardPlacement) -> u64 {
    let known = account.shards.iter().find(|status| status.shard == place.shard.0);
    known.map_or(0, |status| status.watermark)
}

fn state_name(state: NodeState) -> &'static str {
    match state {
        NodeState::Active => "active",
        NodeState::Draining => "draining",
    }
}

/// The state of the cluster as text.
pub(crate) fn text(topology: &Topology, account: &StatusResponse) -> String {
    let mut out = String::new();
    // Writing into a string does not fail.
    let _ = writeln!(
        out,
        "metastore  leader {} (term {}), revision {}, members {}",
        account.leader,
        account.term,
        account.revision,
        account.voters.join(" ")
    );
    let _ = writeln!(out, "features   {}", feature_line(account));
    if let Some(since) = paused_since(account) {
        let _ = writeln!(
            out,
            "retention  paused with sampling since the catalog was restored at {since}: check the \
             settings of tenants, and then run `clew catalog resume`"
        );
    }
    let _ = writeln!(out, "clocks     {}\n", clocks::summary_line(account));
    let _ = writeln!(out, "{:<20} {:<22} {:<10} {:<9} health", "node", "address", "zone", "state");
    for info in &topology.nodes {
        let status = account.nodes.iter().find(|status| status.node == info.node.as_str());
        let health = match status {
            Some(status) if status.leaving => "leaving".to_owned(),
            Some(status) if status.alive => "alive".to_owned(),
            Some(status) => match status.silent_millis {
                Some(silent) => format!("unreachable for {} s", silent / 1000),
                None => "never seen".to_owned(),
            },
            None => "never seen".to_owned(),
        };
        let clock = status.and_then(clocks::describe_offset);
        let clock = clock.map_or(String::new(), |wrong| format!(", its clock is {wrong}"));
        let (zone, state) = (&info.zone, state_name(info.state));
        let (node, addr) = (info.node.as_str(), &info.addr);
        let _ = writeln!(out, "{node:<20} {addr:<22} {zone:<10} {state:<9} {health}{clock}");
    }
    let _ = writeln!(
        out,
        "\n{:<6} {:<10} {:<10} {:<7} replicas",
        "shard", "health", "watermark", "lag"
    );
    for place in topology.shards.values() {
        let copies = replica_rows(topology, account, place);
        let health = match (is_healthy(place, &copies), place.is_settled()) {
            (true, _) => "ok",
            (false, false) => "moving",
            (false, true) => "degraded",
        };
        let lag = lag(&copies).map_or_else(|| "-".to_owned(), |lag| lag.to_string());
        let replicas: Vec<String> =
            copies.iter().map(|copy| format!("{}:{}", copy.node, copy.role)).collect();
        let (shard, watermark) = (place.shard.0, watermark(account, place));
        let replicas = replicas.join(" ");
        let _ = writeln!(out, "{shard:<6} {health:<10} {watermark:<10} {lag:<7} {replicas}");
    }
    out
}

fn paused_since(account: &StatusResponse) -> Option<String> {
    account.retention_paused_unix_nanos.map(|nanos| format_rfc3339(UnixNanos(nanos)))
}

/// The feature level, and the nodes that keep it from rising.
fn feature_line(account: &StatusResponse) -> String {
    let StatusResponse { feature_level, feature_level_next, held_by, .. } = account;
    if held_by.is_empty() {
        return format!("level {feature_level}");
    }
    let nodes = held_by.join(" ");
    format!("level {feature_level}; {feature_level_next} once these nodes support it: {nodes}")
}

/// The state of the cluster as an HTML page.
pub fn page(topology: &Topology, account: &StatusResponse) -> String {
    let text = text(topology, account);
    let escaped = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>Clew cluster</title>\
         <style>body{{font:14px/1.5 ui-monospace,monospace;margin:2rem;color-scheme:light dark}}\
         </style><h1>Clew cluster</h1><pre>{escaped}</pre></html>\n"
    )
}
