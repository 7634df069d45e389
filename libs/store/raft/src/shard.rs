//! The state machine of a shard. It stores no data, only how far the log is applied and flushed,
//! and which members were in force at which point.
//!
//! The log itself is the write-ahead log of the shard. Once a prefix of it is in flushed objects, a
//! `Flushed` command moves the watermark. Every replica then builds a snapshot that ends at the
//! watermark, and openraft purges exactly up to there. Such a snapshot is older than the last
//! applied entry, so it must contain the members at the watermark. With the current members, a
//! follower that installs it and then receives the entries in between would count wrong majorities.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use clew_model::inject_bug;
use openraft::EntryPayload;
use parking_lot::RwLock;
use tokio::sync::watch;

use crate::codec::{self, LogIdMsg, StoredMembershipMsg};
use crate::error::RaftGroupError;
use crate::ids::{GroupId, LogId};
use crate::openraft_machine::{GroupMachine, PendingSnapshot};
use crate::store::keys::MetaKey;
use crate::store::{LogStore, SyncMode, WriteOp};
use crate::types::{
    ApplyResponse, LogCommand, RaftEntry, RaftLogId, Snapshot, SnapshotMeta, StoredMembership,
};

/// The applied index, watermark and memberships of a shard replica.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShardState {
    applied: Option<RaftLogId>,
    watermark: Option<RaftLogId>,
    /// In log order; the first is the one in force at the watermark.
    memberships: Vec<StoredMembership>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ShardStateMsg {
    #[prost(message, optional, tag = "1")]
    applied: Option<LogIdMsg>,
    #[prost(message, optional, tag = "2")]
    watermark: Option<LogIdMsg>,
    #[prost(message, repeated, tag = "3")]
    memberships: Vec<StoredMembershipMsg>,
}

impl ShardState {
    /// The last entry that is in flushed objects.
    pub fn watermark(&self) -> Option<LogId> {
        self.watermark.map(LogId::from)
    }

    fn apply(&mut self, entry: RaftEntry) -> ApplyResponse {
        self.applied = Some(entry.log_id);
        match entry.payload {
            EntryPayload::Blank => ApplyResponse::none(),
            EntryPayload::Membership(membership) => {
                self.memberships.push(StoredMembership::new(Some(entry.log_id), membership));
                ApplyResponse::none()
            }
            EntryPayload::Normal(command) => match command {
                LogCommand::Data(_) => ApplyResponse::none(),
                LogCommand::Flushed(id) => {
                    self.advance_watermark(id.into(), entry.log_id);
                    ApplyResponse::new(self.watermark())
                }
            },
        }
    }

    /// Moves the watermark, unless it is there already or the command claims more than there was
    /// when it was proposed.
    fn advance_watermark(&mut self, upto: RaftLogId, command: RaftLogId) {
        if Some(upto) <= self.watermark || upto >= command || upto.index >= command.index {
            return;
        }
        self.watermark = Some(upto);
        let below = self.memberships.partition_point(|stored| *stored.log_id() <= Some(upto));
        self.memberships.drain(..below.saturating_sub(1));
    }

    pub(crate) fn current_membership(&self) -> StoredMembership {
        self.memberships.last().cloned().unwrap_or_default()
    }

    fn at_watermark(&self) -> Option<ShardState> {
        let watermark = self.watermark?;
        let in_force = self.memberships.first();
        inject_bug!("bug::members_of_now", let in_force = self.memberships.last());
        Some(ShardState {
            applied: Some(watermark),
            watermark: Some(watermark),
            memberships: in_force.cloned().into_iter().collect(),
        })
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let state = self.at_watermark()?;
        let meta = SnapshotMeta {
            last_log_id: state.applied,
            last_membership: state.current_membership(),
        };
        Some(Snapshot { meta, snapshot: state.encode().into() })
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        codec::frame(&ShardStateMsg {
            applied: self.applied.map(codec::log_id_to_msg),
            watermark: self.watermark.map(codec::log_id_to_msg),
            memberships: self.memberships.iter().map(codec::stored_membership_to_msg).collect(),
        })
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<ShardState, RaftGroupError> {
        let msg: ShardStateMsg = codec::unframe("shard state", bytes)?;
        let memberships = msg.memberships.into_iter().map(codec::stored_membership_from_msg);
        let state = ShardState {
            applied: codec::log_id_option(&msg.applied)?,
            watermark: codec::log_id_option(&msg.watermark)?,
            memberships: memberships.collect::<Result<_, _>>()?,
        };
        if state.watermark > state.applied {
            return Err(RaftGroupError::corrupt(
                "shard state",
                "its watermark is above its last entry",
            ));
        }
        if state.memberships.last().is_some_and(|last| *last.log_id() > state.applied) {
            return Err(RaftGroupError::corrupt(
                "shard state",
                "it has members that are newer than its last entry",
            ));
        }
        Ok(state)
    }
}

/// Adapts a [`ShardState`] to openraft.
pub(crate) struct ShardMachine {
    store: Arc<LogStore>,
    group: GroupId,
    state: Arc<RwLock<ShardState>>,
    reached: watch::Sender<u64>,
    watermark: watch::Sender<Option<LogId>>,
}

impl ShardMachine {
    pub(crate) fn open(
        store: Arc<LogStore>,
        group: GroupId,
    ) -> Result<ShardMachine, RaftGroupError> {
        let state = match store.record(group, MetaKey::Shard)? {
            Some(record) => ShardState::decode(record)?,
            None => ShardState::default(),
        };
        Ok(ShardMachine {
            store,
            group,
            reached: watch::Sender::new(state.applied.map_or(0, |id| id.index)),
            watermark: watch::Sender::new(state.watermark()),
            state: Arc::new(RwLock::new(state)),
        })
    }

    pub(crate) fn state(&self) -> Arc<RwLock<ShardState>> {
        Arc::clone(&self.state)
    }

    pub(crate) fn applied_index(&self) -> watch::Receiver<u64> {
        self.reached.subscribe()
    }

    pub(crate) fn watermark(&self) -> watch::Receiver<Option<LogId>> {
        self.watermark.subscribe()
    }

    fn save(&self) -> WriteOp {
        WriteOp::put_record(self.group, MetaKey::Shard, self.state.read().encode())
    }

    fn publish(&self) {
        let state = self.state.read();
        self.reached.send_replace(state.applied.map_or(0, |id| id.index));
        self.watermark.send_if_modified(|watermark| {
            std::mem::replace(watermark, state.watermark()) != *watermark
        });
    }
}

#[async_trait]
impl GroupMachine for ShardMachine {
    fn applied_state(&self) -> (Option<RaftLogId>, StoredMembership) {
        let state = self.state.read();
        (state.applied, state.current_membership())
    }

    fn apply(&mut self, entries: Vec<RaftEntry>) -> Result<Vec<ApplyResponse>, RaftGroupError> {
        let replies = {
            let mut state = self.state.write();
            entries.into_iter().map(|entry| state.apply(entry)).collect()
        };
        // A crash may lose it: the entries are applied again then.
        self.store.write_unsynced(vec![self.save()])?;
        self.publish();
        Ok(replies)
    }

    async fn prepare_snapshot(&self) -> PendingSnapshot {
        let snapshot = self.state.read().snapshot();
        let missing = || RaftGroupError::corrupt("shard state", "purged without a watermark");
        Box::pin(std::future::ready(snapshot.ok_or_else(missing)))
    }

    async fn install_snapshot(&mut self, snapshot: Snapshot) -> Result<(), RaftGroupError> {
        let (meta, state) = (snapshot.meta, ShardState::decode(snapshot.snapshot)?);
        if state.applied != meta.last_log_id || state.current_membership() != meta.last_membership {
            return Err(RaftGroupError::corrupt(
                "shard state",
                "it does not match its description",
            ));
        }
        *self.state.write() = state;
        self.store.write(vec![self.save()], SyncMode::Yes).await?;
        self.publish();
        Ok(())
    }

    async fn current_snapshot(&self) -> Result<Option<Snapshot>, RaftGroupError> {
        Ok(self.state.read().snapshot())
    }
}

#[cfg(test)]
mod tests;
