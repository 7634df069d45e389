//! Tests the verdict on clusters with each kind of fault.

use std::sync::Arc;

use clew_catalog::{
    ClusterId, DiskId, Generation, Incarnation, MapGeneration, MapShard, NodeId, NodeInfo,
    NodeState, ReplicaId, ReplicaInfo, ShardId, ShardLeadership, ShardPlacement, Topology,
};
use clew_model::UnixNanos;
use clew_proto::metastore::v1::{
    ClockStatus, DiskSpace, NodeReport, NodeResponse, NodeStatus, ReplicaReport, StatusResponse,
    SurveyResponse,
};

use super::*;

/// A healthy cluster as `node-1` sees it. Every node has all roles and a replica of every shard, and
/// leads the shard of its number.
struct TestCluster {
    topology: Topology,
    response: SurveyResponse,
}

fn node_info(name: &str, roles: RoleSet, replica: Option<ReplicaId>) -> NodeInfo {
    NodeInfo {
        node: NodeId::parse(name).unwrap(),
        addr: format!("{name}:9095"),
        zone: String::new(),
        capacity: 1,
        roles,
        first_seen: UnixNanos(0),
        last_seen: UnixNanos(0),
        state: NodeState::Active,
        replica,
    }
}

impl TestCluster {
    fn new(size: u32) -> TestCluster {
        let replicas = Vec::from_iter((1..=size).map(|number| ReplicaId(number.into())));
        let shards = (1..=size).map(|number| MapShard { shard: ShardId(number), group: 0 });
        let map = Arc::new(MapGeneration::new(1, shards.collect()).unwrap());
        let mut topology = Topology {
            cluster: Some(ClusterId([1; 16])),
            generations: vec![Generation { map, created_at: UnixNanos(0) }],
            ..Topology::default()
        };
        let mut response = SurveyResponse { observer: "node-1".to_owned(), ..Default::default() };
        let mut status = StatusResponse { leader: "node-1:9095".to_owned(), ..Default::default() };
        for (number, replica) in (1..=size).zip(replicas.iter().copied()) {
            let name = format!("node-{number}");
            let info = node_info(&name, RoleSet::ALL, Some(replica));
            let reports = Vec::from_iter((1..=size).map(|shard| ReplicaReport {
                shard,
                incarnation: 1,
                replica: replica.0,
                leads: shard == number,
                ..ReplicaReport::default()
            }));
            status.voters.push(info.addr.clone());
            status.nodes.push(NodeStatus {
                node: name.clone(),
                alive: true,
                silent_millis: Some(0),
                replicas: reports.clone(),
                ..NodeStatus::default()
            });
            let report =
                Some(NodeReport { node: name, replicas: reports, ..NodeReport::default() });
            response.members.push(info.addr.clone());
            response.responses.push(NodeResponse { addr: info.addr.clone(), report });
            let (voters, learners) = (replicas.clone(), Vec::new());
            let placement = ShardPlacement {
                shard: ShardId(number),
                incarnation: Incarnation(1),
                first: replicas.clone(),
                placed: replicas.clone(),
                lead: Some(ShardLeadership {
                    term: 1,
                    leader: replica,
                    members_index: 1,
                    voters,
                    learners,
                }),
                awaits_leader: false,
            };
            topology.shards.insert(placement.shard, placement);
            let node = info.node.clone();
            topology.replicas.push(ReplicaInfo { replica, disk: DiskId([0; 16]), node });
            topology.nodes.push(info);
        }
        response.status = Some(status);
        TestCluster { topology, response }
    }

    fn status(&mut self) -> &mut StatusResponse {
        self.response.status.as_mut().unwrap()
    }

    fn report(&mut self, index: usize) -> &mut NodeReport {
        self.response.responses[index].report.as_mut().unwrap()
    }

    /// Only the first `count` nodes answer. With a majority, `node-1` takes over the other shards.
    fn keep(mut self, count: usize) -> TestCluster {
        let has_majority = count > self.topology.nodes.len() / 2;
        self.response.responses.truncate(count);
        for report in &mut self.report(0).replicas {
            report.leads = has_majority && (report.leads || report.shard as usize > count);
        }
        for placement in self.topology.shards.values_mut().skip(count).filter(|_| has_majority) {
            placement.lead.as_mut().unwrap().leader = ReplicaId(1);
        }
        self
    }

    fn survey(&self) -> ClusterSurvey {
        ClusterSurvey::new(Arc::new(self.topology.clone()), self.response.clone())
    }

    fn verdict(&self) -> ClusterVerdict {
        verdict(&self.survey())
    }
}

fn runbooks(verdict: &ClusterVerdict) -> Vec<&str> {
    verdict.problems.iter().map(|problem| problem.runbook.as_str()).collect()
}

#[test]
fn a_healthy_cluster_says_how_many_failures_it_survives() {
    use Durability::{Replicated, SingleCopy};
    for (size, tolerated, durability) in
        [(1, 0, SingleCopy), (2, 0, Replicated), (3, 1, Replicated), (5, 2, Replicated)]
    {
        let verdict = TestCluster::new(size).verdict();
        assert_eq!(verdict.headline, "Clew is healthy.");
        assert_eq!((verdict.failures_tolerated, verdict.durability), (tolerated, durability));
        assert_eq!((verdict.writes, verdict.queries), (Availability::Full, Availability::Full));
    }
    let page = cluster::page(&TestCluster::new(3).survey());
    assert!(
        page.contains("Clew is healthy.") && !page.contains("level") && !page.contains("clock")
    );
}

#[test]
fn a_single_process_may_change_its_address() {
    let mut cluster = TestCluster::new(1);
    cluster.topology.nodes.push(node_info("former", RoleSet::ALL, None));
    cluster.status().voters = vec!["former:9095".to_owned()];
    assert_eq!(cluster.verdict().headline, "Clew is healthy.");
}

#[test]
fn one_silent_node_degrades_the_cluster() {
    let verdict = TestCluster::new(3).keep(2).verdict();
    assert_eq!(verdict.headline, "Clew is degraded: 1 of 3 nodes does not answer.");
    assert_eq!((verdict.writes, verdict.queries), (Availability::Full, Availability::Full));
    assert_eq!((verdict.failures_tolerated, runbooks(&verdict)), (0, vec!["ClewShardAtRisk"]));
    assert_eq!(TestCluster::new(5).keep(4).verdict().failures_tolerated, 1);
}

#[test]
fn without_a_majority_the_cluster_is_down_and_nobody_leads() {
    let mut deposed = TestCluster::new(3).keep(1);
    deposed.status().nodes[1].silent_millis = Some(40_000);
    deposed.status().nodes[2].silent_millis = Some(90_000);
    let mut leaderless = TestCluster::new(3).keep(1);
    (leaderless.response.status, leaderless.response.heartbeat_age_millis) = (None, Some(40_000));
    for cluster in [deposed, leaderless] {
        let HealthResponse { verdict, cluster } = health_report(&cluster.survey());
        assert_eq!(verdict.headline, "Clew is down: 2 of 3 nodes do not answer.");
        assert!(verdict.problems[0].advice.starts_with("Start node-2 or node-3."));
        assert_eq!(
            (verdict.writes, verdict.durability),
            (Availability::None, Durability::Unconfirmed)
        );
        assert_eq!(
            (verdict.topology_age_seconds, runbooks(&verdict)),
            (Some(40), vec!["ClewShardLost"])
        );
        assert_eq!(cluster.metastore.leader, "");
        assert!(cluster.shards.iter().flat_map(|it| &it.replicas).all(|it| it.role == "voter"));
    }
    let advice = &TestCluster::new(5).keep(1).verdict().problems[0].advice;
    assert!(advice.starts_with("Start node-2, node-3, node-4 and node-5."), "{advice}");
}

#[test]
fn a_process_that_knows_no_topology_names_the_missing_members() {
    let mut cluster = TestCluster::new(3).keep(1);
    (cluster.topology, cluster.response.status) = (Topology::default(), None);
    let verdict = cluster.verdict();
    assert_eq!(verdict.headline, "Clew is down: 2 of 3 nodes do not answer.");
    assert!(verdict.problems[0].advice.starts_with("Start node-2:9095 or node-3:9095."));
}

#[test]
fn shards_accept_spans_while_the_metastore_has_no_leader() {
    let mut cluster = TestCluster::new(3);
    cluster.response.status = None;
    let verdict = cluster.verdict();
    assert_eq!(verdict.headline, "Clew is degraded: the metastore has no leader.");
    assert_eq!((verdict.writes, verdict.queries), (Availability::Full, Availability::Partial));
}

#[test]
fn a_leader_that_the_catalog_does_not_know_gets_no_spans() {
    let mut cluster = TestCluster::new(3);
    cluster.report(0).replicas[1].leads = true;
    cluster.report(1).replicas[1].leads = false;
    assert_eq!(cluster.verdict().headline, "Clew is partly down: 1 of 3 shards has no leader.");
}

#[test]
fn a_new_shard_is_starting_while_its_nodes_run() {
    let mut cluster = TestCluster::new(3);
    cluster.topology.shards.get_mut(&ShardId(2)).unwrap().lead = None;
    let HealthResponse { verdict, cluster: status } = health_report(&cluster.survey());
    assert_eq!(status.shards[1].health, Some(ShardHealth::Starting));
    assert_eq!(verdict.headline, "Clew is partly down: 1 of 3 shards is starting.");
    let status = health_report(&cluster.keep(1).survey()).cluster;
    assert_eq!(status.shards[1].health, Some(ShardHealth::Lost));
}

#[test]
fn added_shards_do_not_degrade_the_cluster() {
    let mut cluster = TestCluster::new(3);
    let known = cluster.topology.shards[&ShardId(1)].clone();
    let added = ShardPlacement { shard: ShardId(4), lead: None, ..known };
    cluster.topology.shards.insert(added.shard, added);
    assert_eq!(cluster.verdict().headline, "Clew is healthy.");
}

#[test]
fn the_verdict_names_the_cure_for_logs_that_are_gone() {
    let mut cluster = TestCluster::new(3);
    for placement in cluster.topology.shards.values_mut() {
        (placement.lead, placement.awaits_leader) = (None, true);
    }
    let advice = &cluster.verdict().problems[0].advice;
    assert!(advice.contains("`clew cluster recover SHARD` for shard 1, 2 and 3"), "{advice}");
}

#[test]
fn nodes_of_an_earlier_release_count_with_their_heartbeats() {
    let mut cluster = TestCluster::new(3);
    let status = cluster.status().clone();
    let survey = ClusterSurvey::from_heartbeats(Arc::new(cluster.topology.clone()), status);
    assert_eq!(verdict(&survey).health, ClusterHealth::Healthy);
    cluster.response.responses[2].report = None;
    assert_eq!(cluster.verdict().health, ClusterHealth::Healthy);
    cluster.response.status = None;
    let verdict = cluster.verdict();
    let is_named =
        |it: &clew_api::cluster::ClusterProblem| it.summary.ends_with("node-3 is unknown");
    assert!(verdict.problems.iter().any(is_named), "{verdict:?}");
}

#[test]
fn a_stopped_node_without_data_matters_only_if_it_was_the_last_of_its_role() {
    let mut cluster = TestCluster::new(3);
    cluster.topology.nodes.push(node_info("distributor", RoleSet::DISTRIBUTOR, None));
    assert_eq!(cluster.verdict().health, ClusterHealth::Healthy);
    for info in &mut cluster.topology.nodes[..3] {
        info.roles = RoleSet(RoleSet::ALL.0 & !RoleSet::DISTRIBUTOR.0);
    }
    assert_eq!(cluster.verdict().headline, "Clew is down: no distributor is running.");
    let heartbeat =
        NodeStatus { node: "distributor".to_owned(), alive: true, ..Default::default() };
    cluster.status().nodes.push(heartbeat);
    let verdict = cluster.verdict();
    assert_eq!((verdict.health, verdict.failures_tolerated), (ClusterHealth::Healthy, 0));
}

#[test]
fn every_problem_has_its_effect_and_a_runbook() {
    use Availability::{Full, Partial};
    type Fault = fn(&mut TestCluster);
    let faults: [(Fault, &str, Availability, Availability); 14] = [
        (
            |it| it.report(1).payload_error = "gone".to_owned(),
            "ClewPayloadUnreadable",
            Full,
            Partial,
        ),
        (|it| it.report(1).bucket_error = "denied".to_owned(), "ClewBucketErrors", Full, Partial),
        (|it| it.report(1).head_full = true, "ClewHeadsFull", Partial, Full),
        (|it| it.report(1).stopped_shards = 1, "ClewRegisteringStopped", Partial, Partial),
        (|it| it.report(1).late_flush_seconds = 1_000, "ClewWatermarkStuck", Full, Full),
        (|it| it.report(1).starting = true, "ClewNotReady", Full, Full),
        (|it| it.report(1).replicas.truncate(2), "ClewShardAtRisk", Full, Full),
        (
            |it| it.report(1).disk = Some(DiskSpace { size_bytes: 1_000, available_bytes: 99 }),
            "ClewDiskAlmostFull",
            Full,
            Full,
        ),
        (|it| it.status().compaction_lag_seconds = 3_601, "ClewCompactionStuck", Full, Full),
        (|it| it.status().checkpoint_lag_seconds = 601, "ClewSumsBehind", Full, Full),
        (|it| it.status().quarantined_blocks = 1, "ClewDamagedBlocks", Full, Partial),
        (|it| it.status().data_gaps = 1, "ClewRegisteringStopped", Full, Partial),
        (|it| it.status().retention_paused_unix_nanos = Some(1), "ClewRetentionPaused", Full, Full),
        (
            |it| {
                let bucket_ahead_nanos = Some(3_600_000_000_000);
                it.status().clocks = Some(ClockStatus { bucket_ahead_nanos, ..Default::default() });
            },
            "ClewClockWrong",
            Full,
            Full,
        ),
    ];
    let document = include_str!("../../../../../docs/runbooks.md");
    for (fault, runbook, writes, queries) in faults {
        let mut cluster = TestCluster::new(3);
        fault(&mut cluster);
        let verdict = cluster.verdict();
        assert_eq!(
            (runbooks(&verdict), verdict.writes, verdict.queries),
            (vec![runbook], writes, queries)
        );
        assert_eq!(verdict.health == ClusterHealth::Down, writes != Full, "{runbook}");
        assert!(document.contains(&format!("\n## {runbook}\n")), "{runbook}");
    }
}

#[test]
fn the_error_of_a_bucket_cannot_control_a_terminal() {
    let mut cluster = TestCluster::new(1);
    cluster.report(0).bucket_error = "\u{1b}[2Jgone".to_owned();
    let text = text(&cluster.verdict());
    assert!(text.contains("gone") && !text.contains('\u{1b}'), "{text}");
}

#[test]
fn faults_that_only_hurt_later_degrade_the_cluster() {
    type Fault = fn(&mut TestCluster);
    let faults: [(Fault, &str); 4] = [
        (
            |cluster| cluster.report(1).bucket_write_error = "409".to_owned(),
            "the bucket refuses puts or deletes from node-2",
        ),
        (
            |cluster| {
                cluster.report(0).bucket_write_error = "quota".to_owned();
                cluster.report(0).bucket_full = true;
            },
            "the bucket is full",
        ),
        (
            |cluster| cluster.report(2).failing_transfers = true,
            "hand-overs of shards keep failing on node-3",
        ),
        (
            |cluster| {
                let roles = RoleSet::DISTRIBUTOR
                    .with(RoleSet::INGESTER)
                    .with(RoleSet::METASTORE)
                    .with(RoleSet::QUERIER);
                cluster.topology.nodes.iter_mut().for_each(|node| node.roles = roles);
            },
            "no compactor is running",
        ),
    ];
    for (inject, summary) in faults {
        let mut cluster = TestCluster::new(3);
        inject(&mut cluster);
        let verdict = cluster.verdict();
        assert_eq!(verdict.headline, format!("Clew is degraded: {summary}."));
        assert_eq!((verdict.writes, verdict.queries), (Availability::Full, Availability::Full));
    }
}
