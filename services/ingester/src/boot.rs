//! Joining the cluster, and running the replicas that live on this disk.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clew_bucket::Bucket;
use clew_catalog::{
    DiskId, FeatureRange, IssueReplicaId, PayloadKey, RegisterNode, ReplicaId, RoleSet, ShardId,
    SharedTopology, Topology,
};
use clew_cluster_client::{MetastoreClient, ShardClient};
use clew_engine::{QueryEngine, QueryLimits};
use clew_model::id::{from_hex, to_hex};
use clew_net::rpc::{Channel, ChannelPool};
use clew_proto::metastore::v1::ReplicaReport;
use clew_proto::shard::v1::shard_service_server::{ShardService, ShardServiceServer};
use clew_raft::{GroupId, RaftHost};
use clew_ring::NodeId;
use clew_runtime::disk::write_synced;
use clew_runtime::{Deps, StopToken};
use futures::future::BoxFuture;
use futures::future::join_all;
use tokio::sync::watch;

use crate::erasure::LogEraser;
use crate::head::HeadMemory;
use crate::hosting::{HostedShards, ShardHost};
use crate::metrics::IngesterMetrics;
use crate::registration::NodeRegistration;
use crate::service::ShardServer;
use crate::shard::ShardDeps;
use crate::{IngesterConfig, IngesterError};

/// The file in the data directory that names this disk.
pub const DISK_ID_FILE: &str = "disk-id";

/// What an ingester needs, in addition to its settings.
#[derive(Clone)]
pub struct IngesterDeps {
    /// The process's raft groups.
    pub host: RaftHost,
    /// Where flushed objects go.
    pub bucket: Bucket,
    pub metastore: Channel,
    /// Connections to the leaders of other shards.
    pub pool: ChannelPool,
    pub node: NodeId,
    /// Where this node's internal RPC listens, as `host:port`.
    pub addr: String,
    /// This node's failure zone; empty when unknown.
    pub zone: String,
    /// The directory that holds this node's state.
    pub data_dir: PathBuf,
    /// The roles this process runs.
    pub roles: RoleSet,
    /// Cores, announced as capacity.
    pub cores: usize,
    /// This node's view of the cluster.
    pub topology: watch::Receiver<SharedTopology>,
}

/// An ingester that has joined its cluster; nothing is open before [`Ingester::run`].
pub struct Ingester {
    hosting: ShardHost,
    server: ShardServer,
    eraser: LogEraser,
}

/// A handle to a running ingester. Cheap to clone.
#[derive(Clone)]
pub struct IngesterHandle {
    hosted: HostedShards,
    applied_revision: watch::Receiver<Option<u64>>,
    topology: watch::Receiver<SharedTopology>,
}

impl IngesterConfig {
    /// Joins the cluster: registers this node, and gets the ID of its disk.
    ///
    /// # Errors
    /// [`IngesterError`] when the metastore refuses.
    pub fn build(
        self,
        deps: Deps,
        parts: IngesterDeps,
    ) -> BoxFuture<'static, Result<Ingester, IngesterError>> {
        Box::pin(async move {
            if let Some(error) = self.validation_error() {
                return Err(IngesterError::Config(error));
            }
            let metastore = MetastoreClient::new(parts.metastore.clone(), deps.clock.clone());
            let mut registration = node_registration(&deps, &parts)?;
            let replica = registration.join(&metastore).await?;
            let config = Arc::new(self);
            let metrics = Arc::new(IngesterMetrics::new(&deps.metrics));
            let hosted = HostedShards::default();
            let server = ShardServer {
                shards: hosted.clone(),
                bucket: parts.bucket.clone(),
                clock: deps.clock.clone(),
                engine: QueryEngine::new(deps.tasks.clone(), QueryLimits::default()),
                reads: deps.reads.clone(),
                metrics: metrics.clone(),
            };
            let eraser = LogEraser {
                addr: parts.addr,
                host: parts.host.clone(),
                data_dir: parts.data_dir,
                metastore: metastore.clone(),
                topology: parts.topology.clone(),
                clock: deps.clock.clone(),
            };
            let shared = ShardDeps {
                peers: ShardClient::new(parts.pool, parts.topology.clone(), deps.clock.clone()),
                map_history: Arc::default(),
                budget: Arc::new(HeadMemory::new(config.head_bytes_max.as_usize())),
                flush_tasks: deps.tasks.limited(parts.cores),
                config,
                deps,
                bucket: parts.bucket,
                metastore,
                metrics,
                topology: parts.topology,
            };
            let hosting = ShardHost {
                replica,
                registration,
                host: parts.host,
                shared,
                hosted,
                applied_revision: watch::Sender::new(None),
                running: std::collections::BTreeMap::new(),
                reopen: Arc::default(),
            };
            Ok(Ingester { hosting, server, eraser })
        })
    }
}

impl Ingester {
    /// The gRPC service, for a listener or an in-process channel.
    pub fn server(&self) -> ShardServiceServer<ShardServer> {
        self.server.server()
    }

    /// The same service for callers in this process.
    pub fn service(&self) -> Arc<dyn ShardService> {
        Arc::new(self.server.clone())
    }

    pub fn handle(&self) -> IngesterHandle {
        IngesterHandle {
            hosted: self.hosting.hosted.clone(),
            applied_revision: self.hosting.applied_revision.subscribe(),
            topology: self.hosting.shared.topology.clone(),
        }
    }

    /// Serves until `stop`. Then it refuses batches, lets the waiting ones commit, and stops.
    pub fn run(self, stop: StopToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let erasures = stop.run_until_stopped(Box::pin(self.eraser.run()));
            futures::join!(self.hosting.run(stop.clone()), erasures);
        })
    }
}

impl IngesterHandle {
    /// Completes once every replica that belongs here is open and serves: it leads its shard with
    /// its head ready, however long its log is, its head waits for a payload, or another node leads. In a restored catalog, at
    /// least one shard must have a leader, because the logs may be lost.
    ///
    /// # Errors
    /// [`IngesterError::Stopping`] when the ingester stops before.
    pub fn ready(&self) -> BoxFuture<'_, Result<(), IngesterError>> {
        Box::pin(async move {
            let mut applied_revision = self.applied_revision.clone();
            let applied = applied_revision.wait_for(Option::is_some);
            applied.await.map_err(|_| IngesterError::Stopping)?;
            loop {
                let shards = self.hosted.all();
                let serve =
                    join_all(shards.iter().map(|(_, shard)| shard.wait_until_serving())).await;
                if serve.iter().all(Result::is_ok) && !is_leaderless(&self.topology.borrow()) {
                    return Ok(());
                }
                // A replica was closed in the meantime, because it moved away, its log was given up, or
                // the process is stopping.
                applied_revision.changed().await.map_err(|_| IngesterError::Stopping)?;
            }
        })
    }

    /// The status of the local replicas, for heartbeats.
    pub fn reports(&self) -> Vec<ReplicaReport> {
        self.hosted.reports()
    }

    /// The payloads that a local replica would need for a replay, as far as it has seen them, each with the
    /// last log entry that refers to it.
    pub fn known_payloads(&self, shard: ShardId) -> Vec<(PayloadKey, u64)> {
        self.hosted.get(shard).map(|shard| shard.known_payloads()).unwrap_or_default()
    }

    pub fn condition(&self) -> crate::IngesterCondition {
        self.hosted.condition()
    }

    /// Flushes the shards that this node leads.
    ///
    /// # Errors
    /// [`IngesterError`] of the first shard that fails. The others are flushed all the same.
    pub fn flush(&self) -> BoxFuture<'_, Result<(), IngesterError>> {
        Box::pin(async move {
            let mut shards = self.hosted.all();
            shards.retain(|(_, shard)| shard.is_leading());
            let results = join_all(shards.iter().map(|(_, shard)| shard.flush_now())).await;
            results.into_iter().try_for_each(|watermark| watermark.map(drop))
        })
    }

    /// Transfers the leadership of every local shard to another node, if one accepts it, and stops
    /// taking part in elections as a candidate.
    pub fn step_down(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let shards = self.hosted.all();
            join_all(shards.iter().map(|(_, shard)| shard.step_down())).await;
        })
    }
}

/// Whether the catalog was restored and no shard has been led since.
fn is_leaderless(topology: &Topology) -> bool {
    !topology.shards.is_empty() && topology.shards.values().all(|placement| placement.awaits_leader)
}

fn node_registration(deps: &Deps, parts: &IngesterDeps) -> Result<NodeRegistration, IngesterError> {
    let register = RegisterNode {
        node: parts.node.clone(),
        addr: parts.addr.clone(),
        zone: parts.zone.clone(),
        capacity: u32::try_from(parts.cores).unwrap_or(1).max(1),
        roles: parts.roles,
        features: FeatureRange::SUPPORTED,
    };
    let disk = disk_id(deps, &parts.data_dir)?;
    let groups = parts.host.store().groups_on_disk()?;
    let mut shards = groups.iter().filter(|(group, _)| *group != GroupId::Metastore);
    let holds = shards.next().map(|(_, replica)| ReplicaId(replica.0));
    let issue = IssueReplicaId { disk, node: parts.node.clone(), holds };
    Ok(NodeRegistration { register, issue, since: 0 })
}

/// The id of the disk the data directory is on, made at the first start.
///
/// A replica ID belongs to one disk. A node whose disk was wiped must not pass for the replica
/// whose votes and log it has lost.
fn disk_id(deps: &Deps, data_dir: &Path) -> Result<DiskId, IngesterError> {
    let path = data_dir.join(DISK_ID_FILE);
    match std::fs::read_to_string(&path) {
        Ok(text) => {
            let bytes = from_hex(text.trim()).and_then(|bytes| bytes.try_into().ok());
            bytes.map(DiskId).ok_or_else(|| IngesterError::Decode {
                what: "the disk's id",
                reason: format!("{} does not contain an ID of 32 hex digits", path.display()),
            })
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            let id = random_id(deps);
            write_synced(&path, to_hex(&id).as_bytes())?;
            Ok(DiskId(id))
        }
        Err(error) => Err(error.into()),
    }
}

fn random_id(deps: &Deps) -> [u8; 16] {
    let mut id = [0; 16];
    id[..8].copy_from_slice(&deps.rng.next_u64().to_be_bytes());
    id[8..].copy_from_slice(&deps.rng.next_u64().to_be_bytes());
    id
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_keeps_its_id_and_an_empty_one_gets_another() {
        let deps = Deps::system(1);
        let dir = tempfile::tempdir().unwrap();
        let first = disk_id(&deps, dir.path()).unwrap();
        assert_eq!(disk_id(&deps, dir.path()).unwrap(), first);
        std::fs::remove_file(dir.path().join(DISK_ID_FILE)).unwrap();
        assert_ne!(disk_id(&deps, dir.path()).unwrap(), first);
        std::fs::write(dir.path().join(DISK_ID_FILE), "garbage").unwrap();
        assert!(disk_id(&deps, dir.path()).is_err());
    }
}
