//! Planned changes to a cluster: nodes join and leave, and shards are added.

use std::time::Duration;

use clew_catalog::{
    AddGeneration, CatalogRequest, CatalogState, ForgetNode, ForgetNodeOutcome, NodeState,
    SetNodeState,
};
use clew_cluster_client::MetastoreClient;
use clew_model::ErrorKind;
use clew_ring::NodeId;
use clew_runtime::ServiceError;
use clew_wiring::Role;

use crate::chaos::FaultInjector;
use crate::node::SimNode;

/// The minimum number of ingesters, since a shard has three replicas.
pub(crate) const INGESTERS_MIN: usize = 3;

/// Shards that come with a new map.
const MORE_SHARDS: u32 = 2;

/// How many times a command is attempted.
const ATTEMPTS: usize = 40;

/// The delay between attempts, and between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How many times to poll whether a draining node is empty.
const POLLS_MAX: usize = 120;

impl FaultInjector {
    pub(crate) async fn change_membership(&self) {
        match self.rng.below(5) {
            0 | 1 => self.join().await,
            2 | 3 => self.leave().await,
            _ => self.add_shards().await,
        }
    }

    /// A node joins that was not there, with an empty disk.
    async fn join(&self) {
        let Some(node) = self.pick_if_any(&self.cluster.absent_nodes()) else { return };
        self.journal.record(format_args!("{} joins", node.name));
        self.cluster.set_absent(&node, false);
        self.cluster.start(&node);
    }

    fn pick_if_any(&self, nodes: &[SimNode]) -> Option<SimNode> {
        (!nodes.is_empty()).then(|| self.pick_node(nodes))
    }

    /// A node is drained, leaves and is forgotten.
    async fn leave(&self) {
        let may_leave = |role: Role, min: usize| {
            let there: Vec<SimNode> = self.cluster.nodes_with_role(role).cloned().collect();
            if there.len() > min { there } else { Vec::new() }
        };
        let mut able = may_leave(Role::Ingester, INGESTERS_MIN);
        able.extend(may_leave(Role::Compactor, 1));
        able.retain(|node| !node.runs(Role::Metastore));
        let Some(node) = self.pick_if_any(&able) else { return };
        // One at a time, and never when others are in trouble: a drain needs all that stay.
        if self.down_count() > 0 || self.is_any_draining() {
            return;
        }
        let Ok(id) = NodeId::parse(&node.name) else { return };
        self.journal.record(format_args!("{} is drained", node.name));
        if !self.set_node_state(&id, NodeState::Draining).await {
            return;
        }
        for _ in 0..POLLS_MAX {
            self.sleep(POLL_INTERVAL).await;
            if self.is_empty(&node) {
                break;
            }
        }
        if !self.is_empty(&node) {
            self.journal.record(format_args!("{} stays", node.name));
            self.set_node_state(&id, NodeState::Active).await;
            return;
        }
        self.cluster.stop(&node).await;
        match self.apply_command(|| ForgetNode { node: id.clone() }).await {
            Some(ForgetNodeOutcome::Forgotten) => {
                // Its supervisor may have seen it end, and started it again.
                self.cluster.crash(&node).await;
                self.cluster.wipe(&node);
                self.cluster.set_absent(&node, true);
                self.journal.record(format_args!("{} has left", node.name));
            }
            Some(ForgetNodeOutcome::HoldsReplicas) | None => {
                self.cluster.start(&node);
                self.set_node_state(&id, NodeState::Active).await;
            }
        }
    }

    fn is_any_draining(&self) -> bool {
        let draining = |state: &CatalogState| state.nodes().any(|n| n.state == NodeState::Draining);
        self.cluster.with_newest_catalog(draining).unwrap_or(true)
    }

    /// Whether a node has no replicas, and none are assigned to it.
    pub(crate) fn is_empty(&self, node: &SimNode) -> bool {
        let looked = self.cluster.with_newest_catalog(|state| {
            let own = node.replica_ids(state);
            state.shard_logs().all(|(_, log)| {
                let lead = log.lead.iter();
                let members = lead.flat_map(|lead| lead.voters.iter().chain(&lead.learners));
                log.placed.iter().chain(members).all(|replica| !own.contains(replica))
            })
        });
        looked.unwrap_or(false)
    }

    /// Adds shards, at most once in a run.
    async fn add_shards(&self) {
        if std::mem::replace(&mut *self.has_added_shards.lock(), true) {
            return;
        }
        let newest = |state: &CatalogState| state.generations().last().map(|last| last.map.clone());
        let Some(map) = self.cluster.with_newest_catalog(newest).flatten() else { return };
        let count = u32::try_from(map.shards().len()).unwrap_or(u32::MAX);
        let (after, shard_count) = (map.generation(), count.saturating_add(MORE_SHARDS));
        self.journal.record(format_args!("{shard_count} shards"));
        self.apply_command(|| AddGeneration { after, shard_count }).await;
    }

    /// Returns whether the command was applied.
    pub(crate) async fn set_node_state(&self, node: &NodeId, state: NodeState) -> bool {
        self.apply_command(|| SetNodeState { node: node.clone(), state }).await.is_some()
    }

    /// Applies a command to the catalog, with retries.
    async fn apply_command<R: CatalogRequest>(
        &self,
        request: impl Fn() -> R,
    ) -> Option<R::Response> {
        for _ in 0..ATTEMPTS {
            let catalog = MetastoreClient::new(self.metastore.clone(), self.cluster.clock.clone());
            let asked = async { catalog.apply(request()).await.map_err(ServiceError::from) };
            match self.cluster.clock.timeout(POLL_INTERVAL * 10, asked).await {
                Some(Ok(response)) => return Some(response),
                Some(Err(ServiceError { kind: ErrorKind::Unavailable, .. })) | None => {}
                Some(Err(error)) => {
                    self.journal.record(format_args!("an order was refused: {error}"));
                }
            }
            self.sleep(POLL_INTERVAL).await;
        }
        None
    }

    /// Cancels all drains.
    pub(crate) async fn end_drains(&self) {
        let draining = |state: &CatalogState| {
            let draining = state.nodes().filter(|node| node.state == NodeState::Draining);
            draining.map(|node| node.node.clone()).collect::<Vec<NodeId>>()
        };
        for node in self.cluster.with_newest_catalog(draining).unwrap_or_default() {
            self.set_node_state(&node, NodeState::Active).await;
        }
    }
}
