//! A catalog of many days, a bucket with the blocks that queries may read, and empty heads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_block::{
    BlockMeta, BlockOptions, BlockOrigin, CompactionMeta, IndexedBlock, SkipIndexLayout,
    SkipIndexWriter, SpanTable, TablePrefix, TagSummary, pack, write_block,
};
use clew_bucket::simulated::SimulatedStore;
use clew_catalog::*;
use clew_engine::{QueryEngine, QueryLimits};
use clew_metastore::ViewReply;
use clew_model::hash::fmix64;
use clew_model::otlp::writer::{SpanWriter, encode_request, encode_resource};
use clew_model::{TenantId, TraceId, UnixNanos};
use clew_proto::metastore::v1::metastore_service_server::MetastoreService;
use clew_proto::metastore::v1::{ApplyRequest, ApplyResponse, ViewRequest, ViewResponse};
use clew_proto::query::v1::{LeafRequest, LeafResponse};
use clew_proto::shard::v1::shard_service_server::ShardService;
use clew_proto::shard::v1::*;
use clew_querier::{LeaderConnection, PeerQuerier, ReadRouter};
use clew_runtime::TaskSpawner;
use tonic::{Request, Response, Status};

pub(crate) const SECOND: u64 = 1_000_000_000;

/// The size of a real block, which the catalog reports for objects without bytes.
const ABSENT_BYTES: u64 = 1_000;

#[derive(Clone)]
pub(crate) struct TestCluster {
    pub(crate) catalog: MemoryCatalog,
    pub(crate) store: SimulatedStore,
    /// Scaled down like the marks of a block.
    pub(crate) split_set_max: u64,
}

/// A trace ID in one third of the range of IDs.
pub(crate) fn trace_id(third: u8, number: u64) -> TraceId {
    let mut id = u128::from(fmix64(number)).to_be_bytes();
    id[0] = third * 85;
    TraceId(id)
}

/// The traces of a block. Those that continue are marked as split.
#[derive(Clone, Default)]
pub(crate) struct BlockTraces {
    pub(crate) new: Vec<TraceId>,
    pub(crate) continued: Option<TraceId>,
}

impl BlockTraces {
    pub(crate) fn ids(&self) -> impl Iterator<Item = &TraceId> {
        self.new.iter().chain(&self.continued)
    }
}

fn block_bytes(
    key: ObjectKey,
    traces: &BlockTraces,
    span: u64,
    at: u64,
) -> (Vec<u8>, Vec<TenantBlock>) {
    let encode = |id: &TraceId| {
        SpanWriter::new(id.0, span.to_be_bytes())
            .name(format!("op-{id}"))
            .times(at - SECOND, at)
            .finish()
    };
    let resource = encode_resource([("service.name", format!("service-{}", span % 10))]);
    let data = encode_request(&resource, traces.ids().map(encode));
    let mut table = SpanTable::new(1);
    table.push(&Bytes::from(data)).unwrap();
    if let Some(id) = traces.continued {
        table.mark_split(table.find(&id).unwrap());
    }
    let (incarnation, through) = key.flushed().map_or((0, 0), |(i, through)| (i.0, through));
    let (shard, from) = (key.shard().0.into(), through.saturating_sub(1));
    let meta = BlockMeta {
        tenant: TenantId::single(),
        origin: BlockOrigin { shard, incarnation, from, through },
        lineage: Vec::new(),
        compaction_meta: CompactionMeta::default(),
    };
    let rows = TablePrefix { table: &table, rows_max: u32::MAX };
    let block = write_block(&[rows], &BlockOptions::default(), meta).unwrap();
    pack(vec![(TenantId::single(), block)]).unwrap()
}

impl TestCluster {
    pub(crate) fn new(shards: u32, split_set_max: u64) -> TestCluster {
        let (catalog, at) = (MemoryCatalog::new(), UnixNanos(1));
        let node = NodeId::parse("node-0").unwrap();
        let create = CreateCluster { cluster: ClusterId([1; 16]), shard_count: shards };
        catalog.propose(create, at).unwrap();
        let register = RegisterNode {
            node: node.clone(),
            addr: "127.0.0.1:9095".to_owned(),
            zone: String::new(),
            capacity: 1,
            roles: RoleSet::ALL,
            features: FeatureRange::SUPPORTED,
        };
        catalog.propose(register, at).unwrap();
        catalog.propose(IssueReplicaId { disk: DiskId([1; 16]), node, holds: None }, at).unwrap();
        for shard in 0..shards {
            let request = RequestId(u128::from(shard).to_be_bytes());
            let (shard, replicas) = (ShardId(shard), vec![ReplicaId(1)]);
            catalog.propose(OpenShardLog { shard, replicas, replaces: None, request }, at).unwrap();
        }
        TestCluster { catalog, store: SimulatedStore::default(), split_set_max }
    }

    /// The shards that a look-up of this trace reads.
    pub(crate) fn candidate_shards(&self, id: TraceId) -> BTreeSet<ShardId> {
        self.ring().candidate_shards(id).all().iter().copied().collect()
    }

    pub(crate) fn ring(&self) -> clew_ring::TenantRing {
        let map = self.catalog.read(|state| Arc::clone(&state.generations()[0].map));
        clew_ring::Ring::new(map).tenant(&TenantId::single(), 0)
    }

    /// An object with one span of each trace. Without traces, it is only in the catalog, so a query
    /// that reads it is partial.
    fn object(&self, key: ObjectKey, traces: &BlockTraces, at: u64) -> ObjectMeta {
        let mut tenants = vec![TenantBlock {
            tenant: TenantId::single(),
            offset: 0,
            length: ABSENT_BYTES,
            tail_length: 100,
            min_time: UnixNanos(at - SECOND),
            max_time: UnixNanos(at),
            spans: 1,
            traces: 1,
            splits: 1,
            ids: None,
            logs: None,
        }];
        let mut size = ABSENT_BYTES;
        if !traces.new.is_empty() {
            let span = self.catalog.read(CatalogState::revision);
            let (bytes, blocks) = block_bytes(key, traces, span, at);
            (size, tenants) = (bytes.len() as u64, blocks);
            self.store.insert(&key.to_string(), bytes.into());
        }
        let index = key.flushed().map_or(0, |(_, through)| through);
        ObjectMeta {
            key,
            size,
            from: index.saturating_sub(1),
            through: LogPosition { term: 1, leader: 1, index },
            level: key.flushed().is_none().into(),
            created_at: UnixNanos(0),
            data_at: UnixNanos(0),
            revision: 0,
            tenants,
        }
    }

    pub(crate) fn flush(&self, shard: ShardId, traces: &BlockTraces, at: u64) -> ObjectKey {
        let log = self.catalog.read(|state| state.shard_log(shard).unwrap().clone());
        let key = ObjectKey::flush(
            shard,
            log.incarnation,
            log.watermark.index + 1,
            fmix64(at + u64::from(shard.0)),
        );
        let mut object = self.object(key, traces, at);
        if traces.new.is_empty() {
            // Enough for whatever a job makes of it.
            object.tenants[0].spans = 100;
        }
        self.catalog.propose(CommitFlush { object }, UnixNanos(at)).unwrap();
        key
    }

    /// Writes what a compactor would for the blocks that are only in the catalog: a value index of each
    /// `window`, in which they have no values.
    pub(crate) fn index_absent_blocks(&self, shard: ShardId, window: u64) {
        let (kind, tenant) = (SkipIndexKind::Values, TenantId::single());
        let view = self.catalog.read(|state| state.view(&[]));
        let mut windows = BTreeMap::<_, Vec<_>>::new();
        for (object, block) in view.shard_blocks(&tenant, shard) {
            if object.size == ABSENT_BYTES {
                let digest = SkipIndexKey::block_digest(object.key, block);
                let blocks = windows.entry(object.data_at.0 / window).or_default();
                blocks.push((kind.position(object.key, block), digest));
            }
        }
        let seed = SkipIndexKey::tenant_seed(view.cluster.unwrap(), &tenant);
        for (random, mut blocks) in windows {
            blocks.sort_unstable();
            let (first, last) = (blocks[0].0, blocks[blocks.len() - 1].0);
            let key = SkipIndexKey {
                kind,
                shard,
                seed,
                first,
                last,
                pages: 1,
                random,
                written: last,
                parts: 1,
            };
            let blocks = blocks.iter().map(|(_, digest)| (IndexedBlock::new(*digest), Vec::new()));
            let writer =
                SkipIndexWriter::new(SkipIndexLayout::of_values(seed, 1, 1), blocks.collect());
            let page = writer.unwrap().write_pages(1).unwrap().unwrap();
            self.store.insert(&key.object(SkipIndexPart::Pages(0)), page.into());
            let tags = TagSummary::default().encode().unwrap();
            self.store.insert(&key.object(SkipIndexPart::Tags), tags.into());
        }
    }

    /// Registers the three blocks that a merge makes of 24 flushes, each with a third of the IDs.
    pub(crate) fn merge(&self, shard: ShardId, traces: &[BlockTraces; 3], at: u64) {
        let (inputs, now) = (vec![self.flush(shard, &BlockTraces::default(), at)], UnixNanos(at));
        let (worker, request) = (String::new(), RequestId([0; 16]));
        let begin = BeginJob { inputs: inputs.clone(), level: 1, worker, request, expires_at: now };
        let outcome = self.catalog.propose(begin, now).unwrap().response;
        let JobOutcome::Begun { job } = outcome else { panic!("{outcome:?}") };
        let output = |(third, traces): (u8, &BlockTraces)| {
            let key = ObjectKey::compacted(shard, job, fmix64(3 * job.0 + u64::from(third)));
            let (mut object, mut highest) = (self.object(key, traces, at), [0xff; 16]);
            let mut lowest = [0; 16];
            (lowest[0], highest[0]) = (third * 85, third * 85 + 84);
            object.tenants[0].ids = Some((TraceId(lowest), TraceId(highest)));
            object
        };
        let outputs = (0..3).zip(traces).map(output).collect();
        let (kept, removed, sampled) = (Vec::new(), Vec::new(), Duration::ZERO);
        self.catalog
            .propose(CommitJob { job, outputs, kept, removed, sampled, orphan_check: None }, now)
            .unwrap();
        self.catalog.propose(ConfirmDeleted { objects: inputs }, now).unwrap();
    }
}

#[tonic::async_trait]
impl MetastoreService for TestCluster {
    async fn apply(&self, _: Request<ApplyRequest>) -> Result<Response<ApplyResponse>, Status> {
        // Queriers only ask for leases.
        let outcome = CommandOutcome::Lease(LeaseOutcome::Held { progress: 0 }).encode().into();
        Ok(Response::new(ApplyResponse {
            revision: self.catalog.read(CatalogState::revision),
            outcome,
        }))
    }

    async fn view(&self, request: Request<ViewRequest>) -> Result<Response<ViewResponse>, Status> {
        let reply = self.catalog.read(|state| ViewReply::read(state, request.get_ref()));
        Ok(Response::new(reply.unwrap().encode()))
    }
}

/// The leader of every shard.
pub(crate) struct EmptyHeads;

impl ReadRouter for EmptyHeads {
    fn queriers(&self) -> Arc<[PeerQuerier]> {
        Arc::new([PeerQuerier { node: NodeId::parse("node-0").unwrap(), channel: None }])
    }

    fn leader(&self, _: ShardId) -> Option<LeaderConnection> {
        Some(LeaderConnection::Here(Arc::new(EmptyHeads)))
    }
}

macro_rules! shard_service {
    ($($unused:ident($request:ty) -> $response:ty;)*) => {
        #[tonic::async_trait]
        impl ShardService for EmptyHeads {
            async fn cut(&self, cut: Request<CutRequest>) -> Result<Response<CutResponse>, Status> {
                let taken = cut_response::Taken { upto: cut.get_ref().watermark, ..Default::default() };
                Ok(Response::new(CutResponse { cut_result: Some(cut_response::CutResult::Taken(taken)) }))
            }

            async fn ask(&self, ask: Request<LeafRequest>) -> Result<Response<LeafResponse>, Status> {
                let engine = QueryEngine::new(TaskSpawner::new(1), QueryLimits::default());
                let outcome = engine.execute(&[], ask.into_inner().leaf_operation.unwrap()).await.unwrap();
                Ok(Response::new(LeafResponse { leaf_result: Some(outcome.response), failed: Vec::new() }))
            }

            $(async fn $unused(&self, _: Request<$request>) -> Result<Response<$response>, Status> {
                Err(Status::unimplemented(stringify!($unused)))
            })*
        }
    };
}

shard_service! {
    append(AppendRequest) -> AppendResponse;
    flush(FlushRequest) -> FlushResponse;
    payloads(clew_proto::shard::v1::PayloadsRequest) -> clew_proto::shard::v1::PayloadsResponse;
    arrivals(clew_proto::shard::v1::ArrivalsRequest) -> clew_proto::shard::v1::ArrivalsResponse;
    probe(clew_proto::shard::v1::ProbeRequest) -> clew_proto::shard::v1::ProbeResponse;
}
