//! The work of the leader: it watches where the shards are, and proposes what [`plan_placements`]
//! finds to do. Every decision is in the catalog before anything moves, so the next leader
//! continues from there.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use clew_catalog::{
    CatalogCommand, CatalogState, ForgetNode, NodeId, RoleSet, Topology, plan_placements,
};
use clew_runtime::StopToken;
use futures::future::BoxFuture;

use crate::MetastoreError;
use crate::backlog::CheckpointProgress;
use crate::heartbeats::LastHeartbeat;
use crate::member::Metastore;

/// How often the leader checks for dead nodes.
const TICK: Duration = Duration::from_secs(1);

/// How long a new cluster waits for its first ingesters before it places shards on fewer.
const FIRST_WAIT: Duration = Duration::from_secs(15);

/// Ingesters that a new cluster waits for.
const FIRST_NODES: usize = 3;

/// How many nodes are forgotten in one round, so that moves of shards do not wait long.
const FORGOTTEN_PER_ROUND_MAX: usize = 16;

/// A topology, by its revision, and the nodes that were alive.
type SettledTopology = (u64, BTreeSet<NodeId>);

impl Metastore {
    /// Maintains the timeline, and runs the controller whenever this member leads, until `stop`.
    pub fn run(&self, stop: StopToken) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            tokio::join!(self.lead(&stop), self.maintain_timeline(&stop));
        })
    }

    async fn lead(&self, stop: &StopToken) {
        let mut leadership = self.0.group.leadership();
        loop {
            match stop.run_until_stopped(leadership.wait_for(|now| now.is_leader)).await {
                Some(Ok(_)) => {}
                Some(Err(_)) | None => return,
            }
            self.0.heartbeats.clear();
            self.0.record_leader_since();
            let mut lost = self.0.group.leadership();
            tokio::select! {
                biased;
                () = stop.stopped() => return,
                _ = lost.wait_for(|now| !now.is_leader) => {}
                () = self.control() => {}
                () = self.back_up_forever() => {}
            }
            self.0.time.clear_leader_state();
            self.0.pause_gauge.clear();
            self.0.backlog.clear();
        }
    }

    async fn control(&self) {
        let inner = &self.0;
        let mut committed = inner.group.committed();
        let revision = || inner.inspect(|state| state.topology_revision());
        let mut settled = None;
        loop {
            inner.pause_gauge.report(self.inspect(CatalogState::retention_pause).is_some());
            let clock = &inner.deps.clock;
            let progress = self.inspect(|state| CheckpointProgress::read(state, clock.now_unix()));
            inner.backlog.update(clock.monotonic(), progress);
            let planned = revision();
            if let Err(error) = self.control_once(&mut settled).await {
                tracing::debug!(%error, "cannot update the cluster now, trying again");
            }
            // Most commits are flushes, which do not change the topology.
            let moved =
                async { while committed.changed().await.is_ok() && revision() == planned {} };
            tokio::select! {
                () = moved => {}
                () = inner.heartbeats.new_node.notified() => {}
                () = inner.deps.clock.sleep(TICK) => {}
            }
        }
    }

    /// One round. `settled` is the state in which there was nothing left to do.
    async fn control_once(
        &self,
        settled: &mut Option<SettledTopology>,
    ) -> Result<(), MetastoreError> {
        let inner = &self.0;
        let topology = inner.inspect(|state| state.topology());
        if let Err(error) = self.raise_level(&topology).await {
            tracing::debug!(%error, "cannot raise the feature level now");
        }
        let (time, began) = (inner.deps.clock.monotonic(), inner.leader_since());
        let alive = inner.heartbeats.alive(&topology, time, began, inner.dead_after);
        if topology.shards.is_empty() && self.waits_for_nodes(&topology, time, began) {
            return Ok(());
        }
        let now = (topology.revision, alive.clone());
        if settled.as_ref() == Some(&now) {
            return Ok(());
        }
        // A deposed leader must not act on stale state.
        inner.group.read_index().await?;
        let mut commands = plan_placements(&topology, &alive);
        commands.extend(forget_stopped_nodes(&topology, &alive));
        *settled = commands.is_empty().then_some(now);
        let heard = inner.heartbeats.all();
        commands.retain(|command| !adds_unheard_node(command, &topology, &heard));
        for command in commands {
            log_plan(&topology, &alive, &command);
            let encoded = Bytes::from(command.encode(inner.deps.clock.now_unix()));
            if let CatalogCommand::ForgetNode(ForgetNode { node }) = &command {
                inner.heartbeats.forget(node);
            }
            let (_, outcome) = inner.apply(encoded, true).await?;
            tracing::debug!(?outcome, "applied a plan");
        }
        Ok(())
    }

    /// Whether a new cluster should wait for more ingesters before it places shards. If they were
    /// placed on the first ones alone, they would all have to move.
    fn waits_for_nodes(&self, topology: &Topology, now: Duration, began: Duration) -> bool {
        let ingesters = topology.nodes.iter().filter(|node| node.roles.contains(RoleSet::INGESTER));
        let expected = self.0.members.len().min(FIRST_NODES);
        let there = ingesters.filter(|node| node.replica.is_some()).count();
        there < expected && now.saturating_sub(began) < FIRST_WAIT
    }
}

/// Whether a command gives a replica to a node that this leader has never heard from. Such a node
/// counts as alive at first, so that it keeps its replicas, but it may be gone for good.
fn adds_unheard_node(
    command: &CatalogCommand,
    topology: &Topology,
    heard: &BTreeMap<NodeId, LastHeartbeat>,
) -> bool {
    let CatalogCommand::PlaceShard(place) = command else { return false };
    let added = place.to.iter().filter(|replica| !place.from.contains(replica));
    let mut nodes = added.filter_map(|replica| topology.node_for_replica(*replica));
    nodes.any(|info| !heard.contains_key(&info.node))
}

/// Commands that remove the dead nodes without data. On Kubernetes, each replaced pod leaves one
/// behind. A node that returns registers again.
fn forget_stopped_nodes(
    topology: &Topology,
    alive: &BTreeSet<NodeId>,
) -> impl Iterator<Item = CatalogCommand> {
    let stopped =
        topology.nodes.iter().filter(|info| info.is_stateless() && !alive.contains(&info.node));
    stopped
        .map(|info| CatalogCommand::ForgetNode(ForgetNode { node: info.node.clone() }))
        .take(FORGOTTEN_PER_ROUND_MAX)
}

fn log_plan(topology: &Topology, alive: &BTreeSet<NodeId>, command: &CatalogCommand) {
    let names = |replicas: &[clew_catalog::ReplicaId]| {
        let name = |replica: &clew_catalog::ReplicaId| match topology.node_for_replica(*replica) {
            Some(info) => format!("{}({replica})", info.node),
            None => replica.to_string(),
        };
        replicas.iter().map(name).collect::<Vec<_>>().join(",")
    };
    match command {
        CatalogCommand::PlaceShard(place) => tracing::info!(
            shard = place.shard.0,
            from = names(&place.from),
            to = names(&place.to),
            alive = alive.len(),
            "assigned new nodes to a shard"
        ),
        CatalogCommand::OpenShardLog(open) => {
            tracing::info!(shard = open.shard.0, on = names(&open.replicas), "opened a shard");
        }
        CatalogCommand::ForgetNode(forget) => {
            tracing::info!(node = %forget.node, "removed a stopped node that has no data");
        }
        _ => {}
    }
}
