//! `clew cluster` and `/status/cluster`: show the state of a cluster and change it.

use std::fmt::Write as _;

use clew_catalog::{
    AddGeneration, ForgetNode, ForgetNodeOutcome, GenerationOutcome, NodeState, OpenLogOutcome,
    OpenShardLog, ReplicaId, RequestId, RoleSet, ShardId, ShardPlacement, Topology,
};
use clew_model::time::format_rfc3339;
use clew_model::{ErrorKind, UnixNanos};
use clew_net::rpc::Channel;
use clew_net::tls::MutualTlsConfig;
use clew_proto::metastore::v1::{NodeStatus, ReplicaReport, StatusResponse};
use clew_runtime::{Rng, ServiceError};
use serde_json::{Value, json};

use crate::cli::{ClusterArgs, ClusterCommand};
use crate::clocks;
use crate::drain::{REPLICAS, drain};
pub use crate::metastore::fetch_status;
use crate::metastore::{MetastoreConnection, apply, fetch_topology, node_id, set_state};
use crate::table::format_table;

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
    done.map_err(|error| format!("{addr}: {error}"))
}

async fn status(channel: &Channel, as_json: bool) -> Result<String, ServiceError> {
    let (topology, cluster_status) =
        (fetch_topology(channel).await?, fetch_status(channel.clone()).await?);
    Ok(match as_json {
        true => format!("{:#}\n", json(&topology, &cluster_status)),
        false => text(&topology, &cluster_status),
    })
}

/// Removes a node that is unreachable and has no replicas.
async fn forget(channel: &Channel, name: &str) -> Result<String, ServiceError> {
    let node = node_id(name)?;
    let (topology, cluster_status) =
        (fetch_topology(channel).await?, fetch_status(channel.clone()).await?);
    let refuse = |why: String| Err(ServiceError::new(ErrorKind::Conflict, "node_is_used", why));
    if cluster_status.nodes.iter().any(|status| status.node == name && status.alive) {
        return refuse(format!("{name} is running and would register again: stop it first"));
    }
    let addr = topology.node(&node).map(|info| info.addr.clone());
    if addr.is_some_and(|addr| cluster_status.voters.contains(&addr)) {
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
            Ok(format!(
                "shard {shard} has a new log, incarnation {incarnation}; incarnation {} lost all \
                 entries after {} that were not flushed\n",
                placement.incarnation,
                watermark(&cluster_status, placement)
            ))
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

/// A replica of a shard, its node and its state.
pub struct ReplicaRow<'a> {
    replica: ReplicaId,
    node: String,
    pub role: &'static str,
    pub report: Option<&'a ReplicaReport>,
}

pub fn replica_rows<'a>(
    topology: &Topology,
    cluster_status: &'a StatusResponse,
    placement: &ShardPlacement,
) -> Vec<ReplicaRow<'a>> {
    let lead = placement.lead.as_ref();
    let mut replicas: Vec<ReplicaId> = placement.placed.clone();
    for member in lead.iter().flat_map(|lead| lead.voters.iter().chain(&lead.learners)) {
        if !replicas.contains(member) {
            replicas.push(*member);
        }
    }
    let row = |replica: ReplicaId| {
        let node = topology.node_for_replica(replica);
        let node = node.map_or_else(|| "unknown".to_owned(), |info| info.node.to_string());
        let role = match lead {
            Some(lead) if lead.leader == replica => "leader",
            Some(lead) if lead.voters.contains(&replica) && placement.placed.contains(&replica) => {
                "voter"
            }
            Some(lead) if lead.voters.contains(&replica) => "leaving",
            _ => "joining",
        };
        let reports = cluster_status.nodes.iter().filter(|status| status.alive);
        let report = reports.flat_map(|status| &status.replicas).find(|report| {
            report.shard == placement.shard.0
                && report.incarnation == placement.incarnation.0
                && report.replica == replica.0
        });
        ReplicaRow { replica, node, role, report }
    };
    replicas.into_iter().map(row).collect()
}

/// The number of entries that the slowest replica lacks.
fn lag(rows: &[ReplicaRow<'_>]) -> Option<u64> {
    let known = || rows.iter().filter_map(|row| row.report);
    let last = known().map(|report| report.last_index).max()?;
    Some(last.saturating_sub(known().map(|report| report.last_index).min()?))
}

/// Whether the shard has a leader and all its replicas are members that responded recently.
fn is_healthy(placement: &ShardPlacement, rows: &[ReplicaRow<'_>]) -> bool {
    let led = rows.iter().any(|row| row.report.is_some_and(|report| report.leads));
    led && placement.is_settled() && rows.iter().all(|row| row.report.is_some())
}

/// The state of the cluster as JSON.
pub fn json(topology: &Topology, cluster_status: &StatusResponse) -> Value {
    let nodes = topology.nodes.iter().map(|info| {
        let status = cluster_status.nodes.iter().find(|status| status.node == info.node.as_str());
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
    let shards = topology.shards.values().map(|placement| {
        let rows = replica_rows(topology, cluster_status, placement);
        let replicas = rows.iter().map(|row| {
            json!({
                "replica": row.replica.0,
                "node": row.node,
                "role": row.role,
                "last_index": row.report.map(|report| report.last_index),
                "applied_index": row.report.map(|report| report.applied_index),
            })
        });
        json!({
            "shard": placement.shard.0,
            "incarnation": placement.incarnation.0,
            "term": placement.lead.as_ref().map(|lead| lead.term),
            "watermark": watermark(cluster_status, placement),
            "healthy": is_healthy(placement, &rows),
            "settled": placement.is_settled(),
            "lag": lag(&rows),
            "replicas": replicas.collect::<Vec<_>>(),
        })
    });
    json!({
        "cluster": topology.cluster.map(|cluster| cluster.to_string()),
        "revision": cluster_status.revision,
        "metastore": {
            "leader": cluster_status.leader,
            "term": cluster_status.term,
            "voters": cluster_status.voters,
        },
        "feature_level": {
            "level": cluster_status.feature_level,
            "next": cluster_status.feature_level_next,
            "held_by": cluster_status.held_by,
        },
        "clocks": clocks::json(cluster_status),
        "retention": {
            "paused": cluster_status.retention_paused_unix_nanos.is_some(),
            "paused_since": paused_since(cluster_status),
        },
        "generations": topology.generations.iter().map(|generation| json!({
            "generation": generation.map.generation(),
            "shards": generation.map.shards().len(),
        })).collect::<Vec<_>>(),
        "nodes": nodes.collect::<Vec<_>>(),
        "shards": shards.collect::<Vec<_>>(),
    })
}

fn watermark(cluster_status: &StatusResponse, placement: &ShardPlacement) -> u64 {
    let known = cluster_status.shards.iter().find(|status| status.shard == placement.shard.0);
    known.map_or(0, |status| status.watermark)
}

fn state_name(state: NodeState) -> &'static str {
    match state {
        NodeState::Active => "active",
        NodeState::Draining => "draining",
    }
}

/// The state of the cluster as text.
pub(crate) fn text(topology: &Topology, cluster_status: &StatusResponse) -> String {
    let mut out = String::new();
    // Writing into a string does not fail.
    let _ = writeln!(
        out,
        "metastore  leader {} (term {}), revision {}, members {}",
        cluster_status.leader,
        cluster_status.term,
        cluster_status.revision,
        cluster_status.voters.join(" ")
    );
    let _ = writeln!(out, "features   {}", feature_line(cluster_status));
    if let Some(since) = paused_since(cluster_status) {
        let _ = writeln!(
            out,
            "retention  paused with sampling since the catalog was restored at {since}: check the \
             settings of tenants, and then run `clew catalog resume`"
        );
    }
    let _ = writeln!(out, "clocks     {}\n", clocks::summary_line(cluster_status));
    out + &node_table(topology, cluster_status) + "\n" + &shard_table(topology, cluster_status)
}

/// Leaves out stopped nodes without data, such as replaced pods: nothing waits for them.
fn node_table(topology: &Topology, cluster_status: &StatusResponse) -> String {
    let mut rows = Vec::new();
    for info in &topology.nodes {
        let status = cluster_status.nodes.iter().find(|status| status.node == info.node.as_str());
        if info.is_stateless() && !status.is_some_and(|status| status.alive) {
            continue;
        }
        let clock = status.and_then(clocks::describe_offset);
        let clock = clock.map_or(String::new(), |wrong| format!(", its clock is {wrong}"));
        rows.push([
            info.node.to_string(),
            info.addr.clone(),
            if info.zone.is_empty() { "-".to_owned() } else { info.zone.clone() },
            state_name(info.state).to_owned(),
            node_health(status) + &clock,
        ]);
    }
    let table = format_table(["node", "address", "zone", "state", "health"], &rows);
    match topology.nodes.len() - rows.len() {
        0 => table,
        stopped => format!("{table}stopped nodes without data: {stopped} (not listed)\n"),
    }
}

fn node_health(status: Option<&NodeStatus>) -> String {
    match status {
        Some(NodeStatus { alive: true, leaving: true, .. }) => "leaving".to_owned(),
        Some(NodeStatus { alive: true, .. }) => "alive".to_owned(),
        Some(NodeStatus { silent_millis: Some(silent), .. }) => {
            format!("unreachable for {} s", silent / 1000)
        }
        // A new leader does not know when it was last seen.
        _ => "unreachable".to_owned(),
    }
}

fn shard_table(topology: &Topology, cluster_status: &StatusResponse) -> String {
    let row = |placement: &ShardPlacement| {
        let rows = replica_rows(topology, cluster_status, placement);
        let health = match (is_healthy(placement, &rows), placement.is_settled()) {
            (true, _) => "ok",
            (false, false) => "moving",
            (false, true) => "degraded",
        };
        let replicas: Vec<String> =
            rows.iter().map(|row| format!("{}:{}", row.node, row.role)).collect();
        [
            placement.shard.0.to_string(),
            health.to_owned(),
            watermark(cluster_status, placement).to_string(),
            lag(&rows).map_or_else(|| "-".to_owned(), |lag| lag.to_string()),
            replicas.join(" "),
        ]
    };
    let rows: Vec<_> = topology.shards.values().map(row).collect();
    format_table(["shard", "health", "watermark", "lag", "replicas"], &rows)
}

fn paused_since(cluster_status: &StatusResponse) -> Option<String> {
    cluster_status.retention_paused_unix_nanos.map(|nanos| format_rfc3339(UnixNanos(nanos)))
}

/// The feature level, and the nodes that keep it from rising.
fn feature_line(cluster_status: &StatusResponse) -> String {
    let StatusResponse { feature_level, feature_level_next, held_by, .. } = cluster_status;
    if held_by.is_empty() || feature_level_next <= feature_level {
        return format!("level {feature_level}");
    }
    let nodes = held_by.join(" ");
    format!("level {feature_level}; {feature_level_next} once these nodes support it: {nodes}")
}

/// The state of the cluster as an HTML page.
pub fn page(topology: &Topology, cluster_status: &StatusResponse) -> String {
    let text = text(topology, cluster_status);
    let escaped = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>Clew cluster</title>\
         <style>body{{font:14px/1.5 ui-monospace,monospace;margin:2rem;color-scheme:light dark}}\
         </style><h1>Clew cluster</h1><pre>{escaped}</pre></html>\n"
    )
}
