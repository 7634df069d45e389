//! The nodes of a simulated cluster and what can be done to them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{CatalogState, ReplicaId};
use clew_net::rpc::{Channel, ChannelPool};
use clew_proto::metastore::v1::ReplicaReport;
use clew_runtime::{Clock, Rng, ServiceError};
use clew_wiring::Role;
use parking_lot::Mutex;
use tempfile::TempDir;

use crate::injected_bugs;
use crate::journal::EventJournal;
use crate::layout::ClusterLayout;
use crate::network::HostName;
use crate::node::{NodeEnvironment, RunningProcess, SimNode};
use crate::time::ClockSkew;

/// All nodes of a simulation, running or not.
pub(crate) struct SimCluster {
    pub(crate) env: NodeEnvironment,
    pub(crate) nodes: Vec<SimNode>,
    pub(crate) clock: Clock,
    pub(crate) journal: EventJournal,
    rng: Rng,
    running: Mutex<BTreeMap<HostName, RunningProcess>>,
    /// Nodes that are not part of the cluster now.
    absent: Mutex<BTreeSet<HostName>>,
    /// Replicas that have lost their disks.
    wiped: Mutex<BTreeSet<ReplicaId>>,
    /// Requests that were combined with others, in the processes that have ended.
    pub(crate) combined_requests: Mutex<u64>,
    _directory: TempDir,
}

impl SimCluster {
    /// The nodes of a layout, none of which runs.
    pub(crate) fn new(
        layout: ClusterLayout,
        env: NodeEnvironment,
        clock: Clock,
        journal: EventJournal,
        rng: Rng,
    ) -> std::io::Result<SimCluster> {
        let directory = tempfile::tempdir()?;
        let mut nodes = Vec::new();
        let mut absent = BTreeSet::new();
        for group in layout.groups() {
            for at in 0..group.count + group.spares {
                let name: HostName = format!("{}-{at}", group.name).into();
                let own = directory.path().join(&*name);
                std::fs::create_dir_all(&own)?;
                if at >= group.count {
                    absent.insert(name.clone());
                }
                nodes.push(SimNode {
                    name,
                    roles: group.roles,
                    zone: format!("zone-{}", at % 3),
                    disk: injected_bugs::disk(Rng::seeded(rng.next_u64())),
                    directory: own,
                    skew: ClockSkew::default(),
                });
            }
        }
        let (running, wiped) = (Mutex::default(), Mutex::default());
        let absent = Mutex::new(absent);
        Ok(SimCluster {
            env,
            nodes,
            clock,
            journal,
            rng,
            running,
            absent,
            wiped,
            combined_requests: Mutex::default(),
            _directory: directory,
        })
    }

    /// The nodes of a role that are part of the cluster.
    pub(crate) fn nodes_with_role(&self, role: Role) -> impl Iterator<Item = &SimNode> {
        self.present_nodes().filter(move |node| node.runs(role))
    }

    /// The nodes that are part of the cluster, whether they run or not.
    pub(crate) fn present_nodes(&self) -> impl Iterator<Item = &SimNode> {
        let absent = self.absent.lock().clone();
        self.nodes.iter().filter(move |node| !absent.contains(&node.name))
    }

    /// The spare nodes, and those that have left.
    pub(crate) fn absent_nodes(&self) -> Vec<SimNode> {
        let absent = self.absent.lock();
        self.nodes.iter().filter(|node| absent.contains(&node.name)).cloned().collect()
    }

    /// Makes a node part of the cluster, or no part of it any more.
    pub(crate) fn set_absent(&self, node: &SimNode, is_absent: bool) {
        let mut absent = self.absent.lock();
        match is_absent {
            true => absent.insert(node.name.clone()),
            false => absent.remove(&node.name),
        };
    }

    /// A channel from a client to the metastore.
    pub(crate) fn metastore(&self, from: &HostName) -> Result<Channel, ServiceError> {
        let pool = ChannelPool::with_connector(self.env.network.connector(from));
        let members = self.nodes_with_role(Role::Metastore).map(|node| pool.get(&node.rpc_addr()));
        Ok(Channel::with_failover(members.collect::<Result<_, _>>()?))
    }

    /// The process of a node, if it runs.
    pub(crate) fn running(&self, node: &SimNode) -> Option<RunningProcess> {
        self.running.lock().get(&node.name).cloned()
    }

    /// What a node says about its replicas of shards; nothing if it does not run.
    pub(crate) fn replica_reports(&self, node: &SimNode) -> Vec<ReplicaReport> {
        let server = self.running(node).and_then(|running| running.server());
        server.and_then(|server| Some(server.ingester()?.reports())).unwrap_or_default()
    }

    /// Holds back or releases topology updates to the first node of a role.
    pub(crate) fn hold_topology_updates(&self, role: Role, is_held: bool) {
        let Some(node) = self.nodes_with_role(role).next() else { return };
        for member in self.nodes_with_role(Role::Metastore) {
            self.env.network.set_held(&member.name, &node.name, is_held);
        }
    }

    /// Cuts or restores the links between a node and others, in both directions.
    pub(crate) fn set_cut(&self, here: &SimNode, there: &[&SimNode], cut: bool) {
        for other in there.iter().filter(|other| other.name != here.name) {
            self.env.network.set_cut(&here.name, &other.name, cut);
            self.env.network.set_cut(&other.name, &here.name, cut);
        }
    }

    /// Starts a node that does not run.
    pub(crate) fn start(&self, node: &SimNode) {
        let mut running = self.running.lock();
        if !running.contains_key(&node.name) {
            self.journal.record(format_args!("start {}", node.name));
            let started = RunningProcess::start(node, &self.env, &self.rng);
            running.insert(node.name.clone(), started);
        }
    }

    /// Kills a node. Writes that were not synced may be lost.
    pub(crate) async fn crash(&self, node: &SimNode) {
        let Some(running) = self.running.lock().remove(&node.name) else { return };
        self.journal.record(format_args!("crash {}", node.name));
        self.end(node, &running).await;
    }

    async fn end(&self, node: &SimNode, running: &RunningProcess) {
        self.env.network.remove(&node.name);
        node.disk.crash();
        running.process.kill().await;
        self.report_panic(node, running);
        *self.combined_requests.lock() += running.count("clew_distributor_combined_requests_total");
        // All data is minutes old, and the retention is weeks.
        let expired = running.count("clew_compactor_expired_blocks_total");
        if expired > 0 {
            let what = format!("retention dropped {expired} blocks long before their time");
            self.journal.violation("I9", format_args!("{}: {what}", node.name));
        }
        let failed = running.count("clew_ingester_replicas_stopped_total{cause=\"error\"}");
        if failed > 0 {
            let what = format!("replicas stopped {failed} times over an error");
            self.journal.violation("P7", format_args!("{}: {what}", node.name));
        }
    }

    fn report_panic(&self, node: &SimNode, running: &RunningProcess) {
        if let Some(panic) = running.process.panicked() {
            self.journal.violation("P7", format_args!("{} panicked: {panic}", node.name));
        }
    }

    /// Shuts a node down gracefully, and kills it after a timeout.
    pub(crate) async fn stop(&self, node: &SimNode) {
        let Some(running) = self.running(node) else { return };
        self.journal.record(format_args!("stop {}", node.name));
        running.leave.stop();
        for _ in 0..80 {
            if running.probe.lock().ended.is_some() {
                break;
            }
            self.clock.sleep(Duration::from_millis(500)).await;
        }
        // Another fault may have killed it meanwhile.
        let is_same = |now: &RunningProcess| Arc::ptr_eq(&now.probe, &running.probe);
        if self.running(node).is_some_and(|now| is_same(&now)) {
            self.running.lock().remove(&node.name);
            self.journal.record(format_args!("stopped {}", node.name));
            self.end(node, &running).await;
        }
    }

    /// Erases the disk of a node that is down.
    pub(crate) fn wipe(&self, node: &SimNode) {
        self.journal.record(format_args!("wipe {}", node.name));
        node.disk.wipe();
        if let Err(error) = clear_directory(&node.directory) {
            self.journal.violation("harness", format_args!("{error}"));
        }
        let replicas = self.with_newest_catalog(|state| node.replica_ids(state));
        self.wiped.lock().extend(replicas.unwrap_or_default());
    }

    /// Whether a disk may be lost without breaking a promise: all replicas of all shards are where
    /// they should be, and none of them has already lost its disk.
    pub(crate) fn can_lose_a_disk(&self) -> bool {
        if !self.unhealthy_nodes().is_empty() {
            return false;
        }
        let wiped = self.wiped.lock().clone();
        self.with_newest_catalog(|state| {
            let mut shards = state.shard_logs().peekable();
            shards.peek().is_some()
                && shards.all(|(_, log)| {
                    log.lead.as_ref().is_some_and(|lead| {
                        let voters: BTreeSet<_> = lead.voters.iter().copied().collect();
                        let placed: BTreeSet<_> = log.placed.iter().copied().collect();
                        voters.len() >= 3
                            && voters == placed
                            && lead.learners.is_empty()
                            && voters.is_disjoint(&wiped)
                    })
                })
        })
        .unwrap_or(false)
    }

    /// Whether a node runs and has finished starting.
    pub(crate) fn is_healthy(&self, node: &SimNode) -> bool {
        self.running(node)
            .is_some_and(|running| !running.process.is_paused() && running.probe.lock().ready)
    }

    /// The names of the nodes that are part of the cluster, and not healthy.
    pub(crate) fn unhealthy_nodes(&self) -> Vec<&str> {
        self.present_nodes().filter(|node| !self.is_healthy(node)).map(|node| &*node.name).collect()
    }

    /// Inspects the catalog of the member with the highest revision.
    pub(crate) fn with_newest_catalog<R>(
        &self,
        look: impl FnOnce(&CatalogState) -> R,
    ) -> Option<R> {
        let members = self.members();
        let newest =
            members.iter().max_by_key(|(_, member)| member.inspect(CatalogState::revision))?;
        Some(newest.1.inspect(look))
    }

    /// The members of the metastore that run.
    pub(crate) fn members(&self) -> Vec<(HostName, clew_metastore::Metastore)> {
        let running = self.running.lock();
        let member = |(name, running): (&HostName, &RunningProcess)| {
            Some((name.clone(), running.server()?.metastore()?.clone()))
        };
        running.iter().filter_map(member).collect()
    }

    /// Restarts processes that have ended, as a supervisor does, and reports panics.
    pub(crate) async fn supervise(&self) {
        for node in &self.nodes {
            let Some(running) = self.running(node) else { continue };
            self.report_panic(node, &running);
            let failed = match &running.probe.lock().ended {
                Some(Err(reason)) => reason.clone(),
                Some(Ok(())) => "it left".to_owned(),
                None => continue,
            };
            self.journal.record(format_args!("{} ended: {failed}", node.name));
            self.crash(node).await;
            self.start(node);
        }
    }

    /// Ends every node.
    pub(crate) async fn end_all(&self) {
        for node in &self.nodes {
            self.crash(node).await;
        }
    }
}

/// Removes the files next to a log.
fn clear_directory(directory: &Path) -> std::io::Result<()> {
    for file in std::fs::read_dir(directory)? {
        let file = file?.path();
        if !injected_bugs::survives_disk_wipe(&file) {
            std::fs::remove_file(file)?;
        }
    }
    Ok(())
}
