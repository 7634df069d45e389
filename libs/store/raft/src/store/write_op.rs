//! The operations of a write to the log database.

use super::keys::{self, MetaKey};
use crate::ids::GroupId;

/// Whether a write must be on disk before it is reported as done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SyncMode {
    Yes,
    No,
}

/// One change to the database.
#[derive(Debug, Clone)]
pub(crate) enum WriteOp {
    Put {
        family: &'static str,
        key: Vec<u8>,
        value: Vec<u8>,
    },
    Delete {
        family: &'static str,
        key: Vec<u8>,
    },
    /// Use only where keys may exist: RocksDB processes all overlapping range tombstones on every
    /// flush and read.
    DeleteRange {
        family: &'static str,
        start: Vec<u8>,
        end: Vec<u8>,
    },
}

impl WriteOp {
    pub(crate) fn put_record(group: GroupId, record: MetaKey, value: Vec<u8>) -> WriteOp {
        WriteOp::Put { family: keys::META, key: keys::meta_key(group, record), value }
    }

    pub(super) fn bytes(&self) -> usize {
        match self {
            WriteOp::Put { key, value, .. } => key.len() + value.len(),
            WriteOp::Delete { key, .. } => key.len(),
            WriteOp::DeleteRange { start, end, .. } => start.len() + end.len(),
        }
    }
}
