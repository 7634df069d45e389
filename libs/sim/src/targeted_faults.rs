//! Faults at the right moment. Some defects need several faults in a certain order, which chance
//! alone would cause once in thousands of runs. All of them stay within the promises.

use std::collections::BTreeSet;
use std::time::Duration;

use clew_catalog::{CatalogState, ReplicaId};
use clew_ring::ShardId;
use clew_wiring::Role;

use crate::chaos::FaultInjector;
use crate::node::SimNode;

/// How often it is looked whether the moment has come.
const LOOK: Duration = Duration::from_millis(100);

/// How often at most.
const LOOKS_MAX: usize = 150;

/// Longer than an election and what the cluster needs to hear of it.
const ELECTED: (u64, u64) = (2_500, 5_000);

/// The nodes that hold a shard, the one that leads first.
struct ShardReplicas {
    shard: ShardId,
    leader: SimNode,
    others: Vec<SimNode>,
}

/// The kinds of such faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TargetedFault {
    OldLeader,
    DiskOfMajority,
    LagWhileMembersChange,
    AtUpload,
    InCompaction,
    LeaderCutOff,
    FullHeads,
}

impl TargetedFault {
    const ALL: [TargetedFault; 7] = [
        TargetedFault::OldLeader,
        TargetedFault::DiskOfMajority,
        TargetedFault::LagWhileMembersChange,
        TargetedFault::AtUpload,
        TargetedFault::InCompaction,
        TargetedFault::LeaderCutOff,
        TargetedFault::FullHeads,
    ];
}

impl FaultInjector {
    /// One such fault, of any kind.
    pub(crate) async fn aim(&self) {
        let at = usize::try_from(self.rng.below(TargetedFault::ALL.len() as u64)).unwrap_or(0);
        self.aim_at(TargetedFault::ALL[at]).await;
    }

    pub(crate) async fn aim_at(&self, aimed: TargetedFault) {
        match aimed {
            TargetedFault::OldLeader => self.wake_an_old_leader().await,
            TargetedFault::DiskOfMajority => self.lose_the_disk_of_a_majority().await,
            TargetedFault::LagWhileMembersChange => self.lag_while_members_change().await,
            TargetedFault::AtUpload => self.stop_at_an_upload().await,
            TargetedFault::InCompaction => self.stop_a_compaction().await,
            TargetedFault::LeaderCutOff => self.cut_a_leader_from_its_peers().await,
            TargetedFault::FullHeads => self.fill_the_heads().await,
        }
    }

    /// The holders of some shard, if all of them are well and it is known who leads.
    fn holders(&self) -> Option<ShardReplicas> {
        let shards: Vec<(ShardId, Vec<ReplicaId>)> =
            self.cluster.newest(|state: &CatalogState| {
                let led = |(shard, log): (ShardId, &clew_catalog::ShardLog)| {
                    Some((shard, log.lead.as_ref()?.voters.clone()))
                };
                state.shard_logs().filter_map(led).collect()
            })?;
        let at = usize::try_from(self.rng.below(shards.len().max(1) as u64)).unwrap_or(0);
        let (shard, voters) = shards.get(at)?.clone();
        let names: BTreeSet<String> = self.cluster.newest(|state| {
            let voting = state.replicas().filter(|known| voters.contains(&known.replica));
            voting.map(|known| known.node.to_string()).collect()
        })?;
        let holds = |node: &&SimNode| names.contains(&*node.name) && self.cluster.is_well(node);
        let holders: Vec<SimNode> =
            self.cluster.nodes_with_role(Role::Ingester).filter(holds).cloned().collect();
        if holders.len() < 3 {
            return None;
        }
        let (leaders, others): (Vec<SimNode>, Vec<SimNode>) =
            holders.into_iter().partition(|node| self.leads(node, shard));
        match <[SimNode; 1]>::try_from(leaders) {
            Ok([leader]) => Some(ShardReplicas { shard, leader, others }),
            Err(_) => None,
        }
    }

    /// Whether a node believes that it leads a shard.
    fn leads(&self, node: &SimNode, shard: ShardId) -> bool {
        let Some(running) = self.cluster.running(node) else { return false };
        let Some(handle) = running.ingester() else { return false };
        handle.reports().iter().any(|report| report.shard == shard.0 && report.leads)
    }

    fn all_well(&self) -> bool {
        self.down() == 0
    }

    /// Waits until `found` finds something, for a while.
    async fn moment<T>(&self, found: impl Fn() -> Option<T>) -> Option<T> {
        for _ in 0..LOOKS_MAX {
            if let Some(found) = found() {
                return Some(found);
            }
            self.sleep(LOOK).await;
        }
        None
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

    fn set_cut(&self, here: &SimNode, there: &[&SimNode], cut: bool) {
        for other in there.iter().filter(|other| other.name != here.name) {
            self.cluster.http_client.network.set_cut(&here.name, &other.name, cut);
            self.cluster.http_client.network.set_cut(&other.name, &here.name, cut);
        }
    }

    /// A leader is paused until another one has taken over. Then a replica that voted for the new
    /// leader crashes and starts again. The old leader wakes up while the new one is paused, so the
    /// saved vote decides whom the replica follows. Some clients do not know the new leader yet,
    /// and write to the old one.
    async fn wake_an_old_leader(&self) {
        let Some(holders) = self.moment(|| self.all_well().then(|| self.holders())?).await else {
            return;
        };
        self.journal.record(format_args!("an old leader of shard {}", holders.shard.0));
        self.set_deaf(Role::Distributor, true);
        self.pause_now(&holders.leader);
        self.sleep(self.millis(ELECTED.0, ELECTED.1)).await;
        let (new, voters): (Vec<&SimNode>, Vec<&SimNode>) =
            holders.others.iter().partition(|node| self.leads(node, holders.shard));
        if let (Some(new), Some(voter)) = (new.first(), voters.first()) {
            self.sleep(self.millis(1_000, 4_000)).await;
            self.pause_now(new);
            self.cluster.crash(voter).await;
            self.cluster.start(voter);
            self.sleep(self.millis(0, 300)).await;
            self.resume_now(&holders.leader);
            self.sleep(self.millis(2_000, 5_000)).await;
            self.resume_now(new);
        }
        self.resume_now(&holders.leader);
        self.set_deaf(Role::Distributor, false);
    }

    /// Lets the first node of a role not hear what is new, or hear it again.
    fn set_deaf(&self, role: Role, deaf: bool) {
        let Some(node) = self.cluster.nodes_with_role(role).next() else { return };
        for member in self.cluster.nodes_with_role(Role::Metastore) {
            self.cluster.http_client.network.set_held(&member.name, &node.name, deaf);
        }
    }

    /// While one replica lags behind, one of the two that have everything loses its disk, and the
    /// other is paused. The rest must not pass for a majority.
    async fn lose_the_disk_of_a_majority(&self) {
        let _one = self.losing.lock().await;
        let Some(holders) = self.moment(|| self.may_lose_one()).await else { return };
        let [lags, loses] = &holders.others[..2] else { return };
        self.journal.record(format_args!(
            "shard {}: {} lags, {} loses its disk",
            holders.shard.0, lags.name, loses.name
        ));
        let ingesters: Vec<&SimNode> = self.cluster.nodes_with_role(Role::Ingester).collect();
        self.set_cut(lags, &ingesters, true);
        self.sleep(self.millis(2_000, 6_000)).await;
        // Much may have happened meanwhile.
        let can_lose = self.cluster.can_lose_a_disk();
        if can_lose {
            self.count_loss(loses);
            self.pause_now(&holders.leader);
            self.cluster.crash(loses).await;
            self.cluster.wipe(loses);
        }
        self.set_cut(lags, &ingesters, false);
        if can_lose {
            self.cluster.start(loses);
            self.sleep(self.millis(3_000, 8_000)).await;
            self.resume_now(&holders.leader);
        }
    }

    /// Holders of a shard when one of them may lose its disk.
    fn may_lose_one(&self) -> Option<ShardReplicas> {
        let holders = self.holders()?;
        let may_lose = holders.others.iter().all(|node| self.may_lose(node));
        (self.cluster.can_lose_a_disk() && may_lose).then_some(holders)
    }

    /// A replica lags until the others have purged their logs, while another one loses its disk. It
    /// catches up with a snapshot that was made while the members changed.
    async fn lag_while_members_change(&self) {
        let _one = self.losing.lock().await;
        let Some(holders) = self.moment(|| self.may_lose_one()).await else { return };
        let [lags, loses] = &holders.others[..2] else { return };
        self.journal.record(format_args!("shard {}: {} lags long", holders.shard.0, lags.name));
        let ingesters: Vec<&SimNode> = self.cluster.nodes_with_role(Role::Ingester).collect();
        self.set_cut(lags, &ingesters, true);
        self.sleep(self.millis(8_000, 16_000)).await;
        if self.cluster.can_lose_a_disk() {
            self.count_loss(loses);
            self.cluster.crash(loses).await;
            self.cluster.wipe(loses);
            self.cluster.start(loses);
            self.sleep(self.millis(500, 8_000)).await;
        }
        self.set_cut(lags, &ingesters, false);
        self.sleep(self.millis(100, 3_000)).await;
        self.cluster.crash(lags).await;
        self.cluster.start(lags);
    }

    /// A leader stands still, or dies, when the bucket has its object and the catalog does not
    /// know.
    async fn stop_at_an_upload(&self) {
        let mut uploads = self.cluster.http_client.store.created();
        uploads.mark_unchanged();
        let stopped = loop {
            let upload = self.cluster.clock.timeout(LOOK * 200, uploads.changed()).await;
            if !matches!(upload, Some(Ok(()))) || !self.all_well() {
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
            self.sleep(self.millis(0, 4_000)).await;
            self.cluster.start(&stopped);
            return;
        }
        // When it wakes up, it can reach the metastore before it hears of the new leader.
        let ingesters: Vec<&SimNode> = self.cluster.nodes_with_role(Role::Ingester).collect();
        self.set_cut(&stopped, &ingesters, true);
        self.pause_now(&stopped);
        self.sleep(self.millis(4_000, 25_000)).await;
        self.resume_now(&stopped);
        self.sleep(self.millis(0, 3_000)).await;
        self.set_cut(&stopped, &ingesters, false);
    }

    /// A compactor stands still in the middle of a job for longer than its lease.
    async fn stop_a_compaction(&self) {
        let slow = clew_storage::simulated::StorageFaultRates {
            delay_min: Duration::from_millis(200),
            delay_max: Duration::from_millis(1_500),
            ..clew_storage::simulated::StorageFaultRates::FINE
        };
        self.cluster.http_client.store.set_weather(slow);
        let worker = || {
            let worker = |state: &CatalogState| state.jobs().next().map(|job| job.worker.clone());
            let name = self.cluster.newest(worker).flatten()?;
            self.cluster.nodes_with_role(Role::Compactor).find(|node| *node.name == *name).cloned()
        };
        if let Some(node) = self.moment(worker).await {
            self.sleep(self.millis(0, 2_000)).await;
            self.pause_now(&node);
            self.cluster
                .http_client
                .store
                .set_weather(clew_storage::simulated::StorageFaultRates::FINE);
            self.sleep(self.millis(16_000, 30_000)).await;
            self.resume_now(&node);
        }
        self.cluster
            .http_client
            .store
            .set_weather(clew_storage::simulated::StorageFaultRates::FINE);
    }

    /// A leader is cut off only from its followers. It does not know that it has been replaced, and
    /// tells clients what it believes.
    async fn cut_a_leader_from_its_peers(&self) {
        let Some(holders) = self.moment(|| self.holders()).await else { return };
        self.journal.record(format_args!("{} is cut off from its peers", holders.leader.name));
        let ingesters: Vec<&SimNode> = self.cluster.nodes_with_role(Role::Ingester).collect();
        self.set_cut(&holders.leader, &ingesters, true);
        // One does not hear of the new leader at first.
        self.set_deaf(Role::Querier, true);
        self.haste.set(true);
        self.sleep(self.millis(3_000, 12_000)).await;
        self.haste.set(false);
        self.set_deaf(Role::Querier, false);
        self.set_cut(&holders.leader, &ingesters, false);
    }

    /// The bucket is away for so long that several segments of each head wait for it.
    async fn fill_the_heads(&self) {
        let away = clew_storage::simulated::StorageFaultRates {
            fails_before: 1_000,
            ..clew_storage::simulated::StorageFaultRates::FINE
        };
        self.journal.record(format_args!("the bucket is away for long"));
        self.cluster.http_client.store.set_weather(away);
        self.sleep(self.millis(25_000, 45_000)).await;
        self.cluster
            .http_client
            .store
            .set_weather(clew_storage::simulated::StorageFaultRates::FINE);
        self.journal.record(format_args!("the bucket is back"));
    }
}
