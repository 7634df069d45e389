//! The service graph: services, the databases, queues and hosts that they use, and their calls.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_api::services::{
    Health, NodeKind, RequestHealth, ServiceEdge, ServiceNode, ServiceNodeId, TrafficUnit,
};
use clew_coordinator::{PartialResult, QueryConfig};
use clew_rollup::SeriesFamily::{Calls, Gaps, Operations, Requests};
use clew_rollup::{ConnectionType, FamilySet, Minute, RollupSelection, ServiceScope, ServiceSet};
use clew_runtime::{Clock, ServiceError, memory_budget};

use super::directory::{ServiceDirectory, identity_of, read_counts};
use super::drift::DriftFinder;
use super::edges::{NodeSelector, TrafficGraph};
use super::filters::PeerFilters;
use super::graph_response::{ENTRY_BYTES, GraphEdge, ServiceGraph};
use super::health::HealthCriteria;
use super::list::{SPAN_READ_TIMEOUT, assess, assess_operations, failure_of};
use super::queues::{MessageCounter, QueueTraffic, add_linked_waits};
use super::suggestion::suggest;
use super::thresholds::without_usual_rejections;
use super::totals::{TrafficTotals, elapsed_seconds, named, select};
use super::traffic::{PeriodTraffic, RangeTraffic};
use crate::TenantReader;

#[derive(Debug, Clone)]
pub struct ServiceGraphRequest {
    pub minutes: Range<Minute>,
    /// Only the nodes of this name, and their edges.
    pub name: Option<String>,
    /// Only the nodes of this kind, and their edges.
    pub kind: Option<NodeKind>,
    pub scope: ServiceScope,
    /// Whether to add percentiles and operations.
    pub has_details: bool,
}

impl ServiceGraphRequest {
    fn selector(&self) -> NodeSelector<'_> {
        NodeSelector { scope: &self.scope, name: self.name.as_deref(), kind: self.kind }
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
) -> Result<PartialResult<ServiceGraph>, ServiceError> {
    let stored = reader.stored_range(&request.minutes).await?;
    let request = ServiceGraphRequest { minutes: stored.minutes, ..request };
    let (mut totals, directory, criteria) = Box::pin(read_rollups(reader, &request)).await?;
    totals.missing.merge(stored.missing);
    let mut from_spans = totals.has_earlier_rules.then(QueueTraffic::default);
    let read_spans = async {
        if let Some(queues) = &mut from_spans {
            let counter = MessageCounter { reader, limits, minutes: request.minutes.clone() };
            for (scope, services) in exchanging_messages(&totals, &directory, &request) {
                totals.missing.merge(
                    counter.count(&scope, &services, request.selector().queue(), queues).await?,
                );
            }
        }
        if !request.selector().allows(NodeKind::Service) {
            return Ok(());
        }
        add_linked_waits(reader, &named(request.name.as_deref()), &mut totals).await
    };
    if let Some(why) = failure_of(clock.timeout(SPAN_READ_TIMEOUT, Box::pin(read_spans)).await) {
        totals.missing.add("cut", "the queues and waits of some messages".to_owned(), why);
    }

    let mut reservation = memory_budget::new_reservation();
    reservation.set(((totals.services.len() + totals.calls.len()) * ENTRY_BYTES) as u64).await?;
    let filters = PeerFilters(reader.rollup_options());
    let seconds = elapsed_seconds(&request.minutes, reader.now());
    let ServiceGraphRequest { minutes, name, scope, .. } = request.clone();
    let connect = move || {
        let graph = TrafficGraph::new(&totals, &directory, from_spans, request.selector());
        GraphReport { request, totals, directory, criteria, filters, graph }
    };
    let mut response = reader.compute(move || connect().into_graph(seconds)).await?;
    if response.value.nodes.is_empty() {
        response.value.suggestion = suggest(reader, minutes, name.as_deref(), &scope).await?;
    }
    Ok(response)
}

/// Reads only what the selected kind of node can have.
async fn read_rollups(
    reader: TenantReader<'_>,
    request: &ServiceGraphRequest,
) -> Result<(TrafficTotals, ServiceDirectory, HealthCriteria), ServiceError> {
    let (selector, name) = (request.selector(), request.name.as_deref());
    let read_criteria = async {
        let all = read_counts(reader, request.minutes.clone(), &[Operations, Requests]).await?;
        let mut criteria = HealthCriteria::read(reader, &all).await?;
        if selector.allows(NodeKind::Service) {
            let (minutes, scope) = (&request.minutes, &request.scope);
            let finder = DriftFinder { reader, minutes, service: name, scope };
            criteria.drifts = finder.find_among(Some(&all)).await;
        }
        Ok((all, criteria))
    };
    let read_totals = async {
        let totals = TrafficTotals::new(request.minutes.clone(), &request.scope);
        if name.is_none() || selector.allows(NodeKind::Service) {
            let own = select(&[Operations, Calls], name);
            totals.read(reader, RollupSelection { names: request.has_details, ..own }).await
        } else if selector.allows(NodeKind::Queue) {
            totals.read(reader, select(&[Calls], name)).await
        } else {
            Ok(totals)
        }
    };
    let ((all, criteria), mut totals) =
        futures::try_join!(Box::pin(read_criteria), Box::pin(read_totals))?;
    let directory = ServiceDirectory::new(&all);
    totals.has_earlier_rules |= all.has_earlier_rules;
    totals.health_checks = all.health_checks;
    totals.missing.merge(all.missing);
    let Some(name) = name else { return Ok((totals, directory, criteria)) };
    totals = totals.read_calls_to(reader, name, FamilySet::ALL).await?;
    let to_peer = totals.calls.keys().filter(|call| {
        let (_, to) = directory.ends_of(call, &totals.peers);
        to.name == name
            && matches!(to.kind, NodeKind::Database | NodeKind::Host)
            && selector.allows(to.kind)
    });
    let callers =
        Vec::from_iter(BTreeSet::from_iter(to_peer.map(|call| Arc::clone(&call.client.name))));
    if request.has_details && !callers.is_empty() {
        // A call to a server without spans is a gap as a whole, and gaps have names.
        let (services, servers) = (ServiceSet::Named(callers), named(Some(name)));
        totals = totals
            .read(
                reader,
                RollupSelection { services, servers, names: true, ..select(&[Gaps], None) },
            )
            .await?;
    }
    Ok((totals, directory, criteria))
}

/// The scopes whose spans have to be counted, each with its services between which rollups have messages
/// without their queue.
fn exchanging_messages<'a>(
    totals: &TrafficTotals,
    ServiceDirectory { services, .. }: &'a ServiceDirectory,
    request: &ServiceGraphRequest,
) -> BTreeMap<ServiceScope, BTreeSet<&'a str>> {
    let may_use_queue = services
        .iter()
        .filter(|service| request.selector().queue().is_some() && request.scope.contains(service));
    let mut by_scope =
        BTreeMap::from_iter(may_use_queue.map(|service| (service.scope(), BTreeSet::new())));
    let messages = totals.calls.keys().filter(|call| call.connection == ConnectionType::Messaging);
    for end in messages
        .filter_map(|call| Some([services.get(&call.client)?, services.get(&call.server)?]))
        .flatten()
    {
        by_scope.entry(end.scope()).or_default().insert(&*end.name);
    }
    by_scope
}

/// All that the response is made from.
struct GraphReport {
    request: ServiceGraphRequest,
    totals: TrafficTotals,
    directory: ServiceDirectory,
    criteria: HealthCriteria,
    filters: PeerFilters,
    graph: TrafficGraph,
}

impl GraphReport {
    fn into_graph(self, seconds: f64) -> PartialResult<ServiceGraph> {
        let nodes = self.list_nodes();
        let edges = self.list_edges(&nodes);
        let services =
            self.graph.nodes.keys().filter_map(|id| Some(self.own_spans(id)?.1.counts()));
        let calls = self.graph.edges.values().map(|edge| edge.traffic.counts);
        let is_weighted = services.chain(calls).any(|counts| counts.is_estimated());
        let GraphReport {
            totals: TrafficTotals { peers, missing, .. }, directory, filters, ..
        } = self;
        let suggestion = None;
        let value = ServiceGraph {
            seconds,
            nodes,
            edges,
            is_weighted,
            suggestion,
            peers,
            directory,
            filters,
        };
        PartialResult { value, missing }
    }

    fn own_spans(&self, id: &ServiceNodeId) -> Option<(TrafficUnit, &RangeTraffic)> {
        Some(
            self.totals
                .services
                .get(&identity_of(id))
                .filter(|_| id.kind == NodeKind::Service)?
                .judged(),
        )
    }

    fn list_nodes(&self) -> Vec<ServiceNode> {
        let GraphReport { request, totals, directory, criteria, filters, graph } = self;
        let mut assessed = Vec::from_iter(graph.nodes.iter().map(|(id, node)| {
            let own = self.own_spans(id);
            let (unit, traffic) = match (own, id.kind) {
                (Some((unit, traffic)), _) => (unit, traffic.whole()),
                (None, NodeKind::Service) => (TrafficUnit::Requests, PeriodTraffic::default()),
                (None, NodeKind::Database | NodeKind::Host) => {
                    (TrafficUnit::Calls, node.incoming.clone())
                }
                (None, NodeKind::Queue) if node.incoming.counts.spans > 0.0 => {
                    (TrafficUnit::MessagesSent, node.incoming.clone())
                }
                (None, NodeKind::Queue) => (TrafficUnit::MessagesConsumed, node.outgoing.clone()),
            };
            // A service that hangs has no failed spans of its own.
            let mut judged = traffic.counts;
            judged.add(&node.unanswered);
            let judged = without_usual_rejections(&judged, &node.at_clients.rejections());
            let latency = own.map_or(&node.at_clients, |(_, traffic)| traffic);
            let waits = totals.waits.get(&identity_of(id)).filter(|_| id.kind == NodeKind::Service);
            let service = own.map(|_| identity_of(id));
            let mut assessment = criteria.assess(&judged, Some(latency), waits, service.as_ref());
            assessment.add_unanswered(&node.unanswered, traffic.counts.figures().mean_ms);
            (assessment, id, node, unit, traffic)
        }));
        assessed.sort_by(|(a, ..), (b, ..)| a.by_concern(b));
        let nodes = assessed.into_iter().map(|(assessment, id, node, unit, traffic)| {
            let restrict = |filter| match id.kind {
                NodeKind::Service => directory.restrict(filter, &id.scope),
                _ => directory.restrict_to(
                    filter,
                    request.scope.namespace.as_deref(),
                    &id.scope.environment,
                ),
            };
            ServiceNode {
                id: id.clone(),
                unit,
                traffic: traffic.counts.figures(),
                percentiles: request.has_details.then(|| traffic.percentiles()).flatten(),
                health: assessment.health,
                lag: assessment.lag,
                entry_requests: node.entry_requests,
                filter: restrict(filters.node(id, unit)),
                consumer_filter: (id.kind == NodeKind::Queue)
                    .then(|| restrict(filters.consumers(&id.name))),
                placement: None,
                operations: self.list_operations(id),
            }
        });
        nodes.collect()
    }

    fn list_operations(&self, id: &ServiceNodeId) -> Vec<RequestHealth> {
        let node = identity_of(id);
        match id.kind {
            NodeKind::Service => {
                assess_operations(&self.criteria, &self.totals, |service| *service == node)
            }
            NodeKind::Queue => Vec::new(),
            NodeKind::Database | NodeKind::Host => {
                let mut by_name = BTreeMap::<&str, RangeTraffic>::new();
                for ((client, peer, name), traffic) in &self.totals.peer_operations {
                    if *peer == node && self.request.scope.contains(client) {
                        by_name.entry(name).or_default().merge(traffic);
                    }
                }
                assess(
                    &self.criteria,
                    by_name
                        .iter()
                        .map(|(name, traffic)| (&node, Some(*name), (TrafficUnit::Calls, traffic))),
                    &self.totals.waits,
                )
            }
        }
    }

    fn list_edges(&self, listed: &[ServiceNode]) -> Vec<GraphEdge> {
        let GraphReport { request, criteria, graph, .. } = self;
        let failing = listed.iter().filter(|node| node.health == Health::Failing);
        let failing = BTreeSet::from_iter(failing.map(|node| &node.id));
        let mut assessed = Vec::from_iter(graph.edges.iter().map(|(ends, edge)| {
            let judged = without_usual_rejections(&edge.traffic.counts, &edge.rejections);
            let mut assessment = criteria.assess(&judged, None, None, None);
            if failing.contains(&ends.1) {
                assessment.add_failing_server(&judged);
            }
            (assessment, ends, edge)
        }));
        assessed.sort_by(|(a, ..), (b, ..)| a.by_concern(b));
        let positions = BTreeMap::from_iter(listed.iter().map(|node| &node.id).zip(0..));
        let edges = assessed.into_iter().map(|(assessment, (from, to), edge)| GraphEdge {
            ends: [from, to].map(|end| positions.get(end).copied()),
            has_unanswered: edge.has_unanswered,
            edge: ServiceEdge {
                from: from.clone(),
                to: to.clone(),
                traffic: edge.traffic.counts.figures(),
                percentiles: request.has_details.then(|| edge.traffic.percentiles()).flatten(),
                health: assessment.health,
                messaging: !edge.has_requests,
                filter: String::new(),
            },
        });
        edges.collect()
    }
}
