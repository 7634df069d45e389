//! Samples messages: finds consumers' spans, and looks up their producers by ID. Edges share
//! searches, and all traces of a round are fetched in batches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_diagnose::{QueueEdge, SpanLocation};
use clew_model::otlp::view::{AnyValueView, SpanView, kind};
use clew_model::{SpanId, TenantId, Trace, TraceId, UnixNanos};
use clew_rollup::{MINUTE_NANOS, Minute, to_minute};
use clew_runtime::ServiceError;
use clew_traceql::Static;
use futures::future::try_join_all;

use crate::coordinator::QueryCoordinator;
use crate::partial::missing::MissingSources;
use crate::progress::SearchProgress;
use crate::request::{RequestRange, SearchRequest};

/// The attributes that name a queue, by priority, in current and earlier semantic conventions.
const QUEUE_ATTRIBUTES: [&str; 6] = [
    "messaging.destination.template",
    "messaging.destination.name",
    "messaging.source.name",
    "messaging.destination",
    "message_bus.destination",
    "messaging.system",
];

/// Rollups prefer these as the name of a queue.
const PEER_ATTRIBUTES: [&str; 2] = ["service.peer.name", "peer.service"];

/// Maximum number of edges in one search.
const EDGES_PER_SEARCH: usize = 16;

/// Number of concurrent searches.
const SEARCHES: usize = 4;

/// Busy edges can crowd others out of a search. These are searched again, this often in all.
const ROUNDS: usize = 3;

/// Maximum number of messages that are taken from one trace.
const MESSAGES_PER_TRACE: usize = 8;

/// How long before the earliest minute of an edge its producers are looked for.
const LAG_NANOS_MAX: u64 = 6 * 60 * MINUTE_NANOS;

/// Asks for the last messages that an edge has in a minute.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MessageProbe {
    minute: Minute,
    /// The position among the edges.
    edge: usize,
    traces: u32,
}

impl MessageProbe {
    pub(super) const fn new(edge: usize, minute: Minute, traces: u32) -> MessageProbe {
        MessageProbe { minute, edge, traces }
    }
}

/// A consumer's span whose producer is known.
#[derive(Debug, Clone)]
pub(super) struct SampledMessage {
    pub(super) edge: usize,
    pub(super) span: SpanLocation,
    pub(super) operation: Arc<str>,
    /// Empty if neither span names it.
    pub(super) queue: Arc<str>,
    /// The attribute of the consumer's span that has this name.
    queue_attribute: Option<&'static str>,
    pub(super) producer: Arc<str>,
    /// The start of the consumer's span, in nanoseconds since 1970.
    pub(super) consumed_at: u64,
    pub(super) lag_nanos: u64,
}

/// A message, and its producer's span if that is in another trace, which has to be read yet.
type PendingMessage = (SampledMessage, Option<SpanLocation>);

/// The edges of each consumer: their position, source, and whether they are linked.
type EdgesByConsumer = BTreeMap<Arc<str>, Vec<(usize, Arc<str>, bool)>>;

/// The conditions for the spans of a consumer, in TraceQL. `queue` may be empty.
fn consumer_filter(consumer: &str, queue: &str) -> String {
    let spans = format!("resource.service.name = {} && kind = consumer", Static::string(consumer));
    // Rollups give all temporary queues one name, in parentheses.
    if queue.is_empty() || queue.starts_with('(') {
        return spans;
    }
    let attributes = QUEUE_ATTRIBUTES.iter().chain(&PEER_ATTRIBUTES);
    let names = attributes.map(|name| format!("span.{name} = {}", Static::string(queue)));
    format!("{spans} && ({})", Vec::from_iter(names).join(" || "))
}

fn text_attribute<'a>(span: &SpanView<'a>, name: &str) -> Option<&'a str> {
    span.attributes().map_while(Result::ok).find_map(|attribute| match attribute.value {
        AnyValueView::String(text) if attribute.key == name && !text.is_empty() => Some(text),
        _ => None,
    })
}

/// The most specific name that any of the spans gives its queue.
fn queue_name<'a>(spans: &[&SpanView<'a>]) -> &'a str {
    let of_any = |name: &&str| spans.iter().find_map(|span| text_attribute(span, name));
    QUEUE_ATTRIBUTES.iter().find_map(of_any).unwrap_or_default()
}

/// The spans of a trace, each with the name of its service.
fn parse_spans(trace: &Trace) -> BTreeMap<SpanId, (SpanView<'_>, &str)> {
    let spans = trace.spans.iter().filter_map(|record| {
        let span = SpanView::parse(&record.bytes).ok()?;
        Some((span.span()?, (span, record.resource.service_name().unwrap_or_default())))
    });
    spans.collect()
}

/// The producer's span that a consumer links to. Of a batch, that is the one in the middle.
fn linked_producer(consumer: &SpanView<'_>) -> Option<SpanLocation> {
    let links = consumer.links().map_while(Result::ok).filter_map(|link| {
        let span_id = SpanId(link.span_id.try_into().ok()?);
        Some(SpanLocation { trace_id: TraceId::from_wire(link.trace_id)?, span_id })
    });
    let links = Vec::from_iter(links);
    links.get(links.len() / 2).copied()
}

/// Some of the messages in a trace that belong to one of the edges.
fn consumed_messages(trace: &Trace, edges: &EdgesByConsumer) -> Vec<PendingMessage> {
    let spans = parse_spans(trace);
    let to_message = |(span_id, (span, service)): (&SpanId, &(SpanView<'_>, &str))| {
        let edges = edges.get(*service).filter(|_| span.kind == kind::CONSUMER)?;
        let parent = span.parent().and_then(|parent| spans.get(&parent));
        let parent = parent.filter(|(parent, _)| parent.kind == kind::PRODUCER);
        let names = QUEUE_ATTRIBUTES.iter().chain(&PEER_ATTRIBUTES);
        let is_source = |(_, source, is_linked): &&(usize, Arc<str>, bool)| match parent {
            Some((_, producer)) => **source == **producer,
            None => {
                *is_linked && names.clone().any(|name| text_attribute(span, name) == Some(source))
            }
        };
        let only = edges.first().filter(|(.., is_linked)| *is_linked && edges.len() == 1);
        let (edge, ..) = edges.iter().find(is_source).or(only)?;
        let queue = queue_name(&Vec::from_iter([span].into_iter().chain(parent.map(|of| &of.0))));
        let has_name = |name: &&str| text_attribute(span, name) == Some(queue);
        let message = SampledMessage {
            edge: *edge,
            span: SpanLocation { trace_id: trace.id, span_id: *span_id },
            operation: span.name.into(),
            queue: queue.into(),
            queue_attribute: QUEUE_ATTRIBUTES.into_iter().find(has_name),
            producer: Arc::default(),
            consumed_at: span.start_unix_nanos,
            lag_nanos: 0,
        };
        Some(match parent {
            Some((parent, producer)) => (message.produced_by(parent, producer), None),
            None => (message, Some(linked_producer(span)?)),
        })
    };
    let messages = Vec::from_iter(spans.iter().filter_map(to_message));
    let step = messages.len().div_ceil(MESSAGES_PER_TRACE).max(1);
    messages.into_iter().step_by(step).collect()
}

impl SampledMessage {
    /// TraceQL that finds the consumer's spans for the same queue.
    pub(super) fn query(&self, consumer: &str) -> String {
        let name = Static::string(&self.queue);
        let queue = self.queue_attribute.map(|attribute| format!(" && span.{attribute} = {name}"));
        format!("{{ {}{} }}", consumer_filter(consumer, ""), queue.unwrap_or_default())
    }

    fn produced_by(self, span: &SpanView<'_>, service: &str) -> SampledMessage {
        let lag_nanos = self.consumed_at.saturating_sub(span.end_unix_nanos);
        SampledMessage { producer: service.into(), lag_nanos, ..self }
    }
}

fn minute_range(first: Minute, last: Minute) -> RequestRange {
    let nanos = |minute: Minute| u64::from(minute) * MINUTE_NANOS;
    RequestRange { start: UnixNanos(nanos(first) + 1), end: UnixNanos(nanos(last) + MINUTE_NANOS) }
}

/// Reads each consumer's trace at most once.
pub(super) struct MessageSampler<'a> {
    coordinator: &'a QueryCoordinator,
    tenants: &'a [TenantId],
    edges: &'a [QueueEdge],
    by_consumer: Arc<EdgesByConsumer>,
    seen: BTreeSet<TraceId>,
}

impl<'a> MessageSampler<'a> {
    pub(super) fn new(
        coordinator: &'a QueryCoordinator,
        tenants: &'a [TenantId],
        edges: &'a [QueueEdge],
    ) -> MessageSampler<'a> {
        let mut by_consumer = EdgesByConsumer::new();
        for (at, QueueEdge { source, consumer, is_linked, .. }) in edges.iter().enumerate() {
            by_consumer.entry(consumer.clone()).or_default().push((at, source.clone(), *is_linked));
        }
        let by_consumer = Arc::new(by_consumer);
        MessageSampler { coordinator, tenants, edges, by_consumer, seen: BTreeSet::new() }
    }

    /// The new messages that the probes find. Those whose producer is not stored are left out.
    pub(super) async fn sample(
        &mut self,
        mut probes: Vec<MessageProbe>,
        missing: &mut MissingSources,
    ) -> Result<Vec<SampledMessage>, ServiceError> {
        let minutes = probes.iter().map(|probe| probe.minute);
        let Some((first, last)) = minutes.clone().min().zip(minutes.max()) else {
            return Ok(Vec::new());
        };
        let range = minute_range(first, last);
        let mut pending = Vec::<PendingMessage>::new();
        // Edges are sorted by their traffic, so those in one search are about equally busy.
        probes.sort_unstable();
        for _ in 0..ROUNDS {
            let (ids, crowded) = self.find_consumers(&probes, missing).await?;
            let edges = Arc::clone(&self.by_consumer);
            let extract = move |trace: &Trace| consumed_messages(trace, &edges);
            pending.extend(self.coordinator.scan_traces(self.tenants, ids, range, extract).await?);
            let covered = pending.iter().map(|(of, _)| (of.edge, to_minute(of.consumed_at)));
            let covered = BTreeSet::from_iter(covered);
            probes = crowded;
            probes.retain(|probe| !covered.contains(&(probe.edge, probe.minute)));
        }
        let start = UnixNanos(range.start.0.saturating_sub(LAG_NANOS_MAX));
        self.add_producers(pending, RequestRange { start, ..range }).await
    }

    /// The new traces that the probes find, and the probes that shared a search with more results.
    async fn find_consumers(
        &mut self,
        probes: &[MessageProbe],
        missing: &mut MissingSources,
    ) -> Result<(Vec<TraceId>, Vec<MessageProbe>), ServiceError> {
        let by_minute = probes.chunk_by(|a, b| a.minute == b.minute);
        let groups = Vec::from_iter(by_minute.flat_map(|probes| probes.chunks(EDGES_PER_SEARCH)));
        let (mut ids, mut crowded) = (Vec::new(), Vec::new());
        let progress = SearchProgress::default();
        for groups in groups.chunks(SEARCHES) {
            let requests = Vec::from_iter(groups.iter().map(|group| self.search_request(group)));
            let mut searches = Vec::new();
            for request in &requests {
                searches.push(self.coordinator.search(self.tenants, request, &progress));
            }
            let responses = try_join_all(searches).await?;
            for ((group, request), response) in groups.iter().zip(&requests).zip(responses) {
                missing.merge(response.missing);
                let traces = response.value.response.traces;
                if group.len() > 1 && traces.len() >= request.limit as usize {
                    crowded.extend_from_slice(group);
                }
                let found = traces.iter().filter_map(|of| TraceId::parse_padded(&of.trace_id).ok());
                ids.extend(found.filter(|id| self.seen.insert(*id)));
            }
        }
        Ok((ids, crowded))
    }

    /// One search for probes of the same minute.
    fn search_request(&self, probes: &[MessageProbe]) -> SearchRequest {
        let filter = |probe: &MessageProbe| {
            let QueueEdge { source, consumer, is_linked, .. } = &self.edges[probe.edge];
            let has_others = self.by_consumer.get(consumer).is_some_and(|edges| edges.len() > 1);
            let spans =
                consumer_filter(consumer, if *is_linked && has_others { source } else { "" });
            if *is_linked {
                format!("({spans} && link:traceID != nil)")
            } else {
                format!("({spans})")
            }
        };
        let filters = BTreeSet::from_iter(probes.iter().map(filter));
        SearchRequest {
            query: format!("{{ {} }}", Vec::from_iter(filters).join(" || ")),
            range: probes.first().map(|probe| minute_range(probe.minute, probe.minute)),
            limit: probes.iter().map(|probe| probe.traces).sum(),
            spans_per_spanset: 1,
            exemplars_only: true,
            ..SearchRequest::default()
        }
    }

    async fn add_producers(
        &self,
        pending: Vec<PendingMessage>,
        range: RequestRange,
    ) -> Result<Vec<SampledMessage>, ServiceError> {
        let (mut messages, mut by_trace) = (Vec::new(), BTreeMap::<TraceId, Vec<_>>::new());
        for (message, producer) in pending {
            match producer {
                Some(at) => by_trace.entry(at.trace_id).or_default().push((message, at.span_id)),
                None => messages.push(message),
            }
        }
        let ids = by_trace.keys().copied().collect();
        let extract = move |trace: &Trace| {
            let spans = parse_spans(trace);
            let complete = |(message, producer): &(SampledMessage, SpanId)| {
                let (span, service) = spans.get(producer)?;
                Some(message.clone().produced_by(span, service))
            };
            by_trace.get(&trace.id).into_iter().flatten().filter_map(complete).collect()
        };
        messages.extend(self.coordinator.scan_traces(self.tenants, ids, range, extract).await?);
        Ok(messages)
    }
}
