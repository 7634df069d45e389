//! `clew.shard.v1.ShardService` over the shards hosted here.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_bucket::Bucket;
use clew_catalog::PayloadKey;
use clew_engine::{LeafOutcome, QueryEngine, encode_ids};
use clew_model::TenantId;
use clew_proto::query::v1::leaf_request::{LeafOperation, LeafSources};
use clew_proto::query::v1::leaf_response::{LeafResult, Moved};
use clew_proto::query::v1::{Cut, LeafRequest, LeafResponse};
use clew_proto::shard::v1::cut_response::{CutResult, Taken};
use clew_proto::shard::v1::shard_service_server::{ShardService, ShardServiceServer};
use clew_proto::shard::v1::{
    AppendFailure, AppendOutcome, AppendRequest, AppendResponse, ArrivalsRequest, ArrivalsResponse,
    CutRequest, CutResponse, FlushRequest, FlushResponse, LogEntry, PayloadId, PayloadsRequest,
    PayloadsResponse, ProbeRequest, ProbeResponse, ShardBatch, append_outcome, flush_response,
};
use clew_ring::ShardId;
use clew_runtime::{Clock, MemoryBudget, ServiceError};
use futures::future::join_all;
use prost::Message as _;
use tonic::{Request, Response, Status};

use crate::IngesterError;
use crate::append::IncomingBatch;
use crate::hosting::HostedShards;
use crate::metrics::IngesterMetrics;
use crate::payloads::{PayloadError, ReferencedBatch, read_batches, read_payload};
use crate::read::HeadSources;
use crate::shard::Shard;
use crate::type_epoch::NO_EPOCH;

/// Reading a payload gets the time of an append divided by this. The rest is for the log.
const READ_TIME_DIVISOR: u32 = 3;

/// The gRPC service of an ingester.
#[derive(Clone)]
pub struct ShardServer {
    pub(crate) shards: HostedShards,
    pub(crate) bucket: Bucket,
    pub(crate) clock: Clock,
    pub(crate) engine: QueryEngine,
    pub(crate) reads: MemoryBudget,
    pub(crate) metrics: Arc<IngesterMetrics>,
}

impl ShardServer {
    pub(crate) fn server(&self) -> ShardServiceServer<ShardServer> {
        let limit = clew_net::rpc::MESSAGE_BYTES_MAX;
        ShardServiceServer::new(self.clone())
            .max_decoding_message_size(limit)
            .max_encoding_message_size(limit)
    }

    fn shard(&self, shard: u32) -> Result<Arc<Shard>, IngesterError> {
        let shard = ShardId(shard);
        self.shards.get(shard).ok_or(IngesterError::UnknownShard(shard))
    }

    async fn handle_call<T>(
        &self,
        method: &'static str,
        work: impl Future<Output = Result<T, IngesterError>>,
    ) -> Result<Response<T>, Status> {
        let result = self.with_metrics(method, work).await;
        result.map(Response::new).map_err(|error| Status::from(ServiceError::from(error)))
    }

    async fn with_metrics<T>(
        &self,
        method: &'static str,
        work: impl Future<Output = Result<T, IngesterError>>,
    ) -> Result<T, IngesterError> {
        let started = self.clock.monotonic();
        let result = work.await;
        let outcome = match &result {
            // These refusals are routine, and their batches come again at once.
            Ok(_) | Err(IngesterError::TypeEpochEnded | IngesterError::PayloadFenced) => "ok",
            Err(error) => error.kind().as_str(),
        };
        let taken = self.clock.monotonic().saturating_sub(started);
        self.metrics.requests.with_label_values(&[method, outcome]).inc();
        self.metrics.request_seconds.with_label_values(&[method]).observe(taken.as_secs_f64());
        result
    }

    /// The batches of a request, with their shards. Those that are in the bucket are read from there.
    async fn collect_batches(
        &self,
        sent: Vec<ShardBatch>,
        timeout: Duration,
    ) -> Vec<(u32, Result<IncomingBatch, IngesterError>)> {
        let references = Vec::from_iter(sent.iter().filter_map(|it| it.reference));
        let mut read = match references.first() {
            None => Ok(Vec::new()),
            Some(first) => {
                let read_once = |key, references| read_payload(&self.bucket, key, references);
                let read =
                    self.clock.timeout(timeout, Box::pin(read_batches(&references, read_once)));
                read.await.unwrap_or_else(|| Err(PayloadError::timed_out(first)))
            }
        }
        .map(Vec::into_iter);
        let mut collect = |ShardBatch { batch, reference, .. }| {
            let Some(reference) = reference else {
                return Ok(IncomingBatch {
                    batch: batch.ok_or_else(|| missing("batch"))?,
                    stored: None,
                });
            };
            let bytes = read.as_mut().map_err(|error| error.clone())?.next().unwrap_or_default();
            let batch =
                LogEntry::decode(bytes.clone()).ok().and_then(|mut entry| entry.batches.pop());
            let stored = Some(ReferencedBatch { reference, bytes });
            Ok(IncomingBatch {
                batch: batch.ok_or_else(|| missing("the batch in the payload"))?,
                stored,
            })
        };
        sent.into_iter().map(|it| (it.shard, collect(it))).collect()
    }

    /// Appends one of the batches of a request.
    async fn append_one(
        &self,
        shard: u32,
        batch: Result<IncomingBatch, IngesterError>,
        timeout: Duration,
    ) -> AppendOutcome {
        let appended = self.with_metrics("append", async {
            let batch = batch?;
            parse_tenant(&batch.batch.tenant)?;
            let shard = self.shard(shard)?;
            let appended = self.clock.timeout(timeout, shard.append(batch)).await;
            appended.unwrap_or(Err(IngesterError::TimedOut("the log of the shard")))
        });
        let (outcome, type_epoch) = match appended.await {
            Ok(receipt) => (append_outcome::Outcome::Index(receipt.index), receipt.type_epoch),
            Err(error) => (append_outcome::Outcome::Failure(to_append_failure(error)), NO_EPOCH),
        };
        AppendOutcome { outcome: Some(outcome), type_epoch }
    }
}

fn to_append_failure(error: IngesterError) -> AppendFailure {
    let ServiceError { kind, reason, message, retry_after } = ServiceError::from(error);
    let millis = retry_after.map_or(0, |delay| delay.as_millis());
    let retry_after_millis = u64::try_from(millis).unwrap_or(u64::MAX);
    AppendFailure { kind: kind.as_str().to_owned(), reason, message, retry_after_millis }
}

fn parse_tenant(tenant: &str) -> Result<TenantId, IngesterError> {
    TenantId::parse(tenant)
        .map_err(|error| IngesterError::Decode { what: "the tenant", reason: error.to_string() })
}

fn missing(field: &'static str) -> IngesterError {
    IngesterError::Decode { what: "the request", reason: format!("{field} is missing") }
}

/// A head is in memory, so if a part of it cannot be read, the whole request fails.
fn require_complete<T>(outcome: LeafOutcome<T>) -> Result<T, IngesterError> {
    match outcome.failed.into_iter().next() {
        Some(failure) => Err(failure.error.into()),
        None => Ok(outcome.response),
    }
}

/// The `method` label of a leaf query.
fn query_label(leaf_operation: &LeafOperation) -> &'static str {
    match leaf_operation {
        LeafOperation::Search(_) => "search",
        LeafOperation::Fetch(_) => "fetch",
        LeafOperation::TagNames(_) => "tag_names",
        LeafOperation::TagValues(_) => "tag_values",
        LeafOperation::SplitIds(_) => "split_ids",
        LeafOperation::Metrics(_) => "metrics",
        LeafOperation::Rollup(_) => "rollup",
        LeafOperation::CopyPeriod(_) => "copy_period",
        LeafOperation::Extents(_) => "extents",
    }
}

#[tonic::async_trait]
impl ShardService for ShardServer {
    async fn append(
        &self,
        request: Request<AppendRequest>,
    ) -> Result<Response<AppendResponse>, Status> {
        let AppendRequest { batches, patience_millis } = request.into_inner();
        let (timeout, started) = (Duration::from_millis(patience_millis), self.clock.monotonic());
        let batches = self.collect_batches(batches, timeout / READ_TIME_DIVISOR).await;
        let timeout = timeout.saturating_sub(self.clock.monotonic().saturating_sub(started));
        let appends =
            batches.into_iter().map(|(shard, batch)| self.append_one(shard, batch, timeout));
        Ok(Response::new(AppendResponse { outcomes: join_all(appends).await }))
    }

    async fn cut(&self, request: Request<CutRequest>) -> Result<Response<CutResponse>, Status> {
        let message = request.into_inner();
        self.handle_call("cut", async {
            let tenant = parse_tenant(&message.tenant)?;
            let shard = self.shard(message.shard)?;
            let upto = match message.upto {
                Some(upto) => upto,
                None => shard.cut(message.incarnation).await?,
            };
            let cut = Cut {
                shard: message.shard,
                incarnation: message.incarnation,
                watermark: message.watermark,
                upto,
                stretch: shard.head_epoch(),
                ..Cut::default()
            };
            let sources = match message.upto {
                Some(_) => shard.head_sources(&tenant, &cut).await?,
                None => shard.open_cut(&tenant, &cut, message.lease).await?,
            };
            let answer = match sources {
                HeadSources::Tables(tables) => {
                    let sources = shard.sources(&tables, &cut, None);
                    let mut split_ids = require_complete(self.engine.split_ids(&sources).await)?;
                    split_ids.extend(tables.iter().flat_map(|(table, _)| table.undecided_traces()));
                    split_ids.sort();
                    split_ids.dedup();
                    let split_ids = Bytes::from(encode_ids(&split_ids));
                    let stretch = cut.stretch;
                    let has_logs = tables.iter().any(|(_, rows)| rows.logs > 0);
                    CutResult::Taken(Taken { upto, split_ids, stretch, has_logs })
                }
                HeadSources::Behind(behind) => CutResult::Behind(behind),
                HeadSources::TooOld(too_old) => CutResult::TooOld(too_old),
            };
            Ok(CutResponse { cut_result: Some(answer) })
        })
        .await
    }

    async fn ask(&self, request: Request<LeafRequest>) -> Result<Response<LeafResponse>, Status> {
        let LeafRequest { tenant, leaf_sources, leaf_operation } = request.into_inner();
        let method = leaf_operation.as_ref().map_or("ask", query_label);
        self.handle_call(method, async {
            let leaf_operation = leaf_operation.ok_or_else(|| missing("leaf_operation"))?;
            let Some(LeafSources::Head(cut)) = leaf_sources else { return Err(missing("cut")) };
            let shard = self.shard(cut.shard)?;
            let result = match shard.head_sources(&parse_tenant(&tenant)?, &cut).await? {
                HeadSources::Tables(tables) => {
                    let sources = shard.sources(&tables, &cut, Some(&leaf_operation));
                    let part = async {
                        require_complete(self.engine.execute(&sources, leaf_operation).await?)
                    };
                    self.reads.run_leaf(&tenant, part).await?
                }
                HeadSources::Behind(_) | HeadSources::TooOld(_) => LeafResult::Moved(Moved {}),
            };
            Ok(LeafResponse { leaf_result: Some(result), failed: Vec::new() })
        })
        .await
    }

    async fn arrivals(
        &self,
        request: Request<ArrivalsRequest>,
    ) -> Result<Response<ArrivalsResponse>, Status> {
        let ArrivalsRequest { shard, take } = request.into_inner();
        self.handle_call("arrivals", async {
            Ok(self.shard(shard)?.head.arrivals(take, self.clock.now_unix()))
        })
        .await
    }

    async fn payloads(
        &self,
        request: Request<PayloadsRequest>,
    ) -> Result<Response<PayloadsResponse>, Status> {
        let PayloadsRequest { shard, incarnation, fence } = request.into_inner();
        self.handle_call("payloads", async {
            let keys = self.shard(shard)?.needed_payloads(incarnation, fence).await?.into_iter();
            let ids = keys.map(|PayloadKey { revision, random }| PayloadId { revision, random });
            Ok(PayloadsResponse { needed: ids.collect() })
        })
        .await
    }

    async fn probe(
        &self,
        request: Request<ProbeRequest>,
    ) -> Result<Response<ProbeResponse>, Status> {
        let message = request.into_inner();
        self.handle_call("probe", async {
            Ok(ProbeResponse { may_hold: self.shard(message.shard)?.probe(message).await? })
        })
        .await
    }

    async fn flush(
        &self,
        request: Request<FlushRequest>,
    ) -> Result<Response<FlushResponse>, Status> {
        let wanted = request.into_inner().shards;
        self.handle_call("flush", async {
            let mut shards = Vec::new();
            for (id, shard) in self.shards.all() {
                let is_chosen =
                    if wanted.is_empty() { shard.is_leading() } else { wanted.contains(&id.0) };
                if is_chosen {
                    let watermark = shard.flush_now().await?;
                    shards.push(flush_response::Shard { shard: id.0, watermark });
                }
            }
            Ok(FlushResponse { shards })
        })
        .await
    }
}
