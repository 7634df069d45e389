//! One attempt to append the parts of some requests: packs them into batches, makes one call to
//! each node that leads their shards, and reports the outcome of each part to its request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_model::ErrorKind;
use clew_proto::shard::v1::shard_service_client::ShardServiceClient;
use clew_proto::shard::v1::{AppendFailure, AppendRequest, append_outcome};
use clew_proto::{PAYLOAD_FENCED, PAYLOAD_UNREADABLE, TYPE_EPOCH_ENDED};
use clew_runtime::{CpuPhase, ServiceError};
use futures::future::join_all;
use tokio::sync::oneshot;

use crate::context::IngestContext;
use crate::error::PushError;
use crate::pack::{CarriedDefinitions, PackOptions, PackedBatch, pack_requests};
use crate::pending::{AcceptedRequest, PartFailure, PartOutcome, PendingPart, PendingRequest};
use crate::plan::RequestPart;

/// The append timeout is divided into this many attempts, so that there is time to try another
/// shard if a leader hangs.
const ATTEMPTS: u32 = 3;

/// Added to the timeout of a call, so that the response can still arrive.
const RESPONSE_MARGIN: Duration = Duration::from_millis(500);

/// Compressed bytes in one call, unless a single batch has more.
const CALL_BYTES_MAX: usize = 16 << 20;

/// Receives the outcomes of the parts of one request.
pub(crate) struct PartOutcomes(Vec<oneshot::Receiver<PartOutcome>>);

impl PendingRequest {
    pub(crate) fn new(
        request: Arc<AcceptedRequest>,
        parts: Vec<RequestPart>,
    ) -> (PendingRequest, PartOutcomes) {
        let with_channel = |part| {
            let (done, outcome) = oneshot::channel();
            (PendingPart { part, done }, outcome)
        };
        let (parts, outcomes) = parts.into_iter().map(with_channel).unzip();
        (PendingRequest { request, parts }, PartOutcomes(outcomes))
    }
}

impl PendingPart {
    fn finish(self, outcome: impl FnOnce(RequestPart) -> PartOutcome) {
        // The request may have timed out.
        let _ = self.done.send(outcome(self.part));
    }

    /// Reports that the part could not be packed.
    pub(crate) fn refuse(self, error: &PushError) {
        self.finish(|_| PartOutcome::NotSent(Box::new(error.clone())));
    }
}

impl PartOutcomes {
    /// Waits for all parts, and returns those that their shards did not acknowledge.
    ///
    /// # Errors
    /// [`PushError::Busy`] when the batches did not fit into memory.
    pub(crate) async fn collect_failures(self) -> Result<Vec<PartFailure>, PushError> {
        let mut failures = Vec::new();
        for outcome in self.0 {
            match outcome.await {
                Ok(PartOutcome::Acknowledged) => {}
                Ok(PartOutcome::Failed(failure)) => failures.push(*failure),
                Ok(PartOutcome::NotSent(error)) => return Err(*error),
                Err(_) => return Err(PushError::Internal("the append was aborted".to_owned())),
            }
        }
        Ok(failures)
    }
}

/// Appends requests of one tenant and signal, in a task of its own, so that none depends on
/// another's.
pub(crate) fn start_append(ingest: &Arc<IngestContext>, requests: Vec<PendingRequest>) {
    spawn_append(ingest, requests, CarriedDefinitions::New);
}

fn spawn_append(
    ingest: &Arc<IngestContext>,
    requests: Vec<PendingRequest>,
    carried: CarriedDefinitions,
) {
    let context = ingest.clone();
    ingest.deps.tasks.spawn(async move {
        append_packed(&context, pack(&context, requests, carried).await).await;
    });
}

/// Packs requests of one tenant and signal.
pub(crate) async fn pack(
    ingest: &Arc<IngestContext>,
    requests: Vec<PendingRequest>,
    carried: CarriedDefinitions,
) -> Vec<PackedBatch> {
    if requests.len() > 1 && carried == CarriedDefinitions::New {
        ingest.metrics.combined_requests.inc_by(requests.len() as u64);
    }
    let context = ingest.clone();
    let pack = move || {
        let _cpu = context.deps.cpu.measure(CpuPhase::Receive);
        let options = PackOptions {
            bytes_max: context.config.batch_bytes_max.as_usize(),
            types: context.router.supports_typed_batches().then_some(&context.types),
            carried,
            deps: &context.deps,
        };
        pack_requests(requests, &options)
    };
    // If packing panics, the channels of the parts close, which fails their requests.
    let batches = ingest.deps.tasks.compute(pack).await.unwrap_or_default();
    ingest.record_packed(batches.iter().map(PackedBatch::bytes).sum());
    ingest
        .metrics
        .fallback_batches
        .inc_by(batches.iter().filter(|it| it.is_fallback()).count() as u64);
    ingest.metrics.batches.inc_by(batches.len() as u64);
    batches
}

/// Appends batches, or their references, and reports the outcomes to their requests.
pub(crate) async fn append_packed(ingest: &Arc<IngestContext>, batches: Vec<PackedBatch>) {
    let append = async |mut call: Vec<PackedBatch>| {
        while !call.is_empty() {
            call = call_leader(ingest, call).await;
        }
    };
    join_all(group_by_node(batches).into_iter().map(append)).await;
}

/// Appends batches for shards that one node leads. Returns those whose references it has refused, without them.
async fn call_leader(ingest: &Arc<IngestContext>, batches: Vec<PackedBatch>) -> Vec<PackedBatch> {
    let Some(leader) = batches.first().map(|packed| packed.leader.clone()) else { return batches };
    let timeout = ingest.append_timeout() / ATTEMPTS;
    let request = AppendRequest {
        batches: batches.iter().map(PackedBatch::message).collect(),
        patience_millis: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
    };
    let mut client = ShardServiceClient::new(leader.channel);
    let response = client.append(request);
    let response =
        ingest.deps.clock.timeout(timeout.saturating_add(RESPONSE_MARGIN), response).await;
    let mut outcomes = match response {
        Some(Ok(response)) => Ok(response.into_inner().outcomes.into_iter()),
        Some(Err(status)) => Err(ServiceError::from(status)),
        None => Err(timeout_error("the leader of the shard does not respond")),
    };
    let (mut refused, mut unreferenced, mut unreadable) = (BTreeMap::new(), Vec::new(), None);
    for mut packed in batches {
        let next = outcomes.as_mut().map(|all| all.next().unwrap_or_default());
        let error = match next.map(|next| next.outcome.map(|outcome| (outcome, next.type_epoch))) {
            Ok(Some((append_outcome::Outcome::Index(_), type_epoch))) => {
                packed.set_type_epoch(type_epoch);
                None
            }
            Ok(Some((append_outcome::Outcome::Failure(failure), _)))
                if failure.reason == TYPE_EPOCH_ENDED =>
            {
                packed.set_type_epoch(0);
                refused
                    .entry(packed.batch.tenant.clone())
                    .or_insert_with(Vec::new)
                    .extend(packed.into_requests());
                continue;
            }
            Ok(Some((append_outcome::Outcome::Failure(failure), _)))
                if [PAYLOAD_UNREADABLE, PAYLOAD_FENCED].contains(&&*failure.reason)
                    && packed.reference.is_some() =>
            {
                if failure.reason == PAYLOAD_UNREADABLE {
                    unreadable = Some(failure.message);
                }
                packed.reference = None;
                unreferenced.push(packed);
                continue;
            }
            Ok(Some((append_outcome::Outcome::Failure(failure), _))) => {
                Some(to_service_error(failure))
            }
            Ok(None) => {
                Some(timeout_error("the leader of the shard did not report the result for a batch"))
            }
            Err(error) => Some(error.clone()),
        };
        for pending in packed.into_parts() {
            pending.finish(|part| match error.clone() {
                None => PartOutcome::Acknowledged,
                Some(error) => PartOutcome::Failed(Box::new(PartFailure { part, error })),
            });
        }
    }
    // These are few, and a second payload would double the time to their acknowledgement.
    for requests in refused.into_values() {
        spawn_append(ingest, requests, CarriedDefinitions::All);
    }
    if let Some(error) = unreadable {
        ingest.record_payload_failure(&error);
    }
    unreferenced
}

/// The batches by the node that leads their shards, in calls of a bounded size.
fn group_by_node(batches: Vec<PackedBatch>) -> Vec<Vec<PackedBatch>> {
    let mut calls: Vec<Vec<PackedBatch>> = Vec::new();
    // For each node, the index and size of the call that is being filled.
    let mut open: BTreeMap<u64, (usize, usize)> = BTreeMap::new();
    for packed in batches {
        let bytes = packed.bytes();
        match open.get_mut(&packed.leader.node) {
            Some((call, sum)) if *sum + bytes <= CALL_BYTES_MAX => {
                *sum += bytes;
                calls[*call].push(packed);
            }
            _ => {
                open.insert(packed.leader.node, (calls.len(), bytes));
                calls.push(vec![packed]);
            }
        }
    }
    calls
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
