//! Packs requests into a payload, uploads it, and has its references appended.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use clew_bucket::BucketError;
use clew_catalog::PayloadKey;
use clew_model::hash::hash;
use clew_model::otlp::Signal;
use clew_proto::shard::v1::{LogEntry, PayloadId, PayloadReference};
use futures::future::join_all;
use prost::Message as _;

use crate::append::{append_packed, pack};
use crate::context::IngestContext;
use crate::pack::{CarriedDefinitions, PackedBatch};
use crate::pending::PendingRequest;
use crate::tenant_types::TypeTableKey;

/// Appends requests of any tenants. `owner` is the result of the check of the bucket.
pub(super) async fn append_through_bucket(
    ingest: &Arc<IngestContext>,
    requests: Vec<PendingRequest>,
    owner: Result<(), String>,
) {
    let packed = group_by_table(requests).map(|group| pack(ingest, group, CarriedDefinitions::New));
    let mut batches = Vec::from_iter(join_all(packed).await.into_iter().flatten());
    // Then a leader reads one range, and so does a replay of one shard.
    batches.sort_by_key(|packed| (packed.leader.node, packed.shard));
    let uploaded = match owner {
        Ok(()) => upload(ingest, &mut batches).await,
        refused => refused,
    };
    if let Err(error) = uploaded {
        ingest.record_payload_failure(&error);
    }
    append_packed(ingest, batches).await;
}

/// Divides the parts of requests into groups that can be packed in parallel.
fn group_by_table(requests: Vec<PendingRequest>) -> impl Iterator<Item = Vec<PendingRequest>> {
    let mut groups: BTreeMap<_, Vec<PendingRequest>> = BTreeMap::new();
    for PendingRequest { request, parts } in requests {
        for pending in parts {
            let table = TypeTableKey::new(&request.tenant, pending.part.shard.0);
            let group = groups.entry((table, request.signal == Signal::Logs)).or_default();
            match group.last_mut().filter(|last| Arc::ptr_eq(&last.request, &request)) {
                Some(last) => last.parts.push(pending),
                None => {
                    group.push(PendingRequest { request: request.clone(), parts: vec![pending] })
                }
            }
        }
    }
    groups.into_values()
}

/// Gives each batch its reference, once the payload is in the bucket.
async fn upload(ingest: &IngestContext, batches: &mut [PackedBatch]) -> Result<(), String> {
    let Some(layout) = ingest.router.shard_layout().filter(|_| !batches.is_empty()) else {
        return Ok(());
    };
    let (revision, random) = (layout.revision, ingest.deps.rng.next_u64());
    let mut body = Vec::with_capacity(batches.iter().map(PackedBatch::bytes).sum());
    let mut references = Vec::new();
    for packed in batches.iter() {
        let entry =
            LogEntry { batches: vec![packed.batch.clone()], ..LogEntry::default() }.encode_to_vec();
        references.push(PayloadReference {
            payload: Some(PayloadId { revision, random }),
            offset: body.len() as u64,
            length: entry.len() as u64,
            checksum: hash(0, &entry),
        });
        body.extend(entry);
    }
    let bytes = body.len() as u64;
    ingest.put_payload(PayloadKey { revision, random }, body.into()).await?;
    ingest.metrics.payloads.inc();
    ingest.metrics.payload_bytes.inc_by(bytes);
    for (packed, reference) in batches.iter_mut().zip(references) {
        packed.reference = Some(reference);
    }
    Ok(())
}

/// Finds out whether the bucket works again, so that no request has to wait for that. Nothing refers to
/// its payload, so a compactor deletes it.
pub(super) async fn probe(ingest: Arc<IngestContext>, revision: u64) {
    let key = PayloadKey { revision, random: ingest.deps.rng.next_u64() };
    let round_trip = async {
        ingest.check_bucket_owner().await?;
        ingest.put_payload(key, Bytes::from_static(b"probe")).await
    };
    let result = Box::pin(round_trip).await;
    ingest.payloads.0.lock().breaker.end_probe();
    if let Err(error) = result {
        ingest.record_payload_failure(&error);
    }
}

impl IngestContext {
    pub(super) async fn check_bucket_owner(&self) -> Result<(), String> {
        self.within_step(self.bucket.check_owner()).await
    }

    async fn put_payload(&self, key: PayloadKey, body: Bytes) -> Result<(), String> {
        self.within_step(self.bucket.put_unverified(&key.to_string(), body)).await
    }

    async fn within_step(
        &self,
        request: impl Future<Output = Result<(), BucketError>>,
    ) -> Result<(), String> {
        let timeout = self.step_timeout();
        match self.deps.clock.timeout(timeout, Box::pin(request)).await {
            Some(result) => result.map_err(|error| error.to_string()),
            None => Err(format!("the bucket has not responded within {timeout:?}")),
        }
    }
}
