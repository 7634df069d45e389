//! The state of a cluster, for `clew cluster status` and `/status/cluster`.

use std::fmt::Write as _;

use clew_api::cluster::{
    ClusterNode, ClusterReplica, ClusterShard, ClusterStatus, FeatureLevelStatus, GenerationStatus,
    MetastoreStatus, NodeDisk, NodeFeatureLevels, RetentionStatus, ShardHealth,
};
use clew_api::variant_name;
use clew_catalog::{NodeState, ReplicaId, ShardPlacement, Topology};
use clew_model::UnixNanos;
use clew_model::time::format_rfc3339;
use clew_proto::metastore::v1::{NodeStatus, ReplicaReport, StatusResponse};

use crate::survey::{ClusterSurvey, majority};
use crate::table::format_table;
use crate::{clocks, verdict};

/// The role of a replica that does not vote yet.
pub(crate) const JOINING: &str = "joining";

/// The role of the replica that the catalog sends requests to, if it also reports that it leads.
pub(crate) const LEADER: &str = "leader";

/// A replica of a shard, its node and its state.
pub struct ReplicaRow<'a> {
    replica: ReplicaId,
    pub node: String,
    is_node_alive: bool,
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
        let reports = cluster_status.nodes.iter().filter(|status| status.alive);
        let report = reports.flat_map(|status| &status.replicas).find(|report| {
            report.shard == placement.shard.0
                && report.incarnation == placement.incarnation.0
                && report.replica == replica.0
        });
        let is_node_alive = cluster_status.nodes.iter().any(|it| it.alive && it.node == node);
        let role = match lead {
            Some(lead) if lead.leader == replica && report.is_some_and(|it| it.leads) => LEADER,
            Some(lead) if lead.voters.contains(&replica) && placement.placed.contains(&replica) => {
                "voter"
            }
            Some(lead) if lead.voters.contains(&replica) => "leaving",
            _ => JOINING,
        };
        ReplicaRow { replica, node, is_node_alive, role, report }
    };
    replicas.into_iter().map(row).collect()
}

/// The number of entries that the slowest replica lacks.
fn lag(rows: &[ReplicaRow<'_>]) -> Option<u64> {
    let known = || rows.iter().filter_map(|row| row.report);
    let last = known().map(|report| report.last_index).max()?;
    Some(last.saturating_sub(known().map(|report| report.last_index).min()?))
}

pub fn shard_health(placement: &ShardPlacement, rows: &[ReplicaRow<'_>]) -> ShardHealth {
    let running = rows.iter().filter(|row| row.is_node_alive).count();
    // A restored catalog knows no leaders either, but its logs are not new.
    if placement.lead.is_none() && !placement.awaits_leader && running >= majority(rows.len()) {
        return ShardHealth::Starting;
    }
    let voters = Vec::from_iter(rows.iter().filter(|row| row.role != JOINING));
    let responding = voters.iter().filter(|row| row.report.is_some()).count();
    match voters.iter().any(|row| row.role == LEADER) {
        true => quorum_health(voters.len(), responding, placement.is_settled()),
        false => ShardHealth::Lost,
    }
}

const fn quorum_health(voters: usize, responding: usize, is_settled: bool) -> ShardHealth {
    let majority = majority(voters);
    if responding < majority {
        ShardHealth::Lost
    } else if responding == voters && is_settled {
        ShardHealth::Ok
    } else if responding == majority && voters > 1 {
        ShardHealth::AtRisk
    } else {
        ShardHealth::Moving
    }
}

/// The state of the cluster, as the API has it.
pub fn report(topology: &Topology, cluster_status: &StatusResponse) -> ClusterStatus {
    let nodes = topology.nodes.iter().map(|info| {
        let status = cluster_status.nodes.iter().find(|status| status.node == info.node.as_str());
        ClusterNode {
            node: info.node.to_string(),
            addr: info.addr.clone(),
            zone: info.zone.clone(),
            capacity: info.capacity,
            state: state_name(info.state).to_owned(),
            alive: status.is_some_and(|status| status.alive),
            leaving: status.is_some_and(|status| status.leaving),
            silent_ms: status.and_then(|status| status.silent_millis),
            replica: info.replica.map(|replica| replica.0),
            clock_ahead_seconds: status
                .and_then(|status| status.clock_ahead_nanos)
                .map(clocks::seconds),
            disk: status.and_then(|status| status.disk).map(|disk| NodeDisk {
                size_bytes: disk.size_bytes,
                available_bytes: disk.available_bytes,
            }),
            feature_levels: status.and_then(|status| status.features).map(|features| {
                NodeFeatureLevels { oldest: features.oldest, newest: features.newest }
            }),
        }
    });
    let shards = topology.shards.values().map(|placement| {
        let rows = replica_rows(topology, cluster_status, placement);
        let replicas = rows.iter().map(|row| ClusterReplica {
            replica: row.replica.0,
            node: row.node.clone(),
            role: row.role.to_owned(),
            last_index: row.report.map(|report| report.last_index),
            applied_index: row.report.map(|report| report.applied_index),
        });
        let health = shard_health(placement, &rows);
        ClusterShard {
            shard: placement.shard.0,
            incarnation: placement.incarnation.0,
            term: placement.lead.as_ref().map(|lead| lead.term),
            watermark: watermark(cluster_status, placement),
            healthy: health == ShardHealth::Ok,
            health: (health != ShardHealth::Ok).then_some(health),
            settled: placement.is_settled(),
            lag: lag(&rows),
            replicas: replicas.collect(),
        }
    });
    ClusterStatus {
        cluster: topology.cluster.map(|cluster| cluster.to_string()),
        revision: cluster_status.revision,
        metastore: MetastoreStatus {
            leader: cluster_status.leader.clone(),
            term: cluster_status.term,
            voters: cluster_status.voters.clone(),
        },
        feature_level: FeatureLevelStatus {
            level: cluster_status.feature_level,
            next: cluster_status.feature_level_next,
            held_by: cluster_status.held_by.clone(),
        },
        clocks: clocks::report(cluster_status),
        retention: RetentionStatus {
            paused: cluster_status.retention_paused_unix_nanos.is_some(),
            paused_since: paused_since(cluster_status),
        },
        generations: topology
            .generations
            .iter()
            .map(|generation| GenerationStatus {
                generation: generation.map.generation(),
                shards: generation.map.shards().len(),
            })
            .collect(),
        nodes: nodes.collect(),
        shards: shards.collect(),
    }
}

/// The index up to which the log of a shard is flushed.
pub fn watermark(cluster_status: &StatusResponse, placement: &ShardPlacement) -> u64 {
    let known = cluster_status.shards.iter().find(|status| status.shard == placement.shard.0);
    known.map_or(0, |status| status.watermark)
}

fn state_name(state: NodeState) -> &'static str {
    match state {
        NodeState::Active => "active",
        NodeState::Draining => "draining",
    }
}

/// The verdict and the state of the cluster as text.
pub fn text(survey: &ClusterSurvey) -> String {
    format_survey(survey, true)
}

/// The feature level matters to people who upgrade, and to others only if it is held back.
fn format_survey(survey: &ClusterSurvey, always_show_level: bool) -> String {
    let ClusterSurvey { topology, status, .. } = survey;
    let mut out = verdict::text(&verdict::verdict(survey));
    let leader = match survey.has_leader() {
        true => format!("leader {} (term {})", status.leader, status.term),
        false => "no leader".to_owned(),
    };
    let (revision, members) = (status.revision, status.voters.join(" "));
    // Writing into a string does not fail.
    let _ = writeln!(out, "\nmetastore  {leader}, revision {revision}, members {members}");
    if always_show_level || !status.held_by.is_empty() {
        let _ = writeln!(out, "features   {}", feature_line(status));
    }
    out + "\n" + &node_table(topology, status) + "\n" + &shard_table(topology, status)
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
            format!("silent for {} s", silent / 1000)
        }
        // A new leader does not know when it was last seen.
        _ => "silent".to_owned(),
    }
}

fn shard_table(topology: &Topology, cluster_status: &StatusResponse) -> String {
    let row = |placement: &ShardPlacement| {
        let rows = replica_rows(topology, cluster_status, placement);
        let replicas: Vec<String> =
            rows.iter().map(|row| format!("{}:{}", row.node, row.role)).collect();
        [
            placement.shard.0.to_string(),
            variant_name(shard_health(placement, &rows)),
            watermark(cluster_status, placement).to_string(),
            lag(&rows).map_or_else(|| "-".to_owned(), |lag| lag.to_string()),
            replicas.join(" "),
        ]
    };
    let rows: Vec<_> = topology.shards.values().map(row).collect();
    format_table(["shard", "health", "watermark", "lag", "replicas"], &rows)
}

pub(crate) fn paused_since(cluster_status: &StatusResponse) -> Option<String> {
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
pub fn page(survey: &ClusterSurvey) -> String {
    let text = format_survey(survey, false);
    let escaped = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>Clew cluster</title>\
         <style>body{{font:14px/1.5 ui-monospace,monospace;margin:2rem;color-scheme:light dark}}\
         </style><h1>Clew cluster</h1><pre>{escaped}</pre></html>\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_health_follows_the_responding_voters() {
        for (all, responding, settled, expected) in [
            (1, 1, true, ShardHealth::Ok),
            (1, 0, true, ShardHealth::Lost),
            (2, 2, true, ShardHealth::Ok),
            (2, 1, true, ShardHealth::Lost),
            (3, 3, true, ShardHealth::Ok),
            (3, 3, false, ShardHealth::Moving),
            (3, 2, true, ShardHealth::AtRisk),
            (3, 1, true, ShardHealth::Lost),
            (5, 4, true, ShardHealth::Moving),
            (5, 3, true, ShardHealth::AtRisk),
            (0, 0, false, ShardHealth::Lost),
        ] {
            assert_eq!(
                quorum_health(all, responding, settled),
                expected,
                "{responding} of {all}, {settled}"
            );
        }
    }
}
