//! Compaction with a bucket that fails after storing, truncates, garbles and stalls: nothing is
//! lost or duplicated, and in the end the bucket matches the catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use clew_block::{
    Block, BlockMeta, BlockOptions, BlockOrigin, CompactionMeta, SectionKind, SpanTable,
    TablePrefix, pack, write_block,
};
use clew_bucket::faults::{FaultPlan, StorageFault};
use clew_bucket::{Bucket, BucketOperation, OwnershipCheck, RetryPolicy};
use clew_catalog::*;
use clew_compactor::{CompactorConfig, CompactorDeps};
use clew_model::otlp::view::{SpanView, kind};
use clew_model::otlp::writer::{SpanWriter, encode_request};
use clew_model::{TenantId, TraceId, UnixNanos};
use clew_net::rpc::{Channel, ChannelPool};
use clew_proto::metastore::v1 as proto;
use clew_proto::metastore::v1::compaction_service_server::{
    CompactionService, CompactionServiceServer,
};
use clew_proto::metastore::v1::metastore_service_server::{
    MetastoreService, MetastoreServiceServer,
};
use clew_rollup::{RollupOptions, RollupSelection, SeriesFamily};
use clew_runtime::units::HumanDuration;
use clew_runtime::{Clock, Deps, Rng, StopToken};
use futures::TryStreamExt;
use parking_lot::Mutex;
use tokio::sync::watch;
use tonic::service::RoutesBuilder;
use tonic::{Request as Call, Response, Status};

/// The catalog behind the two services that a compactor uses, without a log.
#[derive(Clone)]
pub(crate) struct FakeMetastore {
    pub(crate) state: Arc<Mutex<CatalogState>>,
    clock: Clock,
    pub(crate) options: CompactionOptions,
    /// The offset of the planner's clock in nanoseconds, which ages all objects.
    ahead: Arc<AtomicU64>,
}

impl FakeMetastore {
    pub(crate) fn now(&self) -> UnixNanos {
        UnixNanos(self.clock.now_unix().0 + self.ahead.load(Ordering::Relaxed))
    }

    /// Makes all objects seem older by this much.
    pub(crate) fn set_age(&self, age: Duration) {
        self.ahead.store(age.as_nanos().try_into().unwrap(), Ordering::Relaxed);
    }

    pub(crate) fn propose<R: CatalogRequest>(&self, request: R) -> R::Response {
        let bytes = request.into_command().encode(self.clock.now_unix());
        R::response(self.apply_bytes(&bytes)).unwrap()
    }

    pub(crate) fn begin_job(&self, PlannedJob { inputs, level }: PlannedJob, request: RequestId) {
        let expires_at = UnixNanos(self.now().0 + 60_000_000_000);
        self.propose(BeginJob { inputs, level, worker: "w".into(), request, expires_at });
    }

    fn apply_bytes(&self, command: &[u8]) -> CommandOutcome {
        let mut state = self.state.lock();
        let revision = state.revision() + 1;
        state.apply(revision, command)
    }
}

#[tonic::async_trait]
impl MetastoreService for FakeMetastore {
    async fn apply(
        &self,
        call: Call<proto::ApplyRequest>,
    ) -> Result<Response<proto::ApplyResponse>, Status> {
        let outcome = self.apply_bytes(&call.into_inner().command);
        let outcome = outcome.encode().into();
        Ok(Response::new(proto::ApplyResponse { revision: 0, outcome }))
    }

    async fn view(
        &self,
        _: Call<proto::ViewRequest>,
    ) -> Result<Response<proto::ViewResponse>, Status> {
        Err(Status::unimplemented("view"))
    }
}

pub(crate) fn options() -> CompactionOptions {
    CompactionOptions {
        fan_in: 3,
        input_bytes_max: 1 << 20,
        levels: 2,
        window: Duration::from_secs(3_600),
        settle: Duration::from_secs(3_600),
        own_object_bytes: 1 << 20,
        retention: Retention::default(),
        rollups: None,
        sampling: SamplingAges::default(),
        lease: Duration::from_secs(60),
        deletion_delay: Duration::ZERO,
        grace: Duration::from_millis(50),
        horizon: Duration::from_secs(3_600),
    }
}

#[tonic::async_trait]
impl CompactionService for FakeMetastore {
    async fn lease(
        &self,
        call: Call<proto::LeaseRequest>,
    ) -> Result<Response<proto::LeaseResponse>, Status> {
        let request = RequestId(call.into_inner().request.as_ref().try_into().unwrap());
        let now = self.now();
        let plan = self.state.lock().plan_job(&self.options, now);
        if let Some(plan) = plan {
            self.begin_job(plan, request);
        }
        let state = self.state.lock();
        let leased = state.jobs().find(|job| job.request == request);
        let spec = leased.and_then(|job| state.job_spec(job.job, &self.options, now));
        let job = spec.map(|spec| spec.encode().into()).unwrap_or_default();
        Ok(Response::new(proto::LeaseResponse { job, ..Default::default() }))
    }

    async fn garbage(
        &self,
        _: Call<proto::GarbageRequest>,
    ) -> Result<Response<proto::GarbageResponse>, Status> {
        let garbage = self.state.lock().garbage(self.options.grace, self.now(), 100);
        let objects = garbage.iter().map(ObjectKey::to_string).collect();
        Ok(Response::new(proto::GarbageResponse { objects }))
    }

    async fn check(
        &self,
        call: Call<proto::CheckRequest>,
    ) -> Result<Response<proto::CheckResponse>, Status> {
        let state = self.state.lock();
        let is_dead = |name: &String| {
            let key = ObjectKey::parse(name).unwrap();
            state.liveness(&key) == ObjectLiveness::Dead
        };
        let dead = call.into_inner().objects.into_iter().filter(is_dead).collect();
        Ok(Response::new(proto::CheckResponse { dead, ..proto::CheckResponse::default() }))
    }

    async fn deletions(
        &self,
        _: Call<proto::DeletionsRequest>,
    ) -> Result<Response<proto::DeletionsResponse>, Status> {
        Err(Status::unimplemented("deletions"))
    }

    async fn parked(
        &self,
        _: Call<proto::ParkedRequest>,
    ) -> Result<Response<proto::ParkedResponse>, Status> {
        Err(Status::unimplemented("parked"))
    }

    async fn quarantined(
        &self,
        _: Call<proto::QuarantinedRequest>,
    ) -> Result<Response<proto::QuarantinedResponse>, Status> {
        Err(Status::unimplemented("quarantined"))
    }

    async fn tenants(
        &self,
        _: Call<proto::TenantsRequest>,
    ) -> Result<Response<proto::TenantsResponse>, Status> {
        Err(Status::unimplemented("tenants"))
    }

    async fn sampling(
        &self,
        _: Call<proto::SamplingRequest>,
    ) -> Result<Response<proto::SamplingResponse>, Status> {
        Err(Status::unimplemented("sampling"))
    }

    async fn incidents(
        &self,
        _: Call<proto::IncidentsRequest>,
    ) -> Result<Response<proto::IncidentsResponse>, Status> {
        Err(Status::unimplemented("incidents"))
    }

    async fn slos(
        &self,
        _: Call<proto::DocumentsRequest>,
    ) -> Result<Response<proto::DocumentsResponse>, Status> {
        Err(Status::unimplemented("slos"))
    }
}

pub(crate) struct Fixture {
    pub(crate) metastore: FakeMetastore,
    pub(crate) deps: Deps,
    healthy: Bucket,
    /// The same bucket with faults, as the compactor sees it.
    faulty: Bucket,
    plan: FaultPlan,
    /// The IDs of the flushed spans, ascending.
    expected: Vec<u64>,
    watermarks: BTreeMap<ShardId, u64>,
    /// How flushes are written.
    pub(crate) blocks: BlockOptions,
    /// The shard maps that a compactor finds in its topology.
    pub(crate) generations: Vec<Generation>,
}

/// What the live objects hold.
#[derive(Default)]
pub(crate) struct BucketContents {
    pub(crate) spans: BTreeMap<TraceId, BTreeSet<u64>>,
    /// By trace, from the tables of the blocks.
    pub(crate) weights: BTreeMap<TraceId, f32>,
    /// How many spans the rollups count.
    pub(crate) counted: u64,
    /// How many calls they count, once per side.
    pub(crate) calls: u64,
    /// The options of each rollup.
    pub(crate) options: Vec<RollupOptions>,
}

pub(crate) async fn read_bucket(fixture: &Fixture) -> BucketContents {
    let mut found = BucketContents::default();
    let objects: Vec<_> = fixture.metastore.state.lock().objects().cloned().collect();
    // All at first, because a compactor that is still running may delete them.
    let mut stored = Vec::new();
    for object in &objects {
        stored.push(fixture.healthy.get_range(&object.key.to_string(), 0..object.size).await);
    }
    for (object, bytes) in objects.iter().zip(stored.into_iter().map(Result::unwrap)) {
        let place = &object.tenants[0];
        let at = |from: u64, to: u64| {
            let place = |at: u64| usize::try_from(place.offset + at).unwrap();
            bytes.slice(place(from)..place(to))
        };
        let block = Block::open(&at(0, place.length)).unwrap();
        for (number, entry) in block.pages().entries().iter().enumerate() {
            let (packed, columns) = (&entry.bytes, &entry.columns);
            let (packed, columns) = (at(packed.start, packed.end), at(columns.start, columns.end));
            let page = block.page(number, &packed, &columns).unwrap();
            for trace in page.all_traces(block.records()).unwrap() {
                let spans = found.spans.entry(trace.id).or_default();
                for span in &trace.spans {
                    let id = SpanView::parse(&span.bytes).unwrap().span().unwrap();
                    assert!(spans.insert(u64::from_be_bytes(id.0)), "a span is there twice");
                }
            }
        }
        let section = block.footer().section_range(SectionKind::Traces).unwrap();
        for entry in block.trace_table(&at(section.start, section.end)).unwrap().entries() {
            found.weights.insert(entry.id(), entry.weight());
        }
        let section = block.rollup_range().unwrap();
        let section = at(section.start, section.end);
        let (rollup, options) = block.read_rollup(&section, &RollupSelection::ALL).unwrap();
        found.counted += rollup.count(SeriesFamily::Operations);
        found.calls += rollup.count(SeriesFamily::Calls);
        found.options.push(options);
    }
    found
}

fn traces_data(spans: &[(u8, u64)], now: UnixNanos) -> Bytes {
    let spans = spans.iter().map(|(trace, id)| {
        SpanWriter::new([*trace; 16], id.to_be_bytes())
            .name("op")
            .kind(kind::INTERNAL)
            .times(now.0, now.0 + 1)
            .finish()
    });
    encode_request(&[], spans).into()
}

impl Fixture {
    pub(crate) fn new() -> Fixture {
        Fixture::with(options())
    }

    pub(crate) fn with(options: CompactionOptions) -> Fixture {
        Fixture::with_shards(options, 1)
    }

    pub(crate) fn with_shards(options: CompactionOptions, shard_count: u8) -> Fixture {
        let deps = Deps { rng: Rng::seeded(7), ..Deps::system(2) };
        let plan = FaultPlan::new();
        let policy = RetryPolicy {
            attempts_max: 3,
            delay_first: Duration::from_millis(1),
            delay_max: Duration::from_millis(2),
            attempt_time_max: Duration::from_millis(40),
            ..RetryPolicy::default()
        };
        let healthy = Bucket::memory(&deps);
        let faulty = healthy.clone().with_faults(&plan, &deps.clock).with_retry_policy(policy);
        let (state, clock) = (Arc::new(Mutex::new(CatalogState::new())), deps.clock.clone());
        let metastore = FakeMetastore { state, clock, options, ahead: Arc::default() };
        let node = NodeId::parse("node-0").unwrap();
        metastore.propose(CreateCluster {
            cluster: ClusterId([1; 16]),
            shard_count: shard_count.into(),
        });
        metastore.propose(RegisterNode {
            node: node.clone(),
            addr: "127.0.0.1:9095".to_owned(),
            zone: String::new(),
            capacity: 1,
            roles: RoleSet::ALL,
            features: FeatureRange::SUPPORTED,
        });
        metastore.propose(IssueReplicaId { disk: DiskId([1; 16]), node, holds: None });
        metastore.propose(RaiseFeatureLevel { to: FeatureLevel::OLDEST });
        for shard in 0..shard_count {
            metastore.propose(OpenShardLog {
                shard: ShardId(shard.into()),
                replicas: vec![ReplicaId(1)],
                replaces: None,
                request: RequestId([shard + 1; 16]),
            });
        }
        Fixture {
            metastore,
            deps,
            healthy,
            faulty,
            plan,
            expected: Vec::new(),
            watermarks: BTreeMap::new(),
            generations: Vec::new(),
            blocks: BlockOptions::default(),
        }
    }

    fn watermark(&self, shard: ShardId) -> u64 {
        self.watermarks.get(&shard).copied().unwrap_or(0)
    }

    async fn flush(&mut self) {
        let number = self.watermark(ShardId(0));
        let spans: Vec<(u8, u64)> =
            (0..40u8).map(|n| (n % 13 + 1, 1_000 * (number + 1) + u64::from(n))).collect();
        self.expected.extend(spans.iter().map(|(_, id)| *id));
        self.flush_data(&traces_data(&spans, self.deps.clock.now_unix())).await;
    }

    pub(crate) async fn flush_data(&mut self, data: &Bytes) {
        let mut table = SpanTable::new(1);
        table.push(data).unwrap();
        self.flush_table(ShardId(0), &table).await;
    }

    pub(crate) async fn flush_table(&mut self, shard: ShardId, table: &SpanTable) {
        let (rows, options) = ([TablePrefix { table, rows_max: u32::MAX }], self.blocks.clone());
        self.flush_block(shard, |meta| write_block(&rows, &options, meta).unwrap()).await;
    }

    /// Registers the block that `write` returns as the next flush of a shard.
    pub(crate) async fn flush_block(
        &mut self,
        shard: ShardId,
        write: impl FnOnce(BlockMeta) -> Vec<u8>,
    ) {
        let number = self.watermark(shard);
        let incarnation = self.metastore.state.lock().topology().shards[&shard].incarnation;
        let tenant = TenantId::single();
        let meta = BlockMeta {
            tenant: tenant.clone(),
            origin: BlockOrigin {
                shard: shard.0.into(),
                incarnation: incarnation.0,
                from: number,
                through: number + 1,
            },
            lineage: vec![],
            compaction_meta: CompactionMeta::default(),
        };
        let (bytes, tenants) = pack(vec![(tenant, write(meta))]).unwrap();
        let key = ObjectKey::flush(shard, incarnation, number + 1, number);
        let size = bytes.len() as u64;
        self.healthy.put_new(&key.to_string(), bytes.into()).await.unwrap();
        let object = ObjectMeta {
            key,
            size,
            from: number,
            through: LogPosition { term: 1, leader: 1, index: number + 1 },
            level: 0,
            created_at: UnixNanos(0),
            data_at: UnixNanos(0),
            revision: 0,
            tenants,
        };
        assert_eq!(self.metastore.propose(CommitFlush { object }), FlushOutcome::Applied);
        self.watermarks.insert(shard, number + 1);
    }

    fn inject_fault(&self) {
        use BucketOperation::{Delete, Get, List, Put};
        let operations = [Get, Get, Get, Put, Put, Delete, List];
        let faults = [
            StorageFault::FailBefore,
            StorageFault::FailAfter,
            StorageFault::Truncate(3),
            StorageFault::Garble,
            StorageFault::Stall(Duration::from_millis(100)),
        ];
        let pick = |count: usize| usize::try_from(self.deps.rng.below(count as u64)).unwrap();
        if self.plan.pending() < 12 {
            self.plan.inject(operations[pick(operations.len())], faults[pick(faults.len())]);
        }
    }

    /// Waits until nothing is left to merge or delete, and the bucket matches the catalog.
    pub(crate) async fn settle(&self) {
        loop {
            let (live, settled) = {
                let state = self.metastore.state.lock();
                let live: BTreeSet<String> = state.objects().map(|o| o.key.to_string()).collect();
                let idle = state.jobs().len() == 0 && state.dead().len() == 0;
                let planned = state.plan_job(&self.metastore.options, self.metastore.now());
                (live, idle && planned.is_none())
            };
            if settled && self.bucket_keys().await == live {
                return;
            }
            self.deps.clock.sleep(Duration::from_millis(20)).await;
        }
    }

    /// Checks that the live objects are readable and hold every span once.
    async fn check(&self) {
        let mut found = Vec::from_iter(read_bucket(self).await.spans.into_values().flatten());
        found.sort_unstable();
        assert_eq!(found, self.expected);
    }

    /// Starts a compactor, and returns the token that stops it.
    pub(crate) fn start_compactor(&self, poll_interval: HumanDuration) -> StopToken {
        self.start(CompactorConfig { poll_interval, ..CompactorConfig::default() })
    }

    /// The same with other settings.
    pub(crate) fn start(&self, config: CompactorConfig) -> StopToken {
        let mut routes = RoutesBuilder::default();
        routes.add_service(MetastoreServiceServer::new(self.metastore.clone()));
        routes.add_service(CompactionServiceServer::new(self.metastore.clone()));
        let orphan_interval = HumanDuration(4 * config.poll_interval.0);
        let config = CompactorConfig { orphan_interval, cpu_share: 1.0, ..config };
        let parts = CompactorDeps {
            metastore: Channel::local(routes.routes()),
            pool: ChannelPool::with_connector(Arc::new(|addr| {
                panic!("there is no leader at {addr}")
            })),
            bucket: self.faulty.clone(),
            node: NodeId::parse("compactor-0").unwrap(),
            topology: watch::Sender::new(Arc::new(Topology {
                feature_level: FeatureLevel::OLDEST,
                generations: self.generations.clone(),
                ..Topology::default()
            }))
            .subscribe(),
        };
        let compactor = config.build(self.deps.clone(), parts).unwrap();
        let stop = StopToken::new();
        self.deps.tasks.spawn(compactor.run(stop.clone()));
        stop
    }

    async fn bucket_keys(&self) -> BTreeSet<String> {
        self.healthy.list("").map_ok(|object| object.key).try_collect().await.unwrap()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_faulty_bucket_causes_no_loss_or_duplicates() {
    let mut fixture = Fixture::new();
    let stop = fixture.start_compactor(HumanDuration::millis(5));
    for round in 0..40 {
        if round % 2 == 0 {
            fixture.flush().await;
        }
        for _ in 0..6 {
            fixture.inject_fault();
        }
        fixture.deps.clock.sleep(Duration::from_millis(30)).await;
    }
    fixture.check().await;
    // Without new faults, all leftovers are deleted. Objects that looked damaged three times are
    // parked, but intact and live.
    fixture.settle().await;
    fixture.check().await;
    let parked: Vec<ObjectKey> = {
        let state = fixture.metastore.state.lock();
        assert!(state.objects().any(|object| object.level > 0));
        let parked = state.failure_counts().filter(|(_, failures)| failures.is_parked());
        parked.map(|(key, _)| *key).collect()
    };
    assert!(parked.len() < 20, "some of the objects were merged");
    // Once unparked, they are merged like all others.
    fixture.metastore.propose(Unpark { objects: parked });
    fixture.settle().await;
    fixture.check().await;
    let parked =
        fixture.metastore.state.lock().failure_counts().filter(|(_, s)| s.is_parked()).count();
    assert_eq!(parked, 0);
    stop.stop();
    fixture.deps.tasks.finish().await;
}

/// Every attempt at a job is two commands of the metastore.
#[tokio::test(start_paused = true)]
async fn failed_jobs_back_off() {
    let mut fixture = Fixture::new();
    for _ in 0..3 {
        fixture.flush().await;
    }
    for _ in 0..10_000 {
        fixture.plan.inject(BucketOperation::Get, StorageFault::FailBefore);
    }
    let before = fixture.metastore.state.lock().revision();
    let stop = fixture.start_compactor(HumanDuration::millis(1_000));
    fixture.deps.clock.sleep(Duration::from_secs(60)).await;
    let commands = fixture.metastore.state.lock().revision() - before;
    // Delays of 1, 2, 4 and 8 seconds, and of 16 from then on.
    assert!((8..=20).contains(&commands), "{commands} commands within a minute");
    stop.stop();
    fixture.deps.tasks.finish().await;
}

/// An ownership check that always refuses.
struct ForeignBucket;

#[tonic::async_trait]
impl OwnershipCheck for ForeignBucket {
    async fn check(&self) -> Result<(), clew_bucket::BucketError> {
        Err(clew_bucket::BucketError::Refused { reason: "another bucket".to_owned() })
    }
}

#[tokio::test(start_paused = true)]
async fn objects_missing_from_a_foreign_bucket_are_not_parked() {
    for (is_refused, is_parked) in [(true, false), (false, true)] {
        let mut fixture = Fixture::new();
        for _ in 0..3 {
            fixture.flush().await;
        }
        let empty = Bucket::memory(&fixture.deps);
        fixture.faulty = if is_refused { empty.owned_by(Arc::new(ForeignBucket)) } else { empty };
        let stop = fixture.start_compactor(HumanDuration::millis(1_000));
        fixture.deps.clock.sleep(Duration::from_secs(120)).await;
        let parked = fixture.metastore.state.lock().failure_counts().any(|(_, s)| s.is_parked());
        assert_eq!(parked, is_parked, "refused: {is_refused}");
        stop.stop();
        fixture.deps.tasks.finish().await;
    }
}
