//! Tests of which buckets a process accepts.

use clew_bucket::BucketOperation;
use clew_bucket::faults::{FaultPlan, StorageFault};
use clew_catalog::{
    BackupKey, CommitFlush, CreateCluster, DiskId, DropBlocks, FeatureRange, Incarnation,
    IssueReplicaId, LogPosition, MemoryCatalog, NodeId, ObjectMeta, OpenShardLog, RegisterNode,
    ReplicaId, RequestId, RoleSet, ShardId, TenantBlock, Topology,
};
use clew_model::{TenantId, UnixNanos};
use clew_proto::metastore::v1 as proto;
use clew_runtime::Deps;
use proto::metastore_service_server::{MetastoreService, MetastoreServiceServer};
use tonic::service::Routes;
use tonic::{Request, Response, Status};

use super::*;
use crate::data_dir::MARKER_FILE;

const OWN: ClusterId = ClusterId([1; 16]);

const OTHER: BucketAccess = BucketAccess {
    writes: true,
    claims_new_bucket: false,
    runs_metastore: false,
    location: String::new(),
    data_dir: None,
};
const FIRST: BucketAccess = BucketAccess {
    writes: true,
    claims_new_bucket: true,
    runs_metastore: true,
    location: String::new(),
    data_dir: None,
};

#[derive(Clone)]
struct Metastore(MemoryCatalog);

#[tonic::async_trait]
impl MetastoreService for Metastore {
    async fn apply(
        &self,
        _: Request<proto::ApplyRequest>,
    ) -> Result<Response<proto::ApplyResponse>, Status> {
        Err(Status::unimplemented("apply"))
    }

    async fn view(&self, _: Request<ViewRequest>) -> Result<Response<proto::ViewResponse>, Status> {
        let view = self.0.read(|state| state.view(&[]).encode()).into();
        Ok(Response::new(proto::ViewResponse { view, ..Default::default() }))
    }
}

struct Fixture {
    deps: Deps,
    catalog: MemoryCatalog,
    bucket: Bucket,
    flushes: u64,
}

impl Fixture {
    fn new() -> Fixture {
        let (deps, catalog) = (Deps::system(1), MemoryCatalog::new());
        let at = UnixNanos(1);
        catalog.propose(CreateCluster { cluster: OWN, shard_count: 1 }, at).unwrap();
        let node = NodeId::parse("node-0").unwrap();
        let register = RegisterNode {
            node: node.clone(),
            addr: "node-0:1".to_owned(),
            zone: String::new(),
            capacity: 1,
            roles: RoleSet::ALL,
            features: FeatureRange::default(),
        };
        catalog.propose(register, at).unwrap();
        let issue = IssueReplicaId { disk: DiskId([1; 16]), node, holds: None };
        catalog.propose(issue, at).unwrap();
        let open = OpenShardLog {
            shard: ShardId(0),
            replicas: vec![ReplicaId(1)],
            replaces: None,
            request: RequestId([1; 16]),
        };
        catalog.propose(open, at).unwrap();
        let bucket = Bucket::memory(&deps);
        Fixture { deps, catalog, bucket, flushes: 0 }
    }

    /// Flushes like a release without bucket markers.
    async fn flush(&mut self) -> String {
        self.flushes += 1;
        let index = self.flushes;
        let key = ObjectKey::flush(ShardId(0), Incarnation(1), index, index);
        let block = TenantBlock {
            tenant: TenantId::single(),
            offset: 0,
            length: 10,
            tail_length: 5,
            min_time: UnixNanos(1),
            max_time: UnixNanos(2),
            spans: 1,
            traces: 1,
            splits: 0,
            ids: None,
            logs: None,
        };
        let object = ObjectMeta {
            key,
            size: 10,
            from: index - 1,
            through: LogPosition { term: 1, leader: 1, index },
            level: 0,
            created_at: UnixNanos(1),
            data_at: UnixNanos(1),
            revision: 0,
            tenants: vec![block],
        };
        self.catalog.propose(CommitFlush { object }, UnixNanos(1)).unwrap();
        self.bucket.put_new(&key.to_string(), Bytes::from_static(b"0123456789")).await.unwrap();
        key.to_string()
    }

    fn owner(&self, usage: BucketAccess, bucket: &Bucket) -> BucketOwnership {
        let topology = Topology { cluster: Some(OWN), ..Topology::default() };
        let (_, topology) = watch::channel(Arc::new(topology));
        let owner = BucketOwnership::new(bucket, &self.deps, usage, topology);
        let metastore = MetastoreServiceServer::new(Metastore(self.catalog.clone()));
        owner.set_metastore(Channel::local(Routes::new(metastore)));
        owner
    }

    async fn check(&self, usage: BucketAccess, bucket: &Bucket) -> Result<(), BucketError> {
        self.owner(usage, bucket).check().await
    }
}

async fn put(bucket: &Bucket, key: &str) {
    bucket.put_new(key, Bytes::from_static(b"0123456789")).await.unwrap();
}

/// A bucket with the marker of the cluster and these objects.
async fn copy_of(fixture: &Fixture, keys: &[String]) -> Bucket {
    let copy = Bucket::memory(&fixture.deps);
    copy.put_new(BucketMarker::KEY, BucketMarker { cluster: OWN }.encode().into()).await.unwrap();
    for key in keys {
        put(&copy, key).await;
    }
    copy
}

async fn is_marked(bucket: &Bucket) -> bool {
    bucket.head(BucketMarker::KEY).await.is_ok()
}

fn reason(found: Result<(), BucketError>) -> String {
    match found {
        Err(BucketError::Refused { reason }) => reason,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn only_the_first_member_decides_which_bucket_a_new_cluster_has() {
    let fixture = Fixture::new();
    let found = fixture.check(OTHER, &fixture.bucket).await;
    assert!(matches!(found, Err(BucketError::Unchecked { .. })), "{found:?}");
    assert!(!is_marked(&fixture.bucket).await);
    fixture.check(FIRST, &fixture.bucket).await.unwrap();
    fixture.check(OTHER, &fixture.bucket).await.unwrap();
    // A directory of its own, or one below a mount that is missing.
    let elsewhere = Bucket::memory(&fixture.deps);
    let found = fixture.check(OTHER, &elsewhere).await;
    assert!(matches!(found, Err(BucketError::Unchecked { .. })), "{found:?}");
}

#[tokio::test]
async fn an_empty_bucket_is_refused_after_a_restart_before_the_first_flush() {
    let (fixture, directory) = (Fixture::new(), tempfile::tempdir().unwrap());
    let first = || BucketAccess { data_dir: Some(DataDir::new(directory.path())), ..FIRST };
    // Left by a cluster that used this directory before.
    let earlier = BucketMarker { cluster: ClusterId([2; 16]) };
    std::fs::write(directory.path().join(MARKER_FILE), earlier.encode()).unwrap();
    fixture.check(first(), &fixture.bucket).await.unwrap();
    let empty = Bucket::memory(&fixture.deps);
    assert!(reason(fixture.check(first(), &empty).await).contains("it is empty"));
    assert!(!is_marked(&empty).await);
    fixture.check(first(), &fixture.bucket).await.unwrap();
}

#[tokio::test]
async fn a_copy_of_the_mark_that_cannot_be_written_does_not_stop_flushes() {
    let (fixture, directory) = (Fixture::new(), tempfile::tempdir().unwrap());
    let usage =
        BucketAccess { data_dir: Some(DataDir::new(directory.path().join("missing"))), ..FIRST };
    fixture.check(usage, &fixture.bucket).await.unwrap();
}

#[tokio::test]
async fn a_bucket_without_a_mark_is_known_by_the_catalogs_objects() {
    let mut fixture = Fixture::new();
    let mut keys = Vec::new();
    for _ in 0..40 {
        keys.push(fixture.flush().await);
    }
    fixture.check(OTHER, &fixture.bucket).await.unwrap();
    assert!(is_marked(&fixture.bucket).await);
    let empty = Bucket::memory(&fixture.deps);
    assert!(reason(fixture.check(FIRST, &empty).await).contains("it has only 0"));
    // An object that was flushed during an earlier missing mount.
    let key = keys.last().unwrap();
    empty.put_new(key, Bytes::from_static(b"0123456789")).await.unwrap();
    reason(fixture.check(FIRST, &empty).await);
    assert!(!is_marked(&empty).await);
}

#[tokio::test]
async fn the_bucket_of_another_cluster_is_refused() {
    let fixture = Fixture::new();
    let other = BucketMarker { cluster: ClusterId([2; 16]) };
    fixture.bucket.put_new(BucketMarker::KEY, other.encode().into()).await.unwrap();
    let why = reason(fixture.check(FIRST, &fixture.bucket).await);
    assert!(why.contains("belongs to cluster 0202") && why.contains("bucket.url"), "{why}");
    // One that has no marker yet.
    let mut neighbour = Fixture::new();
    neighbour.flush().await;
    reason(fixture.check(FIRST, &neighbour.bucket).await);
}

#[tokio::test]
async fn a_cluster_whose_spans_have_expired_does_not_take_an_empty_bucket() {
    let mut fixture = Fixture::new();
    let key = ObjectKey::parse(&fixture.flush().await).unwrap();
    let expired = DropBlocks { objects: vec![key], blocks: vec![] };
    fixture.catalog.propose(expired, UnixNanos(2)).unwrap();
    assert_eq!(fixture.catalog.read(|state| state.objects().len()), 0);
    let empty = Bucket::memory(&fixture.deps);
    assert!(reason(fixture.check(FIRST, &empty).await).contains("it is empty"));
}

#[tokio::test]
async fn nothing_is_changed_in_a_bucket_that_is_refused() {
    let mut fixture = Fixture::new();
    fixture.flush().await;
    let empty = Bucket::memory(&fixture.deps);
    let owner = fixture.owner(FIRST, &empty);
    let guarded = empty.clone().owned_by(Arc::new(owner.clone()));
    reason(guarded.put_new("flush/1", Bytes::from_static(b"spans")).await.map(drop));
    reason(guarded.delete("flush/1").await);
    let listed: Vec<_> = empty.list("").try_collect().await.unwrap();
    assert_eq!(listed, []);
    reason(owner.check_at_startup(Duration::from_millis(300)).await);
    // While nothing is known, a process starts and writes nothing.
    let (_, topology) = watch::channel(SharedTopology::default());
    let owner = BucketOwnership::new(&empty, &fixture.deps, FIRST, topology);
    owner.check_at_startup(Duration::from_millis(300)).await.unwrap();
    assert!(owner.check().await.is_err());
}

#[tokio::test]
async fn a_bucket_at_a_new_location_needs_every_object_that_was_not_given_up() {
    let (mut fixture, directory) = (Fixture::new(), tempfile::tempdir().unwrap());
    let at = |location: &str| BucketAccess {
        location: location.to_owned(),
        data_dir: Some(DataDir::new(directory.path())),
        ..FIRST
    };
    let keys = [fixture.flush().await, fixture.flush().await];
    fixture.check(at("s3://old"), &fixture.bucket).await.unwrap();
    let copy = copy_of(&fixture, &keys[1..]).await;
    let why = reason(fixture.check(at("s3://new"), &copy).await);
    assert!(why.contains("lacks 1 of 2") && why.contains("s3://old"), "{why}");
    // Objects that are lost in the same place do not keep a node from starting.
    fixture.check(at("s3://old"), &copy).await.unwrap();
    put(&copy, &BucketMarker::adoption_key(fixture.catalog.read(|state| state.revision()))).await;
    fixture.check(at("s3://new"), &copy).await.unwrap();
    fixture.flush().await;
    reason(fixture.check(at("s3://third"), &copy).await);
}

#[tokio::test]
async fn a_node_without_a_disk_needs_the_newest_object_or_a_later_backup() {
    let mut fixture = Fixture::new();
    let keys = [fixture.flush().await, fixture.flush().await];
    fixture.check(OTHER, &copy_of(&fixture, &keys[1..]).await).await.unwrap();
    let copy = copy_of(&fixture, &keys[..1]).await;
    let revision = fixture.catalog.read(|state| state.revision());
    put(&copy, &BackupKey { revision: revision - 1, random: 1 }.to_string()).await;
    assert!(reason(fixture.check(OTHER, &copy).await).contains(&keys[1]));
    put(&copy, &BackupKey { revision, random: 1 }.to_string()).await;
    fixture.check(OTHER, &copy).await.unwrap();
}

#[tokio::test]
async fn a_node_starts_on_a_full_bucket_and_deletes() {
    let (mut fixture, faults) = (Fixture::new(), FaultPlan::new());
    let keys = [fixture.flush().await];
    let bucket = copy_of(&fixture, &keys).await.with_faults(&faults, &fixture.deps.clock);
    (0..100).for_each(|_| faults.inject(BucketOperation::Put, StorageFault::Full));
    let owner = fixture.owner(FIRST, &bucket);
    owner.check().await.unwrap();
    assert!(owner.denial().is_none() && owner.write_failure().unwrap().is_full);
    bucket.owned_by(Arc::new(owner)).delete(&keys[0]).await.unwrap();
}

#[tokio::test]
async fn a_probe_that_fails_for_any_reason_is_reported_until_one_passes() {
    let (fixture, faults) = (Fixture::new(), FaultPlan::new());
    let bucket = copy_of(&fixture, &[]).await.with_faults(&faults, &fixture.deps.clock);
    (0..2).for_each(|_| faults.inject(BucketOperation::Delete, StorageFault::FailBefore));
    let owner = fixture.owner(FIRST, &bucket);
    owner.check().await.unwrap_err();
    assert!(owner.ping().await.is_ok() && owner.write_failure().is_some());
    owner.check().await.unwrap();
    assert_eq!(owner.write_failure(), None);
}
