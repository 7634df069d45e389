//! The tombstone of a removed replica: its vote, and the end of its log.
//!
//! Majorities were counted with what this replica had promised: its vote in a term, or that it has
//! an entry. If the replica is added again one day, an old candidate or leader may still use the
//! old list of members. So the replica neither votes nor leads until its log is as long as before,
//! and its vote is never forgotten (Ongaro, "Consensus: Bridging Theory and Practice", figure 3.1:
//! current term, vote and log are persistent state). With both, it is like any replica that was
//! down for a while. If it had tried to become leader for long before it was removed, the term of
//! its vote is higher than that of the group, which then elects a leader once more.

use super::keys::MetaKey;
use super::{LogStore, WriteOp, replica_from_bytes};
use crate::codec::{self, VoteMsg};
use crate::error::RaftGroupError;
use crate::ids::{GroupId, ReplicaId};
use crate::log;
use crate::types::{RaftLogId, RaftVote};

/// A replica that was on this disk, and may be again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RemovedReplica {
    /// Other replicas of the group are not bound by its promises.
    pub(crate) replica: ReplicaId,
    /// The last entry that its log ever had when it was removed.
    pub(crate) last: Option<RaftLogId>,
}

impl LogStore {
    /// The tombstone of the last removed replica, which may have been added again since.
    pub(crate) fn removed(&self, group: GroupId) -> Result<Option<RemovedReplica>, RaftGroupError> {
        let Some(record) = self.record(group, MetaKey::Removed)? else { return Ok(None) };
        let (replica, last) = codec::removed_from_msg(codec::unframe("removed replica", record)?)?;
        Ok(Some(RemovedReplica { replica: ReplicaId(replica), last }))
    }

    /// Deletes all data of a closed replica, except for its tombstone and its vote.
    pub(crate) async fn remove(&self, group: GroupId) -> Result<(), RaftGroupError> {
        let Some(replica) = self.record(group, MetaKey::Replica)? else { return Ok(()) };
        let replica = replica_from_bytes(&replica)?;
        let before = self.removed(group)?.filter(|before| before.replica == replica);
        let last = log::last_log_id(self, group)?.max(before.and_then(|before| before.last));
        let kept = self.removal_record(group, RemovedReplica { replica, last })?;
        self.drop_group(group, kept).await
    }

    /// The writes that preserve the tombstone and the vote.
    fn removal_record(
        &self,
        group: GroupId,
        removed: RemovedReplica,
    ) -> Result<Vec<WriteOp>, RaftGroupError> {
        let RemovedReplica { replica, last } = removed;
        let mut kept = vec![put(group, MetaKey::Removed, &codec::removed_to_msg(replica.0, last))];
        if let Some(vote) = self.vote(group)? {
            // Stored as uncommitted, so that this replica cannot take itself for the elected
            // leader.
            let given = RaftVote { committed: false, ..vote };
            kept.push(put(group, MetaKey::Vote, &codec::vote_to_msg(&given)));
        }
        Ok(kept)
    }

    /// The vote that the replica on this disk has given last.
    pub(crate) fn vote(&self, group: GroupId) -> Result<Option<RaftVote>, RaftGroupError> {
        let Some(record) = self.record(group, MetaKey::Vote)? else { return Ok(None) };
        Ok(Some(codec::vote_from_msg(&codec::unframe::<VoteMsg>("vote", record)?)?))
    }

    /// Records which replica of the group this disk holds, and deletes the leftovers of any other.
    pub(crate) async fn claim(
        &self,
        group: GroupId,
        replica: ReplicaId,
    ) -> Result<(), RaftGroupError> {
        if let Some(found) = self.record(group, MetaKey::Replica)? {
            let found = replica_from_bytes(&found)?;
            if found != replica {
                return Err(RaftGroupError::WrongReplica { group, wanted: replica, found });
            }
            return Ok(());
        }
        // Whatever else there is was written by a task that outlived the removal.
        let removed = self.removed(group)?.filter(|removed| removed.replica == replica);
        let mut ops = match removed {
            Some(removed) => self.removal_record(group, removed)?,
            None => Vec::new(),
        };
        ops.push(WriteOp::put_record(group, MetaKey::Replica, replica.0.to_be_bytes().to_vec()));
        self.drop_group(group, ops).await
    }
}

fn put(group: GroupId, record: MetaKey, message: &impl prost::Message) -> WriteOp {
    WriteOp::put_record(group, record, codec::frame(message))
}
