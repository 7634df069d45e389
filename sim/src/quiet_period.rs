//! Some faults lose nothing, but leave a process unable to do something later. So after the faults, the
//! cluster has to come to rest (Q1), and every kind of work has to finish (Q2). A deletion that has
//! finished has left nothing in any log (D2).

use std::time::Duration;

use clew_catalog::{CatalogState, NodeId, NodeState};
use clew_raft::{GroupId, GroupStatus};
use clew_runtime::MemoryBudget;
use clew_runtime::memory_budget::{MemoryRefusal, MemoryReservation, new_reservation};
use clew_wiring::Role;
use futures::future::join_all;

use crate::actors::ClientActors;
use crate::chaos::FaultInjector;
use crate::cluster::SimCluster;
use crate::ledger::{DeletionState, SPANS_PER_TRACE, TraceIndex};
use crate::node::SimNode;
use crate::scaling::INGESTERS_MIN;

const TENANT: usize = 60;

/// Enough traces to reach every shard.
const TRACES: usize = 24;

/// The limit for each kind of work. It covers the delay of deletions, and the grace period.
const WORK_TIMEOUT: Duration = Duration::from_secs(240);

/// Not a divisor of any period, so that polls do not always coincide with periodic work.
const POLL_INTERVAL: Duration = Duration::from_millis(470);

/// The gauges of what requests and jobs hold.
const RESTING_GAUGES: [&str; 7] = [
    "clew_read_memory_bytes",
    "clew_querier_inflight_queries",
    "clew_querier_queued_queries",
    "clew_distributor_inflight_bytes",
    "clew_distributor_log_inflight_bytes",
    "clew_ingester_leased_bytes",
    "clew_compactor_jobs_running",
];

const LARGE_QUERIES: usize = 4;

pub(crate) struct QuietPeriod<'a> {
    pub(crate) cluster: &'a SimCluster,
    pub(crate) actors: &'a ClientActors,
    pub(crate) chaos: &'a FaultInjector,
}

impl QuietPeriod<'_> {
    pub(crate) async fn check(&self) {
        let former_leader = self.leave_a_leader_behind().await;
        let flushed = self.delete_new_traces().await;
        self.check_flush_and_merge().await;
        self.check_erased(&flushed);
        self.check_large_queries().await;
        for node in self.cluster.present_nodes() {
            self.wait_until_none("Q1", || self.held_by(node)).await;
        }
        if let Some(node) = former_leader {
            self.check_drain(node).await;
        }
    }

    /// Cuts off a leader with proposals in flight, until the others have flushed and purged beyond them.
    /// It then catches up by snapshot. Random faults rarely last long enough for that.
    async fn leave_a_leader_behind(&self) -> Option<&SimNode> {
        let ingesters = Vec::from_iter(self.cluster.nodes_with_role(Role::Ingester));
        let leads_a_shard = |status: &GroupStatus| {
            status.leadership.is_leader && status.group != GroupId::Metastore
        };
        let node = *ingesters.iter().rfind(|node| self.replicas(node).iter().any(leads_a_shard))?;
        if ingesters.len() < INGESTERS_MIN {
            return None;
        }
        self.cluster.set_cut(node, &ingesters, true);
        for _ in 0..3 {
            self.write().await;
            self.cluster.clock.sleep(self.cluster.env.settings.ingester.flush.age_max.0 / 2).await;
        }
        self.cluster.env.network.restore_links();
        Some(node)
    }

    async fn write(&self) -> Vec<TraceIndex> {
        let traces = self.actors.new_traces(TENANT, TRACES);
        self.actors.send_spans(TENANT, &traces, 0..SPANS_PER_TRACE).await;
        traces
    }

    /// Returns the watermark of each log after the deletion, which covers the spans of the traces.
    async fn delete_new_traces(&self) -> Vec<(GroupId, u64)> {
        let mut traces = self.write().await;
        traces.retain(|trace| self.actors.ledger.trace(*trace).is_whole());
        let Some(first) = traces.first() else { return Vec::new() };
        self.actors.delete_traces(TENANT, &traces).await;
        if self.actors.ledger.trace(*first).deletion != DeletionState::Done {
            return Vec::new();
        }
        let watermarks = |state: &CatalogState| {
            let logs = state.shard_logs();
            logs.map(|(shard, log)| {
                (GroupId::shard(shard.0, log.incarnation.0), log.watermark.index)
            })
            .collect()
        };
        self.cluster.with_newest_catalog(watermarks).unwrap_or_default()
    }

    fn check_erased(&self, flushed: &[(GroupId, u64)]) {
        for node in self.cluster.present_nodes().filter(|_| self.actors.journal.is_clean()) {
            for (group, watermark) in flushed.iter().filter(|(_, watermark)| *watermark > 0) {
                if let Some(index) = node.disk.first_unerased(*group).filter(|it| it <= watermark) {
                    let problem = format_args!("{} still has entry {index} of {group}", node.name);
                    return self.actors.journal.violation("D2", problem);
                }
            }
        }
    }

    /// New spans are flushed and merged, and the deletions of earlier checks are carried out.
    async fn check_flush_and_merge(&self) {
        let before = self.cluster.with_newest_catalog(CatalogState::revision).unwrap_or(0);
        for _ in 0..self.cluster.env.settings.compactor.fan_in {
            self.write().await;
            self.actors.flush_all(self.cluster).await;
        }
        let tenant = crate::http_client::tenant_name(TENANT);
        let unfinished = |state: &CatalogState| {
            let mut merged =
                state.objects().filter(|object| object.level > 0 && object.revision > before);
            if !merged
                .any(|object| object.tenants.iter().any(|block| block.tenant.as_str() == tenant))
            {
                return Some("no new span is flushed and merged".to_owned());
            }
            let pending = state.deletions().find(|deletion| deletion.done_at.is_none())?;
            Some(format!("deletion {} is not carried out", pending.id.0))
        };
        self.wait_until_none("Q2", || self.cluster.with_newest_catalog(unfinished).flatten()).await;
    }

    /// Runs queries that each need all the memory of one query, in a root and then in a leaf. They only
    /// make the reservations, on the budgets of the nodes, because a run has far too few spans.
    async fn check_large_queries(&self) {
        let budget = |role| -> Option<MemoryBudget> {
            let node = self.cluster.nodes_with_role(role).next()?;
            self.cluster.running(node)?.probe.lock().reads.clone()
        };
        let (Some(querier), Some(ingester)) = (budget(Role::Querier), budget(Role::Ingester))
        else {
            return self.actors.journal.violation("Q2", format_args!("a node is not running"));
        };
        let query = async |_| {
            let (call, called) = tokio::sync::oneshot::channel();
            let (respond, response) = tokio::sync::oneshot::channel();
            let root = querier.run_root("large", async {
                let held = self.grow_to(querier.query_limit() / 8).await?;
                let _ = (call.send(()), response.await);
                self.grow_to(querier.query_limit() - held.bytes()).await.map(drop)
            });
            let leaf = ingester.run_leaf("large", async {
                let _ = called.await;
                let result = self.grow_to(ingester.query_limit()).await.map(drop);
                let _ = respond.send(());
                result
            });
            let (root, leaf) = futures::join!(root, leaf);
            root.and(leaf)
        };
        if let Some(refusal) =
            join_all((0..LARGE_QUERIES).map(query)).await.into_iter().find_map(Result::err)
        {
            self.actors.journal.violation("Q2", format_args!("a large query fails: {refusal}"));
        }
    }

    async fn grow_to(&self, bytes: u64) -> Result<MemoryReservation, MemoryRefusal> {
        let mut reservation = new_reservation();
        for eighths in 1..=8 {
            reservation.set(bytes * eighths / 8).await?;
            self.cluster.clock.sleep(Duration::from_millis(1)).await;
        }
        Ok(reservation)
    }

    async fn check_drain(&self, node: &SimNode) {
        let Ok(id) = NodeId::parse(&node.name) else { return };
        if self.cluster.nodes_with_role(Role::Ingester).count() <= INGESTERS_MIN {
            return;
        }
        self.chaos.set_node_state(&id, NodeState::Draining).await;
        let undrained = || (!self.chaos.is_empty(node)).then(|| format!("{id} is not drained"));
        self.wait_until_none("Q2", undrained).await;
        self.chaos.end_drains().await;
    }

    /// Something that a node has not given back.
    fn held_by(&self, node: &SimNode) -> Option<String> {
        if let Some(status) = self.replicas(node).iter().find(|status| status.pending_proposals > 0)
        {
            return Some(format!("{} has proposals pending in {}", node.name, status.group));
        }
        let running = self.cluster.running(node)?;
        let gauge = RESTING_GAUGES.iter().find(|gauge| running.count(gauge) > 0)?;
        Some(format!("{gauge} does not return to 0 on {}", node.name))
    }

    fn replicas(&self, node: &SimNode) -> Vec<GroupStatus> {
        let server = self.cluster.running(node).and_then(|running| running.server());
        server.and_then(|server| Some(server.host()?.statuses())).unwrap_or_default()
    }

    /// Reports a violation of `rule` if a problem does not go away in time.
    async fn wait_until_none(&self, rule: &'static str, problem: impl Fn() -> Option<String>) {
        let SimCluster { clock, .. } = self.cluster;
        let deadline = clock.monotonic() + WORK_TIMEOUT;
        while let Some(problem) = problem().filter(|_| self.actors.journal.is_clean()) {
            if clock.monotonic() >= deadline {
                return self.actors.journal.violation(rule, format_args!("{problem}"));
            }
            clock.sleep(POLL_INTERVAL).await;
            self.cluster.supervise().await;
        }
    }
}
