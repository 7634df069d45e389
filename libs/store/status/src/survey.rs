//! What one node has found out about the cluster, by asking every node and the metastore's leader.
//!
//! The direct answers come first: they are what this node's writes and queries get, too, and they
//! need no leader. Heartbeats fill in for nodes that have no internal port, or make no reports.

use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{NodeInfo, NodeState, RoleSet, SharedTopology, Topology};
use clew_model::{ErrorKind, UnixNanos};
use clew_proto::metastore::v1::{
    NodeReport, NodeResponse, NodeStatus, ShardStatus, StatusResponse, SurveyResponse,
};
use clew_runtime::ServiceError;

/// The state of a cluster as one node sees it.
#[derive(Debug, Clone)]
pub struct ClusterSurvey {
    /// The node that asked the others.
    pub(crate) observer: String,
    pub(crate) time: UnixNanos,
    pub(crate) topology: SharedTopology,
    /// The leader's status, corrected by the direct answers. `leader` is empty if there is none.
    pub(crate) status: StatusResponse,
    pub(crate) nodes: Vec<SurveyedNode>,
    /// Without a leader, how long ago the metastore last confirmed the topology.
    pub(crate) topology_age: Option<Duration>,
}

/// A node that runs, or whose absence matters.
#[derive(Debug, Clone)]
pub(crate) struct SurveyedNode {
    pub(crate) name: String,
    pub(crate) roles: RoleSet,
    /// Whether it votes in the metastore.
    pub(crate) is_member: bool,
    /// Whether it is a member, or a shard has a replica on it.
    pub(crate) has_data: bool,
    pub(crate) is_alive: bool,
    /// Whether it answers, but neither a report nor a heartbeat tells the state of its replicas.
    pub(crate) is_unreported: bool,
    /// Empty if it has made none.
    pub(crate) report: NodeReport,
}

/// Whether other nodes can ask this one directly.
pub fn has_internal_port(node: &NodeInfo) -> bool {
    !node.is_stateless() || node.roles.contains(RoleSet::QUERIER)
}

/// The smallest majority of a raft group.
pub const fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

impl ClusterSurvey {
    /// # Errors
    /// The topology cannot be read.
    pub fn from_response(response: SurveyResponse) -> Result<ClusterSurvey, ServiceError> {
        let topology = match response.topology.is_empty() {
            true => Topology::default(),
            false => Topology::decode(&response.topology).map_err(|error| {
                ServiceError::new(ErrorKind::Internal, "topology", error.to_string())
            })?,
        };
        Ok(ClusterSurvey::new(Arc::new(topology), response))
    }

    /// For a server of an earlier release, which only knows the heartbeats.
    pub fn from_heartbeats(topology: SharedTopology, status: StatusResponse) -> ClusterSurvey {
        let is_alive = |info: &&NodeInfo| {
            status.nodes.iter().any(|node| node.alive && node.node == info.node.as_str())
        };
        let addrs = topology.nodes.iter().filter(is_alive).map(|info| info.addr.clone());
        let addrs = addrs.chain([status.leader.clone()]);
        let response = SurveyResponse {
            observer: status.leader.clone(),
            unix_nanos: status.clocks.as_ref().map_or(0, |clocks| clocks.own_unix_nanos),
            responses: addrs.map(|addr| NodeResponse { addr, report: None }).collect(),
            status: Some(status),
            ..SurveyResponse::default()
        };
        ClusterSurvey::new(topology, response)
    }

    /// Ignores the encoded topology of the response.
    pub fn new(topology: SharedTopology, response: SurveyResponse) -> ClusterSurvey {
        let SurveyResponse { observer, unix_nanos, members, responses, .. } = response;
        let mut status = response.status.unwrap_or_else(|| StatusResponse {
            revision: topology.revision,
            voters: members,
            feature_level: topology.feature_level.0,
            feature_level_next: topology.feature_level.0,
            ..StatusResponse::default()
        });
        if status.voters.len() == 1 && !status.leader.is_empty() {
            // A single process may have changed its address since it wrote its membership.
            status.voters = vec![status.leader.clone()];
        }
        let find = |addr: &str| responses.iter().find(|response| response.addr == addr);
        let answering = status.voters.iter().filter(|addr| find(addr).is_some()).count();
        let last_heartbeat = response.heartbeat_age_millis.map(Duration::from_millis);
        let topology_age = quorum_silence(&topology, &status).or(last_heartbeat);
        if answering < majority(status.voters.len()) {
            // A leader that is cut off does not learn that it was deposed.
            status.leader.clear();
        }
        let (mut nodes, mut statuses) = (Vec::new(), Vec::new());
        for info in &topology.nodes {
            let (node, node_status) = survey_node(&topology, &status, info, find(&info.addr));
            // A node has no replica ID once its disk runs under another name.
            let is_expected = info.replica.is_some() && info.state == NodeState::Active;
            if node.is_alive || node.has_data || is_expected {
                nodes.push(node);
            }
            statuses.push(node_status);
        }
        for addr in &status.voters {
            if topology.nodes.iter().all(|info| info.addr != *addr) {
                nodes.push(unregistered_member(addr, find(addr)));
            }
        }
        status.nodes = statuses;
        if status.shards.is_empty() {
            status.shards = reported_watermarks(&topology, &status.nodes);
        }
        let topology_age = topology_age.filter(|_| status.leader.is_empty());
        ClusterSurvey {
            observer,
            time: UnixNanos(unix_nanos),
            topology,
            status,
            nodes,
            topology_age,
        }
    }

    /// Whether the metastore has a leader that a majority of its members can follow.
    pub fn has_leader(&self) -> bool {
        !self.status.leader.is_empty()
    }
}

fn survey_node(
    topology: &Topology,
    status: &StatusResponse,
    info: &NodeInfo,
    response: Option<&NodeResponse>,
) -> (SurveyedNode, NodeStatus) {
    let name = info.node.to_string();
    // Another pod may have the address by now.
    let response = response.filter(|it| it.report.as_ref().is_none_or(|it| it.node == name));
    let report = response.and_then(|response| response.report.clone());
    let heard = status.nodes.iter().find(|node| node.node == name);
    let mut node = heard.cloned().unwrap_or_default();
    let is_unreported = response.is_some() && report.is_none() && !node.alive;
    node.node.clone_from(&name);
    node.alive = response.is_some()
        || info.is_stateless() && node.alive
        // Only heartbeats tell of such a node, and without a leader there are none.
        || !has_internal_port(info) && status.leader.is_empty();
    if let Some(report) = &report {
        (node.leaving, node.disk, node.silent_millis) = (report.leaving, report.disk, Some(0));
        node.replicas.clone_from(&report.replicas);
    } else if is_unreported {
        node.replicas.clear();
    }
    let is_member = status.voters.contains(&info.addr);
    let has_replica = info.replica.is_some_and(|replica| {
        topology.shards.values().any(|placement| placement.involves_replica(replica))
    });
    let surveyed = SurveyedNode {
        name,
        roles: info.roles,
        is_member,
        has_data: is_member || has_replica,
        is_alive: node.alive,
        is_unreported: is_unreported && has_replica,
        report: report.unwrap_or_default(),
    };
    (surveyed, node)
}

/// A member that the topology lacks, as all do for a process that has just started.
fn unregistered_member(addr: &str, response: Option<&NodeResponse>) -> SurveyedNode {
    let report = response.and_then(|response| response.report.clone());
    SurveyedNode {
        name: report.as_ref().map_or(addr, |report| report.node.as_str()).to_owned(),
        roles: RoleSet::METASTORE,
        is_member: true,
        has_data: true,
        is_alive: response.is_some(),
        is_unreported: false,
        report: report.unwrap_or_default(),
    }
}

/// How long ago the member that believes to lead last heard from a majority.
fn quorum_silence(topology: &Topology, status: &StatusResponse) -> Option<Duration> {
    let silence = |addr: &String| {
        let info = topology.nodes.iter().find(|info| info.addr == *addr)?;
        status.nodes.iter().find(|node| node.node == info.node.as_str())?.silent_millis
    };
    let mut silences = Vec::from_iter(status.voters.iter().filter_map(silence));
    silences.sort_unstable();
    silences.get(majority(status.voters.len()) - 1).copied().map(Duration::from_millis)
}

/// The watermarks that the replicas know, for when the catalog cannot be asked.
fn reported_watermarks(topology: &Topology, nodes: &[NodeStatus]) -> Vec<ShardStatus> {
    let watermark = |shard: u32| {
        let replicas = nodes.iter().flat_map(|node| &node.replicas);
        let highest = replicas.filter(|it| it.shard == shard).map(|it| it.watermark).max();
        ShardStatus { shard, watermark: highest.unwrap_or(0) }
    };
    topology.shards.keys().map(|shard| watermark(shard.0)).collect()
}
