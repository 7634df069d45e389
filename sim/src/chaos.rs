//! Injects random faults during the first phase of a run, and heals them at its end.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clew_bucket::simulated::{SimulatedStore, StorageFaultRates};
use clew_catalog::{BucketMarker, ClusterId};
use clew_net::rpc::Channel;
use clew_runtime::{Process, Rng};
use clew_wiring::Role;
use parking_lot::Mutex;

use crate::actors::SpeedUpFlag;
use crate::cluster::SimCluster;
use crate::fault_kind::TargetedFault;
use crate::journal::EventJournal;
use crate::network::{HostName, NetworkFaultRates};
use crate::node::SimNode;

/// The maximum number of nodes that are down at once.
const DOWN_MAX: usize = 3;

/// The maximum number of ingester disks that are lost in a run. The metastore loses at most one.
const WIPES_MAX: usize = 2;

/// How far a wall clock is off at most, in milliseconds: 40 days, longer than spans are kept.
const SKEW_MAX: i64 = 40 * 86_400_000;

/// How long a node is without a bucket before it gets another, so that requests in flight end.
const BETWEEN_BUCKETS: Duration = Duration::from_secs(3);

/// How many times to poll for a moment at which a disk may be lost.
const POLLS_MAX: usize = 80;

/// Injects faults into a cluster. Cheap to clone.
#[derive(Clone)]
pub(crate) struct FaultInjector {
    pub(crate) cluster: Arc<SimCluster>,
    pub(crate) journal: EventJournal,
    pub(crate) rng: Rng,
    /// Owns the tasks of ongoing faults, so that they can be killed together.
    pub(crate) process: Process,
    pub(crate) wipes: Arc<Mutex<(usize, usize)>>,
    /// Held while a disk is lost: one at a time.
    pub(crate) disk_loss_lock: Arc<tokio::sync::Mutex<()>>,
    /// For administrative commands.
    pub(crate) metastore: Channel,
    /// Whether shards have been added in this run.
    pub(crate) has_added_shards: Arc<Mutex<bool>>,
    pub(crate) speed_up: SpeedUpFlag,
    /// How many faults have begun, or were left out.
    pub(crate) begun: Arc<AtomicU64>,
    /// Most faults are of this kind, if there is one.
    pub(crate) favoured: Option<TargetedFault>,
}

impl FaultInjector {
    pub(crate) fn random_millis(&self, min: u64, max: u64) -> Duration {
        Duration::from_millis(min + self.rng.below(max - min + 1))
    }

    fn random_node(&self) -> SimNode {
        self.pick_node(self.cluster.present_nodes())
    }

    pub(crate) fn pick_node<'a>(&self, nodes: impl IntoIterator<Item = &'a SimNode>) -> SimNode {
        let nodes = Vec::from_iter(nodes);
        nodes[self.random_index(nodes.len())].clone()
    }

    pub(crate) fn random_index(&self, len: usize) -> usize {
        usize::try_from(self.rng.below(len as u64)).unwrap_or(0)
    }

    pub(crate) async fn sleep(&self, duration: Duration) {
        self.cluster.clock.sleep(duration).await;
    }

    /// Causes faults for ever, except those that are left out. Each has a random generator of its
    /// own, so leaving one out changes neither the time nor the kind of the others.
    pub(crate) async fn run(self, only: Option<BTreeSet<u64>>) {
        loop {
            self.sleep(self.random_millis(500, 6_000)).await;
            let roll = self.rng.below(100);
            let own = FaultInjector { rng: Rng::seeded(self.rng.next_u64()), ..self.clone() };
            let number = self.begun.fetch_add(1, Ordering::Relaxed);
            if only.as_ref().is_some_and(|only| !only.contains(&number)) {
                continue;
            }
            self.journal.record(format_args!("fault {number}"));
            self.process.spawn(async move { Box::pin(own.inject_one(roll)).await });
        }
    }

    async fn inject_one(self, roll: u64) {
        if let Some(favoured) = self.favoured.filter(|_| !roll.is_multiple_of(4)) {
            return Box::pin(self.inject_targeted(favoured)).await;
        }
        match roll {
            0..16 => self.crash().await,
            16..25 => self.pause().await,
            25..39 => self.partition().await,
            39..48 => self.degrade_network().await,
            48..53 => self.degrade_bucket().await,
            53..55 => self.swap_bucket().await,
            55..59 => self.skew_clock(),
            59..64 => self.rolling_restart().await,
            64..67 => self.fail_next_sync(),
            67..69 => self.slow_down_disk().await,
            69..73 => self.lose_a_disk().await,
            73..80 => Box::pin(self.change_membership()).await,
            80 => self.inject_outage().await,
            _ => {
                let kind = TargetedFault::ALL[self.random_index(TargetedFault::ALL.len())];
                Box::pin(self.inject_targeted(kind)).await;
            }
        }
    }

    pub(crate) fn down_count(&self) -> usize {
        self.cluster.unhealthy_nodes().len()
    }

    async fn crash(&self) {
        if self.down_count() >= DOWN_MAX {
            return;
        }
        let node = self.random_node();
        self.cluster.crash(&node).await;
        self.sleep(self.random_millis(0, 12_000)).await;
        self.cluster.start(&node);
    }

    /// Pauses a node, usually for longer than any lease, so that it may wake up as a stale leader.
    async fn pause(&self) {
        let node = self.random_node();
        let Some(running) = self.cluster.running(&node) else { return };
        if self.down_count() >= DOWN_MAX || running.process.is_paused() {
            return;
        }
        self.journal.record(format_args!("pause {}", node.name));
        running.process.pause();
        self.sleep(self.random_millis(300, 15_000)).await;
        self.journal.record(format_args!("resume {}", node.name));
        running.process.resume();
    }

    /// Cuts a node off, or a part of the cluster from the other, in one direction or in both.
    async fn partition(&self) {
        let names: Vec<HostName> =
            self.cluster.present_nodes().map(|node| node.name.clone()).collect();
        let alone = self.random_node().name;
        let is_split = self.rng.below(3) == 0;
        let here: Vec<bool> = names
            .iter()
            .map(|name| if is_split { self.rng.below(2) == 0 } else { *name == alone })
            .collect();
        let (there, back) = match self.rng.below(4) {
            0 => (true, false),
            1 => (false, true),
            _ => (true, true),
        };
        let shown: Vec<&str> =
            names.iter().zip(&here).filter(|(_, here)| **here).map(|(n, _)| &**n).collect();
        self.journal.record(format_args!("cut off {} ({there}, {back})", shown.join(",")));
        let set = |cut: bool| {
            for (a, a_here) in names.iter().zip(&here) {
                for (b, _) in names.iter().zip(&here).filter(|(_, b_here)| *b_here != a_here) {
                    let wanted = if *a_here { there } else { back };
                    if wanted {
                        self.cluster.env.network.set_cut(a, b, cut);
                    }
                }
            }
        };
        set(true);
        self.sleep(self.random_millis(500, 15_000)).await;
        set(false);
        self.journal.record(format_args!("mended {}", shown.join(",")));
    }

    async fn degrade_network(&self) {
        let rates = NetworkFaultRates {
            delay_min: Duration::from_millis(1),
            delay_max: self.random_millis(2, 60),
            slow: self.rng.below(100),
            slow_max: self.random_millis(50, 3_000),
            lost: self.rng.below(40),
            duplicated: self.rng.below(100),
        };
        self.journal.record(format_args!("network: {rates:?}"));
        self.cluster.env.network.set_fault_rates(rates);
        self.sleep(self.random_millis(2_000, 20_000)).await;
        self.cluster.env.network.set_fault_rates(NetworkFaultRates::HEALTHY);
        self.journal.record(format_args!("network: fine"));
    }

    async fn degrade_bucket(&self) {
        let is_away = self.rng.below(4) == 0;
        let rates = StorageFaultRates {
            delay_min: Duration::from_millis(5),
            delay_max: self.random_millis(10, 800),
            fails_before: if is_away { 1_000 } else { self.rng.below(200) },
            fails_after: self.rng.below(200),
            stalls: self.rng.below(30),
            stall: self.random_millis(1_000, 20_000),
            truncates: self.rng.below(100),
        };
        self.journal.record(format_args!("bucket: {rates:?}"));
        self.cluster.env.store.set_fault_rates(rates);
        self.sleep(self.random_millis(2_000, 20_000)).await;
        self.cluster.env.store.set_fault_rates(StorageFaultRates::NONE);
        self.journal.record(format_args!("bucket: fine"));
    }

    /// Swaps a node's bucket for an empty one, as with a missing mount, or for that of another
    /// cluster. The node either restarts with it, or sees it after an outage of the bucket.
    async fn swap_bucket(&self) {
        let is_used = |node: &&SimNode| node.roles != [Role::Distributor];
        let node = &self.pick_node(self.cluster.present_nodes().filter(is_used));
        let (store, other) = (&self.cluster.env.store, SimulatedStore::default());
        // A new cluster cannot know that the first bucket it sees is the wrong one.
        let is_empty = self.rng.below(2) == 0 && store.object_size(BucketMarker::KEY).is_some();
        if !is_empty {
            let mark = BucketMarker { cluster: ClusterId([7; 16]) };
            other.insert(BucketMarker::KEY, mark.encode().into());
        }
        let restarts = self.rng.below(2) == 0 && self.down_count() < DOWN_MAX;
        self.journal.record(format_args!("{} loses its bucket", node.name));
        store.hide_from(&node.name);
        if restarts {
            self.cluster.crash(node).await;
        }
        self.sleep(BETWEEN_BUCKETS).await;
        self.journal.record(format_args!("{} finds another one, empty: {is_empty}", node.name));
        store.redirect(&node.name, &other);
        if restarts {
            self.cluster.start(node);
        }
        self.sleep(self.random_millis(2_000, 20_000)).await;
        store.hide_from(&node.name);
        self.sleep(BETWEEN_BUCKETS).await;
        store.show_to(&node.name);
        self.journal.record(format_args!("{} has its bucket back", node.name));
    }

    /// Makes a wall clock jump, by up to two seconds or by weeks. It is usually that of a metastore
    /// member, which makes most time-based decisions, and far ahead, which would expire data.
    fn skew_clock(&self) {
        let members = self.cluster.nodes_with_role(Role::Metastore);
        let (node, least, most) = match self.rng.below(8) {
            0 => (self.random_node(), -2_000, 2_000),
            1 => (self.random_node(), -SKEW_MAX, SKEW_MAX),
            _ => (self.pick_node(members), SKEW_MAX / 2, SKEW_MAX),
        };
        let range = u64::try_from(most - least).unwrap_or(0);
        let millis = least + i64::try_from(self.rng.below(range)).unwrap_or(0);
        self.journal.record(format_args!("clock of {} off by {millis} ms", node.name));
        node.skew.set(millis * 1_000_000);
    }

    /// Restarts the nodes of a role in order, one after the other.
    async fn rolling_restart(&self) {
        let role = self.random_node().roles[0];
        self.journal.record(format_args!("rolling restart of {role:?}"));
        let nodes: Vec<SimNode> = self.cluster.nodes_with_role(role).cloned().collect();
        for node in nodes {
            self.cluster.stop(&node).await;
            self.sleep(self.random_millis(100, 2_000)).await;
            self.cluster.start(&node);
            self.sleep(self.random_millis(500, 5_000)).await;
        }
    }

    fn fail_next_sync(&self) {
        let node = self.random_node();
        self.journal.record(format_args!("the next sync of {} fails", node.name));
        node.disk.fail_next_sync();
    }

    async fn slow_down_disk(&self) {
        let node = self.random_node();
        let (min, max) = (self.random_millis(1, 50), self.random_millis(50, 1_500));
        self.journal.record(format_args!("disk of {}: up to {max:?}", node.name));
        node.disk.set_sync_time(min, max);
        self.sleep(self.random_millis(1_000, 15_000)).await;
        reset_disk_latency(&node);
    }

    pub(crate) fn may_lose_disk(&self, node: &SimNode) -> bool {
        let wipes = self.wipes.lock();
        let (is_member, has_shards) = (node.runs(Role::Metastore), node.runs(Role::Ingester));
        (is_member || has_shards)
            && (!is_member || wipes.1 == 0)
            && (!has_shards || wipes.0 < WIPES_MAX)
    }

    pub(crate) fn count_loss(&self, node: &SimNode) {
        let mut wipes = self.wipes.lock();
        wipes.0 += usize::from(node.runs(Role::Ingester));
        wipes.1 += usize::from(node.runs(Role::Metastore));
    }

    async fn lose_a_disk(&self) {
        let node = self.random_node();
        let _one = self.disk_loss_lock.lock().await;
        // Wait for other faults to end.
        let mut polls = 0;
        while !self.may_lose_disk(&node) || !self.cluster.can_lose_a_disk() {
            polls += 1;
            if polls > POLLS_MAX {
                return;
            }
            self.sleep(Duration::from_millis(250)).await;
        }
        self.count_loss(&node);
        self.cluster.crash(&node).await;
        self.cluster.wipe(&node);
        self.sleep(self.random_millis(100, 5_000)).await;
        self.cluster.start(&node);
    }

    /// Ends all faults and restarts every node that is down.
    pub(crate) async fn heal(&self) {
        self.process.kill().await;
        self.journal.record(format_args!("everything heals"));
        self.speed_up.set(false);
        self.cluster.env.network.restore_links();
        self.cluster.env.network.set_fault_rates(NetworkFaultRates::HEALTHY);
        self.cluster.env.store.set_fault_rates(StorageFaultRates::NONE);
        self.cluster.env.store.show_to_all();
        let present: Vec<SimNode> = self.cluster.present_nodes().cloned().collect();
        for node in &present {
            reset_disk_latency(node);
            node.skew.set(0);
            if let Some(running) = self.cluster.running(node) {
                running.process.resume();
                // Do not wait for a process that was shutting down.
                if running.probe.lock().ended.is_some() {
                    self.cluster.crash(node).await;
                }
            }
            self.cluster.start(node);
        }
    }
}

fn reset_disk_latency(node: &SimNode) {
    node.disk.set_sync_time(Duration::from_micros(200), Duration::from_millis(3));
}
