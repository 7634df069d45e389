//! Commands about the cluster and its members.

use std::sync::Arc;

use clew_ring::{MapGeneration, NodeId};

use super::CatalogState;
use crate::changes::ChangeLog;
use crate::command::{CreateCluster, IssueReplicaId, RegisterNode, SetNodeState};
use crate::generation::Generation;
use crate::ids::ReplicaId;
use crate::member::{NodeInfo, NodeState, ReplicaInfo};
use crate::outcome::{ClusterOutcome, CommandError, CommandOutcome};

/// Maximum number of nodes the catalog remembers.
pub(crate) const NODES_MAX: usize = 4_096;

/// Maximum number of nodes without data in the catalog. Kubernetes gives each new pod a new name,
/// and nobody says when an old one is gone for good. Beyond this number, the node that registered
/// the longest ago is forgotten.
pub(crate) const STATELESS_NODES_MAX: usize = 1_024;

/// Maximum number of replica IDs the catalog issues.
pub(crate) const REPLICAS_MAX: usize = 65_536;

const ADDR_BYTES_MAX: usize = 256;
const ZONE_BYTES_MAX: usize = 128;
const CAPACITY_MAX: u32 = 1_000_000;

impl CatalogState {
    pub(super) fn create_cluster(
        &mut self,
        command: &CreateCluster,
    ) -> Result<CommandOutcome, CommandError> {
        if let Some(cluster) = self.cluster {
            return Ok(CommandOutcome::Cluster(if cluster == command.cluster {
                ClusterOutcome::AlreadyCreated
            } else {
                ClusterOutcome::Different { cluster }
            }));
        }
        let map = MapGeneration::uniform(1, command.shard_count).map_err(CommandError::invalid)?;
        let generation = Generation { map: Arc::new(map), created_at: self.now };
        self.cluster = Some(command.cluster);
        self.incarnation = 1;
        self.generations.push(generation);
        // Readers have to start with a new view, because changes do not contain the ID of the
        // cluster.
        self.changes = ChangeLog::starting_after(self.revision);
        Ok(CommandOutcome::Cluster(ClusterOutcome::Created))
    }

    pub(super) fn register_node(
        &mut self,
        command: RegisterNode,
    ) -> Result<CommandOutcome, CommandError> {
        let RegisterNode { node, addr, zone, capacity, roles, features } = command;
        self.check_release(features)?;
        let invalid = |reason: String| Err(CommandError::Invalid { reason });
        if addr.is_empty() || addr.len() > ADDR_BYTES_MAX {
            return invalid(format!("the address must have 1 to {ADDR_BYTES_MAX} bytes"));
        }
        if zone.len() > ZONE_BYTES_MAX {
            return invalid(format!("the zone must have at most {ZONE_BYTES_MAX} bytes"));
        }
        if capacity == 0 || capacity > CAPACITY_MAX {
            return invalid(format!("invalid capacity {capacity}: use 1 to {CAPACITY_MAX}"));
        }
        if !self.nodes.contains_key(&node) {
            self.evict_stateless_node();
            if self.nodes.len() >= NODES_MAX {
                return Err(CommandError::full("nodes", NODES_MAX));
            }
        }
        let known = self.nodes.get(&node);
        let info = NodeInfo {
            node: node.clone(),
            addr,
            zone,
            capacity,
            roles,
            first_seen: known.map_or(self.now, |known| known.first_seen),
            last_seen: self.now,
            state: known.map_or_else(NodeState::default, |known| known.state),
            replica: known.and_then(|known| known.replica),
        };
        self.nodes.insert(node, info);
        Ok(CommandOutcome::NodeRegistered)
    }

    /// Forgets the least recently registered stateless node, if their limit is reached.
    fn evict_stateless_node(&mut self) {
        let stateless = || self.nodes.values().filter(|info| info.is_stateless());
        if stateless().count() < STATELESS_NODES_MAX {
            return;
        }
        let oldest = stateless().min_by_key(|info| (info.last_seen, &info.node));
        if let Some(oldest) = oldest.map(|info| info.node.clone()) {
            self.nodes.remove(&oldest);
        }
    }

    pub(super) fn issue_replica_id(
        &mut self,
        command: IssueReplicaId,
    ) -> Result<CommandOutcome, CommandError> {
        let IssueReplicaId { disk, node, holds } = command;
        if !self.nodes.contains_key(&node) {
            return Err(CommandError::UnknownNode);
        }
        let is_other = |replica: ReplicaId| match self.replicas.get(&disk) {
            Some(known) => known.replica != replica,
            None => self.replica_disks.contains_key(&replica) || replica.0 == 0,
        };
        if let Some(replica) = holds.filter(|replica| is_other(*replica)) {
            let reason = format!("replica {replica} belongs to another disk");
            return Err(CommandError::Invalid { reason });
        }
        if let Some(known) = self.replicas.get_mut(&disk) {
            let (replica, before) = (known.replica, std::mem::replace(&mut known.node, node));
            let now = known.node.clone();
            if let Some(left) = self.nodes.get_mut(&before).filter(|_| before != now)
                && left.replica == Some(replica)
            {
                left.replica = None;
            }
            self.attach(&now, replica);
            return Ok(CommandOutcome::Replica(replica));
        }
        if self.replicas.len() >= REPLICAS_MAX {
            return Err(CommandError::full("replicas", REPLICAS_MAX));
        }
        let last = self.replica_disks.last_key_value().map_or(0, |(replica, _)| replica.0);
        let next = last.max(self.replica_floor).checked_add(1);
        let next = next.ok_or_else(|| CommandError::full("replicas", usize::MAX))?;
        let replica = holds.unwrap_or(ReplicaId(next));
        self.replica_disks.insert(replica, disk);
        self.attach(&node, replica);
        self.replicas.insert(disk, ReplicaInfo { replica, disk, node });
        Ok(CommandOutcome::Replica(replica))
    }

    fn attach(&mut self, node: &NodeId, replica: ReplicaId) {
        if let Some(info) = self.nodes.get_mut(node) {
            info.replica = Some(replica);
        }
    }

    pub(super) fn set_node_state(
        &mut self,
        command: SetNodeState,
    ) -> Result<CommandOutcome, CommandError> {
        let node = self.nodes.get_mut(&command.node).ok_or(CommandError::UnknownNode)?;
        node.state = command.state;
        Ok(CommandOutcome::NodeStateSet)
    }
}
