//! What the leader of a shard does besides serving. It reports to the catalog that it leads,
//! changes the members of its group to those that the catalog wants, one change at a time, and
//! hands the leadership to the replica that should have it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{
    LeadOutcome, NoteLead, ReplicaId, ShardLeadership, ShardPlacement, SharedTopology,
};
use clew_raft::GroupMembers;
use clew_runtime::StopToken;
use tokio::sync::watch;

use crate::IngesterError;
use crate::hosting::{addr, raft_replica};
use crate::shard::{Shard, log_position};

/// How often the leader checks whether everything is as wanted; it also checks after every change.
const LOOK: Duration = Duration::from_secs(5);

/// The pause after a step that failed.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// How long a new replica may take to catch up in one attempt. It continues to catch up afterwards.
const CATCH_UP_MAX: Duration = Duration::from_secs(30);

/// How long a change of members may take in one attempt.
const CHANGE_MAX: Duration = Duration::from_secs(10);

/// How long a leader leads before it hands over to the replica that should lead. A replica that has
/// just come back should not lead before it has settled, and the leaders should not all move at
/// once.
const SETTLE: Duration = Duration::from_secs(10);

/// How long handing over may take.
const HAND_OVER_MAX: Duration = Duration::from_secs(4);

/// How long a leader waits before it repeats a report that the catalog refused. The time doubles
/// each time.
const REFUSED_FIRST: Duration = Duration::from_secs(1);
const REFUSED_MAX: Duration = Duration::from_secs(60);

/// What a leader has done so far.
struct LeaderProgress {
    noted: Option<ShardLeadership>,
    refused: Option<StaleLeader>,
    leads_since: Duration,
}

/// What the catalog did not take, as it knows of a later leader.
struct StaleLeader {
    lead: ShardLeadership,
    pause: Duration,
    again_at: Duration,
}

impl StaleLeader {
    fn after(before: Option<StaleLeader>, lead: ShardLeadership, now: Duration) -> StaleLeader {
        let pause = match before {
            Some(before) if before.lead == lead => (2 * before.pause).min(REFUSED_MAX),
            _ => REFUSED_FIRST,
        };
        StaleLeader { lead, pause, again_at: now.saturating_add(pause) }
    }
}

impl Shard {
    /// Does a leader's duties whenever this replica leads, until `stop`.
    pub(crate) async fn run_duties(
        self: Arc<Shard>,
        mut topology: watch::Receiver<SharedTopology>,
        stop: StopToken,
    ) {
        loop {
            let mut leadership = self.group.leadership();
            match stop.run_until_stopped(leadership.wait_for(|now| now.is_leader)).await {
                Some(Ok(_)) => {}
                Some(Err(_)) | None => return,
            }
            let mut lost = self.group.leadership();
            tokio::select! {
                biased;
                () = stop.stopped() => return,
                _ = lost.wait_for(|now| !now.is_leader) => {}
                () = self.run_leader_tasks(&mut topology) => {}
            }
        }
    }

    async fn run_leader_tasks(&self, topology: &mut watch::Receiver<SharedTopology>) {
        let leads_since = self.deps.clock.monotonic();
        let mut duties = LeaderProgress { noted: None, refused: None, leads_since };
        loop {
            let now = topology.borrow_and_update().clone();
            let place = now.shards.get(&self.shard);
            let place = place.filter(|place| place.incarnation == self.incarnation);
            if let Err(error) = self.run_leader_round(place, &mut duties).await {
                tracing::debug!(shard = self.shard.0, %error, "the leader cannot finish a task \
                                                               yet, trying again");
                self.deps.clock.sleep(RETRY_DELAY).await;
                continue;
            }
            if let Some(Err(_)) = self.deps.clock.timeout(LOOK, topology.changed()).await {
                return;
            }
        }
    }

    /// One round of tasks. Each step begins only when the previous one is done.
    async fn run_leader_round(
        &self,
        place: Option<&ShardPlacement>,
        duties: &mut LeaderProgress,
    ) -> Result<(), IngesterError> {
        if place.is_some_and(|place| place.awaits) {
            // The catalog was restored: it has to be told again.
            duties.noted = None;
        }
        self.report_leadership(duties).await?;
        // A restored catalog does not know what it wants before it knows what there is.
        let Some(place) = place.filter(|place| !place.awaits) else { return Ok(()) };
        let wanted: BTreeSet<_> = place.placed.iter().copied().map(raft_replica).collect();
        let own = self.group.replica();
        let members = self.group.members();
        let voters: BTreeSet<_> = members.voters.keys().copied().collect();
        if voters != wanted || !members.learners.is_empty() {
            for replica in place.placed.iter().filter(|r| !voters.contains(&raft_replica(**r))) {
                tracing::info!(shard = self.shard.0, %replica, "adding a replica");
                let added = self.group.add_learner(raft_replica(*replica), addr(*replica));
                self.with_timeout(CATCH_UP_MAX, added).await?;
            }
            // A leader that has to go stays until another can lead.
            let mut next = wanted.clone();
            next.insert(own);
            if next != voters {
                self.with_timeout(CHANGE_MAX, self.group.set_voters(&next)).await?;
                tracing::info!(
                    shard = self.shard.0,
                    voters = names(&next),
                    "changed the members of a shard"
                );
            }
            for learner in self.group.members().learners.into_keys() {
                if !wanted.contains(&learner) {
                    self.with_timeout(CHANGE_MAX, self.group.remove_learner(learner)).await?;
                }
            }
            self.report_leadership(duties).await?;
        }
        let has_settled = self.deps.clock.monotonic().saturating_sub(duties.leads_since) >= SETTLE;
        match place.placed.first().copied().map(raft_replica) {
            Some(first) if first != own && (has_settled || !wanted.contains(&own)) => {
                let handed = self.group.transfer_leadership(first, HAND_OVER_MAX).await;
                // Once in a while is enough if the other one does not want to.
                duties.leads_since = self.deps.clock.monotonic();
                match handed {
                    Ok(()) => {
                        tracing::info!(shard = self.shard.0, to = %first, "handed the leadership \
                                                                           over");
                    }
                    Err(error) => {
                        tracing::info!(shard = self.shard.0, to = %first, %error, "could not hand \
                                                                                   the leadership \
                                                                                   over");
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Reports to the catalog who leads and who the members are. Only committed members are
    /// reported, because replicas that are no longer members are deleted.
    async fn report_leadership(&self, duties: &mut LeaderProgress) -> Result<(), IngesterError> {
        let leadership = *self.group.leadership().borrow();
        let members = self.group.members();
        let (members_index, own) = (members.index, self.group.replica());
        let lead = shard_leadership(leadership.term, own, members);
        if !leadership.is_leader || duties.noted.as_ref() == Some(&lead) {
            return Ok(());
        }
        let now = self.deps.clock.monotonic();
        let waits = |refused: &StaleLeader| refused.lead == lead && now < refused.again_at;
        if duties.refused.as_ref().is_some_and(waits) {
            return Ok(());
        }
        self.group.read_index().await?;
        self.group.wait_applied(members_index).await?;
        let (shard, incarnation) = (self.shard, self.incarnation);
        let flushed = self.group.watermark().map(log_position).unwrap_or_default();
        let note = NoteLead { shard, incarnation, lead: lead.clone(), flushed };
        match self.metastore.apply(note).await? {
            LeadOutcome::Noted => duties.noted = Some(lead),
            LeadOutcome::Stale | LeadOutcome::Closed => {
                tracing::debug!(shard = shard.0, "the catalog no longer accepts this leader");
                duties.refused = Some(StaleLeader::after(duties.refused.take(), lead, now));
            }
        }
        Ok(())
    }

    async fn with_timeout(
        &self,
        limit: Duration,
        step: impl Future<Output = Result<(), clew_raft::RaftGroupError>>,
    ) -> Result<(), IngesterError> {
        match self.deps.clock.timeout(limit, step).await {
            Some(done) => Ok(done?),
            None => Err(IngesterError::TimedOut("a change of members")),
        }
    }

    /// Hands the leadership over, if this replica has it and another one accepts it.
    pub(crate) async fn step_down(&self) {
        self.group.set_elections(false);
        let own = self.group.replica();
        let mut others: Vec<_> = self.group.members().voters.into_keys().collect();
        others.retain(|other| *other != own);
        for other in others {
            if !self.group.leadership().borrow().is_leader {
                return;
            }
            match self.group.transfer_leadership(other, HAND_OVER_MAX).await {
                Ok(()) => {
                    tracing::info!(shard = self.shard.0, to = %other, "handed the leadership over");
                }
                Err(error) => {
                    tracing::info!(shard = self.shard.0, to = %other, %error, "could not hand the \
                                                                               leadership over");
                }
            }
        }
    }
}

fn shard_leadership(
    term: u64,
    leader: clew_raft::ReplicaId,
    members: GroupMembers,
) -> ShardLeadership {
    let numbers = |replicas: Vec<clew_raft::ReplicaId>| {
        replicas.into_iter().map(|replica| ReplicaId(replica.0)).collect()
    };
    ShardLeadership {
        term,
        leader: ReplicaId(leader.0),
        members_index: members.index,
        voters: numbers(members.voters.into_keys().collect()),
        learners: numbers(members.learners.into_keys().collect()),
    }
}

fn names(replicas: &BTreeSet<clew_raft::ReplicaId>) -> String {
    replicas.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_catalog_refuses_is_told_less_and_less_often() {
        let lead = |term| ShardLeadership {
            term,
            leader: ReplicaId(1),
            members_index: 3,
            voters: vec![],
            learners: vec![],
        };
        let mut refused = None;
        let mut now = Duration::ZERO;
        let mut told = 0;
        while now < Duration::from_secs(3_600) {
            let next = StaleLeader::after(refused, lead(4), now);
            now = next.again_at;
            refused = Some(next);
            told += 1;
        }
        assert!(told < 70, "{told} times within an hour");
        let news = StaleLeader::after(refused, lead(5), now);
        assert_eq!(news.pause, REFUSED_FIRST);
    }
}
