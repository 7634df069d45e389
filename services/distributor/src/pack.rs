//! Packs the parts of requests into batches, one per shard. Spans are read straight from the bodies of
//! their requests.

mod order;
mod otlp;

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::TenantId;
use clew_model::otlp::Signal;
use clew_proto::shard::v1::{Batch, PayloadReference, ShardBatch};
use clew_runtime::Deps;

use self::order::{NumberedSpan, SpanSorter, received_sizes};
use crate::error::PushError;
use crate::pending::{AcceptedRequest, PendingPart, PendingRequest};
use crate::router::LeaderNode;
use crate::tenant_types::{TenantTypeCache, TenantTypes, TypeTableKey, TypedBatch};

/// Which definitions of span types a batch carries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CarriedDefinitions {
    /// Those that its shard has not acknowledged.
    New,
    /// All that it uses, so that no shard can refuse it for their lack.
    All,
}

/// How batches are made.
pub(crate) struct PackOptions<'a> {
    /// The size of a batch as OTLP, unless a single part is larger.
    pub(crate) bytes_max: usize,
    /// `None` while some node cannot read typed batches.
    pub(crate) types: Option<&'a TenantTypeCache>,
    pub(crate) carried: CarriedDefinitions,
    pub(crate) deps: &'a Deps,
}

/// The definitions that a typed batch carries, and their table.
struct SentDefinitions {
    types: Arc<TenantTypes>,
    numbers: Vec<u32>,
}

/// A batch that is ready to send, and the parts whose spans it has.
pub(crate) struct PackedBatch {
    pub(crate) leader: LeaderNode,
    pub(crate) shard: u32,
    pub(crate) batch: Batch,
    /// Set if the batch is in the bucket, and its leader is to read it there.
    pub(crate) reference: Option<PayloadReference>,
    /// Each with its request.
    parts: Vec<(Arc<AcceptedRequest>, PendingPart)>,
    definitions: Option<SentDefinitions>,
    reservation: BatchReservation,
}

impl PackedBatch {
    /// The compressed size.
    pub(crate) fn bytes(&self) -> usize {
        self.reservation.bytes
    }

    pub(crate) fn message(&self) -> ShardBatch {
        let batch = self.reference.is_none().then(|| self.batch.clone());
        ShardBatch { shard: self.shard, batch, reference: self.reference }
    }

    pub(crate) fn is_fallback(&self) -> bool {
        self.parts.iter().any(|(_, pending)| pending.part.fallback)
    }

    /// Records for which type epoch the shard keeps the definitions of this batch: 0 for none.
    pub(crate) fn set_type_epoch(&self, epoch: u64) {
        if let Some(SentDefinitions { types, numbers }) = &self.definitions {
            types.acknowledge(self.shard, epoch, numbers);
        }
    }

    /// Frees the batch. If that came after the outcomes, a client could find its memory still used.
    pub(crate) fn into_parts(self) -> Vec<PendingPart> {
        self.parts.into_iter().map(|(_, part)| part).collect()
    }

    /// Frees the batch, so that its parts can be packed again.
    pub(crate) fn into_requests(self) -> impl Iterator<Item = PendingRequest> {
        let filtered_logs =
            self.batch.received_sizes.into_iter().flat_map(|sizes| sizes.filtered_logs);
        self.reservation.request.filtered_logs.lock().extend(filtered_logs);
        self.parts.into_iter().map(|(request, part)| PendingRequest { request, parts: vec![part] })
    }
}

/// The memory of a batch, which is counted in the permit of one of its requests.
struct BatchReservation {
    request: Arc<AcceptedRequest>,
    bytes: usize,
}

impl BatchReservation {
    fn new(request: &Arc<AcceptedRequest>, bytes: usize) -> Result<BatchReservation, PushError> {
        request.permit.lock().grow(bytes)?;
        Ok(BatchReservation { request: request.clone(), bytes })
    }
}

impl Drop for BatchReservation {
    fn drop(&mut self) {
        self.request.permit.lock().shrink(self.bytes);
    }
}

/// What parts must have in common to share a batch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct BatchKey {
    shard: u32,
    node: u64,
    generation: u64,
    /// The traces are to be marked as split.
    fallback: bool,
}

/// The parts of one batch, each with the position of its request; at least one.
struct PlannedBatch {
    key: BatchKey,
    leader: LeaderNode,
    parts: Vec<(usize, PendingPart)>,
    raw_bytes: usize,
}

/// Packs requests of one tenant. Parts whose batch does not fit into memory are refused here.
pub(crate) fn pack_requests(
    pending: Vec<PendingRequest>,
    options: &PackOptions<'_>,
) -> Vec<PackedBatch> {
    let (requests, parts): (Vec<_>, Vec<_>) =
        pending.into_iter().map(|pending| (pending.request, pending.parts)).unzip();
    let mut packer =
        BatchPacker { options, requests: &requests, sorter: SpanSorter::new(&requests) };
    let mut packed = Vec::new();
    for planned in plan_batches(&requests, parts, options.bytes_max) {
        let made = packer.make_batch(&planned);
        let parts = planned.parts.into_iter().map(|(at, part)| (requests[at].clone(), part));
        match made {
            Ok((batch, definitions, reservation)) => packed.push(PackedBatch {
                leader: planned.leader,
                shard: planned.key.shard,
                batch,
                reference: None,
                parts: parts.collect(),
                definitions,
                reservation,
            }),
            Err(error) => parts.for_each(|(_, part)| part.refuse(&error)),
        }
    }
    packed
}

fn plan_batches(
    requests: &[Arc<AcceptedRequest>],
    parts: Vec<Vec<PendingPart>>,
    bytes_max: usize,
) -> Vec<PlannedBatch> {
    let mut batches: Vec<PlannedBatch> = Vec::new();
    // The position of the batch that is being filled.
    let mut open: BTreeMap<BatchKey, usize> = BTreeMap::new();
    for (position, (request, parts)) in requests.iter().zip(parts).enumerate() {
        for pending in parts {
            let part = &pending.part;
            let key = BatchKey {
                shard: part.shard.0,
                node: part.leader.node,
                generation: request.generation,
                fallback: part.fallback,
            };
            let raw_bytes = part.raw_bytes;
            match open.get(&key).map(|at| &mut batches[*at]) {
                Some(batch) if batch.raw_bytes + raw_bytes <= bytes_max => {
                    batch.raw_bytes += raw_bytes;
                    batch.parts.push((position, pending));
                }
                _ => {
                    open.insert(key, batches.len());
                    let (leader, parts) = (part.leader.clone(), vec![(position, pending)]);
                    batches.push(PlannedBatch { key, leader, parts, raw_bytes });
                }
            }
        }
    }
    batches
}

/// Encodes the batches of some requests.
struct BatchPacker<'a> {
    options: &'a PackOptions<'a>,
    requests: &'a [Arc<AcceptedRequest>],
    sorter: SpanSorter<'a>,
}

impl BatchPacker<'_> {
    fn make_batch(
        &mut self,
        planned: &PlannedBatch,
    ) -> Result<(Batch, Option<SentDefinitions>, BatchReservation), PushError> {
        let first = &self.requests[planned.parts[0].0];
        let uncompressed = BatchReservation::new(first, planned.raw_bytes)?;
        let parts = planned.parts.iter().map(|(at, pending)| (*at, pending.part.spans.as_slice()));
        let spans = self.sorter.sort(parts);
        let mut sizes = received_sizes(&spans);
        for (at, _) in &planned.parts {
            sizes.filtered_logs.append(&mut self.requests[*at].filtered_logs.lock());
        }
        let mut batch = Batch {
            tenant: first.tenant.as_str().to_owned(),
            received_unix_nanos: first.received.0,
            // A batch has at most 4 GiB, and so fewer spans than that.
            spans: u32::try_from(spans.len()).unwrap_or(u32::MAX),
            raw_bytes: planned.raw_bytes as u64,
            generation: planned.key.generation,
            fallback: planned.key.fallback,
            logs: first.signal == Signal::Logs,
            received_sizes: Some(sizes),
            ..Batch::default()
        };
        let mut definitions = None;
        if let Some(cache) = self.options.types.filter(|_| !batch.logs) {
            definitions = Some(self.put_typed(
                cache,
                &first.tenant,
                planned.key.shard,
                &spans,
                &mut batch,
            )?);
        } else {
            let encoded = otlp::encode(&self.sorter, &spans);
            batch.raw_bytes = encoded.len() as u64;
            batch.traces = otlp::compress(&encoded).map_err(encoding_error)?;
        }
        drop(uncompressed);
        let reservation = BatchReservation::new(first, batch.traces.len() + batch.typed.len())?;
        Ok((batch, definitions, reservation))
    }

    fn put_typed(
        &self,
        cache: &TenantTypeCache,
        tenant: &TenantId,
        shard: u32,
        spans: &[NumberedSpan<'_>],
        batch: &mut Batch,
    ) -> Result<SentDefinitions, PushError> {
        let PackOptions { deps, carried, .. } = *self.options;
        let key = TypeTableKey::new(tenant, shard);
        let types = cache.get(&key, &deps.rng, deps.clock.monotonic());
        let shard = (carried == CarriedDefinitions::New).then_some(shard);
        let typed = types.encode(shard, spans.len(), |encoder| {
            spans.chunk_by(|a, b| a.scope == b.scope).try_for_each(|run| {
                let (resource, scope) = (self.sorter.resource(&run[0]), self.sorter.scope(&run[0]));
                encoder.push_run(resource, scope, run.iter().map(|span| span.bytes))
            })
        });
        let TypedBatch { encoded, epoch, table_bytes } = typed.map_err(encoding_error)?;
        cache.resize(&key, &types, table_bytes);
        (batch.typed, batch.type_epoch) =
            (encoded.compress().map_err(encoding_error)?.into(), epoch);
        Ok(SentDefinitions { types, numbers: encoded.definitions })
    }
}

fn encoding_error(error: impl std::fmt::Display) -> PushError {
    PushError::Internal(format!("cannot encode a batch: {error}"))
}
