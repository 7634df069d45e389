//! The tasks of a shard's leader besides serving. It reports its leadership to the catalog, changes
//! the group's membership to the catalog's placement, one change at a time, and transfers the
//! leadership to the preferred replica.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{
    LeadershipOutcome, ReplicaId, ReportLeadership, ShardLeadership, ShardPlacement,
};
use clew_raft::GroupMembers;
use clew_runtime::StopToken;

use crate::IngesterError;
use crate::hosting::{raft_replica, replica_addr};
use crate::shard::{Shard, log_position};

/// How often the leader compares its group with the placement; it also does after every topology
/// change.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The pause after a step that failed.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// How long a new replica may take to catch up in one attempt. It continues to catch up afterwards.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);

/// The timeout of one attempt at a membership change.
const MEMBERSHIP_CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a leader waits before a transfer to the preferred replica. A replica that has just come
/// back should not lead before it has settled, and the leaders should not all move at once.
const TRANSFER_DELAY: Duration = Duration::from_secs(10);

/// The timeout of a leader transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(4);

/// How long a leader waits before it repeats a report that the catalog refused. The time doubles
/// each time.
const REFUSED_FIRST: Duration = Duration::from_secs(1);
const REFUSED_MAX: Duration = Duration::from_secs(60);

/// What a leader has done so far.
struct LeaderProgress {
    reported: Option<ShardLeadership>,
    refused: Option<RejectedReport>,
    leads_since: Duration,
}

/// A leadership report that the catalog rejected because it knows a later leader, with its backoff.
struct RejectedReport {
    lead: ShardLeadership,
    pause: Duration,
    again_at: Duration,
}

impl RejectedReport {
    fn after(
        before: Option<RejectedReport>,
        lead: ShardLeadership,
        now: Duration,
    ) -> RejectedReport {
        let pause = match before {
            Some(before) if before.lead == lead => (2 * before.pause).min(REFUSED_MAX),
            _ => REFUSED_FIRST,
        };
        RejectedReport { lead, pause, again_at: now.saturating_add(pause) }
    }
}

impl Shard {
    /// Runs the leader's tasks whenever this replica leads, until `stop`.
    pub(crate) async fn run_leader_loop(self: Arc<Shard>, stop: StopToken) {
        while self.wait_until_elected(&stop).await {
            let mut lost = self.group.leadership();
            tokio::select! {
                biased;
                () = stop.stopped() => return,
                _ = lost.wait_for(|now| !now.is_leader) => {}
                () = self.run_leader_tasks() => {}
            }
        }
    }

    async fn run_leader_tasks(&self) {
        let mut topology = self.topology.clone();
        let leads_since = self.deps.clock.monotonic();
        let mut progress = LeaderProgress { reported: None, refused: None, leads_since };
        loop {
            let now = topology.borrow_and_update().clone();
            let placement = now.shards.get(&self.shard);
            let placement = placement.filter(|placement| placement.incarnation == self.incarnation);
            if let Err(error) = self.run_leader_round(placement, &mut progress).await {
                tracing::debug!(shard = self.shard.0, %error, "the leader cannot finish a task \
                                                               yet, trying again");
                self.deps.clock.sleep(RETRY_DELAY).await;
                continue;
            }
            if let Some(Err(_)) = self.deps.clock.timeout(CHECK_INTERVAL, topology.changed()).await
            {
                return;
            }
        }
    }

    /// One round of tasks. Each step begins only when the previous one is done.
    async fn run_leader_round(
        &self,
        placement: Option<&ShardPlacement>,
        progress: &mut LeaderProgress,
    ) -> Result<(), IngesterError> {
        if placement.is_some_and(|placement| placement.awaits_leader) {
            // The catalog was restored, so report again.
            progress.reported = None;
        }
        self.report_leadership(progress).await?;
        // A restored catalog has no placement until it has learned the current members.
        let Some(placement) = placement.filter(|placement| !placement.awaits_leader) else {
            return Ok(());
        };
        let desired: BTreeSet<_> = placement.placed.iter().copied().map(raft_replica).collect();
        let own = self.group.replica();
        let members = self.group.members();
        let voters: BTreeSet<_> = members.voters.keys().copied().collect();
        if voters != desired || !members.learners.is_empty() {
            for replica in placement.placed.iter().filter(|r| !voters.contains(&raft_replica(**r)))
            {
                tracing::info!(shard = self.shard.0, %replica, "adding a replica");
                let added = self.group.add_learner(raft_replica(*replica), replica_addr(*replica));
                self.with_timeout(CATCH_UP_TIMEOUT, added).await?;
            }
            // A leader that is to be removed stays a voter until it has transferred the leadership.
            let mut next = desired.clone();
            next.insert(own);
            if next != voters {
                self.with_timeout(MEMBERSHIP_CHANGE_TIMEOUT, self.group.set_voters(&next)).await?;
                tracing::info!(
                    shard = self.shard.0,
                    voters = format_replicas(&next),
                    "changed the members of a shard"
                );
            }
            for learner in self.group.members().learners.into_keys() {
                if !desired.contains(&learner) {
                    let removed = self.group.remove_learner(learner);
                    self.with_timeout(MEMBERSHIP_CHANGE_TIMEOUT, removed).await?;
                }
            }
            self.report_leadership(progress).await?;
        }
        let has_settled =
            self.deps.clock.monotonic().saturating_sub(progress.leads_since) >= TRANSFER_DELAY;
        match placement.placed.first().copied().map(raft_replica) {
            Some(first) if first != own && (has_settled || !desired.contains(&own)) => {
                self.transfer_leadership(first).await;
                // If the transfer failed, wait for another delay before the next attempt.
                progress.leads_since = self.deps.clock.monotonic();
            }
            _ => {}
        }
        Ok(())
    }

    /// Reports to the catalog who leads and who the members are. Only committed members are
    /// reported, because replicas that are no longer members are deleted.
    async fn report_leadership(&self, progress: &mut LeaderProgress) -> Result<(), IngesterError> {
        let leadership = *self.group.leadership().borrow();
        let members = self.group.members();
        let (members_index, own) = (members.index, self.group.replica());
        let lead = shard_leadership(leadership.term, own, members);
        if !leadership.is_leader || progress.reported.as_ref() == Some(&lead) {
            return Ok(());
        }
        let now = self.deps.clock.monotonic();
        let waits = |refused: &RejectedReport| refused.lead == lead && now < refused.again_at;
        if progress.refused.as_ref().is_some_and(waits) {
            return Ok(());
        }
        self.group.read_index().await?;
        self.group.wait_applied(members_index).await?;
        let (shard, incarnation) = (self.shard, self.incarnation);
        let flushed = self.group.watermark().map(log_position).unwrap_or_default();
        let note = ReportLeadership { shard, incarnation, lead: lead.clone(), flushed };
        match self.metastore.apply(note).await? {
            LeadershipOutcome::Noted => progress.reported = Some(lead),
            LeadershipOutcome::Stale | LeadershipOutcome::Closed => {
                tracing::debug!(shard = shard.0, "the catalog no longer accepts this leader");
                progress.refused = Some(RejectedReport::after(progress.refused.take(), lead, now));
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

    /// Transfers the leadership, if this replica has it and another one accepts it.
    pub(crate) async fn step_down(&self) {
        self.group.set_elections(false);
        let own = self.group.replica();
        let mut others: Vec<_> = self.group.members().voters.into_keys().collect();
        others.retain(|other| *other != own);
        for other in others {
            if !self.group.leadership().borrow().is_leader {
                return;
            }
            self.transfer_leadership(other).await;
        }
    }

    async fn transfer_leadership(&self, to: clew_raft::ReplicaId) {
        let shard = self.shard.0;
        match self.group.transfer_leadership(to, TRANSFER_TIMEOUT).await {
            Ok(()) => tracing::info!(shard, %to, "handed the leadership over"),
            Err(error) => tracing::info!(shard, %to, %error, "could not hand the leadership over"),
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

fn format_replicas(replicas: &BTreeSet<clew_raft::ReplicaId>) -> String {
    replicas.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejected_reports_back_off() {
        let lead = |term| ShardLeadership { term, ..ShardLeadership::default() };
        let mut refused = None;
        let mut now = Duration::ZERO;
        let mut reported = 0;
        while now < Duration::from_secs(3_600) {
            let next = RejectedReport::after(refused, lead(4), now);
            now = next.again_at;
            refused = Some(next);
            reported += 1;
        }
        assert!(reported < 70, "{reported} times within an hour");
        let news = RejectedReport::after(refused, lead(5), now);
        assert_eq!(news.pause, REFUSED_FIRST);
    }
}
