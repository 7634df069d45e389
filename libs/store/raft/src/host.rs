//! All replicas of one process: opens them on the shared log store and hands them the requests of
//! their peers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_runtime::Deps;
use futures::future::BoxFuture;
use openraft::errors::{InitializeError, RaftError};
use openraft::{Config, SnapshotPolicy};
use parking_lot::RwLock;
use tokio::sync::watch;

use crate::error::RaftGroupError;
use crate::group::{RaftGroup, ShardGroup, purge_to_watermark};
use crate::ids::{GroupId, NodeAddr, ReplicaId};
use crate::log::{CommittedIdStorage, GroupLog, LogLimits, LogStorage};
use crate::machine::{StateMachine, StateMachineAdapter};
use crate::openraft_machine::{BoxedMachine, GroupMachine};
use crate::registry::{ReplicaRegistry, ReplicaSlotGuard};
use crate::replica::{Replica, ReplicaParts};
use crate::shard::ShardMachine;
use crate::store::LogStore;
use crate::transport::{PeerClientFactory, Transport};
use crate::types::Raft;

/// The limits and timeouts of a group. They must be the same on every replica.
#[derive(Debug, Clone)]
pub struct GroupOptions {
    /// The heartbeat interval, which is also the timeout of a heartbeat.
    pub heartbeat: Duration,
    /// Minimum election timeout.
    pub election_min: Duration,
    /// Maximum election timeout.
    pub election_max: Duration,
    /// Maximum size of a payload.
    pub payload_bytes_max: usize,
    /// Maximum number of proposals in flight. Others wait, and are refused when they time out.
    pub proposals_max: usize,
    /// The newest entries kept in memory, in bytes. Fewer if the process has many groups.
    pub tail_bytes_max: usize,
    /// Entries in one message to a replica, in bytes, unless a single one is larger.
    pub replicate_bytes_max: usize,
    /// Entries between two snapshots of a [`StateMachine`]. Shards take none by themselves.
    pub snapshot_entries: u64,
    /// Entries a [`StateMachine`]'s group keeps before a snapshot, so that a replica that was away
    /// for a moment does not need the whole state.
    pub kept_entries: u64,
    /// A snapshot received from another replica, in bytes.
    pub snapshot_bytes_max: u64,
}

impl Default for GroupOptions {
    fn default() -> Self {
        GroupOptions {
            heartbeat: Duration::from_millis(200),
            election_min: Duration::from_millis(600),
            election_max: Duration::from_millis(1000),
            payload_bytes_max: 8 << 20,
            proposals_max: 64,
            tail_bytes_max: 8 << 20,
            replicate_bytes_max: 2 << 20,
            snapshot_entries: 10_000,
            kept_entries: 1_000,
            snapshot_bytes_max: 1 << 30,
        }
    }
}

impl GroupOptions {
    /// The shortest allowed heartbeat interval.
    pub const HEARTBEAT_MIN: Duration = Duration::from_millis(20);
    /// The longest allowed one, because callers wait only a few seconds for an election or
    /// transfer.
    pub const HEARTBEAT_MAX: Duration = Duration::from_millis(500);

    /// The timing of a group for this interval of heartbeats. A replica starts an election if it
    /// has not heard from the leader for three to five times as long.
    #[must_use]
    pub fn with_heartbeat(self, heartbeat: Duration) -> GroupOptions {
        GroupOptions {
            heartbeat,
            election_min: heartbeat.saturating_mul(3),
            election_max: heartbeat.saturating_mul(5),
            ..self
        }
    }

    /// An error message if the heartbeat interval is out of range.
    pub fn heartbeat_error(heartbeat: Duration) -> Option<String> {
        let allowed = GroupOptions::HEARTBEAT_MIN..=GroupOptions::HEARTBEAT_MAX;
        (!allowed.contains(&heartbeat)).then(|| {
            format!("invalid value {heartbeat:?}: use {:?} to {:?}", allowed.start(), allowed.end())
        })
    }
}

/// Which replica to open.
#[derive(Debug, Clone)]
pub struct GroupSpec {
    pub group: GroupId,
    /// The replica this disk holds.
    pub replica: ReplicaId,
    /// The first voters of a new group, this replica among them; each of them may be opened with
    /// the same list. Ignored if the replica has a log already, or was removed once. Without it a
    /// new replica waits to be added.
    pub bootstrap: Option<BTreeMap<ReplicaId, NodeAddr>>,
    pub options: GroupOptions,
}

/// The replicas of this process. Cheap to clone.
#[derive(Clone)]
pub struct RaftHost {
    store: Arc<LogStore>,
    transport: Arc<dyn Transport>,
    sent_bytes: prometheus::IntCounter,
    deps: Deps,
    registry: Arc<ReplicaRegistry>,
}

impl std::fmt::Debug for RaftHost {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.registry.groups()).finish()
    }
}

impl RaftHost {
    /// A host without open replicas.
    pub fn new(store: Arc<LogStore>, transport: Arc<dyn Transport>, deps: Deps) -> RaftHost {
        let sent_bytes = deps.metrics.counter(
            "clew_raft_sent_bytes_total",
            "Bytes sent to other replicas, which are most of the traffic between zones.",
        );
        RaftHost { store, transport, deps, sent_bytes, registry: Arc::default() }
    }

    /// The log store underneath.
    pub fn store(&self) -> &Arc<LogStore> {
        &self.store
    }

    /// The status of every open replica.
    pub fn statuses(&self) -> Vec<crate::GroupStatus> {
        self.registry.open_replicas().iter().map(|replica| replica.status()).collect()
    }

    /// Opens a replica that replicates into `state`: loads its snapshot, replays its log, joins its
    /// group. A group with a single voter has a leader soon after.
    ///
    /// # Errors
    /// [`RaftGroupError::AlreadyOpen`]; [`RaftGroupError::WrongReplica`] if the disk holds another
    /// one; [`RaftGroupError::Invalid`] if the bootstrap leaves this replica out;
    /// [`RaftGroupError::Corrupt`]; [`RaftGroupError::Stopped`] if it fails while starting.
    pub async fn open<S: StateMachine>(
        &self,
        spec: GroupSpec,
        state: S,
    ) -> Result<RaftGroup<S>, RaftGroupError> {
        let slot = self.prepare(&spec).await?;
        let state = Arc::new(RwLock::new(state));
        let machine =
            StateMachineAdapter::open(Arc::clone(&self.store), spec.group, Arc::clone(&state))
                .await?;
        let reached = machine.applied_index();
        let config = Config {
            snapshot_policy: SnapshotPolicy::LogsSinceLast(spec.options.snapshot_entries.max(1)),
            max_in_snapshot_log_to_keep: spec.options.kept_entries,
            ..config(&spec)
        };
        let member =
            self.start(&spec, config, Box::new(machine), reached, CommittedIdStorage::Kept).await?;
        slot.fill(&member);
        let joined = self.join(&spec, &member).await;
        self.close_on_error(&member, joined).await?;
        Ok(RaftGroup::new(member, state, Arc::downgrade(&self.registry)))
    }

    /// Opens a replica of a shard.
    ///
    /// # Errors
    /// As [`RaftHost::open`].
    pub fn open_shard(&self, spec: GroupSpec) -> BoxFuture<'_, Result<ShardGroup, RaftGroupError>> {
        // Boxed, so that openraft is compiled here, and not in every crate that polls the future.
        Box::pin(self.start_shard(spec))
    }

    async fn start_shard(&self, spec: GroupSpec) -> Result<ShardGroup, RaftGroupError> {
        let slot = self.prepare(&spec).await?;
        let machine = ShardMachine::open(Arc::clone(&self.store), spec.group)?;
        let (state, reached, watermark) =
            (machine.state(), machine.applied_index(), machine.watermark());
        let config = Config {
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: 0,
            ..config(&spec)
        };
        let member = self
            .start(&spec, config, Box::new(machine), reached, CommittedIdStorage::NotNeeded)
            .await?;
        slot.fill(&member);
        // A crash may have come between the watermark and the purge; openraft does not resume it.
        let unpurged = *watermark.borrow();
        let joined = async {
            if let Some(upto) = unpurged {
                let asked = member.raft.trigger().purge_log(upto.index).await;
                asked.map_err(|fatal| member.fatal_error(&fatal))?;
            }
            self.join(&spec, &member).await
        };
        let joined = joined.await;
        self.close_on_error(&member, joined).await?;
        self.deps.tasks.spawn(purge_to_watermark(member.raft.clone(), watermark));
        Ok(RaftGroup::new(member, state, Arc::downgrade(&self.registry)))
    }

    /// Closes a replica that failed to join, so that it can be opened again.
    async fn close_on_error(
        &self,
        member: &Arc<Replica>,
        joined: Result<(), RaftGroupError>,
    ) -> Result<(), RaftGroupError> {
        if joined.is_err() {
            member.shutdown().await;
            self.registry.forget(member);
        }
        joined
    }

    async fn prepare(&self, spec: &GroupSpec) -> Result<ReplicaSlotGuard, RaftGroupError> {
        if let Some(voters) = &spec.bootstrap
            && !voters.contains_key(&spec.replica)
        {
            return Err(RaftGroupError::Invalid(format!(
                "{} is not one of the first voters",
                spec.replica
            )));
        }
        let slot = self.registry.reserve(spec.group)?;
        self.store.claim(spec.group, spec.replica).await?;
        Ok(slot)
    }

    async fn start(
        &self,
        spec: &GroupSpec,
        config: Config,
        machine: Box<dyn GroupMachine>,
        applied: watch::Receiver<u64>,
        committed: CommittedIdStorage,
    ) -> Result<Arc<Replica>, RaftGroupError> {
        let (group, options) = (spec.group, &spec.options);
        let removed = self.store.removed(group)?.filter(|removed| removed.replica == spec.replica);
        // Elections are enabled once a re-added replica has caught up.
        let config = Config { enable_elect: removed.is_none(), ..config };
        let config =
            config.validate().map_err(|error| RaftGroupError::Invalid(error.to_string()))?;
        let limits = LogLimits {
            tail_bytes_max: options.tail_bytes_max,
            replicate_bytes_max: options.replicate_bytes_max,
        };
        let log = GroupLog::open(Arc::clone(&self.store), group, limits)?;
        let storage = LogStorage::new(Arc::clone(&log), Some(applied.clone()), committed);
        let sent_bytes = self.sent_bytes.clone();
        let network = PeerClientFactory {
            transport: Arc::clone(&self.transport),
            group,
            clock: self.deps.clock.clone(),
            sent_bytes,
        };
        let raft =
            Raft::new(spec.replica.0, Arc::new(config), network, storage, BoxedMachine(machine))
                .await;
        let raft =
            raft.map_err(|fatal| RaftGroupError::Stopped { group, reason: fatal.to_string() })?;
        let parts = ReplicaParts {
            group,
            replica: spec.replica,
            raft,
            log,
            removed,
            applied,
            proposals_max: options.proposals_max,
            transport: Arc::clone(&self.transport),
            election_max: options.election_max,
            payload_bytes_max: options.payload_bytes_max,
            snapshot_bytes_max: options.snapshot_bytes_max,
        };
        Ok(Replica::new(parts, &self.deps))
    }

    /// Initializes a new group, and elects a single voter without waiting for the election timeout.
    async fn join(&self, spec: &GroupSpec, member: &Arc<Replica>) -> Result<(), RaftGroupError> {
        let is_initialized =
            member.raft.is_initialized().await.map_err(|fatal| member.fatal_error(&fatal))?;
        let is_new = !is_initialized && !member.was_removed();
        if let Some(voters) = spec.bootstrap.as_ref().filter(|_| is_new) {
            let voters: BTreeMap<u64, NodeAddr> =
                voters.iter().map(|(replica, addr)| (replica.0, addr.clone())).collect();
            match member.raft.initialize(voters).await {
                // Not allowed means that a log has come from a peer meanwhile.
                Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
                Err(RaftError::APIError(error)) => {
                    return Err(RaftGroupError::Members(error.to_string()));
                }
                Err(RaftError::Fatal(fatal)) => return Err(member.fatal_error(&fatal)),
            }
        }
        let voters: BTreeSet<ReplicaId> = member.members().voters.into_keys().collect();
        // A replica that has not caught up may only see an old membership with itself as the only
        // voter.
        if voters == BTreeSet::from([spec.replica]) && member.is_caught_up() {
            member.elect().await?;
        }
        Ok(())
    }

    /// Handles a request from the [`Transport`] of a peer.
    ///
    /// # Errors
    /// [`RaftGroupError::NotOpen`], [`RaftGroupError::WrongReplica`],
    /// [`RaftGroupError::LogMissing`], [`RaftGroupError::Corrupt`], [`RaftGroupError::Stopped`].
    pub async fn handle(&self, group: GroupId, request: Bytes) -> Result<Bytes, RaftGroupError> {
        let member = self.registry.get(group)?;
        member.handle(request).await
    }

    /// Deletes what the disk has of a group that is not open. The replica can be opened again, to
    /// return to its group. Until its log is complete again, it neither votes nor leads.
    ///
    /// # Errors
    /// [`RaftGroupError::AlreadyOpen`]; [`RaftGroupError::Corrupt`] if it cannot be told how far
    /// the log went, which then stays; [`RaftGroupError::StoreFailed`].
    pub async fn remove(&self, group: GroupId) -> Result<(), RaftGroupError> {
        // Held so that nobody opens the group meanwhile.
        let _place = self.registry.reserve(group)?;
        self.store.remove(group).await
    }

    /// Stops all replicas. Close the store afterwards.
    pub async fn shutdown(&self) {
        for member in &self.registry.open_replicas() {
            member.shutdown().await;
            self.registry.forget(member);
        }
    }
}

fn config(spec: &GroupSpec) -> Config {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    Config {
        cluster_name: spec.group.to_string(),
        heartbeat_interval: millis(spec.options.heartbeat),
        election_timeout_min: millis(spec.options.election_min),
        election_timeout_max: millis(spec.options.election_max),
        max_payload_entries: 256,
        // The lag at which `add_learner` considers a learner caught up.
        replication_lag_threshold: 64,
        purge_batch_size: 1,
        ..Config::default()
    }
}

#[cfg(test)]
mod tests;
