//! A distributor among fake shards, on a clock that the test moves.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::Body;
use bytes::Bytes;
use clew_block::TypeStore;
use clew_bucket::Bucket;
use clew_bucket::faults::FaultPlan;
use clew_catalog::PayloadKey;
use clew_distributor::{
    Distributor, DistributorConfig, DistributorDeps, DistributorHandle, LeaderNode, ShardLayout,
    TenantRates, WriteRouter,
};
use clew_model::otlp::{ScanLimits, scan};
use clew_model::{ErrorKind, TenantId, TraceId, UnixNanos};
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_proto::query::v1::{LeafRequest, LeafResponse};
use clew_proto::shard::v1::shard_service_server::{ShardService, ShardServiceServer};
use clew_proto::shard::v1::{
    AppendFailure, AppendOutcome, AppendRequest, AppendResponse, ArrivalsRequest, ArrivalsResponse,
    CutRequest, CutResponse, FlushRequest, FlushResponse, LogEntry, PayloadId, PayloadsRequest,
    PayloadsResponse, ProbeRequest, ProbeResponse, ShardBatch, append_outcome,
};
use clew_proto::{PAYLOAD_UNREADABLE, TYPE_EPOCH_ENDED};
use clew_ring::{MapGeneration, Ring, ShardId, ShardMap};
use clew_runtime::clock::ManualTime;
use clew_runtime::{Deps, MetricsRegistry, Rng, ServiceError, TaskSpawner};
use http::{Request, StatusCode};
use http_body_util::BodyExt;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::Semaphore;
use tonic::Status;
use tower::ServiceExt;

pub(crate) const PROTOBUF: (&str, &str) = ("content-type", "application/x-protobuf");
pub(crate) const JSON: (&str, &str) = ("content-type", "application/json");
pub(crate) const GRPC: (&str, &str) = ("content-type", "application/grpc");

pub(crate) const EXPORT_PATH: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";

/// The map generation of every cluster here.
const GENERATION: u64 = 7;

/// When the clock starts.
pub(crate) const EPOCH: UnixNanos = UnixNanos::from_seconds(1_700_000_000);

/// A batch as a shard stored it.
#[derive(Debug, Clone)]
pub(crate) struct StoredBatch {
    pub(crate) shard: u32,
    pub(crate) tenant: String,
    pub(crate) fallback: bool,
    pub(crate) received: u64,
    /// Where it was read from, unless it was in the call.
    pub(crate) payload: Option<PayloadId>,
    /// The size of its typed form, if it has one.
    pub(crate) typed_bytes: usize,
    pub(crate) traces: Bytes,
    pub(crate) spans: Vec<(TraceId, Bytes)>,
}

/// What a shard does with an append.
#[derive(Debug, Clone, Default)]
pub(crate) enum ShardBehaviour {
    #[default]
    Store,
    Refuse(ServiceError),
    /// Stores it, but the response is lost.
    StoreAndRefuse(ServiceError),
    /// Waits until [`Shards::release`], then stores it.
    Hang,
}

/// All fake shards.
pub(crate) struct FakeShards {
    state: Mutex<State>,
    arrived: Semaphore,
    released: Semaphore,
    calls: AtomicUsize,
}

#[derive(Default)]
struct State {
    stored: Vec<StoredBatch>,
    behaviours: BTreeMap<u32, ShardBehaviour>,
    leaderless: BTreeSet<ShardId>,
    /// The definitions of the current type epoch, by shard.
    types: BTreeMap<u32, TypeStore>,
    ended_type_epochs: u64,
    predates_types: bool,
}

impl FakeShards {
    fn new() -> FakeShards {
        FakeShards {
            state: Mutex::default(),
            arrived: Semaphore::new(0),
            released: Semaphore::new(0),
            calls: AtomicUsize::new(0),
        }
    }

    /// Sets what a shard does from now on.
    pub(crate) fn set_behaviour(&self, shard: u32, behaviour: ShardBehaviour) {
        self.state.lock().behaviours.insert(shard, behaviour);
    }

    /// Whether the shard has a leader.
    pub(crate) fn set_leader(&self, shard: u32, has_leader: bool) {
        let mut state = self.state.lock();
        let shard = ShardId(shard);
        if has_leader {
            state.leaderless.remove(&shard);
        } else {
            state.leaderless.insert(shard);
        }
    }

    /// Makes all shards forget their definitions.
    pub(crate) fn end_type_epoch(&self) {
        let mut state = self.state.lock();
        state.types.clear();
        state.ended_type_epochs += 1;
    }

    fn type_epoch(&self) -> u64 {
        self.state.lock().ended_type_epochs + 1
    }

    /// Puts the cluster at a feature level without typed batches.
    pub(crate) fn predate_types(&self) {
        self.state.lock().predates_types = true;
    }

    /// Waits until one more append has reached a shard.
    pub(crate) async fn arrived(&self) {
        self.arrived.acquire().await.unwrap().forget();
    }

    /// Polls a request until an append of it has reached a shard that hangs.
    pub(crate) async fn until_hanging<F: Future>(&self, request: F) -> Pin<Box<F>> {
        let mut request = Box::pin(request);
        tokio::select! {
            _ = &mut request => panic!("the shard hangs"),
            () = self.arrived() => request,
        }
    }

    /// Lets one hanging append go on.
    pub(crate) fn release(&self) {
        self.released.add_permits(1);
    }

    /// How often a node was called to append something.
    pub(crate) fn calls(&self) -> usize {
        self.calls.load(Ordering::Relaxed)
    }

    /// Everything stored so far.
    pub(crate) fn stored(&self) -> Vec<StoredBatch> {
        self.state.lock().stored.clone()
    }

    /// The encoded spans stored so far, sorted.
    pub(crate) fn spans(&self) -> Vec<Bytes> {
        let mut spans: Vec<Bytes> =
            self.stored().into_iter().flat_map(|s| s.spans).map(|(_, span)| span).collect();
        spans.sort();
        spans
    }

    fn store(&self, request: ShardBatch) -> Result<(), Status> {
        let invalid = |text: &str| Status::invalid_argument(text.to_owned());
        let batch = request.batch.ok_or_else(|| invalid("no batch"))?;
        if ![0, self.type_epoch()].contains(&batch.type_epoch) {
            return Err(ServiceError::new(ErrorKind::Conflict, TYPE_EPOCH_ENDED, "ended").into());
        }
        let raw = if batch.typed.is_empty() {
            zstd::decode_all(&batch.traces[..]).map_err(|_| invalid("not zstd"))?
        } else {
            let mut state = self.state.lock();
            let store = state.types.entry(request.shard).or_insert_with(|| TypeStore::new(1));
            store.decode(&batch.typed).unwrap().to_otlp().unwrap()
        };
        let raw = Bytes::from(raw);
        let scan = scan(&raw, &ScanLimits::default()).map_err(|e| invalid(&e.to_string()))?;
        if batch.raw_bytes < raw.len() as u64
            || (batch.typed.is_empty() && batch.raw_bytes != raw.len() as u64)
            || batch.spans as usize != scan.spans.len()
            || scan.spans.is_empty()
            || !scan.rejected.is_empty()
            || batch.generation != GENERATION
        {
            return Err(invalid("the batch does not say what it holds"));
        }
        let bytes = |span| Bytes::copy_from_slice(scan.span_bytes(span));
        let spans = scan.spans.iter().map(|span| (span.trace_id, bytes(span))).collect();
        self.state.lock().stored.push(StoredBatch {
            shard: request.shard,
            tenant: batch.tenant,
            fallback: batch.fallback,
            received: batch.received_unix_nanos,
            payload: request.reference.and_then(|reference| reference.payload),
            typed_bytes: batch.typed.len(),
            traces: raw,
            spans,
        });
        Ok(())
    }
}

/// One service for all shards; the request names the shard.
struct FakeShardService(Arc<FakeShards>, Bucket);

type RpcResult<T> = Result<tonic::Response<T>, Status>;

fn to_append_failure(status: Status) -> AppendFailure {
    let ServiceError { kind, reason, message, retry_after } = ServiceError::from(status);
    let retry_after_millis =
        retry_after.map_or(0, |delay| u64::try_from(delay.as_millis()).unwrap_or(u64::MAX));
    AppendFailure { kind: kind.as_str().to_owned(), reason, message, retry_after_millis }
}

impl FakeShardService {
    async fn append_one(&self, mut request: ShardBatch) -> Result<(), Status> {
        if let Some(at) = request.reference {
            assert!(request.batch.is_none());
            let PayloadId { revision, random } = at.payload.unwrap();
            let key = PayloadKey { revision, random }.to_string();
            let bytes = self.1.get_range(&key, at.offset..at.offset + at.length).await;
            let bytes = bytes.map_err(|error| {
                ServiceError::new(ErrorKind::Unavailable, PAYLOAD_UNREADABLE, error.to_string())
            })?;
            assert_eq!(clew_model::hash::hash(0, &bytes), at.checksum);
            request.batch = LogEntry::decode(bytes).unwrap().batches.pop();
        }
        let behaviour = self.0.state.lock().behaviours.get(&request.shard).cloned();
        self.0.arrived.add_permits(1);
        match behaviour.unwrap_or_default() {
            ShardBehaviour::Store => self.0.store(request)?,
            ShardBehaviour::Refuse(error) => return Err(error.into()),
            ShardBehaviour::StoreAndRefuse(error) => {
                self.0.store(request)?;
                return Err(error.into());
            }
            ShardBehaviour::Hang => {
                self.0.released.acquire().await.unwrap().forget();
                self.0.store(request)?;
            }
        }
        Ok(())
    }
}

#[async_trait::async_trait]
impl ShardService for FakeShardService {
    async fn append(&self, request: tonic::Request<AppendRequest>) -> RpcResult<AppendResponse> {
        let batches = request.into_inner().batches;
        assert!(!batches.is_empty());
        self.0.calls.fetch_add(1, Ordering::Relaxed);
        let appends = batches.into_iter().map(|batch| self.append_one(batch));
        let appended = futures::future::join_all(appends).await;
        let outcomes = appended.into_iter().map(|appended| AppendOutcome {
            type_epoch: self.0.type_epoch(),
            outcome: Some(match appended {
                Ok(()) => append_outcome::Outcome::Index(1),
                Err(status) => append_outcome::Outcome::Failure(to_append_failure(status)),
            }),
        });
        Ok(tonic::Response::new(AppendResponse { outcomes: outcomes.collect() }))
    }

    async fn cut(&self, _: tonic::Request<CutRequest>) -> RpcResult<CutResponse> {
        Err(Status::unimplemented("append only"))
    }

    async fn ask(&self, _: tonic::Request<LeafRequest>) -> RpcResult<LeafResponse> {
        Err(Status::unimplemented("append only"))
    }

    async fn arrivals(&self, _: tonic::Request<ArrivalsRequest>) -> RpcResult<ArrivalsResponse> {
        Err(Status::unimplemented("append only"))
    }

    async fn probe(&self, _: tonic::Request<ProbeRequest>) -> RpcResult<ProbeResponse> {
        Err(Status::unimplemented("append only"))
    }

    async fn payloads(&self, _: tonic::Request<PayloadsRequest>) -> RpcResult<PayloadsResponse> {
        Err(Status::unimplemented("append only"))
    }

    async fn flush(&self, _: tonic::Request<FlushRequest>) -> RpcResult<FlushResponse> {
        Err(Status::unimplemented("append only"))
    }
}

/// Rate limit overrides, by tenant.
type Rates = Arc<Mutex<BTreeMap<TenantId, TenantRates>>>;

struct FakeRouter {
    map: Arc<ShardMap>,
    shards: Arc<FakeShards>,
    rates: Rates,
    channel: Channel,
}

impl WriteRouter for FakeRouter {
    fn map(&self) -> Arc<ShardMap> {
        self.map.clone()
    }

    fn leader(&self, shard: ShardId) -> Option<LeaderNode> {
        let leaderless = self.shards.state.lock().leaderless.contains(&shard);
        // One node for every three shards.
        let node = u64::from(shard.0 / 3);
        (!leaderless).then(|| LeaderNode { node, channel: self.channel.clone() })
    }

    fn supports_typed_batches(&self) -> bool {
        !self.shards.state.lock().predates_types
    }

    fn shard_layout(&self) -> Option<ShardLayout> {
        self.supports_typed_batches().then_some(ShardLayout { revision: 1, zones: 3, leaders: 2 })
    }

    fn rates(&self, tenant: &TenantId) -> TenantRates {
        self.rates.lock().get(tenant).copied().unwrap_or_default()
    }
}

/// A distributor and its fake environment.
pub(crate) struct Cluster {
    pub(crate) shards: Arc<FakeShards>,
    pub(crate) rates: Rates,
    pub(crate) bucket_faults: FaultPlan,
    pub(crate) time: ManualTime,
    pub(crate) metrics: MetricsRegistry,
    pub(crate) distributor: Distributor,
    map: MapGeneration,
    pub(crate) tasks: TaskSpawner,
}

/// An HTTP response with its body collected.
#[derive(Debug)]
pub(crate) struct TestResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: http::HeaderMap,
    pub(crate) body: Bytes,
    pub(crate) trailers: http::HeaderMap,
}

impl Cluster {
    /// One shard, default settings.
    pub(crate) fn single() -> Cluster {
        Cluster::with_shards(1)
    }

    pub(crate) fn with_shards(shard_count: u32) -> Cluster {
        Cluster::new(shard_count, false, DistributorConfig::default())
    }

    /// One shard, without tenants.
    pub(crate) fn with(config: DistributorConfig) -> Cluster {
        Cluster::new(1, false, config)
    }

    pub(crate) fn new(
        shard_count: u32,
        multitenancy_enabled: bool,
        config: DistributorConfig,
    ) -> Cluster {
        let (time, tasks) = (ManualTime::at(EPOCH), TaskSpawner::new(2));
        let (clock, rng) = (time.clock(), Rng::seeded(1));
        let deps = Deps { clock, rng, tasks: tasks.clone(), ..Deps::system(1) };
        let bucket_faults = FaultPlan::new();
        let bucket = Bucket::memory(&deps).with_faults(&bucket_faults, &deps.clock);
        let shards = Arc::new(FakeShards::new());
        let service = ShardServiceServer::new(FakeShardService(shards.clone(), bucket.clone()))
            .max_decoding_message_size(MESSAGE_BYTES_MAX);
        let map = MapGeneration::uniform(GENERATION, shard_count).unwrap();
        let rates = Rates::default();
        let router = Arc::new(FakeRouter {
            map: Arc::new(ShardMap::new(vec![map.clone()]).unwrap()),
            shards: shards.clone(),
            rates: rates.clone(),
            channel: Channel::local(service),
        });
        let metrics = deps.metrics.clone();
        let distributor =
            config.build(deps, DistributorDeps { router, bucket, multitenancy_enabled }).unwrap();
        Cluster { shards, rates, bucket_faults, time, metrics, distributor, map, tasks }
    }

    pub(crate) fn handle(&self) -> DistributorHandle {
        self.distributor.handle()
    }

    /// The home and the fallback shards of a trace.
    pub(crate) fn candidates(&self, tenant: &TenantId, trace: TraceId) -> Vec<u32> {
        let candidates = Ring::new(Arc::new(self.map.clone())).candidate_shards(tenant, trace, 0);
        candidates.all().iter().map(|shard| shard.0).collect()
    }

    /// Sends a request to an OTLP port.
    pub(crate) async fn send(&self, request: Request<Body>) -> TestResponse {
        let (parts, body) = self.distributor.router().oneshot(request).await.unwrap().into_parts();
        let collected = body.collect().await.unwrap();
        let trailers = collected.trailers().cloned().unwrap_or_default();
        let body = collected.to_bytes();
        TestResponse { status: parts.status, headers: parts.headers, body, trailers }
    }

    /// Posts a body to `/v1/traces`.
    pub(crate) async fn post(
        &self,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> TestResponse {
        self.post_to("/v1/traces", headers, body).await
    }

    /// Calls the gRPC method of OTLP with frames.
    pub(crate) async fn export(&self, headers: &[(&str, &str)], frames: Vec<u8>) -> TestResponse {
        self.post_to(EXPORT_PATH, &[&[GRPC], headers].concat(), frames).await
    }

    pub(crate) async fn post_to(
        &self,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> TestResponse {
        let mut request = Request::post(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.send(request.body(body.into()).unwrap()).await
    }

    /// Posts an OTLP protobuf body.
    pub(crate) async fn post_protobuf(&self, body: impl Into<Body>) -> TestResponse {
        self.post(&[PROTOBUF], body).await
    }

    /// The metric's line for these labels, without the name.
    pub(crate) fn metric(&self, name_and_labels: &str) -> Option<f64> {
        let text = self.metrics.render().unwrap();
        let line = text.lines().find(|line| line.starts_with(&format!("{name_and_labels} ")))?;
        line.rsplit(' ').next().unwrap().parse().ok()
    }
}

/// Runs a future in a property test.
pub(crate) fn block_on<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
}

impl TestResponse {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap()
    }

    /// The gRPC status, from the headers of a failure or the trailers of a success.
    pub(crate) fn grpc_status(&self) -> Status {
        Status::from_header_map(&self.headers)
            .or_else(|| Status::from_header_map(&self.trailers))
            .expect("a gRPC answer has a status")
    }
}
