//! Tests an ingester through its gRPC service, with a real log, bucket and catalog (without raft):
//! acknowledged spans are read back exactly once, whatever is flushed meanwhile.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_block::{Block, DefinitionSet, TypeTable};
use clew_bucket::{Bucket, BucketConfig};
use clew_catalog::{
    CatalogRequest as _, CatalogState, ClusterId, CommandOutcome, CreateCluster, Incarnation,
    NodeId, ObjectMeta, RoleSet, ShardId, SharedTopology, plan_placements,
};
use clew_ingester::{Ingester, IngesterConfig, IngesterDeps};
use clew_model::otlp::SpanView;
use clew_model::otlp::writer::{SpanWriter, encode_request};
use clew_model::{TenantId, Trace, UnixNanos};
use clew_net::rpc::{Channel, ChannelPool};
use clew_proto::metastore::v1::metastore_service_server::{
    MetastoreService, MetastoreServiceServer,
};
use clew_proto::metastore::v1::{ApplyRequest, ApplyResponse, ViewRequest, ViewResponse};
use clew_proto::query::v1::leaf_request::{LeafOperation, LeafSources};
use clew_proto::query::v1::leaf_response::LeafResult;
use clew_proto::query::v1::{Cut, FetchRequest, LeafRequest, SearchRequest};
use clew_proto::shard::v1::shard_service_client::ShardServiceClient;
use clew_proto::shard::v1::{
    AppendFailure, AppendRequest, Batch, CutLease, CutRequest, FlushRequest, ShardBatch,
    append_outcome, cut_response,
};
use clew_raft::{LogOptions, LogStore, NoPeers, RaftHost};
use clew_runtime::units::HumanDuration;
use clew_runtime::{Deps, ServiceError, StopToken};
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

/// The catalog without raft behind the metastore's service. Shards are placed as soon as they can.
/// The duration is added to the age of every object.
#[derive(Clone)]
struct FakeMetastore(Arc<Mutex<CatalogState>>, watch::Sender<SharedTopology>, Duration);

impl FakeMetastore {
    fn apply_next(&self, command: &[u8]) -> (u64, CommandOutcome) {
        let mut state = self.0.lock();
        let revision = state.revision() + 1;
        let outcome = state.apply(revision, command);
        let topology = state.topology();
        let alive = topology.nodes.iter().map(|info| info.node.clone()).collect();
        for command in plan_placements(&topology, &alive) {
            let revision = state.revision() + 1;
            state.apply(revision, &command.encode(UnixNanos(1)));
        }
        self.1.send_replace(Arc::new(state.topology()));
        (revision, outcome)
    }
}

#[tonic::async_trait]
impl MetastoreService for FakeMetastore {
    async fn apply(
        &self,
        request: Request<ApplyRequest>,
    ) -> Result<Response<ApplyResponse>, Status> {
        let command = request.into_inner().command;
        let (revision, outcome) = self.apply_next(&command);
        Ok(Response::new(ApplyResponse { revision, outcome: Bytes::from(outcome.encode()) }))
    }

    async fn view(&self, request: Request<ViewRequest>) -> Result<Response<ViewResponse>, Status> {
        let state = self.0.lock();
        let view = state.view(&[]);
        let flushes = request.into_inner().flushes_of.map(|wanted| {
            let (shard, incarnation) = (ShardId(wanted.shard), Incarnation(wanted.incarnation));
            let since = UnixNanos(wanted.since_unix_nanos);
            let is_recent = |at: UnixNanos| at >= since && at.since(since) >= self.2;
            let objects = state.recent_flushes(shard, incarnation, is_recent, 1_000);
            objects.iter().map(|object| Bytes::from(object.encode())).collect()
        });
        Ok(Response::new(ViewResponse {
            revision: view.revision,
            unchanged: false,
            view: Bytes::from(view.encode()),
            flushes: flushes.unwrap_or_default(),
            ..ViewResponse::default()
        }))
    }
}

type Client = ShardServiceClient<Channel>;

struct RunningIngester {
    client: Client,
    bucket: Bucket,
    metastore: FakeMetastore,
    deps: Deps,
    host: RaftHost,
    store: Arc<LogStore>,
    stop: StopToken,
}

/// A new cluster with the default settings.
async fn start_new() -> (TempDir, RunningIngester) {
    start_with(IngesterConfig::default()).await
}

async fn start_with(config: IngesterConfig) -> (TempDir, RunningIngester) {
    let dir = tempfile::tempdir().unwrap();
    let running = start(dir.path(), new_catalog(), config).await;
    (dir, running)
}

/// What an ingester leaves that has flushed the span 1 of trace 1, and ended.
async fn ended_after_a_flush() -> (TempDir, FakeMetastore) {
    let (dir, mut running) = start_new().await;
    running.append("a", &[(1, 1)]).await;
    running.flush().await;
    (dir, running.end().await)
}

async fn start(
    dir: &Path,
    metastore: FakeMetastore,
    mut config: IngesterConfig,
) -> RunningIngester {
    // Each append of these tests has whole traces.
    config.flush.drain_max = HumanDuration(Duration::ZERO);
    let deps = Deps::system(2);
    let store = LogStore::open(&dir.join("raft"), &LogOptions::default(), &deps).unwrap();
    let host = RaftHost::new(store.clone(), Arc::new(NoPeers), deps.clone());
    let bucket_dir = dir.join("bucket").display().to_string();
    let bucket = Bucket::open(&BucketConfig::from_url(bucket_dir), &deps).unwrap();
    let parts = IngesterDeps {
        host: host.clone(),
        bucket: bucket.clone(),
        metastore: Channel::local(MetastoreServiceServer::new(metastore.clone())),
        pool: ChannelPool::with_connector(Arc::new(|addr| panic!("there is no node at {addr}"))),
        node: NodeId::parse("node-0").unwrap(),
        addr: "localhost:9095".to_owned(),
        zone: String::new(),
        data_dir: dir.to_owned(),
        roles: RoleSet::INGESTER,
        cores: 1,
        topology: metastore.1.subscribe(),
    };
    let ingester: Ingester = config.build(deps.clone(), parts).await.unwrap();
    let client = ShardServiceClient::new(Channel::local(ingester.server()));
    let (handle, stop) = (ingester.handle(), StopToken::new());
    deps.tasks.spawn(ingester.run(stop.clone()));
    handle.ready().await.unwrap();
    RunningIngester { client, bucket, metastore, deps, host, store, stop }
}

fn new_catalog() -> FakeMetastore {
    let metastore = FakeMetastore(Arc::default(), watch::Sender::default(), Duration::ZERO);
    let create = CreateCluster { cluster: ClusterId([1; 16]), shard_count: 1 };
    let command = create.into_command().encode(UnixNanos(1));
    metastore.apply_next(&command);
    metastore
}

impl RunningIngester {
    /// Returns the metastore, for the next start.
    async fn end(self) -> FakeMetastore {
        self.stop.stop();
        self.deps.tasks.finish().await;
        self.store.close();
        self.metastore
    }

    async fn append(&mut self, tenant: &str, spans: &[(u8, u8)]) {
        self.try_append(0, batch(tenant, spans)).await.unwrap();
    }

    async fn try_append(&mut self, shard: u32, batch: Batch) -> Result<u64, AppendFailure> {
        self.append_in_epoch(shard, batch).await.map(|(index, _)| index)
    }

    /// Returns the log index and the type epoch.
    async fn append_in_epoch(
        &mut self,
        shard: u32,
        batch: Batch,
    ) -> Result<(u64, u64), AppendFailure> {
        let batches = vec![ShardBatch { shard, batch: Some(batch), reference: None }];
        let request = AppendRequest { batches, patience_millis: 60_000 };
        let outcomes = self.client.append(request).await.unwrap().into_inner().outcomes;
        assert_eq!(outcomes.len(), 1);
        match outcomes[0].outcome.clone().unwrap() {
            append_outcome::Outcome::Index(index) => Ok((index, outcomes[0].type_epoch)),
            append_outcome::Outcome::Failure(failure) => Err(failure),
        }
    }

    async fn flush(&mut self) {
        self.client.flush(FlushRequest::default()).await.unwrap();
    }

    fn watermark(&self) -> (u64, u64) {
        let catalog = self.metastore.0.lock();
        let (_, log) = catalog.shard_logs().next().unwrap();
        (log.incarnation.0, log.watermark.index)
    }

    async fn cut(&mut self, tenant: &str, watermark: u64) -> cut_response::CutResult {
        let incarnation = self.watermark().0;
        let lease =
            Some(CutLease { querier: 1, sequence: watermark, watermark, timeout_millis: u64::MAX });
        let request = CutRequest {
            tenant: tenant.to_owned(),
            shard: 0,
            incarnation,
            watermark,
            lease,
            upto: None,
        };
        self.client.cut(request).await.unwrap().into_inner().cut_result.unwrap()
    }

    /// The traces that the head reports as split.
    async fn split_in_head(&mut self, tenant: &str) -> Vec<u8> {
        let cut = self.cut(tenant, self.watermark().1).await;
        let cut_response::CutResult::Taken(taken) = cut else { panic!("{cut:?}") };
        taken.split_ids.iter().step_by(16).copied().collect()
    }

    /// How many traces the latest flush has marked as split.
    fn split_in_latest_flush(&self) -> u64 {
        self.metastore.0.lock().objects().last().unwrap().tenants[0].splits
    }

    /// Every (trace, span) the head has of the tenant beyond `watermark`.
    async fn head(&mut self, tenant: &str, watermark: u64, traces: &[u8]) -> Vec<(u8, u8)> {
        let cut = self.take_cut(tenant, watermark).await;
        self.fetch(tenant, cut, traces).await
    }

    async fn take_cut(&mut self, tenant: &str, watermark: u64) -> Cut {
        let cut_response::CutResult::Taken(taken) = self.cut(tenant, watermark).await else {
            panic!("behind")
        };
        self.to_cut(watermark, &taken)
    }

    fn to_cut(&self, watermark: u64, taken: &cut_response::Taken) -> Cut {
        let (incarnation, upto, stretch) = (self.watermark().0, taken.upto, taken.stretch);
        Cut { shard: 0, incarnation, watermark, upto, stretch, ..Cut::default() }
    }

    async fn ask(&mut self, tenant: &str, cut: Cut, leaf_operation: LeafOperation) -> LeafResult {
        let (leaf_sources, leaf_operation) = (Some(LeafSources::Head(cut)), Some(leaf_operation));
        let request = LeafRequest { tenant: tenant.to_owned(), leaf_sources, leaf_operation };
        self.client.ask(request).await.unwrap().into_inner().leaf_result.unwrap()
    }

    async fn fetch(&mut self, tenant: &str, cut: Cut, traces: &[u8]) -> Vec<(u8, u8)> {
        let ids: Vec<u8> = traces.iter().flat_map(|trace| [*trace; 16]).collect();
        let request = FetchRequest {
            tenant: tenant.to_owned(),
            trace_ids: Bytes::from(ids),
            ..Default::default()
        };
        match self.ask(tenant, cut, LeafOperation::Fetch(request)).await {
            LeafResult::Fetch(found) => decode_span_ids(&found.traces),
            other => panic!("{other:?}"),
        }
    }

    /// Every (trace, span) in registered blocks of the tenant.
    async fn blocks(&self, tenant: &str) -> Vec<(u8, u8)> {
        let tenant = TenantId::parse(tenant).unwrap();
        let objects: Vec<Arc<ObjectMeta>> = self.metastore.0.lock().objects().cloned().collect();
        let mut spans = Vec::new();
        for object in objects {
            let Some(location) = object.block(&tenant) else { continue };
            let key = object.key.to_string();
            let range = location.offset..location.offset + location.length;
            let bytes = self.bucket.get_range(&key, range).await.unwrap();
            let block = Block::open(&bytes).unwrap();
            for (at, entry) in block.pages().entries().iter().enumerate() {
                let offset = |position| usize::try_from(position).unwrap();
                let slice =
                    |range: &Range<u64>| bytes.slice(offset(range.start)..offset(range.end));
                let (packed, columns) = (slice(&entry.bytes), slice(&entry.columns));
                let page = block.page(at, &packed, &columns).unwrap();
                for (id, _) in page.traces() {
                    let trace = page.trace(&id, block.records()).unwrap();
                    spans.extend(decode_span_ids(&Bytes::from(trace.encode())));
                }
            }
        }
        spans.sort_unstable();
        spans
    }
}

fn batch(tenant: &str, spans: &[(u8, u8)]) -> Batch {
    let encode = |(trace, span): &(u8, u8)| {
        SpanWriter::new([*trace; 16], [*span; 8])
            .name(format!("op-{span}"))
            .times(1_000 + u64::from(*span), 2_000)
            .finish()
    };
    let traces = encode_request(&[], spans.iter().map(encode));
    Batch {
        tenant: tenant.to_owned(),
        raw_bytes: traces.len() as u64,
        spans: u32::try_from(spans.len()).unwrap(),
        traces: Bytes::from(zstd::bulk::compress(&traces, 1).unwrap()),
        generation: 1,
        ..Batch::default()
    }
}

/// Sends typed batches as a distributor does.
struct TypedSender {
    table: TypeTable,
    received: DefinitionSet,
    epoch: u64,
    refusals: usize,
}

impl TypedSender {
    fn new() -> TypedSender {
        let table = TypeTable::new(1, 1);
        TypedSender { table, received: DefinitionSet::default(), epoch: 0, refusals: 0 }
    }

    /// Returns when the head has the span.
    async fn send(&mut self, running: &mut RunningIngester, trace: u8) {
        let otlp = zstd::decode_all(&*batch("a", &[(trace, 1)]).traces).unwrap();
        loop {
            let encoded = self.table.encode_otlp(&otlp, &self.received).unwrap();
            let (typed, traces) = (encoded.compress().unwrap().into(), Bytes::new());
            let batch = Batch { typed, traces, type_epoch: self.epoch, ..batch("a", &[]) };
            match running.append_in_epoch(0, batch).await {
                Ok((_, epoch)) => {
                    self.epoch = epoch;
                    encoded
                        .definitions
                        .iter()
                        .filter(|_| epoch != 0)
                        .for_each(|it| self.received.insert(*it));
                    running.cut("a", running.watermark().1).await;
                    return;
                }
                Err(failure) => {
                    assert_eq!(failure.reason, clew_proto::TYPE_EPOCH_ENDED);
                    (self.epoch, self.received) = Default::default();
                    self.refusals += 1;
                }
            }
        }
    }
}

fn decode_span_ids(traces: &Bytes) -> Vec<(u8, u8)> {
    let mut spans = Vec::new();
    for trace in Trace::decode(traces).unwrap() {
        let views = trace.spans.iter().map(|span| SpanView::parse(&span.bytes).unwrap());
        spans.extend(views.map(|view| (trace.id.0[0], view.span_id[0])));
    }
    spans.sort_unstable();
    spans
}

#[tokio::test]
async fn acknowledged_spans_are_in_the_head_or_in_blocks_once() {
    let (_dir, mut running) = start_new().await;
    running.append("a", &[(1, 1), (2, 1)]).await;
    running.append("b", &[(1, 9)]).await;
    assert_eq!(running.head("a", 0, &[1, 2]).await, [(1, 1), (2, 1)]);
    assert_eq!(running.head("b", 0, &[1, 2]).await, [(1, 9)]);
    running.flush().await;
    let (_, watermark) = running.watermark();
    assert!(watermark > 0);
    running.append("a", &[(1, 2)]).await;
    assert_eq!(running.head("a", watermark, &[1, 2]).await, [(1, 2)]);
    assert_eq!(running.blocks("a").await, [(1, 1), (2, 1)]);
    assert_eq!(running.blocks("b").await, [(1, 9)]);
    running.end().await;
}

#[tokio::test]
async fn a_cut_reads_the_same_after_flushes() {
    let (_dir, mut running) = start_new().await;
    let empty = running.take_cut("a", 0).await;
    running.append("a", &[(1, 1)]).await;
    let cut = running.take_cut("a", 0).await;
    for span in 2..5 {
        running.append("a", &[(1, span)]).await;
        running.flush().await;
        assert_eq!(running.fetch("a", cut, &[1]).await, [(1, 1)]);
        assert_eq!(running.fetch("a", empty, &[1]).await, []);
    }
    assert!(matches!(running.cut("a", 0).await, cut_response::CutResult::Behind(_)));
    running.end().await;
}

#[tokio::test]
async fn a_cut_does_not_wait_for_heavy_work() {
    let (_dir, mut running) = start_new().await;
    let Deps { tasks, clock, .. } = running.deps.clone();
    let mut busy = Vec::new();
    for _ in 0..2 {
        let (release, wait) = std::sync::mpsc::channel::<()>();
        let mut work = Box::pin(tasks.compute(move || wait.recv()));
        assert!(futures::poll!(&mut work).is_pending());
        busy.push((release, work));
    }
    running.append("a", &[(1, 1)]).await;
    let cut = clock.timeout(Duration::from_secs(120), running.cut("a", 0)).await;
    assert!(matches!(cut, Some(cut_response::CutResult::Taken(_))), "{cut:?}");
    drop(busy);
    running.end().await;
}

#[tokio::test]
async fn a_replica_that_stops_by_itself_is_opened_again() {
    let (_dir, mut running) = start_new().await;
    running.append("a", &[(1, 1)]).await;
    running.host.shutdown().await;
    let clock = running.deps.clock.clone();
    let again = async {
        while running.try_append(0, batch("a", &[(2, 1)])).await.is_err() {
            clock.sleep(Duration::from_millis(50)).await;
        }
    };
    clock.timeout(Duration::from_secs(60), again).await.unwrap();
    assert_eq!(running.head("a", 0, &[1, 2]).await, [(1, 1), (2, 1)]);
    running.flush().await;
    assert_eq!(running.blocks("a").await, [(1, 1), (2, 1)]);
    running.end().await;
}

#[tokio::test]
async fn a_reader_behind_is_given_the_objects_that_cover_the_difference() {
    let (_dir, mut running) = start_new().await;
    let mut borders = vec![0];
    for span in 1..4 {
        running.append("a", &[(1, span)]).await;
        running.flush().await;
        borders.push(running.watermark().1);
    }
    for (flushed, watermark) in borders.iter().enumerate() {
        match running.cut("a", *watermark).await {
            cut_response::CutResult::Taken(_) => assert_eq!(flushed, 3),
            cut_response::CutResult::Behind(behind) => {
                let objects: Vec<ObjectMeta> = behind
                    .objects
                    .iter()
                    .map(|object| ObjectMeta::decode(object).unwrap())
                    .collect();
                assert_eq!(objects.len(), 3 - flushed);
                assert_eq!(objects[0].from, *watermark);
                assert_eq!(behind.watermark, borders[3]);
            }
            cut_response::CutResult::TooOld(_) => panic!("{watermark} is known"),
        }
    }
    running.end().await;
}

#[tokio::test]
async fn a_trace_that_goes_on_after_a_flush_is_named_as_split() {
    let (_dir, mut running) = start_new().await;
    running.append("a", &[(1, 1)]).await;
    running.flush().await;
    running.append("a", &[(1, 2), (7, 1)]).await;
    let watermark = running.watermark().1;
    let cut_response::CutResult::Taken(taken) = running.cut("a", watermark).await else { panic!() };
    assert_eq!(taken.split_ids, Bytes::from_static(&[1; 16]));
    let request = SearchRequest {
        tenant: "a".to_owned(),
        query: "{ name = \"op-2\" || name = \"op-1\" }".to_owned(),
        limit: 10,
        split_ids: taken.split_ids.clone(),
        ..SearchRequest::default()
    };
    let cut = running.to_cut(watermark, &taken);
    let answer = running.ask(&request.tenant.clone(), cut, LeafOperation::Search(request)).await;
    let LeafResult::Search(found) = answer else { panic!("{answer:?}") };
    let ids: Vec<&[u8]> = found.traces.iter().map(|trace| trace.trace_id.as_ref()).collect();
    assert_eq!(ids, [&[7u8; 16][..]], "what lies here alone is judged here");
    assert_eq!(found.split_candidates, taken.split_ids, "the rest is only named");
    running.end().await;
}

#[tokio::test]
async fn a_restart_reads_the_log_back_from_the_watermark() {
    let (dir, mut first) = start_new().await;
    first.append("a", &[(1, 1)]).await;
    first.flush().await;
    first.append("a", &[(1, 2), (2, 1)]).await;
    let metastore = first.end().await;
    let mut again = start(dir.path(), metastore, IngesterConfig::default()).await;
    let watermark = again.watermark().1;
    assert_eq!(again.head("a", watermark, &[1, 2]).await, [(1, 2), (2, 1)]);
    again.flush().await;
    assert_eq!(again.blocks("a").await, [(1, 1), (1, 2), (2, 1)]);
    again.end().await;
}

#[tokio::test]
async fn after_a_long_outage_the_horizon_counts_from_the_last_flush() {
    let (dir, mut metastore) = ended_after_a_flush().await;
    metastore.2 = Duration::from_secs(5 * 3_600);
    let mut again = start(dir.path(), metastore, IngesterConfig::default()).await;
    // A flush waits until the filters are loaded.
    again.append("a", &[(2, 1)]).await;
    again.flush().await;
    again.append("a", &[(1, 2), (5, 1)]).await;
    assert_eq!(again.split_in_head("a").await, [1]);
    again.end().await;
}

/// An ingester that has flushed the traces 1 and 2, and only has the filter of the second.
async fn start_with_expired_filter() -> (TempDir, RunningIngester) {
    let trace_horizon = HumanDuration(Duration::ZERO);
    let (dir, mut running) =
        start_with(IngesterConfig { trace_horizon, ..Default::default() }).await;
    for trace in [1, 2] {
        running.append("a", &[(trace, 1)]).await;
        running.flush().await;
    }
    (dir, running)
}

#[tokio::test]
async fn late_traces_count_as_split_until_their_flush_has_checked_them() {
    let (_dir, mut running) = start_with_expired_filter().await;
    running.append("a", &[(1, 1), (7, 1)]).await;
    running.append("b", &[(1, 1)]).await;
    assert_eq!(running.split_in_head("a").await, [1, 7]);
    assert!(running.split_in_head("b").await.is_empty(), "it has no older blocks");
    running.flush().await;
    assert_eq!(running.split_in_latest_flush(), 1);
    running.end().await;
}

#[tokio::test]
async fn late_traces_that_cannot_be_checked_are_marked() {
    let (dir, mut running) = start_with_expired_filter().await;
    let oldest = running.metastore.0.lock().objects().next().unwrap().key.to_string();
    std::fs::remove_file(dir.path().join("bucket").join(oldest)).unwrap();
    running.append("a", &[(1, 1), (7, 1)]).await;
    running.flush().await;
    assert_eq!(running.split_in_latest_flush(), 2);
    running.end().await;
}

#[tokio::test]
async fn filters_that_could_not_be_read_are_read_later() {
    let (dir, metastore) = ended_after_a_flush().await;
    let object = metastore.0.lock().objects().next().unwrap().key.to_string();
    let (object, away) = (dir.path().join("bucket").join(object), dir.path().join("away"));
    std::fs::rename(&object, &away).unwrap();
    let mut again = start(dir.path(), metastore, IngesterConfig::default()).await;
    again.append("a", &[(2, 1)]).await;
    again.flush().await;
    std::fs::rename(&away, &object).unwrap();
    // The filters are loaded after the first of these flushes at the latest, and the second waits
    // for that.
    for trace in [3, 4] {
        again.append("a", &[(trace, 1)]).await;
        again.flush().await;
    }
    again.append("a", &[(1, 2), (5, 1)]).await;
    assert_eq!(again.split_in_head("a").await, [1], "trace 5 lies here alone");
    again.end().await;
}

#[tokio::test]
async fn a_replay_has_the_definitions_of_its_batches() {
    let mut config = IngesterConfig::default();
    config.flush.spans_max = 400;
    let (dir, mut running) = start_with(config.clone()).await;
    let (mut sender, mut in_epoch) = (TypedSender::new(), Vec::new());
    for trace in 1..=9 {
        match trace {
            4 => running.flush().await,
            7 => running = start(dir.path(), running.end().await, config.clone()).await,
            _ => {}
        }
        sender.send(&mut running, trace).await;
        in_epoch.push(sender.epoch != 0);
    }
    assert_eq!(in_epoch[..6], [false, true, true, false, true, true]);
    assert_eq!(sender.refusals, 2, "after the flush, and after the restart");
    // The new leader ends an epoch that it has not begun.
    let mut running = start(dir.path(), running.end().await, config).await;
    running.flush().await;
    assert_eq!(running.blocks("a").await, Vec::from_iter((1..=9).map(|trace| (trace, 1))));
    running.end().await;
}

#[tokio::test]
async fn a_small_head_of_typed_batches_is_flushed_by_itself() {
    let mut config = IngesterConfig::default();
    config.flush.spans_max = 10;
    let ((_dir, mut running), mut sender) = (start_with(config).await, TypedSender::new());
    for trace in 1..100 {
        sender.send(&mut running, trace).await;
    }
    running.flush().await;
    assert!(running.metastore.0.lock().objects().len() >= 5 && sender.refusals >= 5);
    assert_eq!(running.blocks("a").await, Vec::from_iter((1..100).map(|trace| (trace, 1))));
    running.end().await;
}

#[tokio::test]
async fn a_small_head_is_flushed_by_itself() {
    let mut config = IngesterConfig::default();
    config.flush.spans_max = 10;
    let (_dir, mut running) = start_with(config).await;
    let mut sent = BTreeSet::new();
    for trace in 1..60 {
        running.append("a", &[(trace, 1), (trace, 2)]).await;
        sent.extend([(trace, 1), (trace, 2)]);
    }
    running.flush().await;
    assert!(running.metastore.0.lock().objects().len() >= 5);
    assert_eq!(running.blocks("a").await, sent.into_iter().collect::<Vec<_>>());
    running.end().await;
}

#[tokio::test]
async fn acknowledged_spans_are_readable_during_a_bucket_outage() {
    let mut config = IngesterConfig::default();
    config.flush.spans_max = 2;
    let (dir, mut running) = start_with(config).await;
    let (bucket, away) = (dir.path().join("bucket"), dir.path().join("away"));
    std::fs::rename(&bucket, &away).unwrap();
    let mut sent = Vec::new();
    for trace in 1..40 {
        running.append("a", &[(trace, 1)]).await;
        sent.push((trace, 1));
    }
    let traces: Vec<u8> = (1..40).collect();
    assert_eq!(running.head("a", 0, &traces).await, sent);
    std::fs::rename(&away, &bucket).unwrap();
    running.flush().await;
    assert_eq!(running.blocks("a").await, sent);
    running.end().await;
}

#[tokio::test]
async fn requested_flushes_neither_lose_nor_duplicate_spans() {
    let (_dir, mut running) = start_new().await;
    let mut sent = Vec::new();
    for trace in 1..60u8 {
        running.append("a", &[(trace, 1), (trace, 2)]).await;
        sent.extend([(trace, 1), (trace, 2)]);
        if trace % 3 == 0 {
            let mut client = running.client.clone();
            running.deps.tasks.spawn(async move {
                client.flush(FlushRequest::default()).await.unwrap();
            });
        }
    }
    running.flush().await;
    assert_eq!(running.blocks("a").await, sent);
    running.end().await;
}

#[tokio::test]
async fn a_full_head_asks_the_sender_to_retry() {
    let mut config = IngesterConfig::default();
    config.flush.bytes_max = clew_runtime::units::ByteSize(1);
    config.head_bytes_max = clew_runtime::units::ByteSize(2);
    // Nothing can be flushed: a file is where the bucket's directory should be.
    let (dir, mut running) = start_with(config).await;
    std::fs::remove_dir_all(dir.path().join("bucket")).unwrap();
    std::fs::write(dir.path().join("bucket"), "in the way").unwrap();
    let mut refused = None;
    for trace in 1..200 {
        if let Err(failure) = running.try_append(0, batch("a", &[(trace, 1)])).await {
            refused = Some(failure);
            break;
        }
    }
    let refused = refused.expect("the head is bounded");
    assert_eq!(refused.kind, clew_model::ErrorKind::Overloaded.as_str());
    assert!(refused.retry_after_millis > 0);
    running.stop.stop();
}

#[tokio::test]
async fn another_incarnation_is_refused() {
    let (_dir, mut running) = start_new().await;
    let incarnation = running.watermark().0 + 1;
    let request =
        CutRequest { tenant: "a".to_owned(), shard: 0, incarnation, ..CutRequest::default() };
    let refused = ServiceError::from(running.client.cut(request).await.unwrap_err());
    assert_eq!(refused.kind, clew_model::ErrorKind::Conflict);
    let refused = running.try_append(5, batch("a", &[(1, 1)])).await.unwrap_err();
    assert_eq!(refused.kind, clew_model::ErrorKind::Unavailable.as_str());
    running.end().await;
}
