//! Finds the messages that the spans of a trace consume, and the spans that produced them.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::otlp::SpanView;
use clew_model::otlp::view::kind;
use clew_model::semconv::{
    CountingRules, PeerAttributes, PeerKind, PeerNaming, ResourceAttributes,
};
use clew_model::{SpanId, Trace, TraceId};
use clew_rollup::{ServiceIdentity, truncate_text};

/// A consumer's span.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumedMessage {
    pub trace_id: TraceId,
    pub span_id: SpanId,
    pub consumer: ServiceIdentity,
    pub operation: Arc<str>,
    /// The most specific name of its queue. Empty if neither the span nor its parent has one.
    pub queue: Arc<str>,
    /// The attribute of the span that has this name.
    pub queue_attribute: Option<&'static str>,
    /// The names that the queue has in rollups: under the present rules first, then under earlier ones.
    pub queue_nodes: Vec<Arc<str>>,
    /// The start of the span, in nanoseconds since 1970.
    pub consumed_at: u64,
    pub origin: MessageOrigin,
}

/// How a consumer refers to its producer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MessageOrigin {
    Parent(MessageProducer),
    /// Of a batch, this is the link in the middle.
    Link(TraceId, SpanId),
}

/// The span that sent a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MessageProducer {
    pub service: Arc<str>,
    /// The end of the span, in nanoseconds since 1970.
    pub sent_at: u64,
}

/// The spans of a trace by ID, each with its service. Damaged ones are left out.
pub struct MessagingSpans<'a> {
    trace_id: TraceId,
    spans: BTreeMap<SpanId, (SpanView<'a>, ServiceIdentity)>,
}

fn to_name(text: &str) -> Arc<str> {
    truncate_text(text).into()
}

impl<'a> MessagingSpans<'a> {
    pub fn new(trace: &'a Trace) -> MessagingSpans<'a> {
        // Each resource is read once: it may have thousands of attributes.
        let mut services = BTreeMap::new();
        let spans = trace.spans.iter().filter_map(|record| {
            let span = SpanView::parse(&record.bytes).ok()?;
            let service = services.entry(Arc::as_ptr(&record.resource)).or_insert_with(|| {
                ServiceIdentity::from_resource(&ResourceAttributes::read(&record.resource.bytes))
            });
            Some((span.span()?, (span, service.clone())))
        });
        MessagingSpans { trace_id: trace.id, spans: spans.collect() }
    }

    /// The span that a consumer refers to, if this trace has it.
    pub fn producer(&self, id: SpanId) -> Option<MessageProducer> {
        let (span, service) = self.spans.get(&id)?;
        Some(MessageProducer { service: Arc::clone(&service.name), sent_at: span.period().end })
    }

    /// One message for each consumer's span that refers to a producer.
    pub fn consumed(&self, naming: PeerNaming) -> impl Iterator<Item = ConsumedMessage> {
        let consumers = self.spans.iter().filter(|(_, (span, _))| span.kind == kind::CONSUMER);
        consumers.filter_map(move |(span_id, (span, consumer))| {
            let parent = span.parent().and_then(|id| self.producer_span(id));
            let origin = match parent {
                Some(parent) => MessageOrigin::Parent(self.producer(parent.span()?)?),
                None => self.linked_origin(span)?,
            };
            let attributes = PeerAttributes::read(span);
            let (queue, queue_attribute) =
                attributes.queue(parent.map(PeerAttributes::read).as_ref()).unwrap_or_default();
            Some(ConsumedMessage {
                trace_id: self.trace_id,
                span_id: *span_id,
                consumer: consumer.clone(),
                operation: span.name.into(),
                queue: queue.into(),
                queue_attribute,
                queue_nodes: queue_nodes(&attributes, &consumer.name, naming),
                consumed_at: span.start_unix_nanos,
                origin,
            })
        })
    }

    fn producer_span(&self, id: SpanId) -> Option<&SpanView<'a>> {
        self.spans.get(&id).map(|(span, _)| span).filter(|span| span.kind == kind::PRODUCER)
    }

    fn linked_origin(&self, consumer: &SpanView<'_>) -> Option<MessageOrigin> {
        let links = consumer.links().map_while(Result::ok).filter_map(|link| {
            Some((TraceId::from_wire(link.trace_id)?, SpanId(link.span_id.try_into().ok()?)))
        });
        let mut links = Vec::from_iter(links);
        // Within its trace, a consumer may also link to the span that received the message.
        links
            .retain(|(trace, span)| *trace != self.trace_id || self.producer_span(*span).is_some());
        links.get(links.len() / 2).map(|(trace, span)| MessageOrigin::Link(*trace, *span))
    }
}

fn queue_nodes(
    attributes: &PeerAttributes<'_>,
    service: &str,
    naming: PeerNaming,
) -> Vec<Arc<str>> {
    // Earlier rules count no calls from queues.
    let is_possible = |rules: &CountingRules| (CountingRules::V1..=naming.rules).contains(rules);
    let rules = CountingRules::ALL.into_iter().rev().filter(is_possible);
    let peers = rules.filter_map(|rules| attributes.peer(service, PeerNaming { rules, ..naming }));
    let queues = peers.filter(|(kind, _)| *kind == PeerKind::Queue);
    let mut names = Vec::from_iter(queues.map(|(_, name)| to_name(&name)));
    names.dedup();
    names
}
