//! Finds the messages whose consumers link to producers in other traces.

use clew_model::otlp::SpanView;
use clew_model::wire::WireError;
use clew_model::{Trace, TraceId};
use clew_rollup::{RollupBuilder, RollupOptions, RollupSelection, ServiceIdentity};

use super::spans::rollup_spans;
use crate::eval::trace_view::{TraceView, span_values};

/// A consumer's span with a link to another trace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkedMessage {
    pub queue: ServiceIdentity,
    pub consumer: ServiceIdentity,
    /// The start of the consumer's span, in nanoseconds since 1970.
    pub consumed_at: u64,
    pub producer_trace: TraceId,
    pub producer_span: Vec<u8>,
}

/// One message for each consumer's span of a trace. Of a batch, that is the one in the middle.
///
/// # Errors
/// [`WireError`] if the bytes of the trace are damaged.
pub fn linked_messages(
    trace: &Trace,
    options: &RollupOptions,
) -> Result<Vec<LinkedMessage>, WireError> {
    let view = TraceView::new(trace)?;
    let mut builder = RollupBuilder::new(RollupSelection::ALL).with_options(options.clone());
    let mut messages = Vec::new();
    for (at, span) in rollup_spans(trace, &view, &mut builder).iter().enumerate() {
        let (Some([queue, consumer]), Some(values)) =
            (builder.consumer_edge(span), span_values(&view, at))
        else {
            continue;
        };
        let mut producers = Vec::new();
        for link in values.span().links() {
            let link = link?;
            let other = link.trace_id.try_into().ok().map(TraceId).filter(|id| *id != trace.id);
            producers.extend(other.map(|id| (id, link.span_id)));
        }
        if let Some((producer_trace, producer_span)) = producers.get(producers.len() / 2) {
            messages.push(LinkedMessage {
                queue,
                consumer,
                consumed_at: span.start,
                producer_trace: *producer_trace,
                producer_span: producer_span.to_vec(),
            });
        }
    }
    Ok(messages)
}

impl LinkedMessage {
    /// The nanoseconds since the end of the producer's span, if `trace` has that span.
    pub fn wait(&self, trace: &Trace) -> Option<u64> {
        let spans = trace.spans.iter().filter_map(|record| SpanView::parse(&record.bytes).ok());
        let mut producers = spans.filter(|span| span.span_id == self.producer_span);
        Some(self.consumed_at.saturating_sub(producers.next()?.end_unix_nanos))
    }
}
