//! The errors of raft groups.

use clew_model::ErrorKind;

use crate::ids::{GroupId, LogId, NodeAddr, ReplicaId};

/// Why a call to a group, its log store or its host failed.
///
/// After a failed proposal, the outcome is *unknown*: it may still be committed later. Only
/// [`RaftGroupError::Overloaded`], [`RaftGroupError::TooLarge`] and [`RaftGroupError::Invalid`]
/// guarantee that it was never proposed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RaftGroupError {
    /// Another replica leads, or none is known to.
    #[error("not the leader of {group}: the leader is {}", leader_text(.leader))]
    NotLeader {
        group: GroupId,
        /// Who leads, as far as this replica knows.
        leader: Option<(ReplicaId, NodeAddr)>,
    },
    /// A majority did not confirm this leader in time.
    #[error("no majority confirmed the leader of {group}")]
    NoQuorum { group: GroupId },
    /// The proposal was submitted, but timed out.
    #[error("it is not known yet whether {group} has committed the proposal")]
    Unconfirmed { group: GroupId },
    /// The call timed out while waiting for a permit, so nothing was proposed.
    #[error("too many proposals are waiting in {group}")]
    Overloaded { group: GroupId },
    /// The payload is above the limit of one entry.
    #[error("a payload is too large: {bytes} bytes, the limit is {bytes_max}")]
    TooLarge {
        /// The size of the payload.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// The arguments contradict the group's state or each other.
    #[error("invalid request: {0}")]
    Invalid(String),
    /// The requested entries were purged; continue after `up_to`.
    #[error("the log is purged up to {up_to}")]
    Purged {
        /// The last purged entry.
        up_to: LogId,
    },
    /// A membership change is in progress, or the request contradicts the current membership.
    #[error("cannot change the members now: {0}")]
    Members(String),
    /// This process has no open replica of the group.
    #[error("this node does not run the group {0}")]
    NotOpen(GroupId),
    /// A replica that was removed and added again was asked to vote or lead before it caught up.
    #[error(
        "the replica of {0} on this node is still restoring its log, so it neither votes nor leads"
    )]
    LogMissing(GroupId),
    /// This process has an open replica of the group already.
    #[error("this node already runs the group {0}")]
    AlreadyOpen(GroupId),
    /// The disk, or the node that answered, belongs to another replica.
    #[error("this node has another replica of {group}: wanted {wanted}, found {found}")]
    WrongReplica {
        group: GroupId,
        /// The requested replica.
        wanted: ReplicaId,
        /// The replica that is here.
        found: ReplicaId,
    },
    /// A peer did not answer.
    #[error("cannot reach {target}: {reason}")]
    Unreachable {
        /// The peer.
        target: NodeAddr,
        /// The error message of the transport.
        reason: String,
    },
    /// The replica has stopped, on request or by a failure.
    #[error("the replica of {group} has stopped: {reason}")]
    Stopped { group: GroupId, reason: String },
    /// A write or sync failed, and nothing is written any more. The process has to exit, because
    /// another sync may report success for data that is lost.
    #[error("the log store has failed: {0}")]
    StoreFailed(String),
    /// The log store was closed.
    #[error("the log store is closed")]
    Closed,
    /// Stored or received bytes do not verify.
    #[error("{what} is damaged: {reason}")]
    Corrupt {
        /// Which record.
        what: &'static str,
        reason: String,
    },
    /// This process cannot continue with the stored state.
    #[error("{0}")]
    Unable(String),
    /// Reading the database, or opening it, failed.
    #[error("the log database failed: {0}")]
    Database(String),
}

fn leader_text(leader: &Option<(ReplicaId, NodeAddr)>) -> String {
    match leader {
        Some((replica, addr)) => format!("{replica} at {addr}"),
        None => "unknown".to_owned(),
    }
}

impl RaftGroupError {
    /// The category of the error, which decides whether to retry.
    pub fn kind(&self) -> ErrorKind {
        match self {
            RaftGroupError::NotLeader { .. }
            | RaftGroupError::NoQuorum { .. }
            | RaftGroupError::Unconfirmed { .. }
            | RaftGroupError::Unreachable { .. }
            | RaftGroupError::Stopped { .. }
            | RaftGroupError::StoreFailed(_)
            | RaftGroupError::LogMissing(_)
            | RaftGroupError::Closed => ErrorKind::Unavailable,
            RaftGroupError::Overloaded { .. } => ErrorKind::Overloaded,
            RaftGroupError::TooLarge { .. }
            | RaftGroupError::Invalid(_)
            | RaftGroupError::Unable(_) => ErrorKind::Invalid,
            RaftGroupError::Purged { .. } | RaftGroupError::NotOpen(_) => ErrorKind::NotFound,
            RaftGroupError::Members(_) | RaftGroupError::AlreadyOpen(_) => ErrorKind::Conflict,
            RaftGroupError::WrongReplica { .. } => ErrorKind::Fenced,
            RaftGroupError::Corrupt { .. } => ErrorKind::Corrupt,
            RaftGroupError::Database(_) => ErrorKind::Internal,
        }
    }

    pub(crate) fn corrupt(what: &'static str, reason: impl ToString) -> RaftGroupError {
        RaftGroupError::Corrupt { what, reason: reason.to_string() }
    }
}

#[cfg(feature = "rocksdb")]
impl From<rocksdb::Error> for RaftGroupError {
    fn from(error: rocksdb::Error) -> RaftGroupError {
        match error.kind() {
            rocksdb::ErrorKind::Corruption => {
                RaftGroupError::corrupt("log database", error.into_string())
            }
            _ => RaftGroupError::Database(error.into_string()),
        }
    }
}
