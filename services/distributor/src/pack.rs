//! Packs the parts of requests into batches: one per shard, in which each resource and scope occurs
//! once. Spans are copied straight from the bodies of their requests.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use clew_model::otlp::envelope::{CHILDREN, RESOURCES, envelope_len, put_message, put_schema_url};
use clew_model::otlp::request::ScannedSpan;
use clew_model::otlp::{ScannedRequest, Signal};
use clew_model::wire::{bytes_field_len, put_bytes_field, put_len_header};
use clew_proto::shard::v1::{Batch, ReceivedSizes, ShardBatch};
use hashbrown::HashMap;
use zstd::bulk::Compressor;

use crate::error::PushError;
use crate::pending::{AcceptedRequest, PendingPart, PendingRequest};
use crate::request_sizes::RequestSizes;
use crate::router::LeaderNode;

/// A low level: the distributor is CPU-bound, and higher levels gain little.
const ZSTD_LEVEL: i32 = 1;

thread_local! {
    /// Creating a context costs as much as compressing a small batch.
    static COMPRESSOR: RefCell<Option<Compressor<'static>>> = const { RefCell::new(None) };
}

/// A batch that is ready to send, and the parts whose spans it has.
pub(crate) struct PackedBatch {
    pub(crate) leader: LeaderNode,
    pub(crate) message: ShardBatch,
    pub(crate) parts: Vec<PendingPart>,
    reservation: BatchReservation,
}

impl PackedBatch {
    /// The compressed size.
    pub(crate) fn bytes(&self) -> usize {
        self.reservation.bytes
    }

    /// Frees the batch. If that came after the outcomes, a client could find its memory still used.
    pub(crate) fn into_parts(self) -> Vec<PendingPart> {
        self.parts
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

/// Packs requests of one tenant into batches of up to `bytes_max` before compression, unless a
/// single part is larger. Parts whose batch does not fit into memory are refused here.
pub(crate) fn pack_requests(pending: Vec<PendingRequest>, bytes_max: usize) -> Vec<PackedBatch> {
    let (requests, parts): (Vec<_>, Vec<_>) =
        pending.into_iter().map(|pending| (pending.request, pending.parts)).unzip();
    let mut encoder = BatchEncoder::new(&requests);
    let mut packed = Vec::new();
    for planned in plan_batches(&requests, parts, bytes_max) {
        let made = make_batch(&planned, &requests, &mut encoder);
        let parts = planned.parts.into_iter().map(|(_, part)| part);
        match made {
            Ok((batch, reservation)) => packed.push(PackedBatch {
                leader: planned.leader,
                message: ShardBatch { shard: planned.key.shard, batch: Some(batch) },
                parts: parts.collect(),
                reservation,
            }),
            Err(error) => parts.for_each(|part| part.refuse(&error)),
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

fn make_batch(
    planned: &PlannedBatch,
    requests: &[Arc<AcceptedRequest>],
    encoder: &mut BatchEncoder<'_>,
) -> Result<(Batch, BatchReservation), PushError> {
    let first = &requests[planned.parts[0].0];
    let parts = || planned.parts.iter().map(|(at, pending)| (*at, pending.part.spans.as_slice()));
    let uncompressed = BatchReservation::new(first, planned.raw_bytes)?;
    let (encoded, mut received_sizes) = encoder.encode(parts());
    for (at, _) in &planned.parts {
        received_sizes.filtered_logs.append(&mut requests[*at].filtered_logs.lock());
    }
    let raw_bytes = encoded.len() as u64;
    let traces =
        compress(&encoded).map_err(|error| PushError::Internal(format!("zstd: {error}")))?;
    drop((encoded, uncompressed));
    let reservation = BatchReservation::new(first, traces.len())?;
    let spans: usize = parts().map(|(_, spans)| spans.len()).sum();
    let batch = Batch {
        tenant: first.tenant.as_str().to_owned(),
        received_unix_nanos: first.received.0,
        // A batch has at most 4 GiB, and so fewer spans than that.
        spans: u32::try_from(spans).unwrap_or(u32::MAX),
        raw_bytes,
        traces,
        generation: planned.key.generation,
        fallback: planned.key.fallback,
        logs: first.signal == Signal::Logs,
        received_sizes: Some(received_sizes),
    };
    Ok((batch, reservation))
}

fn compress(encoded: &[u8]) -> std::io::Result<Bytes> {
    COMPRESSOR.with_borrow_mut(|compressor| {
        let compressor = match compressor {
            Some(compressor) => compressor,
            None => {
                let mut made = Compressor::new(ZSTD_LEVEL)?;
                // Checked wherever the batch is read: on the wire, in the log, on every replica.
                made.include_checksum(true)?;
                compressor.insert(made)
            }
        };
        let mut compressed = compressor.compress(encoded)?;
        // It was allocated for the worst case.
        compressed.shrink_to_fit();
        Ok(compressed.into())
    })
}

/// A resource or a scope, as encoded.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct SpanEnvelope<'a> {
    message: &'a [u8],
    schema_url: &'a [u8],
}

impl SpanEnvelope<'_> {
    /// The length of its `ResourceSpans` or `ScopeSpans`, with children of this length.
    fn len_with(&self, children: usize) -> usize {
        envelope_len(self.message, self.schema_url) + children
    }
}

/// Numbers distinct envelopes in the order of their first use. A scope is distinct for each
/// resource, its parent.
struct EnvelopeTable<'a> {
    numbers: HashMap<(usize, SpanEnvelope<'a>), usize>,
    envelopes: Vec<SpanEnvelope<'a>>,
}

impl<'a> EnvelopeTable<'a> {
    /// Has room for the largest of these counts, because growing hashes every envelope again.
    fn for_counts(counts: impl Iterator<Item = usize>) -> EnvelopeTable<'a> {
        const RESERVED_MAX: usize = 1_024;
        let count = counts.max().unwrap_or(0).min(RESERVED_MAX);
        EnvelopeTable {
            numbers: HashMap::with_capacity(count),
            envelopes: Vec::with_capacity(count),
        }
    }

    fn intern(&mut self, parent: usize, message: &'a [u8], schema_url: &'a [u8]) -> usize {
        let envelope = SpanEnvelope { message, schema_url };
        *self.numbers.entry((parent, envelope)).or_insert_with(|| {
            self.envelopes.push(envelope);
            self.envelopes.len() - 1
        })
    }
}

/// An encoded span, with the ordinals of its resource and scope.
struct NumberedSpan<'a> {
    resource: usize,
    scope: usize,
    bytes: &'a [u8],
    envelope_bytes: u32,
    record_bytes: u32,
}

fn received_sizes(spans: &[NumberedSpan<'_>]) -> ReceivedSizes {
    let records = spans.iter().map(|span| span.record_bytes).take_while(|bytes| *bytes > 0);
    let firsts = (0u32..).zip(spans).filter(|(_, span)| span.envelope_bytes > 0);
    let (envelope_spans, envelope_bytes) =
        firsts.map(|(at, span)| (at, span.envelope_bytes)).unzip();
    ReceivedSizes {
        envelope_spans,
        envelope_bytes,
        record_bytes: records.collect(),
        filtered_logs: Vec::new(),
    }
}

/// One request, and the numbers of those of its resources and scopes that were used so far.
struct NumberedRequest<'a> {
    scan: &'a ScannedRequest,
    sizes: &'a RequestSizes,
    resources: Vec<Option<usize>>,
    scopes: Vec<Option<usize>>,
}

/// Encodes spans of several requests as `TracesData`. Each resource and scope of a request is hashed
/// once, however many batches it occurs in.
struct BatchEncoder<'a> {
    requests: Vec<NumberedRequest<'a>>,
    resources: EnvelopeTable<'a>,
    scopes: EnvelopeTable<'a>,
}

impl<'a> BatchEncoder<'a> {
    fn new(requests: &'a [Arc<AcceptedRequest>]) -> BatchEncoder<'a> {
        let scans = || requests.iter().map(|request| &request.scan);
        let resources = EnvelopeTable::for_counts(scans().map(|scan| scan.resources.len()));
        let scopes = EnvelopeTable::for_counts(scans().map(|scan| scan.scopes.len()));
        let requests = requests.iter().map(|request| NumberedRequest {
            scan: &request.scan,
            sizes: &request.sizes,
            resources: vec![None; request.scan.resources.len()],
            scopes: vec![None; request.scan.scopes.len()],
        });
        BatchEncoder { requests: requests.collect(), resources, scopes }
    }

    /// `span` is from the scan of the request at `position`, so its indexes are valid there.
    fn number_span(&mut self, position: usize, span: &ScannedSpan) -> NumberedSpan<'a> {
        let request = &mut self.requests[position];
        let (scan, resource, scope) = (request.scan, span.resource as usize, span.scope as usize);
        let resource = *request.resources[resource].get_or_insert_with(|| {
            let sent = &scan.resources[resource];
            self.resources.intern(0, &sent.message, &sent.schema_url)
        });
        let scope = *request.scopes[scope].get_or_insert_with(|| {
            let sent = &scan.scopes[scope];
            self.scopes.intern(resource, &sent.message, &sent.schema_url)
        });
        NumberedSpan {
            resource,
            scope,
            bytes: scan.span_bytes(span),
            envelope_bytes: request.sizes.envelope_bytes(span),
            record_bytes: request.sizes.record_bytes(span),
        }
    }

    /// Encodes spans, given with the positions of their requests. Those of a scope keep their order.
    fn encode<'s>(
        &mut self,
        parts: impl Iterator<Item = (usize, &'s [ScannedSpan])>,
    ) -> (Vec<u8>, ReceivedSizes) {
        let mut spans = Vec::new();
        for (position, part) in parts {
            spans.extend(part.iter().map(|span| self.number_span(position, span)));
        }
        spans.sort_by_key(|span| (span.resource, span.scope));
        let runs = spans.chunk_by(|a, b| a.resource == b.resource);
        let runs = Vec::from_iter(runs.map(|run| (run, self.resource_len(run))));
        let length = runs.iter().map(|(_, length)| bytes_field_len(RESOURCES, *length));
        let mut out = Vec::with_capacity(length.sum());
        for (run, length) in runs {
            let resource = self.resources.envelopes[run[0].resource];
            put_len_header(&mut out, RESOURCES, length);
            put_message(&mut out, resource.message);
            for run in run.chunk_by(|a, b| a.scope == b.scope) {
                let scope = self.scopes.envelopes[run[0].scope];
                put_len_header(&mut out, CHILDREN, self.scope_len(run));
                put_message(&mut out, scope.message);
                run.iter().for_each(|span| put_bytes_field(&mut out, CHILDREN, span.bytes));
                put_schema_url(&mut out, scope.schema_url);
            }
            put_schema_url(&mut out, resource.schema_url);
        }
        (out, received_sizes(&spans))
    }

    /// The length of the `ResourceSpans` of a run of spans with one resource.
    fn resource_len(&self, run: &[NumberedSpan<'_>]) -> usize {
        let scopes = run.chunk_by(|a, b| a.scope == b.scope);
        let scopes = scopes.map(|run| bytes_field_len(CHILDREN, self.scope_len(run))).sum();
        self.resources.envelopes[run[0].resource].len_with(scopes)
    }

    /// The length of the `ScopeSpans` of a run of spans with one scope.
    fn scope_len(&self, run: &[NumberedSpan<'_>]) -> usize {
        let spans = run.iter().map(|span| bytes_field_len(CHILDREN, span.bytes.len())).sum();
        self.scopes.envelopes[run[0].scope].len_with(spans)
    }
}
