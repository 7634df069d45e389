//! The service graph: services, the databases, queues and hosts that they use, and their calls.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clew_api::PartialNotice;
use clew_api::services::{
    NodeKind, ServiceEdge, ServiceGraphResponse, ServiceNode, ServiceNodeId, TrafficUnit,
};
use clew_coordinator::{MissingSources, PartialResult, QueryConfig};
use clew_rollup::{ConnectionType, FamilySet, Minute, SeriesFamily, USER_SERVICE};
use clew_runtime::{Clock, ServiceError, memory_budget};

use super::filters::PeerFilters;
use super::health::HealthAssessment;
use super::list::list_service_names;
use super::queues::{EdgeEnds, MessageCounter, QueueTraffic, add_linked_waits};
use super::totals::{CallKey, TrafficTotals, elapsed_seconds, select};
use super::traffic::{RangeTraffic, RequestCounts};
use crate::TenantReader;

/// Reading spans must not hold back for long what rollups have.
const SPAN_READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum size of the filters of all nodes, and of all edges. They are most of a response.
const FILTER_BYTES_MAX: usize = 16 << 20;

/// What is reserved for a node or an edge while the response is made.
const ENTRY_BYTES: usize = 2_048;

#[derive(Debug, Clone)]
pub struct ServiceGraphRequest {
    pub minutes: Range<Minute>,
    /// Only the nodes of this name, and their edges.
    pub name: Option<String>,
    /// Only the nodes of this kind, and their edges.
    pub kind: Option<NodeKind>,
}

impl ServiceGraphRequest {
    fn allows(&self, kind: NodeKind) -> bool {
        self.kind.is_none_or(|wanted| wanted == kind)
    }

    fn selects(&self, node: &ServiceNodeId) -> bool {
        self.allows(node.kind) && self.name.as_ref().is_none_or(|name| *name == node.name)
    }

    /// The name, if it may be that of a queue. Rollups do not know every queue.
    fn queue(&self) -> Option<&str> {
        self.name.as_deref().filter(|_| self.allows(NodeKind::Queue))
    }
}

/// The nodes and edges of the service graph, with their filters and health.
///
/// # Errors
/// If a limit is exceeded, or if no rollups can be read.
pub async fn service_graph(
    reader: TenantReader<'_>,
    request: ServiceGraphRequest,
    limits: &QueryConfig,
    clock: &Clock,
) -> Result<PartialResult<ServiceGraphResponse>, ServiceError> {
    let name = request.name.as_deref();
    let totals = TrafficTotals::new(request.minutes.clone(), None);
    let operations = select(SeriesFamily::Operations, name);
    let totals = totals.read(reader, operations.clone()).await?;
    let mut totals = totals.read_calls(reader, name, FamilySet::ALL).await?;
    let mut services = BTreeSet::from_iter(totals.services.keys().cloned());
    if name.is_some() {
        let all = list_service_names(reader, request.minutes.clone()).await?;
        services.extend(all.value);
        totals.missing.merge(all.missing);
    }

    let mut queues = QueueTraffic::default();
    let read_spans = async {
        let counter = MessageCounter { reader, limits, minutes: request.minutes.clone() };
        let counted =
            counter.count(&exchanging_messages(&totals, &services), request.queue()).await?;
        queues = counted.value;
        totals.missing.merge(counted.missing);
        add_linked_waits(reader, &operations.services, &mut totals).await
    };
    let failure = match clock.timeout(SPAN_READ_TIMEOUT, Box::pin(read_spans)).await {
        Some(read) => read.err().map(|error| error.to_string()),
        None => Some("reading their spans took too long; choose a shorter time range".to_owned()),
    };
    if let Some(why) = failure {
        totals.missing.add("cut", "the queues and waits of some messages".to_owned(), why);
    }

    let mut reservation = memory_budget::new_reservation();
    let bytes = (totals.services.len() + totals.calls.len()) * ENTRY_BYTES;
    reservation.set(bytes.min(2 * FILTER_BYTES_MAX) as u64).await?;
    let filters = PeerFilters(reader.rollup_options());
    let seconds = elapsed_seconds(&request.minutes, reader.now());
    let respond = move || {
        let graph = TrafficGraph::new(&totals, &services, &queues, &request);
        let mut missing = totals.missing.clone();
        let nodes = graph.list_nodes(&totals, &filters, &mut missing);
        let edges = graph.list_edges(&nodes, &filters, &mut missing);
        let value = ServiceGraphResponse {
            seconds,
            nodes,
            edges,
            partial: PartialNotice::new(missing.message()),
        };
        PartialResult { value, missing }
    };
    reader.compute(respond).await
}

/// The services between which rollups have messages without their queue.
fn exchanging_messages<'a>(
    totals: &'a TrafficTotals,
    services: &BTreeSet<Arc<str>>,
) -> BTreeSet<&'a str> {
    let messages = totals.calls.keys().filter(|call| call.connection == ConnectionType::Messaging);
    let ends = messages.map(|call| [&*call.client, &*call.server]);
    ends.filter(|ends| ends.iter().all(|end| services.contains(*end))).flatten().collect()
}

/// Rollups have only the names of the ends of a call.
fn ends_of(
    CallKey { client, server, connection }: &CallKey,
    services: &BTreeSet<Arc<str>>,
) -> EdgeEnds {
    let service_or =
        |kind, name: &str| if services.contains(name) { NodeKind::Service } else { kind };
    let (from, to) = match connection {
        ConnectionType::Direct => (NodeKind::Service, NodeKind::Service),
        ConnectionType::Database => (NodeKind::Service, NodeKind::Database),
        // A call that never reached a service names it as if it were a host.
        ConnectionType::Virtual => (NodeKind::Service, service_or(NodeKind::Host, server)),
        ConnectionType::Messaging => {
            (service_or(NodeKind::Queue, client), service_or(NodeKind::Queue, server))
        }
    };
    (from.named(client), to.named(server))
}

#[derive(Debug, Default)]
struct NodeTraffic {
    incoming: RequestCounts,
    outgoing: RequestCounts,
    entry_requests: f64,
    /// The calls that rollups have, if it is a peer.
    at_clients: RangeTraffic,
}

#[derive(Debug, Default)]
struct EdgeTraffic {
    counts: RequestCounts,
    /// Whether it has anything but messages.
    has_requests: bool,
    /// Whether some calls have no span of the server.
    has_unanswered: bool,
}

/// The selected nodes, and their edges.
#[derive(Debug)]
struct TrafficGraph {
    nodes: BTreeMap<ServiceNodeId, NodeTraffic>,
    edges: BTreeMap<EdgeEnds, EdgeTraffic>,
}

impl TrafficGraph {
    fn new(
        totals: &TrafficTotals,
        services: &BTreeSet<Arc<str>>,
        queues: &QueueTraffic,
        request: &ServiceGraphRequest,
    ) -> TrafficGraph {
        let nodes = totals.services.keys().map(|name| NodeKind::Service.named(name));
        let mut nodes = BTreeMap::from_iter(nodes.map(|id| (id, NodeTraffic::default())));
        let mut edges = BTreeMap::<EdgeEnds, EdgeTraffic>::new();
        let mut queue_edges =
            BTreeMap::from_iter(request.queue().into_iter().flat_map(|name| queues.edges_of(name)));
        for (call, traffic) in &totals.calls {
            let (from, to) = ends_of(call, services);
            let is_virtual = call.connection == ConnectionType::Virtual;
            if to.kind != NodeKind::Service {
                nodes.entry(to.clone()).or_default().at_clients.merge(&traffic.at_client);
            } else if is_virtual && from.name == USER_SERVICE {
                nodes.entry(to).or_default().entry_requests += traffic.at_server.requests;
                continue;
            }
            let is_message = call.connection == ConnectionType::Messaging;
            let through_queues =
                if is_message { queues.edges_between(&from.name, &to.name) } else { Vec::new() };
            if through_queues.is_empty() && from != to {
                let edge = edges.entry((from, to)).or_default();
                edge.counts.add(&traffic.at_server);
                edge.has_requests |= !is_message;
                edge.has_unanswered |= is_virtual;
            }
            queue_edges.extend(through_queues);
        }
        for (ends, counts) in queue_edges {
            edges.entry(ends).or_default().counts = counts;
        }
        edges.retain(|(from, to), _| request.selects(from) || request.selects(to));
        for ((from, to), edge) in &edges {
            nodes.entry(from.clone()).or_default().outgoing.add(&edge.counts);
            nodes.entry(to.clone()).or_default().incoming.add(&edge.counts);
        }
        nodes.retain(|id, _| request.selects(id));
        TrafficGraph { nodes, edges }
    }

    fn list_nodes(
        &self,
        totals: &TrafficTotals,
        filters: &PeerFilters,
        missing: &mut MissingSources,
    ) -> Vec<ServiceNode> {
        let mut assessed = Vec::from_iter(self.nodes.iter().map(|(id, node)| {
            let (name, is_service) = (id.name.as_str(), id.kind == NodeKind::Service);
            let own = totals.services.get(name).filter(|_| is_service).map(|spans| spans.judged());
            let (unit, counts) = match (own, id.kind) {
                (Some((unit, traffic)), _) => (unit, traffic.counts()),
                (None, NodeKind::Service) => (TrafficUnit::Requests, RequestCounts::default()),
                (None, NodeKind::Database | NodeKind::Host) => (TrafficUnit::Calls, node.incoming),
                (None, NodeKind::Queue) if node.incoming.spans > 0.0 => {
                    (TrafficUnit::MessagesSent, node.incoming)
                }
                (None, NodeKind::Queue) => (TrafficUnit::MessagesConsumed, node.outgoing),
            };
            let latency = own.map_or(&node.at_clients, |(_, traffic)| traffic);
            let waits = totals.waits.get(name).filter(|_| is_service);
            (HealthAssessment::new(&counts, Some(latency), waits), id, node, unit, counts)
        }));
        assessed.sort_by(|(a, ..), (b, ..)| a.by_concern(b));
        let nodes = assessed.into_iter().map(|(assessment, id, node, unit, counts)| ServiceNode {
            id: id.clone(),
            unit,
            traffic: counts.figures(),
            health: assessment.health,
            entry_requests: node.entry_requests,
            filter: filters.node(id, unit),
            consumer_filter: (id.kind == NodeKind::Queue).then(|| filters.consumers(&id.name)),
        });
        let bytes = |node: &ServiceNode| {
            node.filter.len() + node.consumer_filter.as_ref().map_or(0, String::len)
        };
        take_within_limit("nodes", nodes, bytes, missing)
    }

    /// Leaves out the edges of nodes for which the response has no room.
    fn list_edges(
        &self,
        listed: &[ServiceNode],
        filters: &PeerFilters,
        missing: &mut MissingSources,
    ) -> Vec<ServiceEdge> {
        let listed = BTreeSet::from_iter(listed.iter().map(|node| &node.id));
        let is_cut = |id: &ServiceNodeId| self.nodes.contains_key(id) && !listed.contains(id);
        let edges = self.edges.iter().filter(|((from, to), _)| !is_cut(from) && !is_cut(to));
        let mut assessed = Vec::from_iter(
            edges.map(|(ends, edge)| (HealthAssessment::new(&edge.counts, None, None), ends, edge)),
        );
        assessed.sort_by(|(a, ..), (b, ..)| a.by_concern(b));
        let edges = assessed.into_iter().map(|(assessment, (from, to), edge)| ServiceEdge {
            from: from.clone(),
            to: to.clone(),
            traffic: edge.counts.figures(),
            health: assessment.health,
            messaging: !edge.has_requests,
            filter: filters.edge(from, to, edge.has_unanswered),
        });
        take_within_limit("edges", edges, |edge| edge.filter.len(), missing)
    }
}

fn take_within_limit<T>(
    what: &str,
    entries: impl ExactSizeIterator<Item = T>,
    filter_bytes: impl Fn(&T) -> usize,
    missing: &mut MissingSources,
) -> Vec<T> {
    let (total, mut bytes) = (entries.len(), 0);
    let taken = Vec::from_iter(entries.take_while(|entry| {
        bytes += filter_bytes(entry);
        bytes <= FILTER_BYTES_MAX
    }));
    if taken.len() < total {
        let why =
            format!("only {} of {total} fit into a response; ask for others by name", taken.len());
        missing.add("list", what.to_owned(), why);
    }
    taken
}
