//! When to let openraft transfer leadership. A transfer that fails costs an election, so the target
//! must be willing, and must have the whole log. Proposals wait meanwhile, so that it can catch up.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{InitializeError, RaftError};

use crate::error::RaftGroupError;
use crate::ids::{NodeAddr, ReplicaId};
use crate::replica::Replica;
use crate::wire::{RaftCall, RaftRequest, RaftResponse};

/// So many failed transfers in one term are no accident.
const PERSISTENT_FAILURES: u32 = 3;

/// A leader that has not tried again for this long is no longer asked to hand over.
const FAILURE_AGE_MAX: Duration = Duration::from_secs(60);

/// The transfers of one term that have timed out. Each of them has stalled the writes of the group.
#[derive(Debug, Default)]
pub(crate) struct TransferFailures {
    term: u64,
    count: u32,
    last_at: Duration,
}

impl TransferFailures {
    fn record(&mut self, term: u64, now: Duration) {
        let earlier = if term == self.term { self.count } else { 0 };
        *self = TransferFailures { term, count: earlier.saturating_add(1), last_at: now };
    }

    pub(crate) fn are_persistent(&self, term: u64, now: Duration) -> bool {
        term == self.term
            && self.count >= PERSISTENT_FAILURES
            && now < self.last_at + FAILURE_AGE_MAX
    }
}

impl Replica {
    /// See [`RaftGroup::transfer_leadership`](crate::RaftGroup::transfer_leadership).
    pub(crate) async fn transfer_leadership(
        &self,
        to: ReplicaId,
        timeout: Duration,
    ) -> Result<(), RaftGroupError> {
        let Some(addr) = self.members().voters.get(&to).cloned() else {
            return Err(RaftGroupError::Members(format!("{to} has no vote")));
        };
        if !self.leadership().borrow().is_leader {
            return Err(RaftGroupError::NotLeader { group: self.group, leader: None });
        }
        // Check before blocking any proposals: the target may be down or shutting down.
        if !self.can_lead(&addr, to).await {
            return Err(RaftGroupError::Members(format!("{to} cannot take over now")));
        }
        let handed = self.clock.timeout(timeout, self.step_down_for(to)).await;
        handed.unwrap_or_else(|| {
            let term = self.leadership().borrow().term;
            self.transfer_failures.lock().record(term, self.clock.monotonic());
            Err(RaftGroupError::Members(format!("{to} did not take over in time")))
        })
    }

    async fn step_down_for(&self, to: ReplicaId) -> Result<(), RaftGroupError> {
        // Taking all permits waits for the proposals in flight, and blocks new ones.
        let all = u32::try_from(self.proposals_max).unwrap_or(u32::MAX);
        let paused = self.admission.acquire_many(all).await;
        let _paused = paused.map_err(|_| self.stopped_error("the replica was closed"))?;
        self.wait_until_replicated(to).await?;
        self.raft
            .trigger()
            .transfer_leader(to.0)
            .await
            .map_err(|fatal| self.fatal_error(&fatal))?;
        let ended = self.leadership().wait_for(|now| !now.is_leader).await.map(drop);
        ended.map_err(|_| self.stopped_error("the replica was closed"))
    }

    async fn can_lead(&self, addr: &NodeAddr, to: ReplicaId) -> bool {
        let request = RaftRequest { to, call: RaftCall::CanLead }.encode();
        let sent = self.transport.send(addr, self.group, request);
        let response = self.clock.timeout(self.election_max, sent).await;
        response.is_some_and(|sent| {
            sent.and_then(RaftResponse::decode) == Ok(RaftResponse::Willing(true))
        })
    }

    /// Waits until the other replica has everything that is in the log here.
    async fn wait_until_replicated(&self, to: ReplicaId) -> Result<(), RaftGroupError> {
        let mut progress = self.raft.metrics();
        loop {
            {
                let now = progress.borrow_and_update();
                let there = now.replication.as_ref().and_then(|all| all.get(&to.0).copied());
                let Some(there) = there else {
                    return Err(RaftGroupError::NotLeader { group: self.group, leader: None });
                };
                if there.map(|id| id.index) >= now.last_log_index {
                    return Ok(());
                }
            }
            if progress.changed().await.is_err() {
                return Err(self.stopped_error("the replica was closed"));
            }
        }
    }

    /// See [`RaftGroup::initialize`](crate::RaftGroup::initialize).
    pub(crate) async fn initialize(
        &self,
        voters: BTreeMap<ReplicaId, NodeAddr>,
    ) -> Result<(), RaftGroupError> {
        let voters: BTreeMap<u64, NodeAddr> =
            voters.into_iter().map(|(replica, addr)| (replica.0, addr)).collect();
        match self.raft.initialize(voters).await {
            Ok(()) => Ok(()),
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {
                Err(RaftGroupError::Members("the group already exists".to_owned()))
            }
            Err(RaftError::APIError(error)) => Err(RaftGroupError::Members(error.to_string())),
            Err(RaftError::Fatal(fatal)) => Err(self.fatal_error(&fatal)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_count_within_one_term_and_expire() {
        let (mut failures, now) = (TransferFailures::default(), Duration::from_secs(100));
        [1, 2, 2].into_iter().for_each(|term| failures.record(term, now));
        assert!(!failures.are_persistent(2, now));
        failures.record(2, now);
        assert!(failures.are_persistent(2, now));
        assert!(
            !failures.are_persistent(3, now) && !failures.are_persistent(2, now + FAILURE_AGE_MAX)
        );
    }
}
