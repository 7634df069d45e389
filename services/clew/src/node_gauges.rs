//! Metrics that every process exports, whatever its roles: its identity, whether it is ready, and
//! the limits of its gauges. The process that leads the metastore also reports the state of the
//! cluster. The others do not, so that nothing is counted twice.

use std::collections::BTreeSet;
use std::time::Duration;

use clew_api::cluster::ShardHealth;
use clew_api::variant_name;
use clew_catalog::{NodeState, RoleSet, SharedTopology, Topology};
use clew_net::rpc::Channel;
use clew_proto::metastore::v1::StatusResponse;
use clew_runtime::{Clock, MetricsRegistry, StopToken};
use clew_status::{cluster, fetch_status};
use clew_wiring::{Config, Role};
use prometheus::{IntGauge, IntGaugeVec};
use tokio::sync::watch;

/// Time between two updates of the cluster's metrics.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// How long to wait for the metastore's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The identity of this process, and whether it is ready.
pub(crate) struct NodeGauges {
    ready: IntGauge,
}

impl NodeGauges {
    pub(crate) fn new(config: &Config, metrics: &MetricsRegistry) -> NodeGauges {
        let roles: Vec<&str> = config.roles.iter().map(|role| role.as_str()).collect();
        let info = metrics.gauges(
            "clew_build_info",
            "Always 1. The labels are the version and the roles of the process.",
            &["version", "node", "zone", "roles"],
        );
        let (node, zone) = (config.node_name(), config.node.zone.as_str());
        info.with_label_values(&[env!("CARGO_PKG_VERSION"), node, zone, &roles.join(",")]).set(1);
        let limit = |name: &str, help: &str, value: u64| {
            metrics.gauge(name, help).set(i64::try_from(value).unwrap_or(i64::MAX));
        };
        if config.runs(Role::Distributor) {
            let most = config.distributor.bytes_in_flight_max.0;
            let help = "Limit of clew_distributor_inflight_bytes.";
            limit("clew_distributor_inflight_limit_bytes", help, most);
        }
        if config.runs(Role::Ingester) {
            let help = "Limit of clew_ingester_head_bytes.";
            limit("clew_ingester_head_limit_bytes", help, config.ingester.head_bytes_max.0);
        }
        if config.runs(Role::Querier) {
            let help = "Limit of clew_querier_inflight_queries.";
            limit("clew_querier_query_limit", help, config.querier.concurrent_queries_max as u64);
        }
        NodeGauges { ready: metrics.gauge("clew_ready", "1 if the process is ready for requests.") }
    }

    pub(crate) fn set_ready(&self, ready: bool) {
        self.ready.set(i64::from(ready));
    }
}

/// The state of the cluster as the leader of the metastore sees it.
pub(crate) struct ClusterGauges {
    leading: IntGauge,
    members: IntGaugeVec,
    nodes: IntGaugeVec,
    shards: IntGaugeVec,
}

impl ClusterGauges {
    pub(crate) fn new(metrics: &MetricsRegistry) -> ClusterGauges {
        ClusterGauges {
            leading: metrics.gauge(
                "clew_metastore_leading",
                "1 if this process leads the metastore and reports the metrics of the cluster.",
            ),
            members: metrics.gauges(
                "clew_cluster_metastore_members",
                "Members of the metastore, by state: alive, or silent (it does not answer).",
                &["state"],
            ),
            nodes: metrics.gauges(
                "clew_cluster_ingesters",
                "Ingesters that hold or may hold replicas, by state: alive, or silent (it does not \
                 answer).",
                &["state"],
            ),
            shards: metrics.gauges(
                "clew_cluster_shards",
                "Shards by health: ok, moving, at_risk (losing one more replica stops it), lost \
                 (no leader or no majority).",
                &["health"],
            ),
        }
    }

    /// Keeps the gauges up to date until `stop`.
    pub(crate) async fn publish(
        self,
        own_addr: String,
        metastore: Channel,
        topology: watch::Receiver<SharedTopology>,
        clock: Clock,
        stop: StopToken,
    ) {
        loop {
            let response = clock.timeout(RESPONSE_TIMEOUT, fetch_status(metastore.clone())).await;
            let status = response.and_then(Result::ok).filter(|status| status.leader == own_addr);
            let topology = topology.borrow().clone();
            let values = status.map(|status| ClusterGaugeValues::from_status(&topology, &status));
            self.set(values.as_ref());
            if stop.run_until_stopped(clock.sleep(POLL_INTERVAL)).await.is_none() {
                return;
            }
        }
    }

    fn set(&self, values: Option<&ClusterGaugeValues>) {
        self.leading.set(i64::from(values.is_some()));
        for gauges in [&self.members, &self.nodes, &self.shards] {
            gauges.reset();
        }
        let Some(values) = values else { return };
        let set = |gauges: &IntGaugeVec, label: &str, count: usize| {
            gauges.with_label_values(&[label]).set(i64::try_from(count).unwrap_or(i64::MAX));
        };
        set(&self.members, "alive", values.members_alive);
        set(&self.members, "silent", values.members_silent);
        set(&self.nodes, "alive", values.ingesters_alive);
        set(&self.nodes, "silent", values.ingesters_silent);
        for health in [
            ShardHealth::Ok,
            ShardHealth::Starting,
            ShardHealth::Moving,
            ShardHealth::AtRisk,
            ShardHealth::Lost,
        ] {
            let count = values.shards.iter().filter(|shard| **shard == health).count();
            set(&self.shards, &variant_name(health), count);
        }
    }
}

/// The values of the gauges.
#[derive(Debug, Default, PartialEq, Eq)]
struct ClusterGaugeValues {
    members_alive: usize,
    members_silent: usize,
    ingesters_alive: usize,
    ingesters_silent: usize,
    shards: Vec<ShardHealth>,
}

impl ClusterGaugeValues {
    fn from_status(topology: &Topology, cluster_status: &StatusResponse) -> ClusterGaugeValues {
        let alive: BTreeSet<&str> = cluster_status
            .nodes
            .iter()
            .filter(|node| node.alive)
            .map(|node| node.node.as_str())
            .collect();
        let mut values = ClusterGaugeValues::default();
        for voter in &cluster_status.voters {
            let node = topology.nodes.iter().find(|info| info.addr == *voter);
            // The leader has just responded, so it is alive.
            let is_alive = *voter == cluster_status.leader
                || node.is_some_and(|info| alive.contains(info.node.as_str()));
            *(if is_alive { &mut values.members_alive } else { &mut values.members_silent }) += 1;
        }
        for info in topology.nodes.iter().filter(|info| info.roles.contains(RoleSet::INGESTER)) {
            if alive.contains(info.node.as_str()) {
                values.ingesters_alive += 1;
            } else if info.state == NodeState::Active {
                // Drained nodes were removed on purpose.
                values.ingesters_silent += 1;
            }
        }
        for placement in topology.shards.values() {
            let replicas = cluster::replica_rows(topology, cluster_status, placement);
            values.shards.push(cluster::shard_health(placement, &replicas));
        }
        values
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_leader_exports_cluster_gauges() {
        let metrics = MetricsRegistry::new();
        let gauges = ClusterGauges::new(&metrics);
        let values = ClusterGaugeValues {
            members_alive: 3,
            shards: vec![ShardHealth::Ok, ShardHealth::AtRisk, ShardHealth::Ok],
            ..ClusterGaugeValues::default()
        };
        gauges.set(Some(&values));
        let text = metrics.render().unwrap();
        for (health, count) in [("ok", 2), ("moving", 0), ("at_risk", 1), ("lost", 0)] {
            let line = format!("clew_cluster_shards{{health=\"{health}\"}} {count}");
            assert!(text.contains(&line), "{text}");
        }
        assert!(text.contains("clew_metastore_leading 1"), "{text}");
        gauges.set(None);
        let text = metrics.render().unwrap();
        assert!(!text.contains("clew_cluster_shards{"), "{text}");
        assert!(text.contains("clew_metastore_leading 0"), "{text}");
    }
}
