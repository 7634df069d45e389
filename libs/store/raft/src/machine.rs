//! In-memory state machines that are persisted as snapshots: the trait that users implement, and
//! its adapter to openraft.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use openraft::EntryPayload;
use parking_lot::RwLock;
use tokio::sync::watch;

use crate::error::RaftGroupError;
use crate::ids::{GroupId, LogId};
use crate::openraft_machine::{GroupMachine, PendingSnapshot};
use crate::runtime;
use crate::store::LogStore;
use crate::types::{
    ApplyResponse, LogCommand, RaftEntry, RaftLogId, Snapshot, SnapshotMeta, StoredMembership,
};

type SnapshotEncoder = Box<dyn FnOnce() -> Vec<u8> + Send + Sync>;

/// A deterministic state machine that a group replicates.
pub trait StateMachine: Send + Sync + 'static {
    /// What the proposer of a command gets when it is applied.
    type Response: Send + Sync + 'static;

    /// Applies the next committed command. This must be a pure function of the state, the ID and
    /// the command: no clock, no randomness, no I/O, and errors only as a response.
    fn apply(&mut self, log_id: LogId, command: Bytes) -> Self::Response;

    /// The whole state as bytes.
    fn snapshot(&self) -> Vec<u8>;

    /// Captures the state between two commands. The result encodes it while commands are applied.
    fn prepare_snapshot(&self) -> SnapshotEncoder {
        let bytes = self.snapshot();
        Box::new(move || bytes)
    }

    /// Replaces the state by that of a snapshot.
    ///
    /// # Errors
    /// [`RaftGroupError::Corrupt`] if the bytes are not a snapshot; the replica stops.
    fn restore(&mut self, snapshot: &[u8]) -> Result<(), RaftGroupError>;

    /// Whether this process can continue with the state; checked after each command and snapshot.
    /// If not, the replica stops, and another release can continue from here.
    ///
    /// # Errors
    /// [`RaftGroupError::Unable`] with the reason.
    fn check(&self) -> Result<(), RaftGroupError> {
        Ok(())
    }
}

/// Adapts a [`StateMachine`] to openraft.
pub(crate) struct StateMachineAdapter<S> {
    store: Arc<LogStore>,
    group: GroupId,
    state: Arc<RwLock<S>>,
    applied: Option<RaftLogId>,
    membership: StoredMembership,
    reached: watch::Sender<u64>,
    /// Snapshots are saved one at a time, because one may be built while another is installed.
    saving: Arc<tokio::sync::Mutex<()>>,
}

impl<S: StateMachine> StateMachineAdapter<S> {
    /// Loads the last snapshot into `state`. openraft then replays the rest of the log.
    pub(crate) async fn open(
        store: Arc<LogStore>,
        group: GroupId,
        state: Arc<RwLock<S>>,
    ) -> Result<StateMachineAdapter<S>, RaftGroupError> {
        let (from, to) = (Arc::clone(&store), Arc::clone(&state));
        let meta = runtime::blocking(move || match from.load_snapshot(group)? {
            Some((meta, bytes)) => {
                let mut state = to.write();
                state.restore(&bytes)?;
                state.check().map(|()| meta)
            }
            None => Ok(SnapshotMeta::default()),
        })
        .await?;
        Ok(StateMachineAdapter {
            store,
            group,
            state,
            applied: meta.last_log_id,
            membership: meta.last_membership,
            reached: watch::Sender::new(meta.last_log_id.map_or(0, |id| id.index)),
            saving: Arc::default(),
        })
    }

    /// The index up to which the state is current.
    pub(crate) fn applied_index(&self) -> watch::Receiver<u64> {
        self.reached.subscribe()
    }

    fn apply_one(&mut self, entry: RaftEntry) -> Result<ApplyResponse, RaftGroupError> {
        self.applied = Some(entry.log_id);
        let reply = match entry.payload {
            EntryPayload::Blank => ApplyResponse::none(),
            EntryPayload::Normal(command) => match command {
                LogCommand::Data(data) => {
                    ApplyResponse::new(self.state.write().apply(entry.log_id.into(), data))
                }
                // Only shard groups propose it.
                LogCommand::Flushed(_) => ApplyResponse::none(),
            },
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(entry.log_id), membership);
                ApplyResponse::none()
            }
        };
        self.state.read().check()?;
        Ok(reply)
    }
}

#[async_trait]
impl<S: StateMachine> GroupMachine for StateMachineAdapter<S> {
    fn applied_state(&self) -> (Option<RaftLogId>, StoredMembership) {
        (self.applied, self.membership.clone())
    }

    fn apply(&mut self, entries: Vec<RaftEntry>) -> Result<Vec<ApplyResponse>, RaftGroupError> {
        let replies = entries.into_iter().map(|entry| self.apply_one(entry)).collect();
        self.reached.send_replace(self.applied.map_or(0, |id| id.index));
        replies
    }

    async fn prepare_snapshot(&self) -> PendingSnapshot {
        let meta =
            SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() };
        let state = Arc::clone(&self.state);
        let encoder = runtime::blocking(move || Ok(state.read().prepare_snapshot())).await;
        let (store, group, saving) =
            (Arc::clone(&self.store), self.group, Arc::clone(&self.saving));
        Box::pin(async move {
            let bytes = runtime::blocking(move || encoder.map(|encode| encode())).await?;
            let _saving = saving.lock().await;
            // A newer one may have been installed meanwhile.
            let current = store.snapshot_meta(group)?.and_then(|meta| meta.last_log_id);
            if current <= meta.last_log_id {
                store.save_snapshot(group, &meta, &bytes).await?;
            }
            Ok(Snapshot { meta, snapshot: bytes.into() })
        })
    }

    async fn install_snapshot(&mut self, snapshot: Snapshot) -> Result<(), RaftGroupError> {
        let Snapshot { meta, snapshot: bytes } = snapshot;
        let state = Arc::clone(&self.state);
        let restored = runtime::blocking(move || {
            let mut state = state.write();
            state.restore(&bytes)?;
            state.check().map(|()| bytes)
        });
        let bytes = restored.await?;
        let saving = self.saving.lock().await;
        self.store.save_snapshot(self.group, &meta, &bytes).await?;
        drop(saving);
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership;
        self.reached.send_replace(self.applied.map_or(0, |id| id.index));
        Ok(())
    }

    async fn current_snapshot(&self) -> Result<Option<Snapshot>, RaftGroupError> {
        let (store, group) = (Arc::clone(&self.store), self.group);
        let loaded = runtime::blocking(move || store.load_snapshot(group)).await?;
        Ok(loaded.map(|(meta, bytes)| Snapshot { meta, snapshot: bytes.into() }))
    }
}
