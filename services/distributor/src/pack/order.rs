//! Orders the spans of a batch by resource and scope, so that each of these occurs once.

use std::sync::Arc;

use clew_block::SpanEnvelope;
use clew_model::otlp::ScannedRequest;
use clew_model::otlp::request::ScannedSpan;
use clew_proto::shard::v1::ReceivedSizes;
use hashbrown::HashMap;

use crate::pending::AcceptedRequest;
use crate::request_sizes::RequestSizes;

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
pub(super) struct NumberedSpan<'a> {
    pub(super) resource: usize,
    pub(super) scope: usize,
    pub(super) bytes: &'a [u8],
    envelope_bytes: u32,
    record_bytes: u32,
}

pub(super) fn received_sizes(spans: &[NumberedSpan<'_>]) -> ReceivedSizes {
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

/// Orders spans of several requests. Each resource and scope of a request is hashed
/// once, however many batches it occurs in.
pub(super) struct SpanSorter<'a> {
    requests: Vec<NumberedRequest<'a>>,
    resources: EnvelopeTable<'a>,
    scopes: EnvelopeTable<'a>,
}

impl<'a> SpanSorter<'a> {
    pub(super) fn new(requests: &'a [Arc<AcceptedRequest>]) -> SpanSorter<'a> {
        let scans = || requests.iter().map(|request| &request.scan);
        let resources = EnvelopeTable::for_counts(scans().map(|scan| scan.resources.len()));
        let scopes = EnvelopeTable::for_counts(scans().map(|scan| scan.scopes.len()));
        let requests = requests.iter().map(|request| NumberedRequest {
            scan: &request.scan,
            sizes: &request.sizes,
            resources: vec![None; request.scan.resources.len()],
            scopes: vec![None; request.scan.scopes.len()],
        });
        SpanSorter { requests: requests.collect(), resources, scopes }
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

    /// Takes spans with the positions of their requests. Those of a scope keep their order.
    pub(super) fn sort<'s>(
        &mut self,
        parts: impl Iterator<Item = (usize, &'s [ScannedSpan])>,
    ) -> Vec<NumberedSpan<'a>> {
        let mut spans = Vec::new();
        for (position, part) in parts {
            spans.extend(part.iter().map(|span| self.number_span(position, span)));
        }
        spans.sort_by_key(|span| (span.resource, span.scope));
        spans
    }

    pub(super) fn resource(&self, span: &NumberedSpan<'_>) -> SpanEnvelope<'a> {
        self.resources.envelopes[span.resource]
    }

    pub(super) fn scope(&self, span: &NumberedSpan<'_>) -> SpanEnvelope<'a> {
        self.scopes.envelopes[span.scope]
    }
}
