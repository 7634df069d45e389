//! Faults at the right moment. Some bugs need several faults in a certain order, which chance
//! alone would cause once in thousands of runs. All of them stay within the promises.

use std::collections::BTreeSet;
use std::time::Duration;

use clew_bucket::simulated::StorageFaultRates;
use clew_catalog::{CatalogState, ReplicaId};
use clew_ring::ShardId;
use clew_wiring::Role;

use crate::chaos::FaultInjector;
use crate::fault_kind::TargetedFault;
use crate::node::SimNode;
use crate::time::retry;

/// The interval at which the precondition of a fault is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The maximum number of polls.
const POLLS_MAX: usize = 150;

/// Longer than an election and what the cluster needs to hear of it.
const ELECTED: (u64, u64) = (2_500, 5_000);

/// The nodes with the replicas of a shard.
struct ShardReplicas {
    shard: ShardId,
    leader: SimNode,
    others: Vec<SimNode>,
}

impl FaultInjector {
    pub(crate) async fn inject_targeted(&self, kind: TargetedFault) {
        match kind {
            TargetedFault::OldLeader => self.resume_stale_leader().await,
            TargetedFault::DiskOfMajority => self.lose_disk_while_replica_lags().await,
            TargetedFault::LagWhileMembersChange => self.lag_while_members_change().await,
            TargetedFault::AtUpload => self.interrupt_flush_after_upload().await,
            TargetedFault::InCompaction => self.pause_compactor_past_lease().await,
            TargetedFault::LeaderCutOff => self.isolate_leader().await,
            TargetedFault::FullHeads => self.block_flushes().await,
        }
    }

    /// The replicas of a random shard, if all are healthy and exactly one leads.
    fn pick_shard_replicas(&self) -> Option<ShardReplicas> {
        let shards: Vec<(ShardId, Vec<ReplicaId>)> =
            self.cluster.with_newest_catalog(|state: &CatalogState| {
                let led = |(shard, log): (ShardId, &clew_catalog::ShardLog)| {
                    Some((shard, log.lead.as_ref()?.voters.clone()))
                };
                state.shard_logs().filter_map(led).collect()
            })?;
        let (shard, voters) = shards.get(self.random_index(shards.len()))?.clone();
        let names: BTreeSet<String> = self.cluster.with_newest_catalog(|state| {
            let voting = state.replicas().filter(|known| voters.contains(&known.replica));
            voting.map(|known| known.node.to_string()).collect()
        })?;
        let holds = |node: &&SimNode| names.contains(&*node.name) && self.cluster.is_healthy(node);
        let replicas: Vec<SimNode> =
            self.cluster.nodes_with_role(Role::Ingester).filter(holds).cloned().collect();
        if replicas.len() < 3 {
            return None;
        }
        let (leaders, others): (Vec<SimNode>, Vec<SimNode>) =
            replicas.into_iter().partition(|node| self.leads(node, shard));
        let [leader] = <[SimNode; 1]>::try_from(leaders).ok()?;
        Some(ShardReplicas { shard, leader, others })
    }

    /// Whether a node believes that it leads a shard.
    fn leads(&self, node: &SimNode, shard: ShardId) -> bool {
        let reports = self.cluster.replica_reports(node);
        reports.iter().any(|report| report.shard == shard.0 && report.leads)
    }

    fn all_healthy(&self) -> bool {
        self.down_count() == 0
    }

    /// Polls `found` until it returns a value, or gives up.
    async fn poll_until<T>(&self, found: impl Fn() -> Option<T>) -> Option<T> {
        retry(&self.cluster.clock, POLLS_MAX, POLL_INTERVAL, |_| std::future::ready(found())).await
    }

    fn pause_now(&self, node: &SimNode) {
        if let Some(running) = self.cluster.running(node) {
            self.journal.record(format_args!("pause {}", node.name));
            running.process.pause();
        }
    }

    fn resume_now(&self, node: &SimNode) {
        if let Some(running) = self.cluster.running(node) {
            self.journal.record(format_args!("resume {}", node.name));
            running.process.resume();
        }
    }

    /// A leader is paused until another one has taken over. Then a replica that voted for the new
    /// leader crashes and starts again. The old leader wakes up while the new one is paused, so the
    /// saved vote decides whom the replica follows. Some clients do not know the new leader yet,
    /// and write to the old one.
    async fn resume_stale_leader(&self) {
        let Some(replicas) =
            self.poll_until(|| self.all_healthy().then(|| self.pick_shard_replicas())?).await
        else {
            return;
        };
        self.journal.record(format_args!("an old leader of shard {}", replicas.shard.0));
        self.cluster.hold_topology_updates(Role::Distributor, true);
        self.pause_now(&replicas.leader);
        self.sleep(self.random_millis(ELECTED.0, ELECTED.1)).await;
        let (new, voters): (Vec<&SimNode>, Vec<&SimNode>) =
            replicas.others.iter().partition(|node| self.leads(node, replicas.shard));
        if let (Some(new), Some(voter)) = (new.first(), voters.first()) {
            self.sleep(self.random_millis(1_000, 4_000)).await;
            self.pause_now(new);
            self.cluster.crash(voter).await;
            self.cluster.start(voter);
            self.sleep(self.random_millis(0, 300)).await;
            self.resume_now(&replicas.leader);
            self.sleep(self.random_millis(2_000, 5_000)).await;
            self.resume_now(new);
        }
        self.resume_now(&replicas.leader);
        self.cluster.hold_topology_updates(Role::Distributor, false);
    }

    /// While one replica lags behind, one of the two that have everything loses its disk, and the
    /// other is paused. The rest must not pass for a majority.
    async fn lose_disk_while_replica_lags(&self) {
        let _one = self.disk_loss_lock.lock().await;
        let Some(replicas) = self.poll_until(|| self.pick_shard_for_disk_loss()).await else {
            return;
        };
        let [lags, loses] = &replicas.others[..2] else { return };
        self.journal.record(format_args!(
            "shard {}: {} lags, {} loses its disk",
            replicas.shard.0, lags.name, loses.name
        ));
        let ingesters: Vec<&SimNode> = self.cluster.nodes_with_role(Role::Ingester).collect();
        self.cluster.set_cut(lags, &ingesters, true);
        self.sleep(self.random_millis(2_000, 6_000)).await;
        // Much may have happened meanwhile.
        let can_lose = self.cluster.can_lose_a_disk();
        if can_lose {
            self.count_loss(loses);
            self.pause_now(&replicas.leader);
            self.cluster.crash(loses).await;
            self.cluster.wipe(loses);
        }
        self.cluster.set_cut(lags, &ingesters, false);
        if can_lose {
            self.cluster.start(loses);
            self.sleep(self.random_millis(3_000, 8_000)).await;
            self.resume_now(&replicas.leader);
        }
    }

    /// The replicas of a shard, if one of them may lose its disk.
    fn pick_shard_for_disk_loss(&self) -> Option<ShardReplicas> {
        let replicas = self.pick_shard_replicas()?;
        let may_lose_disk = replicas.others.iter().all(|node| self.may_lose_disk(node));
        (self.cluster.can_lose_a_disk() && may_lose_disk).then_some(replicas)
    }

    /// A replica lags until the others have purged their logs, while another one loses its disk. It
    /// catches up with a snapshot that was made while the members changed.
    async fn lag_while_members_change(&self) {
        let _one = self.disk_loss_lock.lock().await;
        let Some(replicas) = self.poll_until(|| self.pick_shard_for_disk_loss()).await else {
            return;
        };
        let [lags, loses] = &replicas.others[..2] else { return };
        self.journal.record(format_args!("shard {}: {} lags long", replicas.shard.0, lags.name));
        let ingesters: Vec<&SimNode> = self.cluster.nodes_with_role(Role::Ingester).collect();
        self.cluster.set_cut(lags, &ingesters, true);
        self.sleep(self.random_millis(8_000, 16_000)).await;
        if self.cluster.can_lose_a_disk() {
            self.count_loss(loses);
            self.cluster.crash(loses).await;
            self.cluster.wipe(loses);
            self.cluster.start(loses);
            self.sleep(self.random_millis(500, 8_000)).await;
        }
        self.cluster.set_cut(lags, &ingesters, false);
        self.sleep(self.random_millis(100, 3_000)).await;
        self.cluster.crash(lags).await;
        self.cluster.start(lags);
    }

    /// Pauses or kills a leader after an upload, before the object is registered.
    async fn interrupt_flush_after_upload(&self) {
        let mut uploads = self.cluster.env.store.created();
        uploads.mark_unchanged();
        let stopped = loop {
            let upload = self.cluster.clock.timeout(POLL_INTERVAL * 200, uploads.changed()).await;
            if !matches!(upload, Some(Ok(()))) || !self.all_healthy() {
                return;
            }
            let by = uploads.borrow().clone();
            let node = self.cluster.nodes_with_role(Role::Ingester).find(|node| *node.name == *by);
            if let Some(node) = node {
                break node.clone();
            }
        };
        self.journal.record(format_args!("{} has uploaded", stopped.name));
        if self.rng.below(3) == 0 {
            self.cluster.crash(&stopped).await;
            self.sleep(self.random_millis(0, 4_000)).await;
            self.cluster.start(&stopped);
            return;
        }
        // When it wakes up, it can reach the metastore before it hears of the new leader.
        let ingesters: Vec<&SimNode> = self.cluster.nodes_with_role(Role::Ingester).collect();
        self.cluster.set_cut(&stopped, &ingesters, true);
        self.pause_now(&stopped);
        self.sleep(self.random_millis(4_000, 25_000)).await;
        self.resume_now(&stopped);
        self.sleep(self.random_millis(0, 3_000)).await;
        self.cluster.set_cut(&stopped, &ingesters, false);
    }

    /// A compactor is paused in the middle of a job for longer than its lease.
    async fn pause_compactor_past_lease(&self) {
        let slow = StorageFaultRates {
            delay_min: Duration::from_millis(200),
            delay_max: Duration::from_millis(1_500),
            ..StorageFaultRates::NONE
        };
        self.cluster.env.store.set_fault_rates(slow);
        let worker = || {
            let worker = |state: &CatalogState| state.jobs().next().map(|job| job.worker.clone());
            let name = self.cluster.with_newest_catalog(worker).flatten()?;
            self.cluster.nodes_with_role(Role::Compactor).find(|node| *node.name == *name).cloned()
        };
        if let Some(node) = self.poll_until(worker).await {
            self.sleep(self.random_millis(0, 2_000)).await;
            self.pause_now(&node);
            self.cluster.env.store.set_fault_rates(StorageFaultRates::NONE);
            self.sleep(self.random_millis(16_000, 30_000)).await;
            self.resume_now(&node);
        }
        self.cluster.env.store.set_fault_rates(StorageFaultRates::NONE);
    }

    /// A leader is cut off only from its followers. It does not know that it has been replaced, and
    /// tells clients what it believes.
    async fn isolate_leader(&self) {
        let Some(replicas) = self.poll_until(|| self.pick_shard_replicas()).await else { return };
        self.journal.record(format_args!("{} is cut off from its peers", replicas.leader.name));
        let ingesters: Vec<&SimNode> = self.cluster.nodes_with_role(Role::Ingester).collect();
        self.cluster.set_cut(&replicas.leader, &ingesters, true);
        // One querier learns late of the new leader.
        self.cluster.hold_topology_updates(Role::Querier, true);
        self.speed_up.set(true);
        self.sleep(self.random_millis(3_000, 12_000)).await;
        self.speed_up.set(false);
        self.cluster.hold_topology_updates(Role::Querier, false);
        self.cluster.set_cut(&replicas.leader, &ingesters, false);
    }

    /// The bucket is down until several segments of each head are waiting to be flushed.
    async fn block_flushes(&self) {
        let away = StorageFaultRates { fails_before: 1_000, ..StorageFaultRates::NONE };
        self.journal.record(format_args!("the bucket is away for long"));
        self.cluster.env.store.set_fault_rates(away);
        self.sleep(self.random_millis(25_000, 45_000)).await;
        self.cluster.env.store.set_fault_rates(StorageFaultRates::NONE);
        self.journal.record(format_args!("the bucket is back"));
    }
}
