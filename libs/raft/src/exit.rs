//! The reasons why a replica stops.

use openraft::error::Fatal;

use crate::ids::GroupId;

/// The error text of openraft 0.9.25 (`Command::Replicate` in its `raft_core.rs`) for
/// [`ReplicaExit::Superseded`].
const CHANNEL_CLOSED: &str = "replication channel closed";

/// The error text of a write after the process has closed the log.
const LOG_CLOSED: &str = "the log store is closed";

/// Why a replica has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaExit {
    Closed,
    /// The leader had a snapshot for a replica that has just reported a later vote. The task that
    /// sends to this replica is already gone, and openraft ends the leader with an error, although
    /// it was about to step down anyway.
    Superseded,
    /// Its disk, its state machine or its code failed.
    Failed,
}

impl ReplicaExit {
    pub(crate) fn from_result(state: &Result<(), Fatal<u64>>) -> ReplicaExit {
        match state {
            Err(Fatal::StorageError(error)) if error.to_string().contains(CHANNEL_CLOSED) => {
                ReplicaExit::Superseded
            }
            // The process is shutting down, and closed the log before its replicas.
            Err(Fatal::StorageError(error)) if error.to_string().contains(LOG_CLOSED) => {
                ReplicaExit::Closed
            }
            // A task that panicked leaves the state at `Ok`.
            Ok(()) | Err(Fatal::StorageError(_) | Fatal::Panicked) => ReplicaExit::Failed,
            Err(Fatal::Stopped) => ReplicaExit::Closed,
        }
    }
}

/// Logs an unexpected exit.
pub(crate) fn log_exit(group: GroupId, state: &Result<(), Fatal<u64>>) {
    let reason = state.as_ref().err().map_or("its task panicked".to_owned(), ToString::to_string);
    match ReplicaExit::from_result(state) {
        ReplicaExit::Closed => {}
        ReplicaExit::Superseded => {
            tracing::warn!(%group, reason, "a leader has stopped, another one replaces it")
        }
        ReplicaExit::Failed => tracing::error!(%group, reason, "a replica has stopped"),
    }
}

#[cfg(test)]
mod tests {
    use openraft::{AnyError, StorageIOError};

    use super::*;

    #[test]
    fn only_a_leader_that_would_have_stepped_down_is_superseded() {
        let failed = |what: &str| {
            let error = StorageIOError::<u64>::read_snapshot(None, AnyError::error(what));
            ReplicaExit::from_result(&Err(Fatal::StorageError(error.into())))
        };
        assert_eq!(failed("replication channel closed"), ReplicaExit::Superseded);
        assert_eq!(failed(&crate::RaftGroupError::Closed.to_string()), ReplicaExit::Closed);
        assert_eq!(failed("the disk is full"), ReplicaExit::Failed);
        assert_eq!(ReplicaExit::from_result(&Err(Fatal::Panicked)), ReplicaExit::Failed);
        assert_eq!(ReplicaExit::from_result(&Err(Fatal::Stopped)), ReplicaExit::Closed);
        assert_eq!(ReplicaExit::from_result(&Ok(())), ReplicaExit::Failed);
    }
}
