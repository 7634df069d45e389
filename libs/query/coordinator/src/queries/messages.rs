//! Samples messages: finds consumers' spans, and looks up their producers by ID. A consumer that
//! links to its producer is usually in another shard, so rollups cannot know how long it lagged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_engine::{ConsumedMessage, MessageOrigin, MessageProducer, MessagingSpans};
use clew_model::time::HOUR_NANOS;
use clew_model::{TenantId, TimeRange, Trace, TraceId};
use clew_runtime::{ServiceError, memory_budget};
use futures::future::try_join_all;

use crate::coordinator::QueryCoordinator;
use crate::partial::missing::MissingSources;
use crate::progress::SearchProgress;
use crate::request::SearchRequest;

/// The TraceQL condition for spans that may link to a producer.
pub const HAS_LINK: &str = "link:traceID != nil";

/// Number of concurrent searches, if they fit into memory. Each may hold the index of a block.
const SEARCHES_AT_ONCE: usize = 4;

/// Maximum number of messages that are taken from one trace.
const MESSAGES_PER_TRACE: usize = 8;

/// How long before the sampled range producers are looked for.
const LAG_NANOS_MAX: u64 = 24 * HOUR_NANOS;

/// A search for the newest traces of some consumers.
#[derive(Debug, Clone)]
pub struct ConsumerSearch {
    /// A TraceQL span filter without its braces.
    pub condition: String,
    pub range: TimeRange,
    pub traces: u32,
}

/// A message whose producer is known.
#[derive(Debug, Clone)]
pub struct SampledMessage<E> {
    /// The edge of the service map that the caller has assigned it to.
    pub edge: E,
    pub consumed: ConsumedMessage,
    pub producer: Arc<str>,
    /// From the end of the producer's span to the start of the consumer's.
    pub lag_nanos: u64,
}

impl<E> SampledMessage<E> {
    fn new(edge: E, consumed: ConsumedMessage, producer: MessageProducer) -> SampledMessage<E> {
        let lag_nanos = consumed.consumed_at.saturating_sub(producer.sent_at);
        SampledMessage { edge, consumed, producer: producer.service, lag_nanos }
    }
}

/// Collects messages in rounds of searches. It reads each consumer's trace at most once.
pub struct MessageSampler<'a, E> {
    coordinator: &'a QueryCoordinator,
    tenants: &'a [TenantId],
    seen: BTreeSet<TraceId>,
    pending: Vec<(E, ConsumedMessage)>,
}

impl<'a, E: Clone + Send + Sync + 'static> MessageSampler<'a, E> {
    pub const fn new(coordinator: &'a QueryCoordinator, tenants: &'a [TenantId]) -> Self {
        MessageSampler { coordinator, tenants, seen: BTreeSet::new(), pending: Vec::new() }
    }

    /// Runs searches within `range`, and keeps some of the messages to which `find_edge` assigns an
    /// edge. Returns for each search whether it reached its limit.
    pub async fn search(
        &mut self,
        searches: &[ConsumerSearch],
        range: TimeRange,
        find_edge: impl Fn(&ConsumedMessage) -> Option<E> + Send + Sync + 'static,
        missing: &mut MissingSources,
    ) -> Result<Vec<bool>, ServiceError> {
        let (coordinator, tenants) = (self.coordinator, self.tenants);
        let requests = Vec::from_iter(searches.iter().map(|search| SearchRequest {
            query: format!("{{ {} }}", search.condition).into(),
            range: Some(search.range),
            limit: search.traces,
            spans_per_spanset: 1,
            exemplars_only: true,
            ..SearchRequest::default()
        }));
        let (mut ids, mut are_full, progress) = (Vec::new(), Vec::new(), SearchProgress::default());
        let (mut pending, mut at_once) = (requests.as_slice(), SEARCHES_AT_ONCE);
        while !pending.is_empty() {
            let (requests, rest) = pending.split_at(at_once.min(pending.len()));
            let running = Vec::from_iter(
                requests.iter().map(|of| coordinator.search(tenants, of, &progress)),
            );
            let responses = match try_join_all(running).await {
                Err(error) if at_once > 1 && memory_budget::is_too_large(&error) => {
                    at_once = 1;
                    continue;
                }
                responses => responses?,
            };
            pending = rest;
            for (request, response) in requests.iter().zip(responses) {
                missing.merge(response.missing);
                let traces = response.value.response.traces;
                are_full.push(traces.len() >= request.limit as usize);
                let found = traces.iter().filter_map(|of| TraceId::parse_padded(&of.trace_id).ok());
                ids.extend(found.filter(|id| self.seen.insert(*id)));
            }
        }
        let naming = coordinator.rollup_options().peer_naming();
        let extract = move |trace: &Trace| {
            let spans = MessagingSpans::new(trace);
            let assigned = spans.consumed(naming).filter_map(|of| Some((find_edge(&of)?, of)));
            let messages = Vec::from_iter(assigned);
            let step = messages.len().div_ceil(MESSAGES_PER_TRACE).max(1);
            messages.into_iter().step_by(step).collect()
        };
        self.pending.extend(coordinator.scan_traces(tenants, ids, range, extract).await?);
        Ok(are_full)
    }

    /// The messages that were found and not taken yet, with their edges.
    pub fn pending(&self) -> &[(E, ConsumedMessage)] {
        &self.pending
    }

    /// Takes the pending messages, which were consumed in `range`. Those whose producer is not stored
    /// are left out.
    pub async fn take(&mut self, range: TimeRange) -> Result<Vec<SampledMessage<E>>, ServiceError> {
        let (mut messages, mut by_trace) = (Vec::new(), BTreeMap::<TraceId, Vec<_>>::new());
        for (edge, consumed) in std::mem::take(&mut self.pending) {
            match consumed.origin.clone() {
                MessageOrigin::Parent(producer) => {
                    messages.push(SampledMessage::new(edge, consumed, producer))
                }
                MessageOrigin::Link(trace, span) => {
                    by_trace.entry(trace).or_default().push((edge, consumed, span))
                }
            }
        }
        let ids = by_trace.keys().copied().collect();
        let extract = move |trace: &Trace| {
            let spans = MessagingSpans::new(trace);
            let linked = by_trace.get(&trace.id).into_iter().flatten().cloned();
            let complete = |(edge, consumed, span)| {
                Some(SampledMessage::new(edge, consumed, spans.producer(span)?))
            };
            linked.filter_map(complete).collect()
        };
        let range = TimeRange { start: range.widened(LAG_NANOS_MAX).start, ..range };
        messages.extend(self.coordinator.scan_traces(self.tenants, ids, range, extract).await?);
        Ok(messages)
    }
}
