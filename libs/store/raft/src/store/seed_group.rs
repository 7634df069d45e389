//! Starts a group from a given state. This is how a state machine continues after losing its
//! majority or its disks.
//!
//! The group starts with one voter and a snapshot, as if everything up to an index had been applied
//! and purged. Other replicas join with empty disks and receive the snapshot.

use std::collections::BTreeMap;

use openraft::Membership;

use super::keys::MetaKey;
use super::{LogStore, SyncMode, WriteOp};
use crate::codec;
use crate::error::RaftGroupError;
use crate::ids::{GroupId, NodeAddr, ReplicaId};
use crate::types::{RaftVote, SnapshotMeta, StoredMembership, raft_log_id};

/// The first term of a seeded group. Replicas of an earlier group with the same ID cannot
/// interfere, because they address replica IDs that no longer exist.
const FIRST_TERM: u64 = 1;

impl LogStore {
    /// Makes this disk the only voter of a group whose state machine is in `snapshot`, as of log
    /// index `index`. What the disk held of the group before is gone. `replica` must be fresh, and
    /// no replica of the group may be open. After a crash on the way the disk holds no replica:
    /// call it again.
    ///
    /// # Errors
    /// [`RaftGroupError::Invalid`] for an index that no log reaches;
    /// [`RaftGroupError::StoreFailed`].
    pub async fn seed_group(
        &self,
        group: GroupId,
        replica: ReplicaId,
        addr: NodeAddr,
        index: u64,
        snapshot: &[u8],
    ) -> Result<(), RaftGroupError> {
        if index >= codec::NUMBER_MAX {
            return Err(RaftGroupError::Invalid(format!("no log reaches index {index}")));
        }
        self.drop_group(group, Vec::new()).await?;
        let last = raft_log_id(FIRST_TERM, replica.0, index);
        let members = Membership::from(BTreeMap::from([(replica.0, addr)]));
        let meta = SnapshotMeta {
            last_log_id: Some(last),
            last_membership: StoredMembership::new(Some(last), members),
        };
        self.save_snapshot(group, &meta, snapshot).await?;
        let purged = codec::frame(&codec::log_id_to_msg(last));
        // No vote is older than the log.
        let vote = codec::frame(&codec::vote_to_msg(&RaftVote::new(FIRST_TERM, replica.0)));
        // The record of the replica comes last: without it, there is no replica.
        let ops = vec![
            WriteOp::put_record(group, MetaKey::Purged, purged),
            WriteOp::put_record(group, MetaKey::Vote, vote),
            WriteOp::put_record(group, MetaKey::Replica, replica.0.to_be_bytes().to_vec()),
        ];
        self.write(ops, SyncMode::Yes).await
    }
}
