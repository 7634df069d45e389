//! A local cluster of servers with all roles, each in its own zone, that share one bucket.

use std::time::Duration;

use clew_api::cluster::{ClusterShard, ClusterStatus};
use clew_runtime::Clock;
use http::{Method, StatusCode};

use crate::error::LoadtestError;
use crate::local_server::{LocalServer, ServerAddresses, ServerSetup, temporary_directory};
use crate::target::status::{read_json, wait_until};
use crate::target::{RequestOptions, TempoClient};

/// How long a cluster may take until every shard has all its replicas.
const HEALTHY_TIMEOUT: Duration = Duration::from_secs(120);
/// The interval between health checks.
const HEALTHY_POLL: Duration = Duration::from_millis(500);
/// Replicas per shard, if there are enough nodes.
const REPLICAS: usize = 3;

/// A running cluster of at least one node.
pub(crate) struct LocalCluster {
    pub(crate) first: LocalServer,
    pub(crate) others: Vec<LocalServer>,
    clock: Clock,
}

impl LocalCluster {
    /// Starts `nodes` nodes, at least one, and waits until every shard has its replicas.
    pub(crate) async fn start(
        setup: &ServerSetup,
        nodes: usize,
        clock: &Clock,
    ) -> Result<LocalCluster, LoadtestError> {
        let addresses = ServerAddresses::free(nodes.max(1))?;
        let members: Vec<&str> = addresses.iter().map(|node| node.rpc.as_str()).collect();
        // More than three members make the metastore no safer.
        let members = members[..members.len().min(if nodes < 3 { 1 } else { 3 })].join(",");
        let mut bucket = None;
        let mut servers = Vec::new();
        for (index, addresses) in addresses.into_iter().enumerate() {
            let directory = temporary_directory()?;
            let bucket = bucket.get_or_insert_with(|| directory.path().join("bucket"));
            let setup = setup.with(&[
                &format!("metastore.members=[{members}]"),
                &format!("node.name=node-{index}"),
                &format!("node.zone=zone-{index}"),
                &format!("bucket.url={}", bucket.display()),
            ]);
            servers.push(LocalServer::spawn(setup, addresses, directory, clock)?);
        }
        for server in &mut servers {
            server.wait_until_ready().await?;
        }
        let mut servers = servers.into_iter();
        let first = servers.next().ok_or_else(|| LoadtestError::Server("no node".to_owned()))?;
        let cluster = LocalCluster { first, others: servers.collect(), clock: clock.clone() };
        cluster.wait_until_healthy().await?;
        Ok(cluster)
    }

    /// Waits until every shard has a leader and a replica on as many nodes as it should.
    pub(crate) async fn wait_until_healthy(&self) -> Result<(), LoadtestError> {
        let until = self.clock.monotonic() + HEALTHY_TIMEOUT;
        let tempo = self.client()?;
        let replicas = (1 + self.others.len()).min(REPLICAS);
        while self.clock.monotonic() < until {
            let response = tempo.admin(Method::GET, "/status/cluster").await?;
            if response.status == StatusCode::OK
                && is_healthy(&read_json::<ClusterStatus>(response)?.shards, replicas)
            {
                return Ok(());
            }
            self.clock.sleep(HEALTHY_POLL).await;
        }
        Err(LoadtestError::Server("not all shards got their replicas in time".to_owned()))
    }

    /// Adds shards, and waits until they are healthy. Returns their number before and after.
    pub(crate) async fn add_shards(&self, added: usize) -> Result<(usize, usize), LoadtestError> {
        let client = self.client()?;
        let count = async || {
            let response = client.admin(Method::GET, "/status/cluster").await?;
            read_json(response).map(|status: ClusterStatus| status.shards.len())
        };
        let before = count().await?;
        self.first.set_shards(before + added).await?;
        let are_listed = async || Ok(count().await? >= before + added);
        wait_until(&self.clock, "the new shards", HEALTHY_TIMEOUT, are_listed).await?;
        self.wait_until_healthy().await?;
        Ok((before, count().await?))
    }

    fn client(&self) -> Result<TempoClient, LoadtestError> {
        self.first.tempo(RequestOptions::new(HEALTHY_TIMEOUT))
    }

    /// Fails if a node has exited.
    pub(crate) fn check_alive(&mut self) -> Result<(), LoadtestError> {
        self.first.check_alive()?;
        self.others.iter_mut().try_for_each(LocalServer::check_alive)
    }

    /// Kills all nodes.
    pub(crate) async fn kill(&mut self) {
        self.first.kill().await;
        for server in &mut self.others {
            server.kill().await;
        }
    }
}

fn is_healthy(shards: &[ClusterShard], replicas: usize) -> bool {
    let has_all =
        |shard: &ClusterShard| shard.healthy && shard.settled && shard.replicas.len() >= replicas;
    !shards.is_empty() && shards.iter().all(has_all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_healthy_once_every_shard_has_its_replicas() {
        let shard = |healthy: bool, replicas: usize| {
            let replica = serde_json::json!({ "replica": 1, "node": "a", "role": "voter" });
            let shard = serde_json::json!({
                "shard": 0, "incarnation": 1, "watermark": 0,
                "healthy": healthy, "settled": true, "replicas": vec![replica; replicas],
            });
            serde_json::from_value(shard).unwrap()
        };
        assert!(is_healthy(&[shard(true, 3)], 3));
        assert!(!is_healthy(&[shard(true, 3), shard(true, 2)], 3));
        assert!(!is_healthy(&[shard(false, 3)], 3));
        assert!(!is_healthy(&[], 3));
    }
}
