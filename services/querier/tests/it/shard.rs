//! A shard leader without raft: a log in memory, heads as real span tables, flushes as real blocks
//! that are registered in the real catalog. It keeps the contract of `shard.proto`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bytes::Bytes;
use clew_block::{
    BlockMeta, BlockOptions, BlockOrigin, BlockWriter, CompactionMeta, SpanTable, TraceFlags, pack,
};
use clew_bucket::Bucket;
use clew_catalog::{
    CatalogRequest as _, CommitFlush, FlushOutcome, Incarnation, LogPosition, ObjectKey,
    ObjectMeta, ShardId,
};
use clew_engine::{QueryEngine, QueryError, QueryLimits, SpanSource, TableSource, encode_ids};
use clew_model::trace::merge_traces_marking_conflicts;
use clew_model::{ErrorKind, TenantId, Trace, TraceId, UnixNanos};
use clew_proto::query::v1::leaf_request::{self, LeafOperation};
use clew_proto::query::v1::{Cut, LeafRequest, LeafResponse, leaf_response};
use clew_proto::shard::v1::shard_service_server::ShardService;
use clew_proto::shard::v1::*;
use clew_runtime::{ServiceError, TaskSpawner};
use parking_lot::Mutex;
use tonic::{Request, Response, Status};

use crate::metastore::FakeMetastore;
use crate::spans::{SpanDraft, encode_apart};

/// Clones share the shard.
#[derive(Clone)]
pub(crate) struct FakeShard {
    pub(crate) shard: ShardId,
    incarnation: Incarnation,
    metastore: FakeMetastore,
    bucket: Bucket,
    tasks: TaskSpawner,
    state: Arc<Mutex<FakeLog>>,
    /// While set, every call fails as if this replica were not the leader.
    pub(crate) unavailable: Arc<AtomicBool>,
    /// The shard flushes before each of this many next cuts.
    pub(crate) flushes_before_cut: Arc<AtomicUsize>,
    /// The shard flushes before each of this many next reads.
    pub(crate) flushes_before_read: Arc<AtomicUsize>,
    /// The same for the reads that fetch traces by their IDs.
    pub(crate) flushes_before_fetch: Arc<AtomicUsize>,
    /// How often the head was searched.
    pub(crate) searches: Arc<AtomicUsize>,
    /// While set, searches exceed a limit, and all other reads work.
    pub(crate) refuses_searches: Arc<AtomicBool>,
    /// While set, every flush is followed by an entry of trace 1.
    pub(crate) grows: Arc<AtomicBool>,
    /// While set, flushed objects reach the bucket damaged.
    pub(crate) damages: Arc<AtomicBool>,
    /// How many flushed objects the leader remembers.
    pub(crate) recent_max: Arc<AtomicUsize>,
    /// Number of requests for spans or projections, by trace.
    pub(crate) fetches: Arc<Mutex<BTreeMap<TraceId, usize>>>,
}

#[derive(Default)]
struct FakeLog {
    entries: Vec<FakeLogEntry>,
    watermark: u64,
    flushed: Vec<ObjectMeta>,
}

struct FakeLogEntry {
    index: u64,
    tenant: TenantId,
    traces: BTreeSet<TraceId>,
    fallback: bool,
    data: Bytes,
}

impl FakeLog {
    fn last(&self) -> u64 {
        self.entries.last().map_or(0, |entry| entry.index)
    }

    /// The entries of `tenant` in (after, upto].
    fn entries<'a>(
        &'a self,
        tenant: &'a TenantId,
        after: u64,
        upto: u64,
    ) -> impl Iterator<Item = &'a FakeLogEntry> {
        let inside = move |entry: &&FakeLogEntry| entry.index > after && entry.index <= upto;
        self.entries.iter().filter(inside).filter(move |entry| entry.tenant == *tenant)
    }

    /// The split traces in (after, upto]: those seen in an earlier flush, or not on their home
    /// shard.
    fn split(&self, tenant: &TenantId, after: u64, upto: u64) -> BTreeSet<TraceId> {
        let flushed: BTreeSet<TraceId> =
            self.entries(tenant, 0, after).flat_map(|entry| entry.traces.clone()).collect();
        self.entries(tenant, after, upto)
            .flat_map(|entry| entry.traces.iter().map(move |id| (id, entry.fallback)))
            .filter(|(id, fallback)| *fallback || flushed.contains(*id))
            .map(|(id, _)| *id)
            .collect()
    }
}

enum HeadLookup {
    Source(Arc<dyn SpanSource>, Vec<TraceId>),
    Behind(Behind),
    TooOld(TooOld),
}

impl FakeShard {
    pub(crate) fn new(
        shard: ShardId,
        metastore: FakeMetastore,
        bucket: Bucket,
        tasks: TaskSpawner,
    ) -> FakeShard {
        let incarnation = metastore.read(|state| state.shard_log(shard).unwrap().incarnation);
        FakeShard {
            shard,
            incarnation,
            metastore,
            bucket,
            tasks,
            state: Arc::default(),
            unavailable: Arc::default(),
            flushes_before_cut: Arc::default(),
            flushes_before_read: Arc::default(),
            flushes_before_fetch: Arc::default(),
            searches: Arc::default(),
            refuses_searches: Arc::default(),
            grows: Arc::default(),
            damages: Arc::default(),
            recent_max: Arc::new(AtomicUsize::new(64)),
            fetches: Arc::default(),
        }
    }

    /// Appends one entry. `fallback` for spans whose home is another shard.
    pub(crate) fn append(&self, tenant: &TenantId, spans: &[SpanDraft], fallback: bool) {
        self.append_request(tenant, encode_apart(spans), fallback);
    }

    /// The same for spans that are already encoded.
    pub(crate) fn append_request(&self, tenant: &TenantId, data: Bytes, fallback: bool) {
        let mut log = self.state.lock();
        let index = log.last() + 1;
        let traces = Trace::decode(&data).unwrap().iter().map(|trace| trace.id).collect();
        log.entries.push(FakeLogEntry { index, tenant: tenant.clone(), traces, fallback, data });
    }

    /// Flushes everything appended so far. Returns the object, if there was anything to flush.
    pub(crate) async fn flush(&self) -> Option<ObjectMeta> {
        let (object, mut bytes) = self.build()?;
        if self.damages.load(Ordering::SeqCst) {
            let middle = bytes.len() / 2;
            bytes[middle..].iter_mut().for_each(|byte| *byte ^= 0x5a);
        }
        self.bucket.put_new(&object.key.to_string(), Bytes::from(bytes)).await.unwrap();
        let command = CommitFlush { object: object.clone() }.into_command().encode(UnixNanos(1));
        let (_, outcome) = self.metastore.apply_bytes(&command);
        assert_eq!(CommitFlush::response(outcome), Ok(FlushOutcome::Applied));
        let mut log = self.state.lock();
        log.watermark = object.through.index;
        log.flushed.push(object.clone());
        drop(log);
        if self.grows.load(Ordering::SeqCst) {
            self.append(&TenantId::single(), &[crate::spans::root(1, 60)], false);
        }
        Some(object)
    }

    fn build(&self) -> Option<(ObjectMeta, Vec<u8>)> {
        let log = self.state.lock();
        let (from, through) = (log.watermark, log.last());
        if from == through {
            return None;
        }
        let mut by_tenant: BTreeMap<TenantId, Vec<Trace>> = BTreeMap::new();
        for entry in log.entries.iter().filter(|entry| entry.index > from) {
            let traces = by_tenant.entry(entry.tenant.clone()).or_default();
            traces.extend(Trace::decode(&entry.data).unwrap());
        }
        let origin = BlockOrigin {
            shard: u64::from(self.shard.0),
            incarnation: self.incarnation.0,
            from,
            through,
        };
        let mut blocks = Vec::new();
        for (tenant, traces) in by_tenant {
            let split = log.split(&tenant, from, through);
            let meta = BlockMeta {
                tenant: tenant.clone(),
                origin,
                lineage: Vec::new(),
                compaction_meta: CompactionMeta::default(),
            };
            let mut writer = BlockWriter::new(&BlockOptions::default(), meta, 7).unwrap();
            for trace in merge_traces_marking_conflicts(traces) {
                let marks = TraceFlags { split: split.contains(&trace.id), weight: 1.0 };
                writer.push_trace(&trace, marks).unwrap();
            }
            blocks.push((tenant, writer.finish().unwrap()));
        }
        let (bytes, tenants) = pack(blocks).unwrap();
        let object = ObjectMeta {
            key: ObjectKey::flush(self.shard, self.incarnation, through, through),
            size: bytes.len() as u64,
            from,
            through: LogPosition { term: 1, leader: 1, index: through },
            level: 0,
            created_at: UnixNanos(0),
            data_at: UnixNanos(0),
            revision: 0,
            tenants,
        };
        Some((object, bytes))
    }

    fn check_available(&self) -> Result<(), Status> {
        if self.unavailable.load(Ordering::SeqCst) {
            return Err(
                ServiceError::new(ErrorKind::Unavailable, "not_leader", "not the leader").into()
            );
        }
        Ok(())
    }

    /// Flushes and decrements `counter`, unless it is zero.
    async fn maybe_flush(&self, counter: &AtomicUsize) {
        let less = |count: usize| count.checked_sub(1);
        if counter.try_update(Ordering::SeqCst, Ordering::SeqCst, less).is_ok() {
            self.flush().await;
        }
    }

    fn look_up_head(&self, tenant: &str, cut: &Cut) -> Result<HeadLookup, Status> {
        let tenant = TenantId::parse(tenant).unwrap();
        let log = self.state.lock();
        assert_eq!(cut.shard, self.shard.0);
        if cut.incarnation != self.incarnation.0 {
            return Err(ServiceError::new(ErrorKind::Conflict, "other_incarnation", "other").into());
        }
        assert!(cut.upto <= log.last(), "a cut beyond the end of the log");
        if log.watermark > cut.watermark {
            let watermark = log.watermark;
            let known = log.flushed.iter().rev().take(self.recent_max.load(Ordering::SeqCst));
            let mut known: Vec<_> = known.filter(|object| object.from >= cut.watermark).collect();
            known.reverse();
            if known.first().is_none_or(|object| object.from != cut.watermark) {
                return Ok(HeadLookup::TooOld(TooOld { watermark }));
            }
            let objects = known.iter().map(|object| Bytes::from(object.encode())).collect();
            return Ok(HeadLookup::Behind(Behind { watermark, objects }));
        }
        assert_eq!(log.watermark, cut.watermark, "a cut before the shard's watermark");
        let split = log.split(&tenant, cut.watermark, cut.upto);
        let mut table = SpanTable::new(1);
        for entry in log.entries(&tenant, cut.watermark, cut.upto) {
            table.push(&entry.data).unwrap();
        }
        for id in &split {
            let ordinal = table.find(id).unwrap();
            table.mark_split(ordinal);
        }
        let rows = table.row_count();
        let name = format!("head of shard {}", self.shard);
        let source = TableSource::sealed(&name, Arc::new(table), rows, self.tasks.clone());
        Ok(HeadLookup::Source(Arc::new(source), split.into_iter().collect()))
    }
}

fn to_status(error: QueryError) -> Status {
    ServiceError::new(error.kind(), "query", error.to_string()).into()
}

#[tonic::async_trait]
impl ShardService for FakeShard {
    async fn append(&self, _: Request<AppendRequest>) -> Result<Response<AppendResponse>, Status> {
        Err(Status::unimplemented("a querier does not append"))
    }

    async fn cut(&self, request: Request<CutRequest>) -> Result<Response<CutResponse>, Status> {
        self.check_available()?;
        self.maybe_flush(&self.flushes_before_cut).await;
        let CutRequest { tenant, shard, incarnation, watermark, .. } = request.into_inner();
        let upto = self.state.lock().last();
        let cut = Cut { shard, incarnation, watermark, upto, ..Cut::default() };
        let answer = match self.look_up_head(&tenant, &cut)? {
            HeadLookup::Source(_, split) => {
                let split_ids = encode_ids(&split).into();
                cut_response::CutResult::Taken(cut_response::Taken {
                    upto,
                    split_ids,
                    ..Default::default()
                })
            }
            HeadLookup::Behind(behind) => cut_response::CutResult::Behind(behind),
            HeadLookup::TooOld(too_old) => cut_response::CutResult::TooOld(too_old),
        };
        Ok(Response::new(CutResponse { cut_result: Some(answer) }))
    }

    async fn ask(&self, request: Request<LeafRequest>) -> Result<Response<LeafResponse>, Status> {
        let LeafRequest { tenant, leaf_sources, leaf_operation } = request.into_inner();
        let Some(leaf_request::LeafSources::Head(cut)) = leaf_sources else {
            panic!("a head is asked")
        };
        let operation = leaf_operation.unwrap();
        self.check_available()?;
        self.maybe_flush(&self.flushes_before_read).await;
        if let LeafOperation::Search(_) = operation {
            self.searches.fetch_add(1, Ordering::SeqCst);
            if self.refuses_searches.load(Ordering::SeqCst) {
                return Err(to_status(QueryError::LimitExceeded { what: "spans", limit: 1 }));
            }
        }
        if let LeafOperation::Fetch(request) = &operation {
            self.maybe_flush(&self.flushes_before_fetch).await;
            for id in clew_engine::decode_ids(&request.trace_ids).unwrap() {
                *self.fetches.lock().entry(id).or_default() += 1;
            }
        }
        let answer = match self.look_up_head(&tenant, &cut)? {
            HeadLookup::Source(source, _) => {
                let engine = QueryEngine::new(self.tasks.clone(), QueryLimits::default());
                let outcome = engine.execute(&[source], operation).await.map_err(to_status)?;
                assert!(outcome.failed.is_empty());
                outcome.response
            }
            _ => leaf_response::LeafResult::Moved(leaf_response::Moved {}),
        };
        Ok(Response::new(LeafResponse { leaf_result: Some(answer), failed: Vec::new() }))
    }

    async fn arrivals(
        &self,
        _: Request<ArrivalsRequest>,
    ) -> Result<Response<ArrivalsResponse>, Status> {
        Ok(Response::new(ArrivalsResponse::default()))
    }

    async fn probe(&self, _: Request<ProbeRequest>) -> Result<Response<ProbeResponse>, Status> {
        Err(Status::unimplemented("a querier does not probe"))
    }

    async fn payloads(
        &self,
        _: Request<PayloadsRequest>,
    ) -> Result<Response<PayloadsResponse>, Status> {
        Err(Status::unimplemented("a querier deletes no payloads"))
    }

    async fn flush(&self, _: Request<FlushRequest>) -> Result<Response<FlushResponse>, Status> {
        Err(Status::unimplemented("a querier does not flush"))
    }
}
