//! A batch of spans on its way into span tables, which can be divided among them by trace.

use std::borrow::Cow;
use std::rc::Rc;

use clew_model::TraceId;
use clew_model::otlp::view::last_field;

use super::batch_layout::{BatchedSpan, ResourceScopeRef, read_batch_layout};
use super::usage::FilteredLogUsage;
use crate::encoding::hash::table_hash;
use crate::error::BlockError;
use crate::typed_batch::DecodedBatch;

/// Field number of the trace ID in a span.
const TRACE_ID: u32 = 1;

/// The encoded size of the trace ID and the span ID, which usually come first in a span.
const IDS_BYTES: usize = 28;

/// What the spans of a batch are read from.
#[derive(Debug, Clone, Copy)]
pub(super) enum BatchBody<'a> {
    /// An encoded `TracesData`.
    Otlp(&'a [u8]),
    Typed(&'a DecodedBatch<'a>),
}

/// Some or all spans of a batch, in their order.
#[derive(Debug)]
pub struct SpanBatch<'a> {
    pub(super) body: BatchBody<'a>,
    pub(super) frames: Rc<Vec<ResourceScopeRef<'a>>>,
    pub(super) spans: Vec<BatchedSpan>,
    /// The size of these spans, with their share of resources and scopes.
    pub(super) bytes: usize,
    pub(super) has_received_sizes: bool,
    pub(super) filtered_logs: Vec<FilteredLogUsage>,
}

impl<'a> SpanBatch<'a> {
    /// # Errors
    /// [`BlockError::NotOtlp`] when the bytes cannot be split into spans.
    pub fn parse(body: &'a [u8]) -> Result<SpanBatch<'a>, BlockError> {
        let (frames, spans) = read_batch_layout(body)?;
        Ok(SpanBatch::new(BatchBody::Otlp(body), frames, spans, body.len()))
    }

    /// All spans of a typed batch.
    pub fn from_typed(batch: &'a DecodedBatch<'a>) -> SpanBatch<'a> {
        let (mut frames, mut spans, mut bytes) =
            (Vec::<ResourceScopeRef<'_>>::new(), Vec::new(), 0);
        for ([(resource, resource_schema_url), (scope, scope_schema_url)], rows) in batch.runs() {
            let positions = spans.len()..spans.len() + rows;
            spans.extend(
                positions.map(|at| BatchedSpan::new(at, batch.span(at).length(), frames.len())),
            );
            let is_same = frames.last().is_some_and(|last| std::ptr::eq(&*last.resource, resource));
            bytes += scope.len() + if is_same { 0 } else { resource.len() };
            let [resource, scope] = [resource, scope].map(Cow::Borrowed);
            frames.push(ResourceScopeRef {
                resource,
                resource_schema_url,
                scope,
                scope_schema_url,
            });
        }
        bytes += otlp_length(&spans);
        SpanBatch::new(BatchBody::Typed(batch), frames, spans, bytes)
    }

    fn new(
        body: BatchBody<'a>,
        frames: Vec<ResourceScopeRef<'a>>,
        spans: Vec<BatchedSpan>,
        bytes: usize,
    ) -> SpanBatch<'a> {
        let (frames, filtered_logs) = (Rc::new(frames), Vec::new());
        SpanBatch { body, frames, spans, bytes, has_received_sizes: false, filtered_logs }
    }

    /// Says in which sizes it has arrived, so that it counts as [usage](super::SpanTable::usage).
    /// `envelopes` has the position of the first span of each resource that was sent, with the bytes of
    /// that resource and its scopes. `records` has the size of the record of each carrier.
    pub fn set_received_sizes(
        &mut self,
        envelopes: impl IntoIterator<Item = (u32, u32)>,
        records: &[u32],
    ) {
        self.has_received_sizes = true;
        for (at, bytes) in envelopes {
            if let Some(span) = self.spans.get_mut(at as usize) {
                span.envelope_bytes = bytes;
            }
        }
        self.spans.iter_mut().zip(records).for_each(|(span, bytes)| span.record_bytes = *bytes);
    }

    /// Adds usage that has no rows of its own. It counts if some span of the batch is added to a table.
    pub fn set_filtered_logs(&mut self, usage: impl IntoIterator<Item = FilteredLogUsage>) {
        self.filtered_logs = usage.into_iter().collect();
    }

    pub fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// Moves the spans of some traces into a batch of their own, without copying them.
    pub fn extract_traces(&mut self, mut is_wanted: impl FnMut(TraceId) -> bool) -> SpanBatch<'a> {
        let body = self.body;
        let trace_id = |span: &BatchedSpan| match body {
            // If the field is repeated, the last one counts, as protobuf requires.
            BatchBody::Otlp(body) => TraceId::from_wire(last_field(span.bytes(body), TRACE_ID)),
            BatchBody::Typed(batch) => Some(TraceId(batch.span(span.at).trace_id())),
        };
        self.extract(|span| trace_id(span).is_some_and(&mut is_wanted))
    }

    /// Removes spans by their fingerprints, and returns how many. A fingerprint covers the tenant and
    /// all bytes of the span, its resource and its scope. Senders must not know `seed`.
    pub fn remove_by_fingerprint(
        &mut self,
        seed: u64,
        tenant: &str,
        is_removed: impl FnMut(u128) -> bool,
    ) -> usize {
        let (body, seed) = (self.body, table_hash(seed, tenant.as_bytes()));
        let frames = Vec::from_iter(self.frames.iter().enumerate().map(|(at, frame)| {
            if let BatchBody::Typed(batch) = body {
                return batch.envelope_hash(at, seed);
            }
            let urls = [frame.resource_schema_url, frame.scope_schema_url].map(str::as_bytes);
            [&*frame.resource, &*frame.scope].into_iter().chain(urls).fold(seed, table_hash)
        }));
        let fingerprints = Vec::from_iter(self.spans.iter().map(|span| {
            // With 64 bits, a large cluster would have a collision about once a year.
            let [ids, all] = match body {
                BatchBody::Otlp(body) => {
                    let bytes = span.bytes(body);
                    let ids = bytes.get(..IDS_BYTES).unwrap_or(bytes);
                    [table_hash(seed, ids), table_hash(frames[span.frame], bytes)]
                }
                BatchBody::Typed(batch) => batch.span(span.at).hashes(seed, frames[span.frame]),
            };
            u128::from(ids) << 64 | u128::from(all)
        }));
        // In a loop of their own, the cache misses of several lookups overlap.
        let mut verdicts = Vec::from_iter(fingerprints.into_iter().map(is_removed)).into_iter();
        self.extract(|_| verdicts.next() == Some(true)).spans.len()
    }

    fn extract(&mut self, is_moved: impl FnMut(&mut BatchedSpan) -> bool) -> SpanBatch<'a> {
        let total = otlp_length(&self.spans);
        let spans: Vec<_> = self.spans.extract_if(.., is_moved).collect();
        let bytes = self.bytes.saturating_mul(otlp_length(&spans)) / total.max(1);
        self.bytes -= bytes;
        let filtered_logs =
            if self.is_empty() { std::mem::take(&mut self.filtered_logs) } else { Vec::new() };
        SpanBatch { frames: Rc::clone(&self.frames), spans, bytes, filtered_logs, ..*self }
    }
}

fn otlp_length(spans: &[BatchedSpan]) -> usize {
    spans.iter().map(|span| span.length).sum()
}
