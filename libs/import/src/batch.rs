//! Spans that are sent in one request.

use std::collections::HashMap;
use std::sync::Arc;

use clew_model::wire::{begin_message, end_message, put_bytes_field};
use clew_model::{TimeInterval, TraceId};

/// Below the 1 MiB that proxies commonly accept.
const BATCH_BYTES: usize = 900 << 10;

/// The encoded fields of a `ResourceSpans` or `ScopeSpans`, without its children.
pub(crate) type EnvelopeFields = Arc<[u8]>;

/// The field of a `ResourceSpans` or `ScopeSpans` that has its children.
pub(crate) const CHILDREN: u32 = 2;

#[derive(Debug, Clone)]
pub(crate) struct BatchedSpan {
    pub(crate) trace_id: TraceId,
    pub(crate) interval: TimeInterval,
    pub(crate) bytes: Vec<u8>,
}

#[derive(Debug, Clone)]
struct ScopeGroup {
    resource: EnvelopeFields,
    scope: EnvelopeFields,
    spans: Vec<BatchedSpan>,
}

/// Valid spans, grouped by resource and scope.
#[derive(Debug, Clone, Default)]
pub struct SpanBatch {
    groups: Vec<ScopeGroup>,
    group_positions: HashMap<(EnvelopeFields, EnvelopeFields), usize>,
    /// The group of the latest span.
    latest: usize,
    span_count: usize,
    bytes: usize,
}

impl SpanBatch {
    pub const fn span_count(&self) -> usize {
        self.span_count
    }

    /// The approximate size of the request.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The time that the spans cover.
    pub fn interval(&self) -> TimeInterval {
        self.spans().fold(TimeInterval::default(), |all, span| all.covering(span.interval))
    }

    /// The spans as an `ExportTraceServiceRequest`.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.bytes + self.bytes / 8);
        for group in &self.groups {
            let resource_spans = begin_message(&mut out, 1);
            out.extend_from_slice(&group.resource);
            let scope_spans = begin_message(&mut out, CHILDREN);
            out.extend_from_slice(&group.scope);
            for span in &group.spans {
                put_bytes_field(&mut out, CHILDREN, &span.bytes);
            }
            end_message(&mut out, scope_spans);
            end_message(&mut out, resource_spans);
        }
        out
    }

    /// Two batches with half of the spans each.
    pub fn split(self) -> [SpanBatch; 2] {
        let mut halves = [SpanBatch::default(), SpanBatch::default()];
        for ScopeGroup { resource, scope, spans } in self.groups {
            for span in spans {
                let half = usize::from(halves[0].span_count >= self.span_count / 2);
                halves[half].push(&resource, &scope, span);
            }
        }
        halves
    }

    pub(crate) fn spans(&self) -> impl Iterator<Item = &BatchedSpan> {
        self.groups.iter().flat_map(|group| &group.spans)
    }

    pub(crate) fn is_full(&self) -> bool {
        // A huge resource does not count, or it would be sent again with every span.
        let first = self.groups.first().map_or(0, |group| group.resource.len() + group.scope.len());
        self.bytes >= BATCH_BYTES + if first > BATCH_BYTES / 2 { first } else { 0 }
    }

    pub(crate) fn push(
        &mut self,
        resource: &EnvelopeFields,
        scope: &EnvelopeFields,
        span: BatchedSpan,
    ) {
        let is_same = |group: &ScopeGroup| {
            let same = |one, other| Arc::ptr_eq(one, other) || one == other;
            same(&group.resource, resource) && same(&group.scope, scope)
        };
        if !self.groups.get(self.latest).is_some_and(is_same) {
            let key = (resource.clone(), scope.clone());
            self.latest = *self.group_positions.entry(key).or_insert_with(|| {
                self.bytes += resource.len() + scope.len();
                let (resource, scope) = (resource.clone(), scope.clone());
                self.groups.push(ScopeGroup { resource, scope, spans: Vec::new() });
                self.groups.len() - 1
            });
        }
        self.span_count += 1;
        self.bytes += span.bytes.len();
        self.groups[self.latest].spans.push(span);
    }
}
