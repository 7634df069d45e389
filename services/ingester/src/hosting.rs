//! The replicas on this disk follow the topology: those that belong here are opened, and the others
//! are closed and deleted.
//!
//! A replica bootstraps its group only if that group has never had a leader. Otherwise it starts
//! empty and waits for a leader to fill it, because it may be an old member that has lost its disk,
//! and with it its votes and log.
//!
//! A restored catalog does not know where replicas are. Until a leader reports it, every log on
//! this disk is opened, and none is created or deleted. If a log is newer than the one that the
//! catalog knows, it is reported.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clew_catalog::{
    ClaimLog, ClaimLogOutcome, Incarnation, ReplicaId, ShardLeadership, ShardPlacement, Topology,
};
use clew_proto::metastore::v1::ReplicaReport;
use clew_raft::{
    GroupId, GroupMembers, GroupOptions, GroupSpec, NodeAddr, RaftHost, ReplicaExit, ShardGroup,
};
use clew_ring::ShardId;
use clew_runtime::{Backoff, StopToken};
use parking_lot::RwLock;
use tokio::sync::{Notify, oneshot, watch};

use crate::IngesterError;
use crate::registration::NodeRegistration;
use crate::shard::{Shard, ShardDeps};

/// The largest log entry. Entries are limited to `entry_bytes_max`, but a batch with a single
/// larger span is written as a whole, and the distributor accepts spans of up to 16 MiB.
const PAYLOAD_BYTES_MAX: usize = 40 << 20;

/// Delays before unfinished work for a topology is tried again, if the topology does not change
/// first.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));

/// How long a replica that stopped because of an error stays closed. Meanwhile, the others elect a
/// leader. If it came back sooner, led and stopped again, the others would wait for ever.
const REOPEN_DELAY: Duration = Duration::from_secs(10);

/// The shards that have a replica here. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct HostedShards(Arc<RwLock<BTreeMap<ShardId, Arc<Shard>>>>);

impl HostedShards {
    pub(crate) fn get(&self, shard: ShardId) -> Option<Arc<Shard>> {
        self.0.read().get(&shard).cloned()
    }

    pub(crate) fn all(&self) -> Vec<(ShardId, Arc<Shard>)> {
        self.0.read().iter().map(|(id, shard)| (*id, shard.clone())).collect()
    }

    /// The status of the local replicas, for heartbeats.
    pub(crate) fn reports(&self) -> Vec<ReplicaReport> {
        let report = |(id, shard): (ShardId, Arc<Shard>)| {
            let status = shard.group.status();
            ReplicaReport {
                shard: id.0,
                incarnation: shard.incarnation.0,
                replica: status.replica.0,
                leads: status.leadership.is_leader && status.has_quorum_ack,
                term: status.leadership.term,
                last_index: status.last_index.unwrap_or(0),
                applied_index: status.applied_index,
                watermark: shard.group.watermark().map_or(0, |id| id.index),
                consumed: match shard.is_leading() {
                    true => *shard.head.consumed().borrow(),
                    false => 0,
                },
            }
        };
        self.all().into_iter().map(report).collect()
    }
}

/// Opens, closes and deletes the local replicas according to the topology.
pub(crate) struct ShardHost {
    pub(crate) replica: ReplicaId,
    pub(crate) registration: NodeRegistration,
    pub(crate) host: RaftHost,
    pub(crate) shared: ShardDeps,
    pub(crate) hosted: HostedShards,
    /// The latest topology revision whose replicas have been opened.
    pub(crate) applied_revision: watch::Sender<Option<u64>>,
    pub(crate) running: BTreeMap<ShardId, RunningShard>,
    /// Notified when a replica that stopped by itself may be opened again.
    pub(crate) reopen: Arc<Notify>,
}

/// An open replica and the handles of its tasks.
pub(crate) struct RunningShard {
    shard: Arc<Shard>,
    /// Stops the head and the leader's tasks.
    stop: StopToken,
    /// Completes when the last append has its response.
    appended: oneshot::Receiver<()>,
    /// Set a while after the replica stopped by itself.
    may_reopen: Arc<AtomicBool>,
}

impl RunningShard {
    /// Whether its replica has stopped by itself, because the task of openraft ended. The disk is
    /// in the same state as after a crash, so the replica can be opened again.
    fn has_ended(&self) -> bool {
        self.shard.group.exit_reason().is_some()
    }

    /// Whether the delay before reopening is over.
    fn may_reopen(&self) -> bool {
        self.may_reopen.load(Ordering::Relaxed)
    }
}

impl ShardHost {
    /// Follows the topology until `stop`, then stops everything in order.
    pub(crate) async fn run(mut self, stop: StopToken) {
        let mut topology = self.shared.topology.clone();
        let mut failures = 0u32;
        loop {
            let now = topology.borrow_and_update().clone();
            let is_done = now.cluster.is_none() || self.apply_topology(&now).await;
            let changed = async {
                tokio::select! {
                    biased;
                    changed = topology.changed() => Some(changed),
                    () = self.shared.deps.clock.sleep(BACKOFF.delay(failures)), if !is_done => None,
                    () = self.reopen.notified() => None,
                }
            };
            match stop.run_until_stopped(changed).await {
                Some(None | Some(Ok(()))) => {}
                Some(Some(Err(_))) => {
                    stop.stopped().await;
                    break;
                }
                None => break,
            }
            failures = if is_done { 0 } else { failures.saturating_add(1) };
        }
        self.running.values().for_each(|running| running.shard.close());
        for shard in Vec::from_iter(self.running.keys().copied()) {
            self.close(shard).await;
        }
    }

    /// Opens and closes replicas to match the topology. Returns false if it has to be retried.
    async fn apply_topology(&mut self, topology: &Topology) -> bool {
        if self.host.store().failed().borrow().is_some() {
            // Every replica has stopped, and the process is about to.
            return false;
        }
        for running in self.running.values() {
            running.shard.head.set_feature_level(topology.feature_level);
        }
        let mut is_done = self.reregister(topology).await;
        let Some(on_disk) = self.logs_on_disk() else { return false };
        is_done &= self.claim_newer_logs(topology, &on_disk).await;
        self.close_ended(topology).await;
        let unopened = self.open_strays(topology, &on_disk).await;
        is_done &= unopened.is_empty();
        let belongs = |placement: &&ShardPlacement| match placement.awaits_leader {
            true => on_disk.contains(&(placement.shard, placement.incarnation)),
            false => placement.involves_replica(self.replica),
        };
        let mut desired: BTreeMap<ShardId, ShardPlacement> =
            topology.shards.values().filter(belongs).map(|p| (p.shard, p.clone())).collect();
        for (shard, running) in &self.running {
            let Some(placement) = topology.shards.get(shard) else { continue };
            if !desired.contains_key(shard) && self.was_readded(placement, running) {
                desired.insert(*shard, placement.clone());
                is_done = false;
            }
        }
        let is_gone = |(id, running): &(&ShardId, &RunningShard)| {
            desired.get(*id).is_none_or(|wanted| wanted.incarnation != running.shard.incarnation)
        };
        let gone: Vec<ShardId> = self.running.iter().filter(is_gone).map(|(id, _)| *id).collect();
        for shard in gone {
            let Some(closed) = self.close(shard).await else { continue };
            // The replica may have been added again while it was closing.
            if let Some(placement) = topology.shards.get(&shard)
                && self.was_readded(placement, &closed)
            {
                desired.insert(shard, placement.clone());
                is_done = false;
            }
        }
        is_done &= self.remove_foreign(topology, &desired, &on_disk, &unopened).await;
        for placement in desired.into_values() {
            if self.running.contains_key(&placement.shard) {
                continue;
            }
            if let Err(error) = self.open(topology, &placement).await {
                tracing::error!(shard = placement.shard.0, %error, "cannot open a replica");
                is_done = false;
            }
        }
        let shards = topology.generations.iter().flat_map(|g| g.map.shards());
        if shards.map(|s| s.shard).all(|shard| topology.shards.contains_key(&shard)) {
            self.applied_revision.send_replace(Some(topology.revision));
        }
        is_done
    }

    /// Closes replicas that stopped by themselves, so that they are reopened, either to serve or to
    /// check their membership.
    async fn close_ended(&mut self, topology: &Topology) {
        let is_due = |(shard, running): &(&ShardId, &RunningShard)| {
            let placement = topology.shards.get(shard);
            let is_here =
                placement.is_none_or(|placement| placement.involves_replica(self.replica));
            running.has_ended() && (running.may_reopen() || !is_here)
        };
        let due: Vec<ShardId> = self.running.iter().filter(is_due).map(|(id, _)| *id).collect();
        for shard in due {
            self.close(shard).await;
        }
    }

    /// Opens replicas on disk that the catalog has on other nodes, because only the log tells
    /// whether they were added again since. Returns the shards that cannot be opened.
    async fn open_strays(
        &mut self,
        topology: &Topology,
        on_disk: &BTreeSet<(ShardId, Incarnation)>,
    ) -> BTreeSet<ShardId> {
        let mut unopened = BTreeSet::new();
        for (shard, incarnation) in on_disk {
            let Some(placement) = topology.shards.get(shard) else { continue };
            let is_stray = placement.incarnation == *incarnation
                && !placement.awaits_leader
                && !placement.involves_replica(self.replica);
            if !is_stray || self.running.contains_key(shard) {
                continue;
            }
            if let Err(error) = self.open(topology, placement).await {
                tracing::error!(%shard, %error, "cannot open a replica that has moved to another \
                                                 node");
                unopened.insert(*shard);
            }
        }
        unopened
    }

    /// Whether the log has made this replica a member since the last report to the catalog. The
    /// leader may follow a later topology, which wants the replica again, and rely on its entries.
    fn was_readded(&self, placement: &ShardPlacement, running: &RunningShard) -> bool {
        placement.incarnation == running.shard.incarnation
            && placement.lead.as_ref().is_some_and(|reported| {
                is_member_since_report(&running.shard.group.members(), self.replica, reported)
            })
    }

    async fn open(
        &mut self,
        topology: &Topology,
        placement: &ShardPlacement,
    ) -> Result<(), IngesterError> {
        let is_new = placement.lead.is_none() && !placement.awaits_leader;
        let begins = is_new && placement.first.contains(&self.replica);
        let voters =
            placement.first.iter().map(|replica| (raft_replica(*replica), replica_addr(*replica)));
        let spec = GroupSpec {
            group: GroupId::shard(placement.shard.0, placement.incarnation.0),
            replica: raft_replica(self.replica),
            bootstrap: begins.then(|| voters.collect()),
            options: GroupOptions {
                payload_bytes_max: PAYLOAD_BYTES_MAX,
                ..GroupOptions::default().with_heartbeat(self.shared.config.raft_heartbeat.0)
            },
        };
        let group: ShardGroup = self.host.open_shard(spec).await?;
        tracing::info!(
            shard = placement.shard.0,
            incarnation = placement.incarnation.0,
            begins,
            revision = topology.revision,
            "replica opened"
        );
        let shard = Shard::new(placement, group, self.shared.clone());
        shard.head.set_feature_level(topology.feature_level);
        let stop = StopToken::new();
        let (done, appended) = oneshot::channel();
        let appends = shard.clone();
        self.shared.deps.tasks.spawn(async move {
            appends.run_appends().await;
            drop(done);
        });
        self.shared.deps.tasks.spawn(shard.clone().run_head(stop.clone()));
        let may_reopen = Arc::<AtomicBool>::default();
        let leader_loop = self.run_leader_loop(shard.clone(), stop.clone(), may_reopen.clone());
        self.shared.deps.tasks.spawn(leader_loop);
        self.hosted.0.write().insert(placement.shard, shard.clone());
        self.running.insert(placement.shard, RunningShard { shard, stop, appended, may_reopen });
        Ok(())
    }

    /// Runs the leader's tasks until the replica stops. If it stopped by itself, it is reopened
    /// after a delay.
    fn run_leader_loop(
        &self,
        shard: Arc<Shard>,
        stop: StopToken,
        may_reopen: Arc<AtomicBool>,
    ) -> impl Future<Output = ()> + use<> {
        let progress = shard.clone().run_leader_loop(stop.clone());
        let (clock, reopen) = (self.shared.deps.clock.clone(), self.reopen.clone());
        let disk_failed = self.host.store().failed();
        let stopped = self.shared.metrics.replicas_stopped.clone();
        async move {
            progress.await;
            let ending = shard.group.exit_reason();
            let is_closed = stop.is_stopped() || ending == Some(ReplicaExit::Closed);
            if !is_closed && disk_failed.borrow().is_none() {
                stopped.with_label_values(&["error"]).inc();
            }
            if stop.run_until_stopped(clock.sleep(REOPEN_DELAY)).await.is_some() {
                may_reopen.store(true, Ordering::Relaxed);
                reopen.notify_one();
            }
        }
    }

    /// Stops a shard. Waiting batches are still appended, and reads are served until then.
    async fn close(&mut self, shard: ShardId) -> Option<RunningShard> {
        let mut running = self.running.remove(&shard)?;
        running.shard.close();
        // An error means the sender is gone, which is what is waited for.
        let _ = (&mut running.appended).await;
        running.stop.stop();
        running.shard.group.shutdown().await;
        self.hosted.0.write().remove(&shard);
        tracing::info!(shard = shard.0, "replica closed");
        Some(running)
    }

    /// Reports the node and its disk to a restored catalog that does not know them yet.
    async fn reregister(&mut self, topology: &Topology) -> bool {
        let disk = self.registration.issue.disk;
        let is_known = topology.replicas.iter().any(|info| info.disk == disk);
        if is_known || topology.revision < self.registration.since {
            return true;
        }
        tracing::warn!(replica = %self.replica, "the catalog does not know this disk: registering \
                                                 it again");
        let joined = self.registration.join(&self.shared.metastore).await;
        if let Err(error) = &joined {
            tracing::warn!(%error, "cannot register the disk yet");
        }
        joined.is_ok()
    }

    fn logs_on_disk(&self) -> Option<BTreeSet<(ShardId, Incarnation)>> {
        let log = |(group, _)| match group {
            GroupId::Shard { shard, incarnation } => {
                Some((ShardId(shard), Incarnation(incarnation)))
            }
            GroupId::Metastore => None,
        };
        match self.host.store().groups_on_disk() {
            Ok(groups) => Some(groups.into_iter().filter_map(log).collect()),
            Err(error) => {
                tracing::error!(%error, "cannot list the replicas on disk");
                None
            }
        }
    }

    /// Tells a restored catalog of logs that were opened after its backup.
    async fn claim_newer_logs(
        &self,
        topology: &Topology,
        on_disk: &BTreeSet<(ShardId, Incarnation)>,
    ) -> bool {
        let mut is_done = true;
        for &(shard, incarnation) in on_disk {
            let placement = topology.shards.get(&shard).filter(|placement| placement.awaits_leader);
            if placement.is_none_or(|placement| placement.incarnation >= incarnation) {
                continue;
            }
            let claim = ClaimLog { shard, incarnation, replica: self.replica };
            match self.shared.metastore.apply(claim).await {
                Ok(ClaimLogOutcome::Claimed) => {
                    tracing::warn!(%shard, %incarnation, "reported a log that the catalog did not \
                                                          know");
                }
                Ok(ClaimLogOutcome::Closed { current }) if current > incarnation => {
                    tracing::info!(%shard, %incarnation, %current, "a log was closed for good");
                }
                Ok(outcome) => tracing::error!(
                    %shard,
                    %incarnation,
                    ?outcome,
                    "the catalog refuses a log that is newer than its own: the log stays on this \
                     disk"
                ),
                Err(error) => {
                    tracing::warn!(%shard, %incarnation, %error, "could not report a log to the \
                                                                  catalog");
                    is_done = false;
                }
            }
        }
        is_done
    }

    /// Deletes the groups on disk to which this replica no longer belongs. Some are kept: a log
    /// that the catalog does not know, because the catalog may be an old backup; a log that lost
    /// its majority and was replaced by a new one, because nobody else may have its last entries;
    /// and everything that could not be opened (`unopened`).
    async fn remove_foreign(
        &self,
        topology: &Topology,
        desired: &BTreeMap<ShardId, ShardPlacement>,
        on_disk: &BTreeSet<(ShardId, Incarnation)>,
        unopened: &BTreeSet<ShardId>,
    ) -> bool {
        let mut is_done = true;
        for (shard, incarnation) in on_disk {
            let is_wanted = desired.get(shard).is_some_and(|p| p.incarnation == *incarnation);
            let placement = topology.shards.get(shard);
            let known =
                placement.is_some_and(|p| p.incarnation == *incarnation && !p.awaits_leader);
            if is_wanted || !known || unopened.contains(shard) {
                continue;
            }
            let group = GroupId::shard(shard.0, incarnation.0);
            match self.host.remove(group).await {
                Ok(()) => {
                    tracing::info!(%group, "removed a replica that has moved to another node")
                }
                Err(error) => {
                    tracing::warn!(%group, %error, "cannot remove a replica yet");
                    is_done = false;
                }
            }
        }
        is_done
    }
}

/// Whether `members` include the replica and were decided after the last report. A leader of a
/// later term has every committed change, so a change that it does not report was not committed.
fn is_member_since_report(
    members: &GroupMembers,
    replica: ReplicaId,
    reported: &ShardLeadership,
) -> bool {
    let replica = raft_replica(replica);
    let is_member =
        members.voters.contains_key(&replica) || members.learners.contains_key(&replica);
    is_member && members.index > reported.members_index && members.term >= reported.term
}

/// Converts the catalog's replica ID to raft's.
pub(crate) fn raft_replica(replica: ReplicaId) -> clew_raft::ReplicaId {
    clew_raft::ReplicaId(replica.0)
}

/// The address of a replica in the membership of its group: its own number, so that it is found
/// wherever its node is now.
pub(crate) fn replica_addr(replica: ReplicaId) -> NodeAddr {
    NodeAddr(replica.0.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_was_taken_back_is_kept() {
        let reported = ShardLeadership {
            term: 6,
            leader: ReplicaId(2),
            members_index: 41,
            voters: [2, 3, 5].map(ReplicaId).to_vec(),
            learners: vec![],
        };
        let members = |term, index, voters: [u64; 3]| GroupMembers {
            index,
            term,
            voters: voters
                .iter()
                .map(|at| (raft_replica(ReplicaId(*at)), replica_addr(ReplicaId(*at))))
                .collect(),
            ..GroupMembers::default()
        };
        let is_member = |term, index, voters| {
            is_member_since_report(&members(term, index, voters), ReplicaId(1), &reported)
        };
        assert!(is_member(6, 42, [1, 2, 3]));
        assert!(is_member(7, 42, [1, 2, 3]));
        assert!(!is_member(6, 40, [1, 2, 3]), "before it was taken out");
        assert!(!is_member(5, 42, [1, 2, 3]), "never committed");
        assert!(!is_member(6, 42, [2, 3, 5]), "not a member");
    }
}
