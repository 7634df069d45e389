//! Sends packed batches to the leaders of the shards, and to the other places of the traces if one
//! does not respond.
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
use crate::error::PushError;
use crate::plan::{NoWritableShard, PackedBatch};
use crate::push::IngestContext;
use crate::ring_cache::TenantShardLookup;

/// The pause between two attempts if no place of a trace has a leader that responds.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Attempts that fit into the time for a request, so that a leader that hangs is left for another.
const ATTEMPTS: u32 = 3;

/// The time that a node may take in addition to the time limit of a call, to return its response.
const ANSWER_TIME: Duration = Duration::from_millis(500);

/// Compressed bytes in one call, unless a single batch has more.
const CALL_BYTES_MAX: usize = 16 << 20;

/// A request whose spans are being sent. It counts towards the limits until it ends, even if the
/// client no longer waits.
pub(crate) struct Delivery {
    /// Who the spans belong to.
    pub(crate) tenant: TenantId,
    /// When they were received.
    pub(crate) received: UnixNanos,
    /// The request, for packing spans again.
    pub(crate) scan: ScannedRequest,
    /// Where its traces belong.
    pub(crate) places: Arc<TenantShardLookup>,
    /// Whether they may have belonged elsewhere lately.
    pub(crate) is_settling: bool,
    /// What is to be sent.
    pub(crate) batches: Vec<PackedBatch>,
    /// What it holds of the limits.
    pub(crate) hold: AdmissionPermit,
}

/// A batch that was not acknowledged, and why.
struct DeliveryFailure {
    packed: PackedBatch,
    problem: ServiceError,
}

impl Delivery {
    /// Sends every batch, and again elsewhere what could not be stored.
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
            let message = first.problem.message.clone();
            for failure in &failures {
                count(&ingest, failure);
                avoid.insert(failure.packed.part.shard);
            }
            if let Some(refusal) = final_refusal(&failures, ingest.retry_after()) {
                return Err(refusal);
            }
            let mut spans: Vec<_> =
                failures.into_iter().flat_map(|failure| failure.packed.part.spans).collect();
            loop {
                let home;
                (self, spans, home) = self.pack_again(&ingest, spans, &avoid).await?;
                let Some(NoWritableShard { home }) = home else { break };
                // None of the places has a leader that responds, perhaps because of an election.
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
        let sent = by_node(batches).into_iter().map(|batches| self.append(ingest, batches));
        let failures = join_all(sent).await.into_iter().flatten().collect();
        self.hold.shrink(bytes);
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
        let patience = ingest.append_timeout() / ATTEMPTS;
        let request = AppendRequest {
            batches: batches.iter().map(|packed| self.message(ingest, packed)).collect(),
            patience_millis: u64::try_from(patience.as_millis()).unwrap_or(u64::MAX),
        };
        let mut client = ShardServiceClient::new(leader.channel);
        let answer = client.append(request);
        let answer = ingest.deps.clock.timeout(patience.saturating_add(ANSWER_TIME), answer).await;
        let mut outcomes = match answer {
            Some(Ok(answer)) => answer.into_inner().outcomes.into_iter(),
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
            let problem = match outcomes.next().and_then(|outcome| outcome.outcome) {
                Some(append_outcome::Outcome::Index(_)) => continue,
                Some(append_outcome::Outcome::Failure(failure)) => to_service_error(failure),
                None => {
                    timeout_error("the leader of the shard did not report the result for a batch")
                }
            };
            failures.push(DeliveryFailure { packed, problem });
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
            generation: self.places.generation(),
            fallback: part.fallback || self.is_settling,
        };
        ShardBatch { shard: part.shard.0, batch: Some(batch) }
    }

    /// Packs spans for places that are not to be avoided; gives them back if there is none.
    async fn pack_again(
        self,
        ingest: &Arc<IngestContext>,
        spans: Vec<ScannedSpan>,
        avoid: &BTreeSet<ShardId>,
    ) -> Result<(Delivery, Vec<ScannedSpan>, Option<NoWritableShard>), PushError> {
        let (avoid, packer) = (avoid.clone(), ingest.clone());
        let pack = move || {
            let mut delivery = self;
            let parts =
                match packer.partition_by_shard(&delivery.scan, &spans, &delivery.places, &avoid) {
                    Ok(parts) => parts,
                    Err(no_place) => return Ok((delivery, spans, Some(no_place))),
                };
            delivery.batches = packer.pack(&mut delivery.scan, parts, &mut delivery.hold)?;
            Ok((delivery, Vec::new(), None))
        };
        let packed = ingest.deps.tasks.compute(pack).await;
        packed.unwrap_or_else(|error| Err(PushError::Internal(error.to_string())))
    }
}

/// The batches by the node that leads their shards, in calls of a bounded size.
fn by_node(batches: Vec<PackedBatch>) -> Vec<Vec<PackedBatch>> {
    let mut calls: Vec<Vec<PackedBatch>> = Vec::new();
    // Which call of a node is being filled, and the bytes in it.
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

fn all_failed(batches: Vec<PackedBatch>, problem: &ServiceError) -> Vec<DeliveryFailure> {
    let failure = |packed| DeliveryFailure { packed, problem: problem.clone() };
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

/// The refusal of the whole request, if trying other places would not help.
fn final_refusal(failures: &[DeliveryFailure], retry_after: Duration) -> Option<PushError> {
    let of_kind = |kind| failures.iter().map(|f| &f.problem).find(|problem| problem.kind == kind);
    if let Some(problem) = of_kind(ErrorKind::Overloaded) {
        // Moving the load to other shards would only spread the overload.
        let retry_after = problem.retry_after.unwrap_or(retry_after);
        return Some(PushError::Overloaded { message: problem.message.clone(), retry_after });
    }
    // The spans were checked, so a shard that calls them invalid runs another release, or has a
    // bug. In both cases, the operator has to act, and the client should keep the spans and retry.
    let problem = of_kind(ErrorKind::Invalid)?;
    Some(unavailable("append_invalid", problem.message.clone(), retry_after))
}

fn unavailable(reason: &'static str, message: String, retry_after: Duration) -> PushError {
    PushError::Unavailable { reason, message, retry_after }
}

fn count(ingest: &IngestContext, failure: &DeliveryFailure) {
    let DeliveryFailure { packed, problem } = failure;
    ingest.metrics.append_failures.with_label_values(&[problem.kind.as_str()]).inc();
    tracing::debug!(
        shard = packed.part.shard.0,
        spans = packed.part.spans.len(),
        kind = %problem.kind,
        reason = problem.reason,
        %problem,
        "a shard did not acknowledge a batch"
    );
}
