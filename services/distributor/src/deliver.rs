//! Sends packed batches to the leaders of the shards, and to fallback shards if a leader does not
//! respond.
//!
//! A batch that was not acknowledged may still have been stored. Sending its spans again, to the
//! same or another shard, is safe, because readers keep one span per identity.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use clew_model::otlp::ScannedRequest;
use clew_model::otlp::request::ScannedSpan;
use clew_model::{ErrorKind, TenantId, UnixNanos};
use clew_proto::shard::v1::shard_service_client::ShardServiceClient;
use clew_proto::shard::v1::{AppendFailure, AppendRequest, Batch, ShardBatch, append_outcome};
use clew_ring::ShardId;
use clew_runtime::ServiceError;
use futures::future::join_all;

use crate::admission::AdmissionPermit;
use crate::context::IngestContext;
use crate::error::PushError;
use crate::plan::{NoWritableShard, PackedBatch};
use crate::ring_cache::TenantShardLookup;

/// The delay between attempts if no candidate shard of a trace has a leader that responds.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The append timeout is divided into this many attempts, so that there is time to try another
/// shard if a leader hangs.
const ATTEMPTS: u32 = 3;

/// Added to the timeout of a call, so that the response can still arrive.
const RESPONSE_MARGIN: Duration = Duration::from_millis(500);

/// Compressed bytes in one call, unless a single batch has more.
const CALL_BYTES_MAX: usize = 16 << 20;

/// A request whose spans are being sent. It counts towards the limits until it ends, even if the
/// client no longer waits.
pub(crate) struct Delivery {
    pub(crate) tenant: TenantId,
    pub(crate) received: UnixNanos,
    /// The request, for packing spans again.
    pub(crate) scan: ScannedRequest,
    /// Maps its traces to their candidate shards.
    pub(crate) candidates: Arc<TenantShardLookup>,
    /// Whether the shard map changed recently, so that its traces may have spans in other shards.
    pub(crate) is_settling: bool,
    /// The batches that are yet to be sent.
    pub(crate) batches: Vec<PackedBatch>,
    pub(crate) permit: AdmissionPermit,
}

/// A batch that was not acknowledged, and why.
struct DeliveryFailure {
    packed: PackedBatch,
    error: ServiceError,
}

impl Delivery {
    /// Sends every batch, and sends failed ones again to fallback shards.
    ///
    /// # Errors
    /// [`PushError::Overloaded`] or [`PushError::Unavailable`] when a part was not acknowledged.
    pub(crate) async fn run(mut self, ingest: Arc<IngestContext>) -> Result<(), PushError> {
        let clock = ingest.deps.clock.clone();
        let give_up_at = clock.monotonic().saturating_add(ingest.config.leader_wait.0);
        let mut avoid = BTreeSet::new();
        loop {
            let failures = self.send(&ingest).await;
            let Some(first) = failures.first() else { return Ok(()) };
            let message = first.error.message.clone();
            for failure in &failures {
                record_failure(&ingest, failure);
                avoid.insert(failure.packed.part.shard);
            }
            if let Some(refusal) = terminal_error(&failures, ingest.retry_after()) {
                return Err(refusal);
            }
            let mut spans: Vec<_> =
                failures.into_iter().flat_map(|failure| failure.packed.part.spans).collect();
            loop {
                let home;
                (self, spans, home) = self.repack(&ingest, spans, &avoid).await?;
                let Some(NoWritableShard { home }) = home else { break };
                // No candidate shard has a leader that responds, perhaps because of an election.
                if clock.monotonic().saturating_add(RETRY_DELAY) >= give_up_at {
                    let message = format!("shard {home} and its alternatives: {message}");
                    return Err(unavailable("append_failed", message, ingest.retry_after()));
                }
                clock.sleep(RETRY_DELAY).await;
                avoid.clear();
            }
        }
    }

    async fn send(&mut self, ingest: &IngestContext) -> Vec<DeliveryFailure> {
        let batches = std::mem::take(&mut self.batches);
        let bytes = batches.iter().map(|packed| packed.traces.len()).sum();
        let sent = group_by_node(batches).into_iter().map(|batches| self.append(ingest, batches));
        let failures = join_all(sent).await.into_iter().flatten().collect();
        self.permit.shrink(bytes);
        failures
    }

    /// Appends batches for shards that one node leads.
    async fn append(
        &self,
        ingest: &IngestContext,
        batches: Vec<PackedBatch>,
    ) -> Vec<DeliveryFailure> {
        let Some(leader) = batches.first().map(|packed| packed.part.leader.clone()) else {
            return Vec::new();
        };
        let timeout = ingest.append_timeout() / ATTEMPTS;
        let request = AppendRequest {
            batches: batches.iter().map(|packed| self.message(ingest, packed)).collect(),
            patience_millis: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
        };
        let mut client = ShardServiceClient::new(leader.channel);
        let response = client.append(request);
        let response =
            ingest.deps.clock.timeout(timeout.saturating_add(RESPONSE_MARGIN), response).await;
        let mut outcomes = match response {
            Some(Ok(response)) => response.into_inner().outcomes.into_iter(),
            Some(Err(status)) => return all_failed(batches, &ServiceError::from(status)),
            None => {
                return all_failed(
                    batches,
                    &timeout_error("the leader of the shard does not respond"),
                );
            }
        };
        let mut failures = Vec::new();
        for packed in batches {
            let error = match outcomes.next().and_then(|outcome| outcome.outcome) {
                Some(append_outcome::Outcome::Index(_)) => continue,
                Some(append_outcome::Outcome::Failure(failure)) => to_service_error(failure),
                None => {
                    timeout_error("the leader of the shard did not report the result for a batch")
                }
            };
            failures.push(DeliveryFailure { packed, error });
        }
        failures
    }

    fn message(&self, ingest: &IngestContext, packed: &PackedBatch) -> ShardBatch {
        let part = &packed.part;
        if part.fallback {
            ingest.metrics.fallback_batches.inc();
        }
        let batch = Batch {
            tenant: self.tenant.as_str().to_owned(),
            received_unix_nanos: self.received.0,
            // Spans are counted in 32 bits by the scan.
            spans: u32::try_from(part.spans.len()).unwrap_or(u32::MAX),
            raw_bytes: part.raw_bytes as u64,
            traces: packed.traces.clone(),
            generation: self.candidates.generation(),
            fallback: part.fallback || self.is_settling,
        };
        ShardBatch { shard: part.shard.0, batch: Some(batch) }
    }

    /// Packs spans again for shards that are not in `avoid`; returns the spans if there is no such
    /// shard.
    async fn repack(
        self,
        ingest: &Arc<IngestContext>,
        spans: Vec<ScannedSpan>,
        avoid: &BTreeSet<ShardId>,
    ) -> Result<(Delivery, Vec<ScannedSpan>, Option<NoWritableShard>), PushError> {
        let (avoid, packer) = (avoid.clone(), ingest.clone());
        let pack = move || {
            let mut delivery = self;
            let parts = match packer.partition_by_shard(
                &delivery.scan,
                &spans,
                &delivery.candidates,
                &avoid,
            ) {
                Ok(parts) => parts,
                Err(unwritable) => return Ok((delivery, spans, Some(unwritable))),
            };
            delivery.batches = packer.pack(&mut delivery.scan, parts, &mut delivery.permit)?;
            Ok((delivery, Vec::new(), None))
        };
        let packed = ingest.deps.tasks.compute(pack).await;
        packed.unwrap_or_else(|error| Err(PushError::Internal(error.to_string())))
    }
}

/// The batches by the node that leads their shards, in calls of a bounded size.
fn group_by_node(batches: Vec<PackedBatch>) -> Vec<Vec<PackedBatch>> {
    let mut calls: Vec<Vec<PackedBatch>> = Vec::new();
    // For each node, the index and size of the call that is being filled.
    let mut open: BTreeMap<u64, (usize, usize)> = BTreeMap::new();
    for packed in batches {
        let bytes = packed.traces.len();
        match open.get_mut(&packed.part.leader.node) {
            Some((call, sum)) if *sum + bytes <= CALL_BYTES_MAX => {
                *sum += bytes;
                calls[*call].push(packed);
            }
            _ => {
                open.insert(packed.part.leader.node, (calls.len(), bytes));
                calls.push(vec![packed]);
            }
        }
    }
    calls
}

fn all_failed(batches: Vec<PackedBatch>, error: &ServiceError) -> Vec<DeliveryFailure> {
    let failure = |packed| DeliveryFailure { packed, error: error.clone() };
    batches.into_iter().map(failure).collect()
}

fn timeout_error(message: &str) -> ServiceError {
    ServiceError::new(ErrorKind::Unavailable, "append_unanswered", message)
}

fn to_service_error(failure: AppendFailure) -> ServiceError {
    let AppendFailure { kind, reason, message, retry_after_millis } = failure;
    let retry_after = (retry_after_millis > 0).then(|| Duration::from_millis(retry_after_millis));
    // An unknown kind from a later release must not end the request.
    let kind = ErrorKind::from_name(&kind).unwrap_or(ErrorKind::Unavailable);
    ServiceError { kind, reason, message, retry_after }
}

/// The error for the whole request, if trying other shards would not help.
fn terminal_error(failures: &[DeliveryFailure], retry_after: Duration) -> Option<PushError> {
    let find_kind = |kind| failures.iter().map(|f| &f.error).find(|error| error.kind == kind);
    if let Some(error) = find_kind(ErrorKind::Overloaded) {
        // Moving the load to other shards would only spread the overload.
        let retry_after = error.retry_after.unwrap_or(retry_after);
        return Some(PushError::Overloaded { message: error.message.clone(), retry_after });
    }
    // The spans were checked, so a shard that calls them invalid runs another release, or has a
    // bug. In both cases, the operator has to act, and the client should keep the spans and retry.
    let error = find_kind(ErrorKind::Invalid)?;
    Some(unavailable("append_invalid", error.message.clone(), retry_after))
}

fn unavailable(reason: &'static str, message: String, retry_after: Duration) -> PushError {
    PushError::Unavailable { reason, message, retry_after }
}

fn record_failure(ingest: &IngestContext, failure: &DeliveryFailure) {
    let DeliveryFailure { packed, error } = failure;
    ingest.metrics.append_failures.with_label_values(&[error.kind.as_str()]).inc();
    tracing::debug!(
        shard = packed.part.shard.0,
        spans = packed.part.spans.len(),
        kind = %error.kind,
        reason = error.reason,
        problem = %error,
        "a shard did not acknowledge a batch"
    );
}
