//! The reasons why a replica stops.

use crate::ids::GroupId;
use crate::types::Fatal;

/// The error text of a write after the process has closed the log.
const LOG_CLOSED: &str = "the log store is closed";

/// Why a replica has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaExit {
    Closed,
    /// Its disk, its state machine or its code failed.
    Failed,
}

impl ReplicaExit {
    pub(crate) fn from_result(state: &Result<(), Fatal>) -> ReplicaExit {
        match state {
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
pub(crate) fn log_exit(group: GroupId, state: &Result<(), Fatal>) {
    let reason = state.as_ref().err().map_or("its task panicked".to_owned(), ToString::to_string);
    match ReplicaExit::from_result(state) {
        ReplicaExit::Closed => {}
        ReplicaExit::Failed => tracing::error!(%group, reason, "a replica has stopped"),
    }
}

#[cfg(test)]
mod tests {
    use openraft::{ErrorSubject, ErrorVerb, StorageError};

    use super::*;

    #[test]
    fn closing_is_not_a_failure() {
        let failed = |what: &str| {
            let cause = std::io::Error::other(what);
            let error = StorageError::from_io_error(ErrorSubject::Logs, ErrorVerb::Write, cause);
            ReplicaExit::from_result(&Err(Fatal::StorageError(error)))
        };
        assert_eq!(failed(&crate::RaftGroupError::Closed.to_string()), ReplicaExit::Closed);
        assert_eq!(failed("the disk is full"), ReplicaExit::Failed);
        assert_eq!(ReplicaExit::from_result(&Err(Fatal::Panicked)), ReplicaExit::Failed);
        assert_eq!(ReplicaExit::from_result(&Err(Fatal::Stopped)), ReplicaExit::Closed);
        assert_eq!(ReplicaExit::from_result(&Ok(())), ReplicaExit::Failed);
    }
}
