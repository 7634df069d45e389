//! The local replica of a group, independent of its state machine: proposals, read indexes, reads
//! of the committed log, and membership changes.

mod proposal;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use clew_runtime::{Clock, Deps};
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{
    ChangeMembershipError, ClientWriteError, ForwardToLeader, LinearizableReadError, RaftError,
};
use openraft::raft::{AppendEntriesRequest, AppendError};
use openraft::{ChangeMembers, EntryPayload, Instant as _, ReadPolicy};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};

use self::proposal::ProposalTerm;
use crate::error::RaftGroupError;
use crate::exit::{ReplicaExit, log_exit};
use crate::ids::{GroupId, LogId, NodeAddr, ReplicaId};
use crate::leader_transfer::TransferFailures;
use crate::leadership::{Leadership, follow_leadership};
use crate::log::GroupLog;
use crate::snapshot_transfer::{SnapshotChunk, SnapshotReceiver};
use crate::store::RemovedReplica;
use crate::transport::Transport;
use crate::types::{Fatal, LogCommand, Raft, RaftEntry, RaftLogId, RaftTypeConfig};
use crate::wire::{RaftCall, RaftRequest, RaftResponse};

/// A leader that has not reached a majority for this long is reported as none. Three elections fit
/// into this time.
const QUORUM_ACK_TIMEOUT: Duration = Duration::from_secs(3);

/// The members of a group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GroupMembers {
    /// The log index of the membership entry.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// The replicas that vote.
    pub voters: BTreeMap<ReplicaId, NodeAddr>,
    /// The replicas that receive the log without a vote.
    pub learners: BTreeMap<ReplicaId, NodeAddr>,
}

/// One entry of the committed log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedEntry {
    pub log_id: LogId,
    /// The proposed payload; `None` for internal entries.
    pub data: Option<Bytes>,
}

/// The status of a replica, for `/status` and metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupStatus {
    pub group: GroupId,
    pub replica: ReplicaId,
    pub leadership: Leadership,
    /// On the leader: whether a majority has acknowledged it recently. A partitioned leader does
    /// not learn that it was deposed.
    pub has_quorum_ack: bool,
    /// The last entry in this replica's log.
    pub last_index: Option<u64>,
    /// The last entry that is committed and applied here.
    pub applied_index: u64,
    /// The last purged entry.
    pub purged: Option<LogId>,
    /// On the leader: the last entry each replica is known to have.
    pub replicated: BTreeMap<ReplicaId, Option<u64>>,
    /// The permits that proposals hold, or all of them during a leader transfer.
    pub pending_proposals: usize,
    /// Whether several leader transfers of this term have timed out, the last one recently.
    pub has_failing_transfers: bool,
}

/// What is shared by all handles of a replica.
pub(crate) struct Replica {
    pub(crate) group: GroupId,
    pub(crate) replica: ReplicaId,
    pub(crate) raft: Raft,
    pub(crate) log: Arc<GroupLog>,
    pub(crate) clock: Clock,
    applied: watch::Receiver<u64>,
    leadership: watch::Receiver<Leadership>,
    pub(crate) admission: Arc<Semaphore>,
    pub(crate) proposals_max: usize,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) election_max: Duration,
    pub(crate) transfer_failures: Mutex<TransferFailures>,
    /// Whether this replica may start elections. Locked while openraft is reconfigured.
    elections: Mutex<bool>,
    /// Set if the replica was removed from this disk before, and has been added again.
    removed: Option<RemovedReplica>,
    payload_bytes_max: usize,
    incoming_snapshot: Mutex<SnapshotReceiver>,
    rounds: ReadIndexRounds,
}

/// The arguments of [`Replica::new`].
pub(crate) struct ReplicaParts {
    pub(crate) group: GroupId,
    pub(crate) replica: ReplicaId,
    pub(crate) raft: Raft,
    pub(crate) log: Arc<GroupLog>,
    pub(crate) removed: Option<RemovedReplica>,
    pub(crate) applied: watch::Receiver<u64>,
    pub(crate) proposals_max: usize,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) election_max: Duration,
    pub(crate) payload_bytes_max: usize,
    pub(crate) snapshot_bytes_max: u64,
}

/// Confirmations of leadership, numbered in the order they begin. A caller is served by any that
/// began after it arrived, so that all who wait for one share the next.
#[derive(Default)]
struct ReadIndexRounds {
    begun: AtomicU64,
    /// The number and result of the latest finished round. A running round holds this lock.
    ended: tokio::sync::Mutex<Option<(u64, Result<u64, RaftGroupError>)>>,
}

impl Replica {
    pub(crate) fn new(parts: ReplicaParts, deps: &Deps) -> Arc<Replica> {
        let (sender, leadership) = watch::channel(Leadership::default());
        let (group, raft) = (parts.group, parts.raft.clone());
        deps.tasks.spawn(async move {
            follow_leadership(&raft, sender).await;
            log_exit(group, &raft.metrics().borrow_watched().running_state);
        });
        let member = Arc::new(Replica {
            group: parts.group,
            replica: parts.replica,
            raft: parts.raft,
            log: parts.log,
            clock: deps.clock.clone(),
            applied: parts.applied,
            leadership,
            admission: Arc::new(Semaphore::new(parts.proposals_max)),
            proposals_max: parts.proposals_max,
            transport: parts.transport,
            transfer_failures: Mutex::default(),
            elections: Mutex::new(true),
            removed: parts.removed,
            election_max: parts.election_max,
            payload_bytes_max: parts.payload_bytes_max,
            incoming_snapshot: Mutex::new(SnapshotReceiver::new(parts.snapshot_bytes_max)),
            rounds: ReadIndexRounds::default(),
        });
        if member.removed.is_some() {
            deps.tasks.spawn(enable_elections_when_caught_up(
                member.raft.clone(),
                Arc::downgrade(&member),
            ));
        }
        member
    }

    /// Whether this replica was removed from this disk once.
    pub(crate) fn was_removed(&self) -> bool {
        self.removed.is_some()
    }

    /// Whether the log is as long as it was when the replica was removed, so that it may vote and
    /// lead. Its old log counted towards majorities. With a shorter one, it could elect a leader
    /// that lacks committed entries.
    pub(crate) fn is_caught_up(&self) -> bool {
        self.removed.is_none_or(|removed| self.log.last() >= removed.last)
    }

    pub(crate) fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// See [`RaftGroup::exit_reason`](crate::RaftGroup::exit_reason).
    pub(crate) fn exit_reason(&self) -> Option<ReplicaExit> {
        self.leadership
            .has_changed()
            .is_err()
            .then(|| ReplicaExit::from_result(&self.raft.metrics().borrow_watched().running_state))
    }

    pub(crate) fn applied(&self) -> watch::Receiver<u64> {
        self.applied.clone()
    }

    /// Confirms that this replica leads and gives the index a read must wait for, which is applied
    /// here when it returns.
    pub(crate) async fn read_index(&self) -> Result<u64, RaftGroupError> {
        let arrived = self.rounds.begun.load(Ordering::SeqCst);
        let mut ended = self.rounds.ended.lock().await;
        let result = match ended.as_ref() {
            Some((round, result)) if *round > arrived => result.clone(),
            _ => {
                let round = self.rounds.begun.fetch_add(1, Ordering::SeqCst) + 1;
                let result = self.confirm_leadership().await;
                *ended = Some((round, result.clone()));
                result
            }
        };
        drop(ended);
        let index = result?;
        self.wait_applied(index).await?;
        Ok(index)
    }

    async fn confirm_leadership(&self) -> Result<u64, RaftGroupError> {
        match self.raft.get_read_log_id(ReadPolicy::ReadIndex).await {
            Ok((read, _)) => Ok(read.index()),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Err(self.not_leader_error(forward))
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                Err(RaftGroupError::NoQuorum { group: self.group })
            }
            Err(RaftError::Fatal(fatal)) => Err(self.fatal_error(&fatal)),
        }
    }

    pub(crate) async fn wait_applied(&self, index: u64) -> Result<(), RaftGroupError> {
        let mut applied = self.applied.clone();
        let reached = applied.wait_for(|applied| *applied >= index).await;
        reached.map(|_| ()).map_err(|_| self.stopped_error("the replica was closed"))
    }

    /// See [`RaftGroup::read_committed`](crate::RaftGroup::read_committed).
    pub(crate) async fn read_committed(
        &self,
        from_exclusive: u64,
        bytes_max: usize,
    ) -> Result<Vec<CommittedEntry>, RaftGroupError> {
        let upto = *self.applied.borrow();
        if from_exclusive >= upto {
            return Ok(Vec::new());
        }
        self.check_not_purged(from_exclusive)?;
        // Entry 0 is the first membership, so nothing is missed by starting after it.
        let first = from_exclusive + 1;
        let entries = self.log.entries(first, upto + 1, Some(bytes_max)).await?;
        if entries.first().map(|entry| entry.log_id.index) != Some(first) {
            // Either a purge has run since the check above, or the log is damaged.
            self.check_not_purged(from_exclusive)?;
            return Err(RaftGroupError::corrupt("log", format!("entry {first} is missing")));
        }
        Ok(entries.into_iter().map(committed_entry).collect())
    }

    fn check_not_purged(&self, from_exclusive: u64) -> Result<(), RaftGroupError> {
        match self.log.purged() {
            Some(purged) if from_exclusive < purged.index => {
                Err(RaftGroupError::Purged { up_to: purged.into() })
            }
            _ => Ok(()),
        }
    }

    /// The ID of the committed entry at `index`, if it is still in the log.
    pub(crate) async fn committed_id(&self, index: u64) -> Result<Option<LogId>, RaftGroupError> {
        if index > *self.applied.borrow() {
            return Ok(None);
        }
        let entries = self.log.entries(index, index + 1, None).await?;
        Ok(entries.first().map(|entry| entry.log_id.into()))
    }

    pub(crate) fn members(&self) -> GroupMembers {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let voters: BTreeSet<u64> = metrics.membership_config.voter_ids().collect();
        let decided = metrics.membership_config.log_id();
        let (index, term) = decided.map_or((0, 0), |id| (id.index, id.leader_id.term));
        let mut members = GroupMembers { index, term, ..GroupMembers::default() };
        for (replica, addr) in metrics.membership_config.nodes() {
            let side = match voters.contains(replica) {
                true => &mut members.voters,
                false => &mut members.learners,
            };
            side.insert(ReplicaId(*replica), addr.clone());
        }
        members
    }

    pub(crate) async fn add_learner(
        &self,
        id: ReplicaId,
        addr: NodeAddr,
    ) -> Result<(), RaftGroupError> {
        self.change_members(self.raft.add_learner(id.0, addr, true)).await?;
        // openraft returns once the learner is close. A re-added replica votes only when it has its
        // old log again, which ends before the entry that adds it, so wait for that entry.
        let added = self.members().index;
        let mut metrics = self.raft.metrics();
        let has_it = |all: &BTreeMap<u64, Option<RaftLogId>>| {
            all.get(&id.0).is_some_and(|last| last.is_some_and(|last| last.index >= added))
        };
        let seen = metrics.wait_until(|now| now.replication.as_ref().is_none_or(has_it)).await;
        match seen {
            Ok(now) if now.replication.is_some() => Ok(()),
            Ok(_) => Err(self.not_leader_error(ForwardToLeader::empty())),
            Err(_) => Err(self.stopped_error(self.stop_reason())),
        }
    }

    pub(crate) async fn remove_learner(&self, id: ReplicaId) -> Result<(), RaftGroupError> {
        let change = ChangeMembers::RemoveNodes(BTreeSet::from([id.0]));
        self.change_members(self.raft.change_membership(change, false)).await
    }

    pub(crate) async fn set_voters(
        &self,
        voters: &BTreeSet<ReplicaId>,
    ) -> Result<(), RaftGroupError> {
        let voters: BTreeSet<u64> = voters.iter().map(|voter| voter.0).collect();
        self.change_members(self.raft.change_membership(voters, false)).await
    }

    async fn change_members<T>(
        &self,
        change: impl Future<
            Output = Result<T, RaftError<RaftTypeConfig, ClientWriteError<RaftTypeConfig>>>,
        >,
    ) -> Result<(), RaftGroupError> {
        let result = ProposalTerm::current(self).wait_for(Box::pin(change)).await;
        match result.ok_or(RaftGroupError::Unconfirmed { group: self.group })? {
            Ok(_) => Ok(()),
            Err(RaftError::APIError(error)) => Err(self.write_error(error)),
            Err(RaftError::Fatal(fatal)) => Err(self.fatal_error(&fatal)),
        }
    }

    pub(crate) fn set_elections(&self, on: bool) {
        let mut elections = self.elections.lock();
        *elections = on;
        self.raft.runtime_config().elect(on && self.is_caught_up());
    }

    pub(crate) async fn elect(&self) -> Result<(), RaftGroupError> {
        if !self.is_caught_up() {
            return Err(RaftGroupError::LogMissing(self.group));
        }
        self.raft.trigger().elect(false).await.map_err(|fatal| self.fatal_error(&fatal))
    }

    pub(crate) fn status(&self) -> GroupStatus {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let replicated = metrics.replication.iter().flatten();
        let is_sole_voter = metrics.membership_config.voter_ids().eq([self.replica.0]);
        let is_acked = metrics
            .last_quorum_acked
            .is_some_and(|at| at.into_inner().elapsed() <= QUORUM_ACK_TIMEOUT);
        GroupStatus {
            group: self.group,
            replica: self.replica,
            leadership: *self.leadership.borrow(),
            has_quorum_ack: is_acked || (is_sole_voter && metrics.state.is_leader()),
            last_index: metrics.last_log_index,
            applied_index: *self.applied.borrow(),
            purged: self.log.purged().map(LogId::from),
            pending_proposals: self.proposals_max - self.admission.available_permits(),
            has_failing_transfers: self
                .transfer_failures
                .lock()
                .are_persistent(metrics.current_term, self.clock.monotonic()),
            replicated: replicated
                .map(|(replica, last)| (ReplicaId(*replica), last.map(|id| id.index)))
                .collect(),
        }
    }

    /// Handles a request from another replica of the group.
    pub(crate) async fn handle(&self, request: Bytes) -> Result<Bytes, RaftGroupError> {
        let RaftRequest { to, call } = RaftRequest::decode(request)?;
        if to != self.replica {
            let (group, found) = (self.group, self.replica);
            return Err(RaftGroupError::WrongReplica { group, wanted: to, found });
        }
        let is_willing = || *self.elections.lock() && self.is_caught_up();
        let fatal = |fatal: Fatal| self.fatal_error(&fatal);
        let response = match call {
            RaftCall::Append(append) => self.append(append).await?,
            RaftCall::Vote(_) if !self.is_caught_up() => {
                return Err(RaftGroupError::LogMissing(self.group));
            }
            RaftCall::Vote(vote) => {
                RaftResponse::Vote(self.raft.vote(vote).await.map_err(into_fatal).map_err(fatal)?)
            }
            RaftCall::CanLead => RaftResponse::Willing(is_willing()),
            RaftCall::Lead(_) if !is_willing() => RaftResponse::Willing(false),
            RaftCall::Lead(Some(transfer)) => {
                let accepted = self.raft.handle_transfer_leader(transfer).await.map_err(fatal)?;
                RaftResponse::Willing(accepted.is_ok())
            }
            RaftCall::Lead(None) => self.elect().await.map(|()| RaftResponse::Willing(true))?,
            RaftCall::Snapshot(chunk) => self.receive_snapshot(chunk).await?,
        };
        Ok(response.encode())
    }

    async fn append(
        &self,
        request: AppendEntriesRequest<RaftTypeConfig>,
    ) -> Result<RaftResponse, RaftGroupError> {
        let last = request.last_log_id();
        match self.raft.append_entries(request).await {
            Ok(Ok(accepted)) if accepted >= last => Ok(RaftResponse::Appended),
            Ok(Ok(_)) => Err(RaftGroupError::Invalid("not all entries were appended".to_owned())),
            Ok(Err(AppendError::Conflict { .. })) => Ok(RaftResponse::Conflict),
            Ok(Err(AppendError::HigherVote(vote))) => Ok(RaftResponse::HigherVote(vote)),
            Err(error) => Err(self.fatal_error(&into_fatal(error))),
        }
    }

    async fn receive_snapshot(&self, chunk: SnapshotChunk) -> Result<RaftResponse, RaftGroupError> {
        let (vote, metrics) = (chunk.vote, self.raft.server_metrics());
        let own_vote = metrics.borrow_watched().vote;
        // A former leader must not disturb the transfer of the current one.
        if own_vote > vote {
            return Ok(RaftResponse::Snapshot(own_vote));
        }
        let whole = self.incoming_snapshot.lock().add(chunk)?;
        let Some(snapshot) = whole else { return Ok(RaftResponse::Snapshot(own_vote)) };
        let installed = self.raft.install_full_snapshot(vote, snapshot).await;
        Ok(RaftResponse::Snapshot(installed.map_err(|fatal| self.fatal_error(&fatal))?.vote))
    }

    pub(crate) async fn shutdown(&self) {
        self.admission.close();
        if let Err(error) = self.raft.shutdown().await {
            tracing::error!(group = %self.group, %error, "a replica did not stop cleanly");
        }
    }

    pub(crate) fn stopped_error(&self, reason: impl ToString) -> RaftGroupError {
        RaftGroupError::Stopped { group: self.group, reason: reason.to_string() }
    }

    fn stop_reason(&self) -> String {
        match &self.raft.metrics().borrow_watched().running_state {
            Ok(()) => "the replica is stopping".to_owned(),
            Err(fatal) => fatal.to_string(),
        }
    }

    pub(crate) fn fatal_error(&self, fatal: &Fatal) -> RaftGroupError {
        self.stopped_error(fatal)
    }

    fn not_leader_error(&self, forward: ForwardToLeader<RaftTypeConfig>) -> RaftGroupError {
        let leader = forward.leader_id.map(ReplicaId).zip(forward.leader_node);
        RaftGroupError::NotLeader { group: self.group, leader }
    }

    fn write_error(&self, error: ClientWriteError<RaftTypeConfig>) -> RaftGroupError {
        match error {
            ClientWriteError::ForwardToLeader(forward)
            | ClientWriteError::LogEntryDiscarded(forward) => self.not_leader_error(forward),
            ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_)) => {
                RaftGroupError::Members("another change is in progress".to_owned())
            }
            ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::PreconditionFailed(_) => RaftGroupError::Members(error.to_string()),
        }
    }
}

fn into_fatal(error: RaftError<RaftTypeConfig>) -> Fatal {
    match error {
        RaftError::Fatal(fatal) => fatal,
        RaftError::APIError(never) => match never {},
    }
}

fn committed_entry(entry: RaftEntry) -> CommittedEntry {
    let data = match entry.payload {
        EntryPayload::Normal(command) => match command {
            LogCommand::Data(data) => Some(data),
            LogCommand::Flushed(_) => None,
        },
        EntryPayload::Blank | EntryPayload::Membership(_) => None,
    };
    CommittedEntry { log_id: entry.log_id.into(), data }
}

/// Enables elections on a re-added replica once it has caught up.
async fn enable_elections_when_caught_up(raft: Raft, member: Weak<Replica>) {
    let mut log = raft.data_metrics();
    loop {
        // Marked before the check, so that any later change wakes this loop.
        drop(log.borrow_and_update());
        let Some(member) = member.upgrade() else { return };
        if member.is_caught_up() {
            let elections = member.elections.lock();
            member.raft.runtime_config().elect(*elections);
            return;
        }
        drop(member);
        if log.changed().await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
impl Replica {
    /// How many confirmations of leadership have begun.
    pub(crate) fn rounds_begun(&self) -> u64 {
        self.rounds.begun.load(Ordering::SeqCst)
    }
}
