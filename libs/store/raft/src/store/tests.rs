//! The store keeps what it has synced, in order, and stops for good at the first failure.

use openraft::StoredMembership;
use proptest::prelude::*;

use super::*;
use crate::codec;
use crate::types::{RaftVote, SnapshotMeta, raft_log_id};

fn open(path: &Path) -> Arc<LogStore> {
    LogStore::open(path, &LogOptions::default(), &Deps::system(1)).unwrap()
}

fn meta(index: u64) -> SnapshotMeta {
    SnapshotMeta {
        last_log_id: Some(raft_log_id(1, 1, index)),
        last_membership: StoredMembership::default(),
    }
}

#[tokio::test]
async fn groups_are_found_again_and_keep_their_replica() {
    let dir = tempfile::tempdir().unwrap();
    let groups = [GroupId::metastore(), GroupId::shard(0, 7), GroupId::shard(3, 1)];
    let store = open(dir.path());
    for (group, replica) in groups.into_iter().zip(10..) {
        store.claim(group, ReplicaId(replica)).await.unwrap();
    }
    store.close();
    assert_eq!(store.groups_on_disk(), Err(RaftGroupError::Closed));

    let store = open(dir.path());
    let found: Vec<_> = groups.into_iter().zip((10..).map(ReplicaId)).collect();
    assert_eq!(store.groups_on_disk().unwrap(), found);
    store.claim(groups[1], ReplicaId(11)).await.unwrap();
    let other = store.claim(groups[1], ReplicaId(99)).await;
    assert!(
        matches!(other, Err(RaftGroupError::WrongReplica { found: ReplicaId(11), .. })),
        "{other:?}"
    );

    store.remove(groups[1]).await.unwrap();
    assert_eq!(store.groups_on_disk().unwrap(), [found[0], found[2]]);
    store.claim(groups[1], ReplicaId(99)).await.unwrap();
}

#[tokio::test]
async fn a_removed_replica_keeps_its_vote_and_knows_how_far_it_was() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let (group, mine) = (GroupId::shard(7, 1), ReplicaId(3));
    let last = raft_log_id(4, 2, 17);
    let ends = |term, index| {
        let id = raft_log_id(term, 2, index);
        let marker = codec::frame(&codec::log_id_to_msg(id));
        WriteOp::put_record(group, MetaKey::Purged, marker)
    };
    let vote = codec::frame(&codec::vote_to_msg(&RaftVote::new_committed(5, 3)));
    store.remove(group).await.unwrap();
    assert_eq!(store.removed(group).unwrap(), None, "there was none");

    store.claim(group, mine).await.unwrap();
    let wrote = vec![ends(4, 17), WriteOp::put_record(group, MetaKey::Vote, vote)];
    store.write(wrote, SyncMode::Yes).await.unwrap();
    let removed = Some(RemovedReplica { replica: mine, last: Some(last) });
    for _ in 0..2 {
        store.remove(group).await.unwrap();
        assert_eq!(store.groups_on_disk().unwrap(), []);
        assert_eq!(store.removed(group).unwrap(), removed);
        assert_eq!(store.vote(group).unwrap(), Some(RaftVote::new(5, 3)));
        assert_eq!(store.record(group, MetaKey::Purged).unwrap(), None);
        // A write that arrives after the removal is not mistaken for the log of the re-added
        // replica.
        store.write(vec![ends(9, 99)], SyncMode::Yes).await.unwrap();
        store.claim(group, mine).await.unwrap();
        assert_eq!(store.record(group, MetaKey::Purged).unwrap(), None);
        assert_eq!(store.vote(group).unwrap(), Some(RaftVote::new(5, 3)));
        // Removed again before it had its log.
        store.write(vec![ends(3, 90)], SyncMode::Yes).await.unwrap();
    }
    store.write(vec![ends(6, 2)], SyncMode::Yes).await.unwrap();
    store.remove(group).await.unwrap();
    let later = raft_log_id(6, 2, 2);
    assert_eq!(
        store.removed(group).unwrap(),
        Some(RemovedReplica { replica: mine, last: Some(later) })
    );

    // Another replica has promised nothing.
    store.claim(group, ReplicaId(4)).await.unwrap();
    assert_eq!(store.removed(group).unwrap(), None);
    assert_eq!(store.vote(group).unwrap(), None);
}

#[tokio::test]
async fn the_first_failure_is_final() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let group = GroupId::shard(1, 1);
    let op = |value: u8| vec![WriteOp::put_record(group, MetaKey::Vote, vec![value])];
    store.write(op(1), SyncMode::Yes).await.unwrap();
    assert_eq!(*store.failed().borrow(), None);

    store.fail_next_write();
    let failed = store.write(op(2), SyncMode::Yes).await;
    assert!(matches!(failed, Err(RaftGroupError::StoreFailed(_))), "{failed:?}");
    assert!(store.failed().borrow().as_ref().unwrap().contains("injected failure"));
    for _ in 0..3 {
        let later = store.write(op(3), SyncMode::Yes).await;
        assert!(matches!(later, Err(RaftGroupError::StoreFailed(_))), "{later:?}");
        assert!(matches!(store.write_unsynced(op(4)), Err(RaftGroupError::StoreFailed(_))));
    }
    assert_eq!(store.record(group, MetaKey::Vote).unwrap().unwrap(), vec![1]);
}

#[tokio::test]
async fn waiting_writes_of_all_groups_share_a_sync() {
    let dir = tempfile::tempdir().unwrap();
    let deps = Deps::system(1);
    let store = LogStore::open(dir.path(), &LogOptions::default(), &deps).unwrap();
    // The writer cannot begin while the database is locked, so everything waits for it.
    let held = store.inner.disk.write();
    let mut written = Vec::new();
    for shard in 0..20 {
        let (done, result) = oneshot::channel();
        let ops = vec![WriteOp::put_record(GroupId::shard(shard, 1), MetaKey::Vote, vec![1])];
        store.submit(WriteJob { ops, sync: SyncMode::Yes, done: Some(done) }).unwrap();
        written.push(result);
    }
    drop(held);
    for result in written {
        result.await.unwrap().unwrap();
    }
    store.close();
    let text = deps.metrics.render().unwrap();
    assert!(text.contains("clew_raft_log_writes_total 20"), "{text}");
    // The first may have been taken alone before the others were queued.
    let syncs = ["clew_raft_log_sync_seconds_count 1\n", "clew_raft_log_sync_seconds_count 2\n"];
    assert!(syncs.iter().any(|syncs| text.contains(syncs)), "{text}");
}

#[tokio::test]
async fn a_damaged_snapshot_is_noticed() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let group = GroupId::metastore();
    store.save_snapshot(group, &meta(5), &[7; 3000]).await.unwrap();
    let key = keys::chunk_key(group, 1, 0);
    let put = |value: Vec<u8>| WriteOp::Put { family: keys::SNAPSHOT, key: key.clone(), value };
    store.write(vec![put(vec![8; 3000])], SyncMode::Yes).await.unwrap();
    assert!(matches!(store.load_snapshot(group), Err(RaftGroupError::Corrupt { .. })));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    /// Whatever was saved before, the last snapshot is read, and only its own group's.
    #[test]
    fn the_last_snapshot_is_read(sizes in prop::collection::vec(0usize..5_000_000, 1..4)) {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            let dir = tempfile::tempdir().unwrap();
            let store = open(dir.path());
            let (group, other) = (GroupId::metastore(), GroupId::shard(0, 1));
            store.save_snapshot(other, &meta(77), b"other").await.unwrap();
            for (size, index) in sizes.into_iter().zip(1..) {
                let bytes: Vec<u8> = (0..size).map(|at| u8::try_from((at * 31 + size) % 251).unwrap()).collect();
                store.save_snapshot(group, &meta(index), &bytes).await.unwrap();
                assert_eq!(store.load_snapshot(group).unwrap(), Some((meta(index), bytes)));
            }
            assert_eq!(store.load_snapshot(other).unwrap().unwrap().1, b"other");
        });
    }
}
