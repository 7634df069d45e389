//! Groups with several voters: leaders come and go, acknowledged entries stay.

use std::collections::BTreeSet;
use std::time::Duration;

use clew_raft::{GroupId, GroupOptions, RaftGroup, RaftGroupError, ReplicaId, ShardGroup};

use crate::rig::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_entries_survive_the_loss_of_the_leader() {
    let cluster = RaftTestCluster::new(3);
    let shards = cluster.open_shards(&GroupOptions::default()).await;
    let mut acked = Vec::new();
    for n in 0..10 {
        acked.push(append(&shards, n).await);
    }
    for round in 0..2 {
        let old = leader(&shards).await;
        cluster.set_cut(&old, true);
        let others = all_except(&shards, &old);
        let new = leader(&others).await;
        assert!(new.leadership().borrow().term > 0);

        // The old leader may not know yet, but it cannot confirm its leadership.
        let stale = old.read_index().await;
        let refused = matches!(
            stale,
            Err(RaftGroupError::NoQuorum { .. } | RaftGroupError::NotLeader { .. })
        );
        assert!(refused, "{stale:?}");

        let entries = committed_after(&new, 0).await;
        let found: Vec<_> = entries.iter().map(|entry| entry.log_id).collect();
        assert!(acked.iter().all(|id| found.contains(id)), "{acked:?} in {found:?}");
        for n in 0..5 {
            acked.push(append(&others, 100 * round + n).await);
        }

        cluster.set_cut(&old, false);
        let last = acked.last().unwrap().index;
        wait_until(&mut old.committed(), |index| *index >= last).await;
        let found = committed_after(&old, 0).await;
        assert!(acked.iter().all(|id| found.iter().any(|entry| entry.log_id == *id)));
    }
    // Every replica has the same log.
    let last = append(&shards, 999).await.index;
    let mut logs = Vec::new();
    for shard in &shards {
        wait_until(&mut shard.committed(), |index| *index >= last).await;
        let mut log = committed_after(shard, 0).await;
        log.retain(|entry| entry.log_id.index <= last);
        logs.push(log);
    }
    assert!(logs.windows(2).all(|pair| pair[0] == pair[1]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_a_majority_confirms_nothing_and_refuses_more() {
    let cluster = RaftTestCluster::new(3);
    let options = GroupOptions { proposals_max: 2, ..GroupOptions::default() };
    let shards = cluster.open_shards(&options).await;
    let short = Duration::from_millis(50);
    let old = loop {
        let old = leader(&shards).await;
        cluster.set_cut(&old, true);
        let lost = old.append(payload(0), short).await;
        if lost == Err(RaftGroupError::Unconfirmed { group: SHARD }) {
            break old;
        }
        // The first election was not over yet.
        assert!(matches!(lost, Err(RaftGroupError::NotLeader { .. })), "{lost:?}");
        cluster.set_cut(&old, false);
    };
    let lost = old.append(payload(1), short).await;
    assert_eq!(lost, Err(RaftGroupError::Unconfirmed { group: SHARD }));
    // Both permits are still taken, although the callers have timed out.
    assert_eq!(
        old.append(payload(2), short).await,
        Err(RaftGroupError::Overloaded { group: SHARD })
    );

    let others = all_except(&shards, &old);
    let kept = append(&others, 7).await;
    cluster.set_cut(&old, false);
    wait_until(&mut old.committed(), |index| *index >= kept.index).await;
    let found = data(&committed_after(&old, 0).await);
    assert_eq!(found, [payload(7)]);
    // The permits are free again.
    eventually(async || {
        let again = old.append(payload(3), short).await;
        (again != Err(RaftGroupError::Overloaded { group: SHARD })).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_learner_joins_after_a_purge_and_becomes_a_voter() {
    let mut cluster = RaftTestCluster::new(3);
    let options = GroupOptions::default();
    let mut shards = cluster.open_shards(&options).await;
    let mut ids = Vec::new();
    for n in 0..20 {
        ids.push(append(&shards, n).await);
    }
    let watermark = ids[11];
    leader(&shards).await.advance_watermark(watermark, TIMEOUT).await.unwrap();
    for shard in &shards {
        assert_eq!(eventually(async || shard.purged()).await, watermark);
        assert_eq!(shard.watermark(), Some(watermark));
    }
    // The membership changes after the watermark, so the one in the snapshot is outdated.
    let left = ReplicaId(leader(&shards).await.replica().0 % 3 + 1);
    let mut voters: BTreeSet<_> = (1..=3).map(ReplicaId).filter(|voter| *voter != left).collect();
    leader(&shards).await.set_voters(&voters).await.unwrap();
    shards.retain(|shard| shard.replica() != left);

    let (node, spec) = cluster.newcomer(SHARD, &options);
    let learner = node.host.open_shard(spec).await.unwrap();
    let lead = leader(&shards).await;
    lead.add_learner(node.replica, node.addr.clone()).await.unwrap();
    assert_eq!(lead.members().learners.keys().copied().collect::<Vec<_>>(), [node.replica]);
    voters.insert(node.replica);
    lead.set_voters(&voters).await.unwrap();
    shards.push(learner.clone());

    let last = append(&shards, 20).await;
    wait_until(&mut learner.committed(), |index| *index >= last.index).await;
    assert_eq!(learner.watermark(), Some(watermark));
    let early = learner.read_committed(0, usize::MAX).await;
    assert_eq!(early, Err(RaftGroupError::Purged { up_to: watermark }));
    let expected: Vec<_> = (12..=20).map(payload).collect();
    assert_eq!(data(&committed_after(&learner, watermark.index).await), expected);
    // The reported membership lags behind the applied index.
    eventually(async || {
        let members = learner.members();
        let now: BTreeSet<_> = members.voters.keys().copied().collect();
        (now == voters && members.learners.is_empty()).then_some(())
    })
    .await;

    // The new voter counts: with one of the others cut off, the remaining two are a majority.
    let old = leader(&shards[..2]).await;
    cluster.set_cut(&old, true);
    let rest = all_except(&shards, &old);
    let last = append(&rest, 21).await;
    wait_until(&mut learner.committed(), |index| *index >= last.index).await;
    let expected: Vec<_> = (12..=21).map(payload).collect();
    assert_eq!(data(&committed_after(&learner, watermark.index).await), expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_newcomer_receives_the_state_machine() {
    let mut cluster = RaftTestCluster::new(3);
    let group = GroupId::metastore();
    let options = GroupOptions { snapshot_entries: 10, kept_entries: 0, ..GroupOptions::default() };
    let mut groups: Vec<RaftGroup<SumMachine>> = Vec::new();
    for (node, spec) in cluster.nodes.iter().zip(cluster.specs(group, &options)) {
        groups.push(node.host.open(spec, SumMachine::default()).await.unwrap());
    }
    let mut last = 0;
    for _ in 0..35 {
        let propose = async || leader(&groups).await.propose(number(2), TIMEOUT).await.ok();
        last = eventually(propose).await.response;
    }
    eventually(async || leader(&groups).await.purged()).await;

    let (node, spec) = cluster.newcomer(group, &options);
    let learner = node.host.open(spec, SumMachine::default()).await.unwrap();
    let add =
        async || leader(&groups).await.add_learner(node.replica, node.addr.clone()).await.ok();
    eventually(add).await;
    let index = eventually(async || leader(&groups).await.read_index().await.ok()).await;
    wait_until(&mut learner.committed(), |applied| *applied >= index).await;
    assert_eq!(learner.with_state(|sum| sum.0), last);
    assert!(learner.purged().is_some());
    eventually(async || leader(&groups).await.remove_learner(node.replica).await.ok()).await;
    let members = leader(&groups).await.members();
    assert_eq!(members.voters.len(), 3);
    assert!(members.learners.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_transferred() {
    let cluster = RaftTestCluster::new(3);
    let shards = cluster.open_shards(&GroupOptions::default()).await;
    append(&shards, 0).await;
    let old = leader(&shards).await;
    let target = shards.iter().find(|shard| shard.replica() != old.replica()).unwrap();
    // A target with elections disabled refuses.
    target.set_elections(false);
    let refused = old.transfer_leadership(target.replica(), TIMEOUT).await;
    assert!(matches!(refused, Err(RaftGroupError::Members(_))), "{refused:?}");
    target.set_elections(true);
    old.transfer_leadership(target.replica(), TIMEOUT).await.unwrap();
    wait_until(&mut target.leadership(), |now| now.is_leader).await;
    let again = old.transfer_leadership(target.replica(), TIMEOUT).await;
    assert!(matches!(again, Err(RaftGroupError::NotLeader { .. })), "{again:?}");
    append(&shards, 1).await;
    assert_eq!(data(&committed_after(&leader(&shards).await, 0).await).len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entry_that_takes_longer_than_a_heartbeat_arrives() {
    let cluster = RaftTestCluster::new(3);
    let options = GroupOptions::default();
    let shards = cluster.open_shards(&options).await;
    append(&shards, 0).await;
    // The delay exceeds the election timeout, so followers need heartbeats in the meantime.
    cluster.network.set_slow(options.heartbeat * 5 + options.election_max);
    let large = bytes::Bytes::from(vec![7; 300_000]);
    eventually(async || leader(&shards).await.append(large.clone(), TIMEOUT).await.ok()).await;
    cluster.network.set_slow(Duration::ZERO);
    append(&shards, 1).await;
    let mut log = data(&committed_after(&leader(&shards).await, 0).await);
    // An attempt whose outcome was not known is repeated.
    log.dedup();
    assert_eq!(log, [payload(0), large, payload(1)]);
}

/// A group of three whose leader is cut off. Returns the intact follower, and the other one, which
/// was removed and restarted with an empty log.
async fn cluster_with_wiped_replica() -> (RaftTestCluster, ShardGroup, ShardGroup) {
    let mut cluster = RaftTestCluster::new(3);
    let shards = cluster.open_shards(&GroupOptions::default()).await;
    append(&shards, 1).await;
    let old = leader(&shards).await;
    cluster.set_cut(&old, true);
    let followers = all_except(&shards, &old);
    let empty = cluster.reopen_empty(&followers[1]).await;
    (cluster, followers[0].clone(), empty)
}

/// Before its log was removed, the replica may have acknowledged entries that the candidate lacks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_came_back_empty_does_not_vote() {
    let (_cluster, candidate, empty) = cluster_with_wiped_replica().await;
    // It asks for votes again and again, and gets none but its own.
    let term = candidate.leadership().borrow().term;
    let seen =
        wait_until(&mut candidate.leadership(), |now| now.is_leader || now.term > term + 2).await;
    assert!(!seen.is_leader);
    // The empty replica remembers its vote, but does not treat it as committed.
    let kept = *empty.leadership().borrow();
    assert!((1..=term).contains(&kept.term) && kept.leader.is_none(), "{kept:?}, {term}");
    assert!(empty.members().voters.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_was_taken_back_votes_and_leads() {
    let mut cluster = RaftTestCluster::new(3);
    let mut shards = cluster.open_shards(&GroupOptions::default()).await;
    append(&shards, 1).await;
    let all: BTreeSet<_> = (1..=3).map(ReplicaId).collect();
    let old = leader(&shards).await;
    let at = shards.iter().position(|shard| shard.replica() != old.replica()).unwrap();
    let gone = shards.remove(at);
    let without = all.iter().copied().filter(|voter| *voter != gone.replica()).collect();
    old.set_voters(&without).await.unwrap();
    let back = cluster.reopen_empty(&gone).await;
    old.add_learner(back.replica(), cluster.node(back.replica()).addr.clone()).await.unwrap();
    old.set_voters(&all).await.unwrap();

    // The re-added replica completes a majority, and accepts a leader transfer.
    cluster.set_cut(&old, true);
    shards.retain(|shard| shard.replica() != old.replica());
    shards.push(back.clone());
    let last = append(&shards, 2).await;
    wait_until(&mut back.committed(), |index| *index >= last.index).await;
    let lead = eventually(async || {
        let lead = leader(&shards).await;
        let handed = lead.replica() == back.replica()
            || lead.transfer_leadership(back.replica(), TIMEOUT).await.is_ok();
        handed.then_some(lead)
    })
    .await;
    let seen = wait_until(&mut back.leadership(), |now| now.is_leader).await;
    assert!(seen.is_leader, "after {}", lead.replica());
    assert_eq!(data(&committed_after(&back, 0).await), [payload(1), payload(2)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_proposal_a_snapshot_has_covered_can_hand_over_again() {
    let cluster = RaftTestCluster::new(3);
    let shards = cluster.open_shards(&GroupOptions::default()).await;
    append(&shards, 0).await;
    let old = leader(&shards).await;
    cluster.set_cut(&old, true);
    old.append(payload(1), Duration::from_millis(100)).await.unwrap_err();
    assert_eq!(old.status().pending_proposals, 1);

    let others = all_except(&shards, &old);
    append(&others, 2).await;
    let watermark = append(&others, 3).await;
    leader(&others).await.advance_watermark(watermark, TIMEOUT).await.unwrap();
    for shard in &others {
        eventually(async || shard.purged()).await;
    }
    cluster.set_cut(&old, false);
    wait_until(&mut old.committed(), |index| *index >= watermark.index).await;

    eventually(async || (old.status().pending_proposals == 0).then_some(())).await;
    for next in [old.replica(), others[0].replica()] {
        eventually(async || {
            let current = leader(&shards).await;
            if current.replica() != next {
                current.transfer_leadership(next, TIMEOUT).await.ok()?;
            }
            (current.replica() == next).then_some(())
        })
        .await;
    }
}
