//! The flush protocol and the commands of a cluster's first minutes, step by step.

use clew_catalog::*;
use clew_model::{ErrorKind, TenantId, UnixNanos};

use crate::fixtures::*;

const AT: UnixNanos = UnixNanos(1_700_000_000_000_000_000);

/// Proposes a request that has to be accepted.
fn propose<R: CatalogRequest>(catalog: &MemoryCatalog, request: R) -> R::Response {
    catalog.propose(request, AT).unwrap().response
}

fn create(catalog: &MemoryCatalog) {
    let request = CreateCluster { cluster: ClusterId([1; 16]), shard_count: 4 };
    assert_eq!(propose(catalog, request), ClusterOutcome::Created);
}

fn register(catalog: &MemoryCatalog, node: &str) -> NodeId {
    propose(catalog, registration(node, RoleSet::INGESTER.with(RoleSet::QUERIER)));
    NodeId::parse(node).unwrap()
}

#[test]
fn pods_that_come_and_go_under_new_names_do_not_fill_the_catalog() {
    let catalog = MemoryCatalog::new();
    create(&catalog);
    register(&catalog, "ingester-0");
    for n in 0..5_000 {
        let roles = RoleSet::QUERIER.with(RoleSet::DISTRIBUTOR);
        let request = registration(&format!("querier-{n}"), roles);
        catalog.propose(request, UnixNanos(AT.0 + n)).unwrap();
    }
    let names: Vec<String> = catalog
        .read(|state| state.topology().nodes.iter().map(|info| info.node.to_string()).collect());
    assert!(names.len() < 1_100, "{} nodes", names.len());
    assert!(names.contains(&"ingester-0".to_owned()), "what keeps data is never forgotten");
    assert!(names.contains(&"querier-4999".to_owned()) && !names.contains(&"querier-0".to_owned()));
}

fn open(catalog: &MemoryCatalog, replaces: Option<u64>, request: u8) -> OpenLogOutcome {
    let request = OpenShardLog {
        shard: ShardId(2),
        replicas: vec![ReplicaId(1)],
        replaces: replaces.map(Incarnation),
        request: RequestId([request; 16]),
    };
    catalog.propose(request, AT).unwrap().response
}

/// A catalog with one node, one replica and shard 2 open as incarnation 1.
fn catalog_with_open_shard() -> MemoryCatalog {
    let catalog = MemoryCatalog::new();
    create(&catalog);
    let node = register(&catalog, "ingester-0");
    let disk = DiskId([5; 16]);
    let replica = catalog.propose(IssueReplicaId { disk, node, holds: None }, AT).unwrap().response;
    assert_eq!(replica, ReplicaId(1));
    assert_eq!(open(&catalog, None, 1), OpenLogOutcome::Opened { incarnation: Incarnation(1) });
    catalog
}

fn flush(incarnation: u64, from: u64, through: u64, random: u64) -> CommitFlush {
    let key = ObjectKey::flush(ShardId(2), Incarnation(incarnation), through, random);
    let object = object(key, from, vec![block(TenantId::single(), AT.0, AT.0 - 1)]);
    CommitFlush { object: ObjectMeta { through: position(through), ..object } }
}

fn position(index: u64) -> LogPosition {
    LogPosition { term: 3, leader: 1, index }
}

#[test]
fn nothing_works_before_the_cluster_exists() {
    let catalog = MemoryCatalog::new();
    let error = catalog.propose(flush(1, 0, 5, 1), AT).unwrap_err();
    assert_eq!(error, CommandError::NoCluster);
    assert_eq!(error.kind(), ErrorKind::Unavailable);
    create(&catalog);
    assert_eq!(catalog.read(|s| s.shard_map().newest().unwrap().shards().len()), 4);
    let other = CreateCluster { cluster: ClusterId([2; 16]), shard_count: 9 };
    assert_eq!(propose(&catalog, other), ClusterOutcome::Different { cluster: ClusterId([1; 16]) });
    assert_eq!(catalog.read(|s| s.shard_map().newest().unwrap().shards().len()), 4);
}

#[test]
fn a_cluster_needs_shards() {
    let catalog = MemoryCatalog::new();
    let request = CreateCluster { cluster: ClusterId([1; 16]), shard_count: 0 };
    let error = catalog.propose(request, AT).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Invalid);
    assert_eq!(catalog.read(CatalogState::cluster), None);
}

#[test]
fn a_flush_moves_the_watermark_to_its_end() {
    let catalog = catalog_with_open_shard();
    assert_eq!(propose(&catalog, flush(1, 0, 10, 1)), FlushOutcome::Applied);
    assert_eq!(propose(&catalog, flush(1, 0, 10, 1)), FlushOutcome::AlreadyApplied);
    let watermark = position(10);
    assert_eq!(propose(&catalog, flush(1, 0, 10, 2)), FlushOutcome::Superseded { watermark });
    assert_eq!(propose(&catalog, flush(1, 5, 20, 3)), FlushOutcome::Superseded { watermark });
    assert_eq!(propose(&catalog, flush(1, 11, 20, 3)), FlushOutcome::OutOfOrder { watermark });
    assert_eq!(propose(&catalog, flush(1, 10, 20, 3)), FlushOutcome::Applied);
    catalog.read(|state| {
        assert_eq!(state.shard_log(ShardId(2)).unwrap().watermark, position(20));
        let first = state.objects().next().unwrap();
        assert_eq!(first.created_at, AT, "the catalog's time counts");
        assert_eq!(first.tenants[0].max_time, AT, "a range never ends before it begins");
    });
}

#[test]
fn a_new_incarnation_fences_the_old_one() {
    let catalog = catalog_with_open_shard();
    assert_eq!(propose(&catalog, flush(1, 0, 10, 1)), FlushOutcome::Applied);
    assert_eq!(open(&catalog, None, 2), OpenLogOutcome::Conflict { current: Some(Incarnation(1)) });
    assert_eq!(open(&catalog, Some(1), 2), OpenLogOutcome::Opened { incarnation: Incarnation(2) });
    let again = open(&catalog, Some(1), 2);
    assert_eq!(again, OpenLogOutcome::AlreadyOpened { incarnation: Incarnation(2) });
    let closed = FlushOutcome::IncarnationClosed { current: Incarnation(2) };
    assert_eq!(propose(&catalog, flush(1, 10, 20, 1)), closed);
    assert_eq!(propose(&catalog, flush(1, 0, 10, 1)), FlushOutcome::AlreadyApplied);
    assert_eq!(propose(&catalog, flush(2, 0, 7, 1)), FlushOutcome::Applied);
    assert_eq!(propose(&catalog, flush(3, 0, 7, 1)), FlushOutcome::UnknownShard);
    let view = catalog.read(|state| state.view(&[TenantId::single()]));
    assert_eq!(view.blocks(&TenantId::single()).count(), 2);
    assert_eq!(view.shards[&ShardId(2)].watermark, position(7));
}

#[test]
fn logs_open_only_on_issued_replicas_of_known_shards() {
    let catalog = catalog_with_open_shard();
    let request = |shard, replicas: &[u64]| OpenShardLog {
        shard: ShardId(shard),
        replicas: replicas.iter().copied().map(ReplicaId).collect(),
        replaces: None,
        request: RequestId([9; 16]),
    };
    assert_eq!(propose(&catalog, request(4, &[1])), OpenLogOutcome::UnknownShard);
    let refused = |replicas| catalog.propose(request(0, replicas), AT).unwrap_err();
    assert_eq!(refused(&[1, 2]), CommandError::UnknownReplica { replica: ReplicaId(2) });
    assert_eq!(refused(&[]).kind(), ErrorKind::Invalid);
    assert_eq!(refused(&[1, 1]).kind(), ErrorKind::Invalid);
}

#[test]
fn a_replica_id_stays_with_its_disk() {
    let catalog = catalog_with_open_shard();
    let other = register(&catalog, "ingester-1");
    let issue = |disk, node| {
        catalog.propose(IssueReplicaId { disk, node, holds: None }, AT).unwrap().response
    };
    assert_eq!(issue(DiskId([5; 16]), other.clone()), ReplicaId(1));
    assert_eq!(issue(DiskId([6; 16]), other.clone()), ReplicaId(2));
    let topology = catalog.read(CatalogState::topology);
    assert_eq!(topology.node_for_replica(ReplicaId(1)).unwrap().node, other);
    let node = NodeId::parse("nobody").unwrap();
    let error = catalog
        .propose(IssueReplicaId { disk: DiskId([7; 16]), node, holds: None }, AT)
        .unwrap_err();
    assert_eq!(error, CommandError::UnknownNode);
}

#[test]
fn a_damaged_block_is_listed_and_left_out() {
    let catalog = catalog_with_open_shard();
    propose(&catalog, flush(1, 0, 10, 1));
    let tenant = TenantId::single();
    let object = ObjectKey::flush(ShardId(2), Incarnation(1), 10, 1);
    let request =
        |object| QuarantineBlock { object, tenant: TenantId::single(), reason: "é".repeat(600) };
    assert_eq!(propose(&catalog, request(object)), QuarantineOutcome::Quarantined);
    assert_eq!(propose(&catalog, request(object)), QuarantineOutcome::AlreadyQuarantined);
    let unknown = ObjectKey::flush(ShardId(2), Incarnation(1), 11, 1);
    assert_eq!(propose(&catalog, request(unknown)), QuarantineOutcome::UnknownBlock);
    let view = catalog.read(|state| state.view(std::slice::from_ref(&tenant)));
    assert_eq!(view.blocks(&tenant).count(), 0);
    let damaged: Vec<_> = view.quarantined(&tenant).collect();
    assert_eq!(damaged.len(), 1);
    assert_eq!(damaged[0].reason, "é".repeat(256));
    assert_eq!(view.shards[&ShardId(2)].watermark, position(10));
}

#[test]
fn a_lifted_quarantine_is_forgotten_by_the_catalog_and_its_readers() {
    let catalog = catalog_with_open_shard();
    propose(&catalog, flush(1, 0, 10, 1));
    let tenant = TenantId::single();
    let object = ObjectKey::flush(ShardId(2), Incarnation(1), 10, 1);
    let quarantine =
        || QuarantineBlock { object, tenant: TenantId::single(), reason: "checksum".to_owned() };
    let lift = || LiftQuarantine { object, tenant: TenantId::single() };
    catalog.propose(quarantine(), AT).unwrap();
    let reader = catalog.read(|state| state.view(&[]));
    let refused = catalog.propose(lift(), AT).unwrap_err();
    assert!(matches!(refused, CommandError::NotYet { .. }), "older releases would misread it");
    catalog.propose(RaiseFeatureLevel { to: FeatureLevel::QUARANTINE_LIFTING }, AT).unwrap();
    let listed: Vec<_> = catalog.read(|state| {
        let listed = state.quarantined();
        listed.map(|(q, object)| (q.reason.clone(), object.key)).collect()
    });
    assert_eq!(listed, [("checksum".to_owned(), object)]);
    assert_eq!(propose(&catalog, lift()), LiftQuarantineOutcome::Lifted);
    assert_eq!(propose(&catalog, lift()), LiftQuarantineOutcome::NotQuarantined);
    assert_eq!(catalog.read(|state| state.quarantined().count()), 0);
    let reader = catalog.read(|state| follow(&reader, state, &[]));
    assert_eq!(reader, catalog.read(|state| state.view(&[])));
    assert_eq!(reader.blocks(&tenant).map(|(object, _)| object.key).collect::<Vec<_>>(), [object]);
    // Damaged again, it is quarantined again.
    assert_eq!(propose(&catalog, quarantine()), QuarantineOutcome::Quarantined);
}

#[test]
fn recent_flushes_include_those_of_earlier_logs() {
    let catalog = catalog_with_open_shard();
    for (from, through) in [(0, 10), (10, 15), (15, 40)] {
        propose(&catalog, flush(1, from, through, 7));
    }
    // The leader of a later log needs the filters of these flushes, too.
    let listed =
        catalog.read(|state| state.recent_flushes(ShardId(2), Incarnation(2), |_| true, 9));
    assert_eq!(listed.len(), 3);
}

#[test]
fn an_orphan_is_dead_only_when_it_can_never_be_registered() {
    let catalog = catalog_with_open_shard();
    propose(&catalog, flush(1, 0, 10, 1));
    let liveness = |shard, incarnation, through, random| {
        let key = ObjectKey::flush(ShardId(shard), Incarnation(incarnation), through, random);
        catalog.read(|state| state.liveness(&key))
    };
    assert_eq!(liveness(2, 1, 10, 1), ObjectLiveness::Registered);
    assert_eq!(liveness(2, 1, 10, 2), ObjectLiveness::Dead);
    assert_eq!(liveness(2, 1, 11, 2), ObjectLiveness::MayRegister);
    assert_eq!(liveness(2, 2, 1, 2), ObjectLiveness::MayRegister, "issued after this state");
    assert_eq!(liveness(3, 1, 11, 2), ObjectLiveness::Dead, "issued to another shard");
    open(&catalog, Some(1), 2);
    assert_eq!(liveness(2, 1, 11, 2), ObjectLiveness::Dead);
    assert_eq!(liveness(2, 1, 10, 1), ObjectLiveness::Registered);
}

#[test]
fn readers_too_far_behind_need_a_new_view() {
    let catalog = catalog_with_open_shard();
    let revision = catalog.read(CatalogState::revision);
    assert_eq!(catalog.read(|state| state.changes_since(revision)), Some(vec![]));
    assert_eq!(catalog.read(|state| state.changes_since(revision + 1)), None);
    assert_eq!(catalog.read(|state| state.changes_since(0)), None, "the cluster was created");
    let restored = CatalogState::decode(&catalog.read(CatalogState::encode)).unwrap();
    assert_eq!(restored.changes_since(revision), Some(vec![]));
    assert_eq!(restored.changes_since(revision - 1), None);
}

#[test]
fn an_object_takes_little_room() {
    let catalog = catalog_with_open_shard();
    let empty = catalog.read(CatalogState::encode).len();
    let count = 1_000;
    for at in 0..count {
        let mut flush = flush(1, at * 500, (at + 1) * 500, u64::MAX - at);
        flush.object.size = 60 << 20;
        flush.object.tenants[0].length = 50 << 20;
        flush.object.tenants[0].spans = 250_000;
        flush.object.tenants[0].traces = 12_500;
        assert_eq!(propose(&catalog, flush), FlushOutcome::Applied);
    }
    let each = (catalog.read(CatalogState::encode).len() - empty) / usize::try_from(count).unwrap();
    assert!(each <= 256, "{each} bytes an object");
}

#[test]
fn entries_in_two_flushes_and_beyond_the_watermark_are_noticed() {
    let (catalog, shard) = (catalog_with_open_shard(), ShardId(2));
    propose(&catalog, flush(1, 0, 5, 0));
    propose(&catalog, flush(1, 5, 9, 0));
    let view = catalog.read(|state| state.view(&[]));
    assert_eq!((view.shards[&shard].watermark.index, view.invariant_violations()), (9, vec![]));

    // No command breaks an invariant, so the stray flush comes from another catalog.
    let key = |through| ObjectKey::flush(shard, Incarnation(1), through, 0);
    let violations_with = |from, through| {
        let (other, mut view) = (catalog_with_open_shard(), view.clone());
        propose(&other, flush(1, 0, from, 0));
        propose(&other, flush(1, from, through, 0));
        propose(&other, DropBlocks { objects: vec![key(from)], blocks: Vec::new() });
        view.add_page(other.read(|state| state.view(&[])));
        view.invariant_violations()
    };
    let overlap = |first, second| InvariantViolation::Overlap { shard, first, second };
    assert_eq!(violations_with(3, 7), [overlap(key(5), key(7)), overlap(key(7), key(9))]);
    let beyond = InvariantViolation::BeyondWatermark { shard, object: key(12), watermark: 9 };
    assert_eq!(violations_with(9, 12), [beyond]);
}
