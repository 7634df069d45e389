//! One member of the metastore: its state, and how it is opened.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clew_bucket::Bucket;
use clew_catalog::{CatalogState, FeatureRange};
use clew_net::rpc::ChannelPool;
use clew_raft::{GroupId, GroupOptions, GroupSpec, NodeAddr, RaftGroup, RaftHost, ReplicaId};
use clew_runtime::{Deps, StopToken};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prometheus::{HistogramVec, IntCounterVec, IntGauge};

use crate::backlog::Backlog;
use crate::backup_scheduler::BackupScheduler;
use crate::cluster_time::ClusterTime;
use crate::heartbeats::{HEARTBEAT_TIMEOUT, Heartbeats};
use crate::machine::CatalogMachine;
use crate::pause::PauseGauge;
use crate::{MetastoreConfig, MetastoreError};

/// The replica ID in a metastore with one member. With several members, IDs are random.
const LONE_MEMBER: ReplicaId = ReplicaId(1);

/// What the metastore needs, in addition to its settings.
#[derive(Clone)]
pub struct MetastoreDeps {
    /// The process's raft groups.
    pub host: RaftHost,
    /// The connections to other members.
    pub pool: ChannelPool,
    /// The address of this member, as in the list of members.
    pub addr: String,
    /// The addresses of all members, this one among them.
    pub members: Vec<String>,
    /// Cores of this node, for the default number of shards.
    pub cores: usize,
    /// The feature levels that this release supports.
    pub features: FeatureRange,
    /// Ends the topology watch streams.
    pub stop: StopToken,
    /// The bucket with objects and backups.
    pub bucket: Bucket,
    /// The data directory of this node.
    pub data_dir: PathBuf,
    /// Triggered when the process has to restart.
    pub restart: StopToken,
    /// Whether there can be other tenants than the single one.
    pub multitenancy_enabled: bool,
}

/// One member of the metastore.
#[derive(Clone)]
pub struct Metastore(pub(crate) Arc<MetastoreInner>);

pub(crate) struct MetastoreInner {
    pub(crate) group: RaftGroup<CatalogMachine>,
    pub(crate) pool: ChannelPool,
    pub(crate) addr: String,
    pub(crate) members: Vec<String>,
    pub(crate) timeout: Duration,
    pub(crate) dead_after: Duration,
    pub(crate) deps: Deps,
    pub(crate) heartbeats: Heartbeats,
    pub(crate) features: FeatureRange,
    /// As in the settings.
    pub(crate) feature_level_max: u32,
    pub(crate) shard_count: u32,
    pub(crate) began: Mutex<Duration>,
    pub(crate) stop: StopToken,
    pub(crate) metrics: MetastoreMetrics,
    pub(crate) bucket: Bucket,
    pub(crate) data_dir: PathBuf,
    pub(crate) restart: StopToken,
    pub(crate) multitenancy_enabled: bool,
    pub(crate) backups: BackupScheduler,
    pub(crate) time: ClusterTime,
    pub(crate) pause_gauge: PauseGauge,
    pub(crate) backlog: Backlog,
}

pub(crate) struct MetastoreMetrics {
    pub(crate) requests: IntCounterVec,
    pub(crate) seconds: HistogramVec,
    pub(crate) revision: IntGauge,
    pub(crate) objects: IntGauge,
}

impl MetastoreConfig {
    /// Opens this member's replica. Call [`Metastore::bootstrap`] next.
    ///
    /// # Errors
    /// [`MetastoreError`] when the log cannot be opened, or is that of a cluster while the settings
    /// are those of a single process.
    pub fn build(
        self,
        deps: Deps,
        parts: MetastoreDeps,
    ) -> BoxFuture<'static, Result<Metastore, MetastoreError>> {
        Box::pin(async move {
            let group = GroupId::metastore();
            let is_alone = parts.members.len() <= 1;
            let held = parts.host.store().groups_on_disk()?;
            let held = held.into_iter().find(|(id, _)| *id == group).map(|(_, replica)| replica);
            let replica = held.unwrap_or_else(|| match is_alone {
                true => LONE_MEMBER,
                false => ReplicaId(deps.rng.next_u64().max(LONE_MEMBER.0 + 1)),
            });
            let alone = std::collections::BTreeMap::from([(replica, NodeAddr(parts.addr.clone()))]);
            let spec = GroupSpec {
                group,
                replica,
                bootstrap: is_alone.then_some(alone),
                options: GroupOptions {
                    snapshot_entries: self.snapshot_commands,
                    payload_bytes_max: clew_catalog::COMMAND_BYTES_MAX,
                    ..GroupOptions::default().with_heartbeat(self.raft_heartbeat.0)
                },
            };
            let group = parts.host.open(spec, CatalogMachine::new(parts.features)).await?;
            let voters: Vec<String> =
                group.members().voters.into_values().map(|addr| addr.0).collect();
            if is_alone && self.members.is_empty() && voters.len() > 1 {
                return Err(MetastoreError::MembersMissing { members: voters.join(", ") });
            }
            let metrics = MetastoreMetrics {
                requests: deps.metrics.counters(
                    "clew_metastore_requests_total",
                    "Requests, by method and outcome.",
                    &["method", "outcome"],
                ),
                seconds: deps.metrics.seconds_by(
                    "clew_metastore_request_duration_seconds",
                    "Duration of requests, by method.",
                    &["method"],
                ),
                revision: deps
                    .metrics
                    .gauge("clew_metastore_revision", "Log index of the last applied command."),
                objects: deps.metrics.gauge("clew_metastore_objects", "Objects in the catalog."),
            };
            Ok(Metastore(Arc::new(MetastoreInner {
                group,
                pool: parts.pool,
                addr: parts.addr,
                shard_count: self.shard_count(parts.members.len(), parts.cores),
                members: parts.members,
                timeout: self.timeout.0,
                dead_after: self.dead_after.0,
                heartbeats: Heartbeats::default(),
                features: parts.features,
                feature_level_max: self.feature_level_max,
                began: Mutex::new(deps.clock.monotonic()),
                stop: parts.stop,
                multitenancy_enabled: parts.multitenancy_enabled,
                backups: BackupScheduler::new(
                    self.backup_interval.0,
                    self.backups_kept,
                    &deps.metrics,
                ),
                time: ClusterTime::open(&parts.data_dir, deps.clock.monotonic(), &deps.metrics),
                pause_gauge: PauseGauge::new(&deps.metrics),
                backlog: Backlog::new(&deps.metrics),
                deps,
                metrics,
                bucket: parts.bucket,
                data_dir: parts.data_dir,
                restart: parts.restart,
            })))
        })
    }
}

impl MetastoreInner {
    /// See [`Metastore::inspect`].
    pub(crate) fn inspect<R>(&self, read: impl FnOnce(&CatalogState) -> R) -> R {
        self.group.with_state(|machine| read(&machine.state))
    }

    /// Runs work that needs a leader, for as long as a request may wait.
    pub(crate) async fn with_timeout<T>(
        &self,
        work: impl Future<Output = Result<T, MetastoreError>>,
    ) -> Result<T, MetastoreError> {
        self.deps.clock.timeout(self.timeout, work).await.unwrap_or(Err(MetastoreError::NoLeader))
    }

    /// Since when this member leads.
    pub(crate) fn leader_since(&self) -> Duration {
        *self.began.lock()
    }

    /// Completes once no member has led for a while, as far as this one knows.
    pub(crate) async fn wait_leaderless(&self) {
        let mut leadership = self.group.leadership();
        loop {
            if leadership.wait_for(|now| now.leader.is_none()).await.is_err() {
                return;
            }
            let found = leadership.wait_for(|now| now.leader.is_some());
            if self.deps.clock.timeout(HEARTBEAT_TIMEOUT, found).await.is_none() {
                return;
            }
        }
    }

    pub(crate) fn record_leader_since(&self) {
        *self.began.lock() = self.deps.clock.monotonic();
    }
}
