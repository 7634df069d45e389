//! The handles of an open replica: [`RaftGroup`] for a state machine, [`ShardGroup`] for a shard's
//! log.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::RwLock;
use tokio::sync::watch;

use crate::error::RaftGroupError;
use crate::exit::ReplicaExit;
use crate::ids::{GroupId, LogId, NodeAddr, ReplicaId};
use crate::leadership::Leadership;
use crate::machine::StateMachine;
use crate::registry::ReplicaRegistry;
use crate::replica::{CommittedEntry, GroupMembers, GroupStatus, Replica};
use crate::shard::ShardState;
use crate::types::{LogCommand, Raft};

/// A handle to this process's replica of a group; cheap to clone.
///
/// The replica runs until [`RaftGroup::shutdown`] (or that of its [`RaftHost`](crate::RaftHost)),
/// whether handles exist or not.
pub struct RaftGroup<S> {
    member: Arc<Replica>,
    state: Arc<RwLock<S>>,
    registry: Weak<ReplicaRegistry>,
}

/// A handle to this process's replica of a shard.
pub type ShardGroup = RaftGroup<ShardState>;

/// The result of a committed proposal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProposalResult<R> {
    pub log_id: LogId,
    /// The response of the state machine.
    pub response: R,
}

impl<S> Clone for RaftGroup<S> {
    fn clone(&self) -> Self {
        RaftGroup {
            member: Arc::clone(&self.member),
            state: Arc::clone(&self.state),
            registry: Weak::clone(&self.registry),
        }
    }
}

impl<S> fmt::Debug for RaftGroup<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Group({}, {})", self.member.group, self.member.replica)
    }
}

impl<S> RaftGroup<S> {
    pub(crate) fn new(
        member: Arc<Replica>,
        state: Arc<RwLock<S>>,
        registry: Weak<ReplicaRegistry>,
    ) -> RaftGroup<S> {
        RaftGroup { member, state, registry }
    }

    pub fn id(&self) -> GroupId {
        self.member.group
    }

    pub fn replica(&self) -> ReplicaId {
        self.member.replica
    }

    /// Who leads, as far as this replica knows; ends with no leader when the replica stops.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.member.leadership()
    }

    /// Why this replica has stopped; `None` while it runs. Its disk is in the same state as after a
    /// crash, so the replica can be opened again.
    pub fn exit_reason(&self) -> Option<ReplicaExit> {
        self.member.exit_reason()
    }

    /// The index of the last entry that is committed and applied on this replica. The channel
    /// closes when the replica has stopped.
    pub fn committed(&self) -> watch::Receiver<u64> {
        self.member.applied()
    }

    /// Confirms with a majority that this replica leads, and gives the index of the last entry that
    /// could have been committed before the call; it is applied here when the call returns.
    /// Concurrent callers share one exchange with the other replicas.
    ///
    /// # Errors
    /// [`RaftGroupError::NotLeader`], [`RaftGroupError::NoQuorum`], [`RaftGroupError::Stopped`].
    pub async fn read_index(&self) -> Result<u64, RaftGroupError> {
        self.member.read_index().await
    }

    /// The committed entries after `from_exclusive`, in order and without gaps: as many as fit into
    /// `bytes_max`, but at least one if there are any. Start with 0: entry 0 never carries data.
    ///
    /// # Errors
    /// [`RaftGroupError::Purged`] if entries after `from_exclusive` were purged.
    pub async fn read_committed(
        &self,
        from_exclusive: u64,
        bytes_max: usize,
    ) -> Result<Vec<CommittedEntry>, RaftGroupError> {
        self.member.read_committed(from_exclusive, bytes_max).await
    }

    /// The ID of the committed entry at `index`, if this replica still has it.
    ///
    /// # Errors
    /// [`RaftGroupError::Stopped`], [`RaftGroupError::Database`].
    pub async fn committed_id(&self, index: u64) -> Result<Option<LogId>, RaftGroupError> {
        self.member.committed_id(index).await
    }

    /// The payloads in the log of this replica after the last applied entry, with their indexes. It
    /// is unknown whether they are committed. This is for a replica whose group has lost its
    /// majority for good.
    ///
    /// # Errors
    /// [`RaftGroupError::Database`].
    pub async fn unapplied(&self) -> Result<Vec<(u64, Bytes)>, RaftGroupError> {
        let applied = *self.member.applied().borrow();
        let entries = self.member.log.entries(applied.saturating_add(1), u64::MAX, None).await?;
        let data = entries.into_iter().filter_map(|entry| match entry.payload {
            EntryPayload::Normal(LogCommand::Data(data)) => Some((entry.log_id.index, data)),
            _ => None,
        });
        Ok(data.collect())
    }

    /// The last purged entry.
    pub fn purged(&self) -> Option<LogId> {
        self.member.log.purged().map(LogId::from)
    }

    /// The effective membership on this replica.
    pub fn members(&self) -> GroupMembers {
        self.member.members()
    }

    /// Adds a replica that receives the log without a vote, or changes its address, and waits until
    /// it has nearly caught up. Call on the leader.
    ///
    /// # Errors
    /// [`RaftGroupError::Members`] if a change is in progress; as [`RaftGroup::read_index`]
    /// otherwise.
    pub async fn add_learner(
        &self,
        replica: ReplicaId,
        addr: NodeAddr,
    ) -> Result<(), RaftGroupError> {
        self.member.add_learner(replica, addr).await
    }

    /// Removes a replica that has no vote. Call on the leader.
    ///
    /// # Errors
    /// As [`RaftGroup::add_learner`].
    pub async fn remove_learner(&self, replica: ReplicaId) -> Result<(), RaftGroupError> {
        self.member.remove_learner(replica).await
    }

    /// Makes exactly these replicas the voters, through joint consensus. They must be voters or
    /// learners; other voters leave the group. Call on the leader.
    ///
    /// # Errors
    /// As [`RaftGroup::add_learner`].
    pub async fn set_voters(&self, voters: &BTreeSet<ReplicaId>) -> Result<(), RaftGroupError> {
        self.member.set_voters(voters).await
    }

    /// Transfers leadership to another voter, within `timeout`. Meanwhile,
    /// proposals wait, and then get [`RaftGroupError::NotLeader`]. Nothing is lost if it fails;
    /// this replica may then continue to lead.
    ///
    /// # Errors
    /// [`RaftGroupError::NotLeader`] if this replica does not lead, [`RaftGroupError::Members`] if
    /// the other one has no vote or did not take over in time, [`RaftGroupError::Stopped`].
    pub async fn transfer_leadership(
        &self,
        to: ReplicaId,
        timeout: Duration,
    ) -> Result<(), RaftGroupError> {
        self.member.transfer_leadership(to, timeout).await
    }

    /// Completes once the entry at `index` is applied here, so that what a leader's
    /// [`RaftGroup::read_index`] confirmed can be read from this replica.
    ///
    /// # Errors
    /// [`RaftGroupError::Stopped`].
    pub async fn wait_applied(&self, index: u64) -> Result<(), RaftGroupError> {
        self.member.wait_applied(index).await
    }

    /// Sets whether this replica starts an election when it hears from no leader.
    pub fn set_elections(&self, on: bool) {
        self.member.set_elections(on);
    }

    /// Whether this replica is initialized: it has a log or has voted.
    ///
    /// # Errors
    /// [`RaftGroupError::Stopped`].
    pub async fn is_initialized(&self) -> Result<bool, RaftGroupError> {
        self.member.raft.is_initialized().await.map_err(|fatal| self.member.fatal_error(&fatal))
    }

    /// Writes the first membership of a new group. Only one replica may do so, and only once.
    ///
    /// # Errors
    /// [`RaftGroupError::Members`] if the group is initialized, or this replica is not in `voters`.
    pub async fn initialize(
        &self,
        voters: BTreeMap<ReplicaId, NodeAddr>,
    ) -> Result<(), RaftGroupError> {
        self.member.initialize(voters).await
    }

    /// Starts an election, if this replica is a voter.
    ///
    /// # Errors
    /// [`RaftGroupError::LogMissing`], [`RaftGroupError::Stopped`].
    pub async fn elect(&self) -> Result<(), RaftGroupError> {
        self.member.elect().await
    }

    /// The current status of this replica.
    pub fn status(&self) -> GroupStatus {
        self.member.status()
    }

    /// Stops this replica; its state stays on disk.
    pub async fn shutdown(&self) {
        self.member.shutdown().await;
        if let Some(registry) = self.registry.upgrade() {
            registry.forget(&self.member);
        }
    }
}

impl<S: StateMachine> RaftGroup<S> {
    /// Proposes a command and waits up to `timeout` until it is committed and applied on this
    /// replica. A failed call may still take effect: see [`RaftGroupError`].
    ///
    /// # Errors
    /// [`RaftGroupError::NotLeader`], [`RaftGroupError::Unconfirmed`],
    /// [`RaftGroupError::Overloaded`], [`RaftGroupError::TooLarge`], [`RaftGroupError::Stopped`].
    pub async fn propose(
        &self,
        command: Bytes,
        timeout: Duration,
    ) -> Result<ProposalResult<S::Response>, RaftGroupError> {
        let (log_id, reply) = self.member.propose(LogCommand::Data(command), timeout).await?;
        let response = reply.downcast().ok_or(RaftGroupError::Closed)?;
        Ok(ProposalResult { log_id, response })
    }

    /// Replaces the entries up to `index` by a snapshot, and [erases](crate::LogStore::erase_deleted)
    /// them and earlier snapshots from this disk.
    ///
    /// # Errors
    /// [`RaftGroupError::Stopped`], or as [`crate::LogStore::erase_deleted`].
    pub async fn erase_log(&self, index: u64) -> Result<(), RaftGroupError> {
        const POLL_INTERVAL: Duration = Duration::from_millis(200);
        let Replica { group, raft, log, clock, .. } = &*self.member;
        self.wait_applied(index).await?;
        // openraft drops a request while it builds a snapshot, and delays a purge while it replicates.
        while log.store().purged_index(*group)? < index {
            let snapshot = raft.data_metrics().borrow_watched().snapshot;
            let requested = match snapshot.is_some_and(|last| last.index >= index) {
                true => raft.trigger().purge_log(index).await,
                false => raft.trigger().snapshot().await,
            };
            requested.map_err(|fatal| self.member.fatal_error(&fatal))?;
            clock.sleep(POLL_INTERVAL).await;
        }
        log.store().erase_deleted().await
    }

    /// Reads the locally applied state. Call [`RaftGroup::read_index`] first for a linearizable
    /// read. Keep the closure short, because it blocks applying.
    pub fn with_state<R>(&self, inspect: impl FnOnce(&S) -> R) -> R {
        inspect(&self.state.read())
    }
}

impl RaftGroup<ShardState> {
    /// Appends a payload to the shard's log and waits up to `timeout` until it is committed. A
    /// failed call may still take effect: see [`RaftGroupError`].
    ///
    /// # Errors
    /// As [`RaftGroup::propose`].
    pub async fn append(&self, payload: Bytes, timeout: Duration) -> Result<LogId, RaftGroupError> {
        let (log_id, _) = self.member.propose(LogCommand::Data(payload), timeout).await?;
        Ok(log_id)
    }

    /// Tells the shard that registered objects contain everything up to `upto`, so that every
    /// replica purges its log up to there. Returns the new watermark, which may be higher if
    /// somebody else was faster. Call it on the leader.
    ///
    /// # Errors
    /// [`RaftGroupError::Invalid`] if `upto` is not a committed entry of this log; as
    /// [`RaftGroup::propose`] otherwise.
    pub async fn advance_watermark(
        &self,
        upto: LogId,
        timeout: Duration,
    ) -> Result<LogId, RaftGroupError> {
        if let Some(watermark) = self.watermark()
            && watermark >= upto
        {
            return Ok(watermark);
        }
        let found = self.member.committed_id(upto.index).await?;
        if found != Some(upto) {
            return Err(RaftGroupError::Invalid(format!("this log has no committed entry {upto}")));
        }
        let (_, reply) = self.member.propose(LogCommand::Flushed(upto), timeout).await?;
        let watermark: Option<LogId> = reply.downcast().ok_or(RaftGroupError::Closed)?;
        watermark.ok_or_else(|| {
            RaftGroupError::Invalid(format!("there is nothing to flush up to {upto}"))
        })
    }

    /// The last entry that is in registered objects, as applied here. The log is never purged
    /// beyond it.
    pub fn watermark(&self) -> Option<LogId> {
        self.state.read().watermark()
    }
}

/// Makes openraft build a snapshot at each new watermark, which triggers the purge. Returns when
/// the replica stops.
pub(crate) async fn purge_to_watermark(raft: Raft, mut watermark: watch::Receiver<Option<LogId>>) {
    let mut progress = raft.data_metrics();
    let mut asked: Option<(LogId, Option<LogId>)> = None;
    loop {
        let wanted = *watermark.borrow_and_update();
        let built = progress.borrow_and_update().snapshot.map(LogId::from);
        // openraft ignores the request while it builds an earlier snapshot, so ask again when that
        // one is finished.
        if let Some(wanted) = wanted
            && Some(wanted) > built
            && asked != Some((wanted, built))
        {
            asked = Some((wanted, built));
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
        let has_stopped = tokio::select! {
            changed = watermark.changed() => changed.is_err(),
            changed = progress.changed() => changed.is_err(),
        };
        if has_stopped {
            return;
        }
    }
}

#[cfg(test)]
impl<S> RaftGroup<S> {
    pub(crate) fn member(&self) -> &Replica {
        &self.member
    }
}
