//! Whether the bucket belongs to this cluster. Checked when a process starts, and before it changes
//! anything in the bucket.
//!
//! After a flush, the log drops the spans. So if the object goes to the folder below a missing
//! mount, or to the bucket of another cluster, the spans are lost. For this reason, a bucket
//! contains a mark with the ID of its cluster, which the leader of the metastore writes when the
//! cluster is new. An older bucket without a mark is recognised by the objects in the catalog or by
//! the backups of the catalog, and then gets one.
//!
//! Only a response counts. As long as the store does not respond, nothing is known and nothing is
//! changed.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use clew_catalog::{
    BACKUP_HEAD_BYTES, BackupKey, BackupSummary, BucketMark, ClusterId, ObjectKey, SharedTopology,
    View,
};
use clew_node::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_node::{Clock, Problem, Stop};
use clew_proto::metastore::v1::cluster_service_client::ClusterServiceClient;
use clew_proto::metastore::v1::metastore_service_client::MetastoreServiceClient;
use clew_proto::metastore::v1::{StatusRequest, ViewRequest};
use clew_storage::{Bucket, Error, Owner, RetryPolicy};
use futures::TryStreamExt;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::watch;
use tonic::{Response, Status};

const LOG: &str = "clew::ownership";

/// Objects of the catalog that are looked for.
const SAMPLE: usize = 16;

/// Before the bucket is looked at again when a process starts.
const LOOK_DELAY: Duration = Duration::from_millis(200);

/// The same once it has started.
const LOOK_DELAY_MAX: Duration = Duration::from_secs(5);

/// How long the metastore may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(15);

/// How often a refusal is logged.
const SAID_EVERY: Duration = Duration::from_secs(60);

/// What to do about a wrong bucket.
const ADVICE: &str = "check bucket.url, and whether the volume is mounted. To use this bucket from \
                      now on, run `clew fsck --adopt`";

/// See the [module](self). Cheap to clone.
#[derive(Clone)]
pub(crate) struct Ownership(Arc<Inner>);

struct Inner {
    /// Asks nobody.
    bucket: Bucket,
    clock: Clock,
    /// Where other nodes reach this process.
    addr: String,
    /// Whether this process writes to the bucket.
    writes: bool,
    topology: watch::Receiver<SharedTopology>,
    metastore: OnceLock<Channel>,
    /// Held by whoever looks; whether the store has been tried.
    looking: tokio::sync::Mutex<bool>,
    known: Mutex<Known>,
}

/// What was found last.
#[derive(Default)]
struct Known {
    /// With when it was looked for.
    found: Option<(Duration, Found)>,
    refusal_said: Option<Duration>,
}

#[derive(Clone)]
enum Found {
    Right,
    Refused(String),
    Unknown(String),
}

impl Ownership {
    /// For a process that reaches others at `addr`, and writes to the bucket or only reads it.
    pub(crate) fn new(
        bucket: &Bucket,
        clock: Clock,
        addr: &str,
        writes: bool,
        topology: watch::Receiver<SharedTopology>,
    ) -> Ownership {
        // Whoever asks tries again.
        let policy = RetryPolicy { attempts_max: 2, ..RetryPolicy::default() };
        Ownership(Arc::new(Inner {
            bucket: bucket.clone().with_retry_policy(policy),
            clock,
            addr: addr.to_owned(),
            writes,
            topology,
            metastore: OnceLock::new(),
            looking: tokio::sync::Mutex::default(),
            known: Mutex::default(),
        }))
    }

    /// Says where the metastore is. Nothing can be told of the bucket before.
    pub(crate) fn set_metastore(&self, metastore: Channel) {
        // Set once, when the process is wired.
        let _ = self.0.metastore.set(metastore);
    }

    /// Checks the bucket when a process starts. This may take a while, because the bucket may be
    /// created or mounted at the same time.
    ///
    /// # Errors
    /// [`Error::Refused`] if the bucket is the wrong one, or its store lacks a feature. No response
    /// is not an error.
    pub(crate) async fn begin(&self, patience: Duration) -> Result<(), Error> {
        let clock = &self.0.clock;
        let mut last = unknown("no answer");
        let looks = async {
            while let Err(error) = self.check().await {
                last = error;
                clock.sleep(LOOK_DELAY).await;
            }
        };
        if clock.timeout(patience, looks).await.is_some() {
            return Ok(());
        }
        if let Error::Refused { .. } = last {
            return Err(last);
        }
        tracing::warn!(target: LOG, error = %last, "the bucket has not been checked yet");
        Ok(())
    }

    /// Checks until the bucket is known to be the right one, so that a wrong one is reported even
    /// if nothing is written.
    pub(crate) async fn run(self, stop: Stop) {
        while stop.or(self.check()).await.is_some_and(|found| found.is_err()) {
            if stop.or(self.0.clock.sleep(LOOK_DELAY_MAX)).await.is_none() {
                return;
            }
        }
    }
}

#[tonic::async_trait]
impl Owner for Ownership {
    async fn check(&self) -> Result<(), Error> {
        let inner = &self.0;
        let asked = inner.clock.monotonic();
        let mut is_tried = inner.looking.lock().await;
        // Somebody else may have looked meanwhile.
        if let Some(found) = inner.known(asked) {
            return found;
        }
        let began = inner.clock.monotonic();
        let found = async {
            Box::pin(inner.look()).await?;
            if inner.writes && !*is_tried {
                Box::pin(inner.bucket.try_out(BucketMark::TRIALS)).await?;
                *is_tried = true;
            }
            Ok(())
        };
        let found = found.await;
        inner.note(began, &found);
        found
    }
}

impl Inner {
    /// The result of a check for another caller, if it began after this question.
    fn known(&self, asked: Duration) -> Option<Result<(), Error>> {
        let (began, found) = self.known.lock().found.clone()?;
        // An older answer is none: volumes come and go at any time.
        if began < asked {
            return None;
        }
        Some(match found {
            Found::Right => Ok(()),
            Found::Refused(reason) => Err(Error::Refused { reason }),
            Found::Unknown(reason) => Err(Error::Unchecked { reason }),
        })
    }

    /// Remembers what a look that began then has found.
    fn note(&self, began: Duration, found: &Result<(), Error>) {
        let mut known = self.known.lock();
        match found {
            Ok(()) => *known = Known { found: Some((began, Found::Right)), refusal_said: None },
            Err(Error::Refused { reason }) => {
                known.found = Some((began, Found::Refused(reason.clone())));
                let now = self.clock.monotonic();
                if known.refusal_said.is_none_or(|at| now.saturating_sub(at) >= SAID_EVERY) {
                    known.refusal_said = Some(now);
                    tracing::error!(target: LOG, reason, "not writing to this bucket");
                }
            }
            Err(error) => known.found = Some((began, Found::Unknown(error.to_string()))),
        }
    }

    async fn look(&self) -> Result<(), Error> {
        let cluster = self.topology.borrow().cluster;
        let cluster = cluster.ok_or_else(|| unknown("the cluster is not known yet"))?;
        match self.bucket.get_range(BucketMark::KEY, 0..BucketMark::HEAD_BYTES).await {
            Ok(head) => match BucketMark::decode(&head) {
                Some(mark) if mark.cluster == cluster => Ok(()),
                Some(mark) => Err(of_another(mark.cluster, cluster)),
                None => Err(unreadable()),
            },
            Err(Error::TooShort { .. }) => Err(unreadable()),
            Err(Error::NotFound { .. }) => self.recognise(cluster).await,
            Err(error) => Err(error),
        }
    }

    /// Checks what else shows whose bucket it is, and marks it.
    async fn recognise(&self, cluster: ClusterId) -> Result<(), Error> {
        let view = self.view().await?;
        let (looked_for, there) = self.count_objects(&view).await?;
        if looked_for > 0 {
            // Some objects may be lost, and some may be in the folder below a missing mount.
            if 2 * there <= looked_for {
                let found = format!("it has only {there} of {looked_for} objects of this cluster");
                return Err(refused(&found));
            }
            return self.mark(cluster).await;
        }
        match self.backed_up_cluster().await? {
            Some(backed_up) if backed_up == cluster => return self.mark(cluster).await,
            Some(other) => return Err(of_another(other, cluster)),
            None => {}
        }
        if self.holds_objects().await? {
            return Err(refused("it has objects that this cluster does not know"));
        }
        if view.shards.values().any(|shard| shard.watermark.index > 0) {
            return Err(refused("it is empty, but this cluster has written to its bucket before"));
        }
        // Only one node may decide which bucket a new cluster has, because another node may have
        // another one.
        if self.writes && self.leads_metastore().await? {
            return self.mark(cluster).await;
        }
        Err(unknown(
            "the leader of the metastore has not marked the bucket yet: check that bucket.url is \
             the same on all nodes",
        ))
    }

    /// How many of the catalog's objects were looked for, and how many are in the bucket.
    async fn count_objects(&self, view: &View) -> Result<(usize, usize), Error> {
        let blocks = view.tenants().flat_map(|tenant| view.blocks(tenant));
        let objects: BTreeSet<ObjectKey> = blocks.map(|(object, _)| object.key).collect();
        let step = objects.len().div_ceil(SAMPLE).max(1);
        let names = objects.iter().step_by(step).map(ToString::to_string);
        let heads = join_all(names.map(|name| async move { self.bucket.head(&name).await })).await;
        let looked_for = heads.len();
        let mut there = 0;
        for head in heads {
            match head {
                Ok(_) => there += 1,
                Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok((looked_for, there))
    }

    /// The cluster of the newest backup of a catalog in the bucket.
    async fn backed_up_cluster(&self) -> Result<Option<ClusterId>, Error> {
        let listed: Vec<_> = self.bucket.list(BackupKey::PREFIX).try_collect().await?;
        let backups = listed.iter().filter_map(|o| Some((BackupKey::parse(&o.key)?, o.size)));
        let Some((key, size)) = backups.max() else { return Ok(None) };
        let head = self.bucket.get_range(&key.to_string(), 0..size.min(BACKUP_HEAD_BYTES)).await?;
        Ok(BackupSummary::decode(&head).ok().map(|summary| summary.cluster))
    }

    async fn holds_objects(&self) -> Result<bool, Error> {
        for prefix in [ObjectKey::FLUSH_PREFIX, ObjectKey::COMPACTED_PREFIX] {
            let mut listed = self.bucket.list(prefix);
            while let Some(object) = listed.try_next().await? {
                if ObjectKey::parse(&object.key).is_ok() {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Marks the bucket as this cluster's.
    async fn mark(&self, cluster: ClusterId) -> Result<(), Error> {
        if !self.writes {
            return Ok(());
        }
        let mark = Bytes::from(BucketMark { cluster }.encode());
        match self.bucket.put_new(BucketMark::KEY, mark).await {
            Ok(_) => {
                tracing::info!(target: LOG, %cluster, "the bucket now belongs to this cluster");
                Ok(())
            }
            Err(Error::Conflict { .. }) => Err(unknown("another node is marking the bucket")),
            Err(error) => Err(error),
        }
    }

    async fn view(&self) -> Result<View, Error> {
        let mut client = MetastoreServiceClient::new(self.metastore()?)
            .max_decoding_message_size(MESSAGE_BYTES_MAX);
        let answer = self.ask(client.view(ViewRequest::default())).await?;
        View::decode(&answer.view).map_err(|error| unknown(&format!("the metastore: {error}")))
    }

    async fn leads_metastore(&self) -> Result<bool, Error> {
        let mut client = ClusterServiceClient::new(self.metastore()?)
            .max_decoding_message_size(MESSAGE_BYTES_MAX);
        Ok(self.ask(client.status(StatusRequest {})).await?.leader == self.addr)
    }

    fn metastore(&self) -> Result<Channel, Error> {
        let metastore = self.metastore.get().cloned();
        metastore.ok_or_else(|| unknown("the metastore has not started yet"))
    }

    async fn ask<T>(
        &self,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, Error> {
        match self.clock.timeout(ANSWER_MAX, call).await {
            Some(Ok(answer)) => Ok(answer.into_inner()),
            Some(Err(status)) => Err(unknown(&format!("the metastore: {}", Problem::from(status)))),
            None => Err(unknown("the metastore does not answer")),
        }
    }
}

/// It is not possible now to tell whose bucket it is.
fn unknown(why: &str) -> Error {
    Error::Unchecked { reason: why.to_owned() }
}

fn refused(why: &str) -> Error {
    Error::Refused { reason: format!("this is not the cluster's bucket: {why}; {ADVICE}") }
}

fn of_another(other: ClusterId, own: ClusterId) -> Error {
    refused(&format!("it belongs to cluster {other}, but this node belongs to cluster {own}"))
}

fn unreadable() -> Error {
    let key = BucketMark::KEY;
    Error::Refused {
        reason: format!(
            "cannot read {key}, which says which cluster the bucket belongs to: it is damaged, or \
             from a later release. If it is damaged, delete it, and Clew writes it again"
        ),
    }
}

#[cfg(test)]
mod tests {
    use clew_catalog::{
        CommitFlush, CreateCluster, DiskId, DropBlocks, FeatureRange, Incarnation, IssueReplicaId,
        LogPoint, MemoryCatalog, NodeId, ObjectMeta, OpenShardLog, RegisterNode, ReplicaId,
        RequestId, Roles, ShardId, TenantBlock, Topology,
    };
    use clew_model::{TenantId, UnixNanos};
    use clew_node::Deps;
    use clew_proto::metastore::v1 as proto;
    use proto::cluster_service_server::{ClusterService, ClusterServiceServer};
    use proto::metastore_service_server::{MetastoreService, MetastoreServiceServer};
    use tonic::Request;
    use tonic::service::RoutesBuilder;

    use super::*;

    const OWN: ClusterId = ClusterId([1; 16]);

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

        async fn view(
            &self,
            _: Request<ViewRequest>,
        ) -> Result<Response<proto::ViewResponse>, Status> {
            let view = self.0.read(|state| state.view(&[]).encode()).into();
            Ok(Response::new(proto::ViewResponse { view, ..Default::default() }))
        }
    }

    #[tonic::async_trait]
    impl ClusterService for Metastore {
        async fn trust_clock(
            &self,
            _: tonic::Request<clew_proto::metastore::v1::TrustClockRequest>,
        ) -> Result<tonic::Response<clew_proto::metastore::v1::ClockStatus>, tonic::Status>
        {
            Err(tonic::Status::unimplemented("not asked here"))
        }

        type WatchStream = futures::stream::Empty<Result<proto::WatchResponse, Status>>;

        async fn watch(
            &self,
            _: Request<proto::WatchRequest>,
        ) -> Result<Response<Self::WatchStream>, Status> {
            Err(Status::unimplemented("watch"))
        }

        async fn heartbeat(
            &self,
            _: Request<proto::HeartbeatRequest>,
        ) -> Result<Response<proto::HeartbeatResponse>, Status> {
            Err(Status::unimplemented("heartbeat"))
        }

        async fn status(
            &self,
            _: Request<StatusRequest>,
        ) -> Result<Response<proto::StatusResponse>, Status> {
            let leader = "leader:1".to_owned();
            Ok(Response::new(proto::StatusResponse { leader, ..Default::default() }))
        }
    }

    struct World {
        deps: Deps,
        catalog: MemoryCatalog,
        bucket: Bucket,
        flushes: u64,
    }

    impl World {
        fn new() -> World {
            let (deps, catalog) = (Deps::system(1), MemoryCatalog::new());
            let at = UnixNanos(1);
            catalog.propose(CreateCluster { cluster: OWN, shard_count: 1 }, at).unwrap();
            let node = NodeId::parse("node-0").unwrap();
            let register = RegisterNode {
                node: node.clone(),
                addr: "leader:1".to_owned(),
                zone: String::new(),
                capacity: 1,
                roles: Roles::ALL,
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
            World { deps, catalog, bucket, flushes: 0 }
        }

        /// As a release without marks does it.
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
            };
            let object = ObjectMeta {
                key,
                size: 10,
                from: index - 1,
                through: LogPoint { term: 1, leader: 1, index },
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

        fn owner(&self, addr: &str, bucket: &Bucket) -> Ownership {
            let topology = Topology { cluster: Some(OWN), ..Topology::default() };
            let (_, topology) = watch::channel(Arc::new(topology));
            let owner = Ownership::new(bucket, self.deps.clock.clone(), addr, true, topology);
            let (mut routes, metastore) =
                (RoutesBuilder::default(), Metastore(self.catalog.clone()));
            routes.add_service(MetastoreServiceServer::new(metastore.clone()));
            routes.add_service(ClusterServiceServer::new(metastore));
            owner.set_metastore(Channel::local(routes.routes()));
            owner
        }

        async fn check(&self, addr: &str, bucket: &Bucket) -> Result<(), Error> {
            self.owner(addr, bucket).check().await
        }
    }

    async fn is_marked(bucket: &Bucket) -> bool {
        bucket.head(BucketMark::KEY).await.is_ok()
    }

    fn reason(found: Result<(), Error>) -> String {
        match found {
            Err(Error::Refused { reason }) => reason,
            other => panic!("{other:?}"),
        }
    }

    #[tokio::test]
    async fn only_the_leader_decides_which_bucket_a_new_cluster_has() {
        let world = World::new();
        let found = world.check("other:1", &world.bucket).await;
        assert!(matches!(found, Err(Error::Unchecked { .. })), "{found:?}");
        assert!(!is_marked(&world.bucket).await);
        world.check("leader:1", &world.bucket).await.unwrap();
        world.check("other:1", &world.bucket).await.unwrap();
        // A folder of its own, or one below a mount that is missing.
        let elsewhere = Bucket::memory(&world.deps);
        let found = world.check("other:1", &elsewhere).await;
        assert!(matches!(found, Err(Error::Unchecked { .. })), "{found:?}");
    }

    #[tokio::test]
    async fn a_bucket_without_a_mark_is_known_by_the_catalogs_objects() {
        let mut world = World::new();
        let mut keys = Vec::new();
        for _ in 0..40 {
            keys.push(world.flush().await);
        }
        world.check("other:1", &world.bucket).await.unwrap();
        assert!(is_marked(&world.bucket).await);
        let empty = Bucket::memory(&world.deps);
        assert!(reason(world.check("leader:1", &empty).await).contains("it has only 0"));
        // What was flushed while the mount was missing once before.
        let key = keys.last().unwrap();
        empty.put_new(key, Bytes::from_static(b"0123456789")).await.unwrap();
        reason(world.check("leader:1", &empty).await);
        assert!(!is_marked(&empty).await);
    }

    #[tokio::test]
    async fn the_bucket_of_another_cluster_is_refused() {
        let world = World::new();
        let other = BucketMark { cluster: ClusterId([2; 16]) };
        world.bucket.put_new(BucketMark::KEY, other.encode().into()).await.unwrap();
        let why = reason(world.check("leader:1", &world.bucket).await);
        assert!(why.contains("belongs to cluster 0202") && why.contains("bucket.url"), "{why}");
        // One that has no mark yet.
        let mut neighbour = World::new();
        neighbour.flush().await;
        reason(world.check("leader:1", &neighbour.bucket).await);
    }

    #[tokio::test]
    async fn a_cluster_whose_spans_have_expired_does_not_take_an_empty_bucket() {
        let mut world = World::new();
        let key = ObjectKey::parse(&world.flush().await).unwrap();
        let expired = DropBlocks { objects: vec![key], blocks: vec![] };
        world.catalog.propose(expired, UnixNanos(2)).unwrap();
        assert_eq!(world.catalog.read(|state| state.objects().len()), 0);
        let empty = Bucket::memory(&world.deps);
        assert!(reason(world.check("leader:1", &empty).await).contains("it is empty"));
    }

    #[tokio::test]
    async fn nothing_is_changed_in_a_bucket_that_is_refused() {
        let mut world = World::new();
        world.flush().await;
        let empty = Bucket::memory(&world.deps);
        let owner = world.owner("leader:1", &empty);
        let guarded = empty.clone().owned_by(Arc::new(owner.clone()));
        reason(guarded.put_new("flush/1", Bytes::from_static(b"spans")).await.map(drop));
        reason(guarded.delete("flush/1").await);
        let listed: Vec<_> = empty.list("").try_collect().await.unwrap();
        assert_eq!(listed, []);
        reason(owner.begin(Duration::from_millis(300)).await);
        // While nothing is known, a process starts and writes nothing.
        let (_, topology) = watch::channel(SharedTopology::default());
        let owner = Ownership::new(&empty, world.deps.clock.clone(), "leader:1", true, topology);
        owner.begin(Duration::from_millis(300)).await.unwrap();
        assert!(owner.check().await.is_err());
    }
}
