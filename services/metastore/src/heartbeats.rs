//! Which nodes have sent heartbeats, in the memory of the leader. A new leader starts with an empty
//! list, and gives every node that it knows time to report.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clew_catalog::{FeatureRange, NodeId, Topology};
use clew_model::UnixNanos;
use clew_proto::metastore::v1::{DiskSpace, ReplicaReport, TenantRefusals};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// How long a node may be silent and still count as up, for leadership and status. Its replicas
/// stay where they are for longer.
pub(crate) const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(5);

/// The last heartbeat of each node.
#[derive(Debug, Default)]
pub(crate) struct Heartbeats {
    seen: Mutex<BTreeMap<NodeId, LastHeartbeat>>,
    /// When this leader first saw each node in the topology.
    registered: Mutex<BTreeMap<NodeId, Duration>>,
    /// Notified by the first heartbeat of a node.
    pub(crate) new_node: Notify,
}

#[derive(Debug, Clone)]
pub(crate) struct LastHeartbeat {
    pub(crate) at: Duration,
    pub(crate) leaving: bool,
    pub(crate) replicas: Vec<ReplicaReport>,
    pub(crate) features: FeatureRange,
    /// Whether it came from this process.
    pub(crate) is_own: bool,
    /// The wall clock of the sender.
    pub(crate) clock: Option<UnixNanos>,
    pub(crate) disk: Option<DiskSpace>,
    pub(crate) refusals: Vec<TenantRefusals>,
}

impl Heartbeats {
    pub(crate) fn record(&self, node: NodeId, seen: LastHeartbeat) {
        let is_new = self.seen.lock().insert(node, seen).is_none();
        if is_new {
            self.new_node.notify_one();
        }
    }

    /// Forgets everything: another member may have led meanwhile.
    pub(crate) fn clear(&self) {
        self.seen.lock().clear();
        self.registered.lock().clear();
    }

    /// For a node that was removed. If it registers again, its earlier silence does not count.
    pub(crate) fn forget(&self, node: &NodeId) {
        self.seen.lock().remove(node);
        self.registered.lock().remove(node);
    }

    pub(crate) fn all(&self) -> BTreeMap<NodeId, LastHeartbeat> {
        self.seen.lock().clone()
    }

    /// The other nodes with a recent heartbeat, and their clocks extrapolated to `now`.
    pub(crate) fn others(&self, now: Duration) -> Vec<(NodeId, Option<UnixNanos>)> {
        let since = |seen: &LastHeartbeat| now.saturating_sub(seen.at);
        let seen = self.seen.lock();
        let others = seen.iter().filter(|(_, s)| !s.is_own && since(s) <= HEARTBEAT_TIMEOUT);
        let clock = |seen: &LastHeartbeat| Some(seen.clock?.saturating_add(since(seen)));
        others.map(|(node, seen)| (node.clone(), clock(seen))).collect()
    }

    /// The nodes with a heartbeat within `silence`. Silence counts from `began` at the earliest, and from
    /// a node's registration, because its heartbeats are refused before that.
    pub(crate) fn alive(
        &self,
        topology: &Topology,
        now: Duration,
        began: Duration,
        silence: Duration,
    ) -> BTreeSet<NodeId> {
        let (seen, mut registered) = (self.seen.lock(), self.registered.lock());
        let first_listed = if registered.is_empty() { began } else { now };
        let with_time =
            |node: &NodeId| (node.clone(), registered.get(node).copied().unwrap_or(first_listed));
        let current = topology.nodes.iter().map(|info| with_time(&info.node)).collect();
        *registered = current;
        let is_alive = |node: &NodeId| {
            let last = seen.get(node).map_or(Duration::ZERO, |seen| seen.at).max(registered[node]);
            now.saturating_sub(last) <= silence
        };
        topology.nodes.iter().map(|info| info.node.clone()).filter(is_alive).collect()
    }
}

#[cfg(test)]
mod tests {
    use clew_catalog::{NodeInfo, NodeState, RoleSet};

    use super::*;

    #[test]
    fn a_node_that_registers_has_time_for_its_first_heartbeat() {
        let heartbeats = Heartbeats::default();
        let node = |name: &&str| NodeInfo {
            node: NodeId::parse(name).unwrap(),
            addr: String::new(),
            zone: String::new(),
            capacity: 1,
            roles: RoleSet::default(),
            first_seen: UnixNanos(0),
            last_seen: UnixNanos(0),
            state: NodeState::Active,
            replica: None,
        };
        let alive = |names: &[&str], second| {
            let topology =
                Topology { nodes: names.iter().map(node).collect(), ..Topology::default() };
            let [now, silence] = [second, 10].map(Duration::from_secs);
            let alive = heartbeats.alive(&topology, now, Duration::ZERO, silence);
            Vec::from_iter(alive.iter().map(NodeId::to_string)).join(" ")
        };
        assert_eq!(alive(&["old"], 1), "old");
        assert_eq!(
            [100, 110, 111].map(|second| alive(&["old", "new"], second)),
            ["new", "new", ""]
        );
        heartbeats.forget(&NodeId::parse("new").unwrap());
        assert_eq!(alive(&["old", "new"], 112), "new");
    }
}
