//! Proposals, and the permits that limit how many are in flight.

use std::sync::Arc;
use std::time::Duration;

use clew_model::inject_bug;
use clew_runtime::Clock;
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use tokio::sync::oneshot::error::RecvError;
use tokio::sync::{OwnedSemaphorePermit, oneshot, watch};

use super::Replica;
use crate::error::RaftGroupError;
use crate::ids::LogId;
use crate::leadership::Leadership;
use crate::runtime;
use crate::types::{ApplyResponse, LogCommand, RaftTypeConfig};

/// Within this time, the next leader usually commits or truncates the entries of the former one.
const FORMER_LEADER_WAIT: Duration = Duration::from_secs(3);

impl Replica {
    /// Proposes a command and waits until it is committed and applied here.
    pub(crate) async fn propose(
        &self,
        command: LogCommand,
        timeout: Duration,
    ) -> Result<(LogId, ApplyResponse), RaftGroupError> {
        if let LogCommand::Data(data) = &command
            && data.len() > self.payload_bytes_max
        {
            let (bytes, bytes_max) = (data.len(), self.payload_bytes_max);
            return Err(RaftGroupError::TooLarge { bytes, bytes_max });
        }
        let mut is_submitted = false;
        let proposed = async {
            let waiting = Arc::clone(&self.admission).acquire_owned().await;
            let admission = waiting.map_err(|_| self.stopped_error("the replica was closed"))?;
            is_submitted = true;
            let term = ProposalTerm::current(self);
            let (responder, outcome) = ProgressResponder::<RaftTypeConfig, _>::complete_only();
            let submitted = self.raft.client_write_ff(command, Some(responder)).await;
            submitted.map_err(|fatal| self.fatal_error(&fatal))?;
            let pending =
                PendingProposal { outcome: Some(outcome), admission: Some(admission), term };
            let outcome =
                pending.outcome().await.ok_or(RaftGroupError::Unconfirmed { group: self.group })?;
            outcome.map_err(|_| self.stopped_error(self.stop_reason()))
        };
        match self.clock.timeout(timeout, proposed).await {
            Some(Ok(Ok(response))) => Ok((response.log_id.into(), response.data)),
            Some(Ok(Err(error))) => Err(self.write_error(error)),
            Some(Err(error)) => Err(error),
            None if is_submitted => Err(RaftGroupError::Unconfirmed { group: self.group }),
            None => Err(RaftGroupError::Overloaded { group: self.group }),
        }
    }
}

/// The leadership under which an entry was proposed.
///
/// openraft answers only when a later leader commits or replaces the entry, which may never happen.
/// So no wait for an answer may outlast its term by much.
#[derive(Clone)]
pub(super) struct ProposalTerm {
    proposed_under: Leadership,
    leadership: watch::Receiver<Leadership>,
    clock: Clock,
}

impl ProposalTerm {
    pub(super) fn current(replica: &Replica) -> ProposalTerm {
        let leadership = replica.leadership();
        let proposed_under = *leadership.borrow();
        ProposalTerm { proposed_under, leadership, clock: replica.clock.clone() }
    }

    /// `None` if the term has ended without an answer. The entry may be committed all the same.
    pub(super) async fn wait_for<T>(&mut self, answer: impl Future<Output = T>) -> Option<T> {
        let has_ended = async {
            inject_bug!("bug::proposal_outlives_term", std::future::pending::<()>().await);
            // An error means that the replica has stopped, which also ends the term.
            drop(self.leadership.wait_for(|now| *now != self.proposed_under).await);
            self.clock.sleep(FORMER_LEADER_WAIT).await;
        };
        tokio::select! {
            biased;
            answer = answer => Some(answer),
            () = has_ended => None,
        }
    }
}

/// A proposal that openraft has accepted. It keeps its permit even if the caller is cancelled, so that
/// abandoned proposals cannot pile up.
struct PendingProposal {
    outcome: Option<oneshot::Receiver<ClientWriteResult<RaftTypeConfig>>>,
    admission: Option<OwnedSemaphorePermit>,
    term: ProposalTerm,
}

impl PendingProposal {
    async fn outcome(mut self) -> Option<Result<ClientWriteResult<RaftTypeConfig>, RecvError>> {
        let result = self.term.wait_for(self.outcome.as_mut()?).await;
        self.outcome = None;
        result
    }
}

impl Drop for PendingProposal {
    fn drop(&mut self) {
        if let (Some(outcome), Some(admission)) = (self.outcome.take(), self.admission.take()) {
            let mut term = self.term.clone();
            runtime::detach(async move {
                term.wait_for(outcome).await;
                drop(admission);
            });
        }
    }
}
