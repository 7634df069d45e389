//! The open replicas of a process. A group can be open only once at a time.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::RwLock;

use crate::error::RaftGroupError;
use crate::ids::GroupId;
use crate::replica::Replica;

/// The replicas that are open, by group.
#[derive(Default)]
pub(crate) struct ReplicaRegistry {
    members: RwLock<BTreeMap<GroupId, ReplicaSlot>>,
}

enum ReplicaSlot {
    /// Reserved by an `open` in progress.
    Opening,
    Open(Arc<Replica>),
}

impl ReplicaSlot {
    fn member(&self) -> Option<Arc<Replica>> {
        match self {
            ReplicaSlot::Opening => None,
            ReplicaSlot::Open(member) => Some(Arc::clone(member)),
        }
    }
}

impl ReplicaRegistry {
    pub(crate) fn reserve(
        self: &Arc<Self>,
        group: GroupId,
    ) -> Result<ReplicaSlotGuard, RaftGroupError> {
        let mut members = self.members.write();
        if members.contains_key(&group) {
            return Err(RaftGroupError::AlreadyOpen(group));
        }
        members.insert(group, ReplicaSlot::Opening);
        Ok(ReplicaSlotGuard { registry: Arc::clone(self), group, kept: false })
    }

    pub(crate) fn get(&self, group: GroupId) -> Result<Arc<Replica>, RaftGroupError> {
        match self.members.read().get(&group) {
            Some(ReplicaSlot::Open(member)) => Ok(Arc::clone(member)),
            Some(ReplicaSlot::Opening) | None => Err(RaftGroupError::NotOpen(group)),
        }
    }

    /// The groups that are open or being opened.
    pub(crate) fn groups(&self) -> Vec<GroupId> {
        self.members.read().keys().copied().collect()
    }

    pub(crate) fn open_replicas(&self) -> Vec<Arc<Replica>> {
        self.members.read().values().filter_map(ReplicaSlot::member).collect()
    }

    /// Removes the replica, unless another one has taken its place.
    pub(crate) fn forget(&self, member: &Arc<Replica>) {
        let mut members = self.members.write();
        if let Some(ReplicaSlot::Open(open)) = members.get(&member.group)
            && Arc::ptr_eq(open, member)
        {
            members.remove(&member.group);
        }
    }
}

/// Reserves the slot of a group while it opens, and frees it on failure or cancellation.
pub(crate) struct ReplicaSlotGuard {
    registry: Arc<ReplicaRegistry>,
    group: GroupId,
    kept: bool,
}

impl ReplicaSlotGuard {
    pub(crate) fn fill(mut self, member: &Arc<Replica>) {
        self.kept = true;
        self.registry.members.write().insert(self.group, ReplicaSlot::Open(Arc::clone(member)));
    }
}

impl Drop for ReplicaSlotGuard {
    fn drop(&mut self) {
        if !self.kept {
            self.registry.members.write().remove(&self.group);
        }
    }
}
