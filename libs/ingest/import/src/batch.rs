//! Spans that are sent in one request. Log records take their place in requests of the same shape.

use std::collections::HashMap;
use std::sync::Arc;

use clew_model::otlp::Signal;
use clew_model::otlp::envelope::{CHILDREN, RESOURCES};
use clew_model::wire::{begin_message, end_message, put_bytes_field};
use clew_model::{TimeInterval, TraceId};

/// Below the 1 MiB that proxies commonly accept.
const BATCH_BYTES: usize = 900 << 10;

/// The encoded fields of a `ResourceSpans` or `ScopeSpans`, without its children.
pub(crate) type EnvelopeFields = Arc<[u8]>;

#[derive(Debug, Clone)]
pub(crate) struct BatchedSpan {
    pub(crate) trace_id: TraceId,
    pub(crate) interval: TimeInterval,
    pub(crate) bytes: Vec<u8>,
}

/// The children of envelopes, in the order of their first use.
#[derive(Debug, Clone, Default)]
struct EnvelopeGroups<T> {
    groups: Vec<(EnvelopeFields, T)>,
    positions: HashMap<EnvelopeFields, usize>,
    /// Successive spans mostly share an envelope, which may be too large to hash for each.
    latest: Option<(EnvelopeFields, usize)>,
}

impl<T: Default> EnvelopeGroups<T> {
    /// The children of `envelope`. If it is new, its size is added to `bytes`.
    fn children(&mut self, envelope: &EnvelopeFields, bytes: &mut usize) -> &mut T {
        let at = match &self.latest {
            Some((latest, at)) if Arc::ptr_eq(latest, envelope) => *at,
            _ => *self.positions.entry(envelope.clone()).or_insert_with(|| {
                *bytes += envelope.len();
                self.groups.push((envelope.clone(), T::default()));
                self.groups.len() - 1
            }),
        };
        self.latest = Some((envelope.clone(), at));
        &mut self.groups[at].1
    }
}

/// Valid spans or log records, grouped by resource and scope.
#[derive(Debug, Clone, Default)]
pub struct SpanBatch {
    signal: Signal,
    resources: EnvelopeGroups<EnvelopeGroups<Vec<BatchedSpan>>>,
    /// The size of the resource and the scope of the first span.
    first_envelope_bytes: usize,
    span_count: usize,
    bytes: usize,
}

impl SpanBatch {
    pub(crate) fn new(signal: Signal) -> SpanBatch {
        SpanBatch { signal, ..SpanBatch::default() }
    }

    pub const fn signal(&self) -> Signal {
        self.signal
    }

    pub const fn span_count(&self) -> usize {
        self.span_count
    }

    /// The approximate size of the request.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The time that the spans cover. Log records have none.
    pub fn interval(&self) -> TimeInterval {
        self.spans().fold(TimeInterval::default(), |all, span| all.covering(span.interval))
    }

    /// The request of its signal.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.bytes + self.bytes / 8);
        for (resource, scopes) in &self.resources.groups {
            let resource_spans = begin_message(&mut out, RESOURCES);
            out.extend_from_slice(resource);
            for (scope, spans) in &scopes.groups {
                let scope_spans = begin_message(&mut out, CHILDREN);
                out.extend_from_slice(scope);
                for span in spans {
                    put_bytes_field(&mut out, CHILDREN, &span.bytes);
                }
                end_message(&mut out, scope_spans);
            }
            end_message(&mut out, resource_spans);
        }
        out
    }

    /// Two batches with half of the spans each.
    pub fn split(self) -> [SpanBatch; 2] {
        let mut halves = [self.signal; 2].map(SpanBatch::new);
        for (resource, scopes) in self.resources.groups {
            for (scope, spans) in scopes.groups {
                for span in spans {
                    let half = usize::from(halves[0].span_count >= self.span_count / 2);
                    halves[half].push(&resource, &scope, span);
                }
            }
        }
        halves
    }

    pub(crate) fn spans(&self) -> impl Iterator<Item = &BatchedSpan> {
        self.resources
            .groups
            .iter()
            .flat_map(|(_, scopes)| &scopes.groups)
            .flat_map(|(_, spans)| spans)
    }

    pub(crate) fn is_full(&self) -> bool {
        // A huge resource does not count, or it would be sent again with every span.
        let first = self.first_envelope_bytes;
        self.bytes >= BATCH_BYTES + if first > BATCH_BYTES / 2 { first } else { 0 }
    }

    pub(crate) fn push(
        &mut self,
        resource: &EnvelopeFields,
        scope: &EnvelopeFields,
        span: BatchedSpan,
    ) {
        if self.span_count == 0 {
            self.first_envelope_bytes = resource.len() + scope.len();
        }
        self.span_count += 1;
        self.bytes += span.bytes.len();
        let scopes = self.resources.children(resource, &mut self.bytes);
        // Equal records count twice within one list, so a retry in the file must stay a list of its own.
        if self.signal == Signal::Logs {
            scopes.positions.clear();
        }
        scopes.children(scope, &mut self.bytes).push(span);
    }
}
