//! One type of state machine for openraft, whose handle names that type. So a host can keep shards
//! and the metastore side by side, and openraft is compiled once.

use std::io;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{Stream, TryStreamExt as _};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use parking_lot::Mutex;

use crate::error::RaftGroupError;
use crate::types::{
    ApplyResponse, RaftEntry, RaftLogId, RaftTypeConfig, Snapshot, SnapshotMeta, StoredMembership,
};

/// Builds a snapshot while further entries are applied.
pub(crate) type PendingSnapshot = BoxFuture<'static, Result<Snapshot, RaftGroupError>>;

/// What openraft needs of the state machine of a group.
#[async_trait]
pub(crate) trait GroupMachine: Send + Sync + 'static {
    fn applied_state(&self) -> (Option<RaftLogId>, StoredMembership);

    /// Applies the entries, and makes them visible to readers. There is a response for each.
    fn apply(&mut self, entries: Vec<RaftEntry>) -> Result<Vec<ApplyResponse>, RaftGroupError>;

    /// Captures the state between two applies.
    async fn prepare_snapshot(&self) -> PendingSnapshot;

    async fn install_snapshot(&mut self, snapshot: Snapshot) -> Result<(), RaftGroupError>;

    async fn current_snapshot(&self) -> Result<Option<Snapshot>, RaftGroupError>;
}

pub(crate) struct BoxedMachine(pub(crate) Box<dyn GroupMachine>);

impl RaftStateMachine<RaftTypeConfig> for BoxedMachine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<RaftLogId>, StoredMembership)> {
        Ok(self.0.applied_state())
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<RaftTypeConfig>>> + Unpin + OptionalSend,
    {
        let (entries, responders): (Vec<_>, Vec<_>) = entries.try_collect().await?;
        let responses = self.0.apply(entries).map_err(io::Error::other)?;
        for (responder, response) in responders.into_iter().zip(responses) {
            if let Some(responder) = responder {
                responder.send(response);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder(Mutex::new(self.0.prepare_snapshot().await))
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: Bytes) -> io::Result<()> {
        let snapshot = Snapshot { meta: meta.clone(), snapshot };
        self.0.install_snapshot(snapshot).await.map_err(io::Error::other)
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        self.0.current_snapshot().await.map_err(io::Error::other)
    }
}

/// The lock only makes it `Sync`. openraft asks each builder for one snapshot.
pub(crate) struct SnapshotBuilder(Mutex<PendingSnapshot>);

impl RaftSnapshotBuilder<RaftTypeConfig> for SnapshotBuilder {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        self.0.get_mut().await.map_err(io::Error::other)
    }
}
