//! Samples the messages of some edges in chosen minutes. Edges share searches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_coordinator::MissingSources;
use clew_coordinator::queries::messages::{
    ConsumerSearch, HAS_LINK, MessageSampler, SampledMessage,
};
use clew_diagnose::QueueEdge;
use clew_engine::{ConsumedMessage, MessageOrigin};
use clew_model::semconv::{CountingRules, PeerRole};
use clew_rollup::{Minute, ServiceIdentity, to_minute};
use clew_runtime::ServiceError;
use clew_traceql::conditions::{all_of, any_of, equals, peer_fields, service_equals};

use crate::minutes::time_range;
use crate::reader::TenantReader;

/// Maximum number of edges in one search.
const EDGES_PER_SEARCH: usize = 16;

/// Busy edges can crowd others out of a search. These are searched again, this often in all.
const ROUNDS: usize = 3;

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

/// A message with the position of its edge.
pub(super) type QueueEdgeMessage = SampledMessage<usize>;

/// The edges of each consumer: their position, source, and whether they are linked.
type EdgesByConsumer = BTreeMap<ServiceIdentity, Vec<(usize, Arc<str>, bool)>>;

fn consumer_condition(consumer: &ServiceIdentity) -> String {
    let is_plain = consumer.namespace.is_empty() && consumer.environment.is_empty();
    let service = if is_plain { service_equals(&consumer.name) } else { consumer.condition() };
    format!("{service} && kind = consumer")
}

/// The spans whose queue may have this name in rollups, under any rules. `None` if it is the name of
/// no single queue.
fn queue_condition(queue: &str) -> Option<String> {
    // The names that rollups make up are in parentheses.
    if queue.is_empty() || queue.starts_with('(') {
        return None;
    }
    let roles = [&PeerRole::QUEUE_NAMES[..], &[PeerRole::Service]].concat();
    Some(any_of(peer_fields(&roles, CountingRules::LATEST).iter().map(|of| equals(of, queue))))
}

/// TraceQL that finds the spans of the same consumer and queue.
pub(super) fn message_query(message: &ConsumedMessage) -> String {
    let queue = message.queue_attribute.map(|name| equals(&format!("span.{name}"), &message.queue));
    let conditions = [consumer_condition(&message.consumer)].into_iter().chain(queue);
    format!("{{ {} }}", all_of(conditions))
}

fn find_edge(message: &ConsumedMessage, edges: &EdgesByConsumer) -> Option<usize> {
    let edges = edges.get(&message.consumer)?;
    let named = match &message.origin {
        MessageOrigin::Parent(producer) => {
            edges.iter().find(|(_, source, _)| *source == producer.service)
        }
        MessageOrigin::Link(..) => message.queue_nodes.iter().find_map(|queue| {
            edges.iter().find(|(_, source, is_linked)| *is_linked && source == queue)
        }),
    };
    let only = edges.first().filter(|(.., is_linked)| *is_linked && edges.len() == 1);
    named.or(only).map(|(edge, ..)| *edge)
}

/// Turns probes into searches, and assigns the messages that these find to edges.
pub(super) struct EdgeSampler<'a> {
    messages: MessageSampler<'a, usize>,
    edges: &'a [QueueEdge],
    by_consumer: Arc<EdgesByConsumer>,
}

impl<'a> EdgeSampler<'a> {
    pub(super) fn new(reader: TenantReader<'a>, edges: &'a [QueueEdge]) -> EdgeSampler<'a> {
        let mut by_consumer = EdgesByConsumer::new();
        for (at, QueueEdge { source, consumer, is_linked, .. }) in edges.iter().enumerate() {
            by_consumer.entry(consumer.clone()).or_default().push((
                at,
                source.name.clone(),
                *is_linked,
            ));
        }
        EdgeSampler {
            messages: reader.message_sampler(),
            edges,
            by_consumer: Arc::new(by_consumer),
        }
    }

    /// The new messages that the probes find. Those whose producer is not stored are left out.
    pub(super) async fn sample(
        &mut self,
        mut probes: Vec<MessageProbe>,
        missing: &mut MissingSources,
    ) -> Result<Vec<QueueEdgeMessage>, ServiceError> {
        // Edges are sorted by their traffic, so those in one search are about equally busy.
        probes.sort_unstable();
        let Some((first, last)) = probes.first().zip(probes.last()) else { return Ok(Vec::new()) };
        let range = time_range(&(first.minute..last.minute + 1));
        for _ in 0..ROUNDS {
            let by_minute = probes.chunk_by(|a, b| a.minute == b.minute);
            let groups = Vec::from_iter(by_minute.flat_map(|of| of.chunks(EDGES_PER_SEARCH)));
            let searches = Vec::from_iter(groups.iter().map(|group| self.shared_search(group)));
            let edges = Arc::clone(&self.by_consumer);
            let assign = move |message: &ConsumedMessage| find_edge(message, &edges);
            let are_full = self.messages.search(&searches, range, assign, missing).await?;
            let crowded =
                groups.iter().zip(are_full).filter(|(group, is_full)| *is_full && group.len() > 1);
            probes = crowded.flat_map(|(group, _)| group.iter().copied()).collect();
            let found = self.messages.pending().iter();
            let covered =
                BTreeSet::from_iter(found.map(|(edge, of)| (*edge, to_minute(of.consumed_at))));
            probes.retain(|probe| !covered.contains(&(probe.edge, probe.minute)));
        }
        self.messages.take(range).await
    }

    /// One search for one or more probes of the same minute.
    fn shared_search(&self, probes: &[MessageProbe]) -> ConsumerSearch {
        let condition = |probe: &MessageProbe| {
            let QueueEdge { source, consumer, is_linked, .. } = &self.edges[probe.edge];
            let has_others = self.by_consumer.get(consumer).is_some_and(|edges| edges.len() > 1);
            let mut conditions = vec![consumer_condition(consumer)];
            if *is_linked {
                conditions.extend(queue_condition(&source.name).filter(|_| has_others));
                conditions.push(HAS_LINK.to_owned());
            }
            all_of(conditions)
        };
        ConsumerSearch {
            condition: any_of(BTreeSet::from_iter(probes.iter().map(condition))),
            range: time_range(&(probes[0].minute..probes[0].minute + 1)),
            traces: probes.iter().map(|probe| probe.traces).sum(),
        }
    }
}
