//! openraft instantiated for Clew: one non-generic set of types for all groups, so that a host can
//! keep shards and the metastore side by side. Nothing here leaves the crate.

use std::any::Any;
use std::fmt;

use bytes::Bytes;
use openraft::EntryPayload;

use crate::ids::{LogId, NodeAddr, ReplicaId};
use crate::openraft_machine::BoxedMachine;
use crate::runtime::RaftRuntime;

openraft::declare_raft_types!(
    /// openraft's type configuration.
    pub(crate) RaftTypeConfig:
        D = LogCommand,
        R = ApplyResponse,
        NodeId = u64,
        Node = NodeAddr,
        AsyncRuntime = RaftRuntime,
);

type LeaderId = openraft::impls::leader_id_adv::LeaderId<u64, u64>;

pub(crate) type Raft = openraft::Raft<RaftTypeConfig, BoxedMachine>;
pub(crate) type RaftEntry = openraft::Entry<LeaderId, EntryPayload<LogCommand, RaftMembership>>;
pub(crate) type RaftLogId = openraft::LogId<LeaderId>;
pub(crate) type RaftVote = openraft::Vote<LeaderId>;
pub(crate) type RaftMembership = openraft::Membership<u64, NodeAddr>;
pub(crate) type StoredMembership = openraft::StoredMembership<LeaderId, RaftMembership>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<LeaderId, RaftMembership>;
pub(crate) type Snapshot = openraft::Snapshot<LeaderId, RaftMembership, Bytes>;
pub(crate) type Fatal = openraft::errors::Fatal<RaftTypeConfig>;

pub(crate) fn raft_log_id(term: u64, leader: u64, index: u64) -> RaftLogId {
    RaftLogId::new(LeaderId { term, node_id: leader }, index)
}

/// What an entry asks the state machine to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LogCommand {
    /// Opaque bytes of the group's owner.
    Data(Bytes),
    /// Everything up to this entry is in flushed objects.
    Flushed(LogId),
}

/// For the logs of openraft, which must not show the data.
impl fmt::Display for LogCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LogCommand::Data(data) => write!(f, "{} bytes", data.len()),
            LogCommand::Flushed(upto) => write!(f, "flushed up to {upto}"),
        }
    }
}

/// The state machine's response, its type erased on the way through openraft.
pub(crate) struct ApplyResponse(Option<Box<dyn Any + Send + Sync>>);

impl ApplyResponse {
    pub(crate) fn none() -> ApplyResponse {
        ApplyResponse(None)
    }

    pub(crate) fn new<T: Send + Sync + 'static>(value: T) -> ApplyResponse {
        ApplyResponse(Some(Box::new(value)))
    }

    pub(crate) fn downcast<T: 'static>(self) -> Option<T> {
        self.0?.downcast::<T>().ok().map(|value| *value)
    }
}

impl fmt::Debug for ApplyResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "Reply(some)" } else { "Reply(none)" })
    }
}

impl From<RaftLogId> for LogId {
    fn from(id: RaftLogId) -> LogId {
        LogId { term: id.leader_id.term, replica: ReplicaId(id.leader_id.node_id), index: id.index }
    }
}

impl From<LogId> for RaftLogId {
    fn from(id: LogId) -> RaftLogId {
        raft_log_id(id.term, id.replica.0, id.index)
    }
}
