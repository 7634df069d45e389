//! Turns calls and messages into the nodes and edges of the service graph.

use std::collections::BTreeMap;

use clew_api::services::{NodeKind, ServiceNodeId};
use clew_rollup::{ConnectionType, ServiceScope, USER_SERVICE};

use super::directory::{EdgeEnds, ServiceDirectory, identity_of, is_in_scope, node_id};
use super::queues::QueueTraffic;
use super::totals::TrafficTotals;
use super::traffic::{PeriodTraffic, RangeTraffic, RejectionTrend, RequestCounts};

/// Which nodes a graph has, with all their edges in the scope.
#[derive(Debug, Clone, Copy)]
pub(super) struct NodeSelector<'a> {
    pub(super) scope: &'a ServiceScope,
    pub(super) name: Option<&'a str>,
    pub(super) kind: Option<NodeKind>,
}

impl<'a> NodeSelector<'a> {
    pub(super) fn allows(self, kind: NodeKind) -> bool {
        self.kind.is_none_or(|wanted| wanted == kind)
    }

    /// The name, if it may be that of a queue.
    pub(super) fn queue(self) -> Option<&'a str> {
        self.name.filter(|_| self.allows(NodeKind::Queue))
    }

    fn selects(self, node: &ServiceNodeId) -> bool {
        self.allows(node.kind)
            && self.name.is_none_or(|name| name == node.name)
            && (node.kind != NodeKind::Service || self.scope.contains(&identity_of(node)))
    }
}

#[derive(Debug, Default)]
pub(super) struct NodeTraffic {
    pub(super) incoming: PeriodTraffic,
    pub(super) outgoing: PeriodTraffic,
    pub(super) entry_requests: f64,
    /// The calls to a service for which it has no span.
    pub(super) unanswered: RequestCounts,
    /// The calls that rollups have, if it is a peer.
    pub(super) at_clients: RangeTraffic,
}

#[derive(Debug, Default)]
pub(super) struct EdgeTraffic {
    pub(super) traffic: PeriodTraffic,
    /// Whether it has anything but messages.
    pub(super) has_requests: bool,
    /// Whether some calls have no span of the server.
    pub(super) has_unanswered: bool,
    pub(super) rejections: RejectionTrend,
}

/// The selected nodes, and their edges.
#[derive(Debug)]
pub(super) struct TrafficGraph {
    pub(super) nodes: BTreeMap<ServiceNodeId, NodeTraffic>,
    pub(super) edges: BTreeMap<EdgeEnds, EdgeTraffic>,
}

impl TrafficGraph {
    /// `from_spans` stands in for the messages that rollups count by their queue.
    pub(super) fn new(
        totals: &TrafficTotals,
        directory: &ServiceDirectory,
        from_spans: Option<QueueTraffic>,
        selector: NodeSelector<'_>,
    ) -> TrafficGraph {
        let nodes = totals.services.keys().map(|service| node_id(NodeKind::Service, service));
        let mut nodes = BTreeMap::from_iter(nodes.map(|id| (id, NodeTraffic::default())));
        let mut edges = BTreeMap::<EdgeEnds, EdgeTraffic>::new();
        let is_by_queue = from_spans.is_none();
        let queues = from_spans.unwrap_or_else(|| QueueTraffic::from_rollups(totals));
        let mut queue_edges = BTreeMap::from_iter(
            queues.edges_of(|name| is_by_queue || Some(name) == selector.queue()),
        );
        for (call, traffic) in &totals.calls {
            if let Some(sent) = traffic
                .sent
                .as_ref()
                .filter(|_| is_by_queue && selector.scope.contains(&call.client))
            {
                nodes
                    .entry(node_id(NodeKind::Queue, &call.server))
                    .or_default()
                    .at_clients
                    .merge(sent);
            }
            let mut direct = traffic.at_server.clone();
            if is_by_queue && traffic.via_queue.spans > 0.0 {
                direct = PeriodTraffic::from_counts(direct.counts.without(&traffic.via_queue));
            }
            let ends = directory.ends_of(call, &totals.peers);
            if direct.counts.spans <= 0.0 || !is_in_scope(selector.scope, &ends) {
                continue;
            }
            let ((from, to), is_virtual) = (ends, call.connection == ConnectionType::Virtual);
            if to.kind != NodeKind::Service {
                nodes.entry(to.clone()).or_default().at_clients.merge(&traffic.at_client);
            } else if is_virtual && from.name == USER_SERVICE {
                let checks = totals.health_checks.get(&call.server).unwrap_or(&0.0);
                nodes.entry(to).or_default().entry_requests +=
                    (direct.counts.requests - checks).round().max(0.0);
                continue;
            } else if is_virtual {
                nodes.entry(to.clone()).or_default().unanswered.add(&direct.counts);
            }
            let is_message = call.connection == ConnectionType::Messaging;
            let through_queues = if is_message {
                queues.edges_between(&call.client, &call.server)
            } else {
                Vec::new()
            };
            if through_queues.is_empty() && from != to {
                let edge = edges.entry((from, to)).or_default();
                edge.traffic.merge(&direct);
                edge.rejections.add(&traffic.at_client.rejections());
                edge.has_requests |= !is_message;
                edge.has_unanswered |= is_virtual;
            }
            queue_edges.extend(through_queues);
        }
        for (ends, traffic) in
            queue_edges.into_iter().filter(|(ends, _)| is_in_scope(selector.scope, ends))
        {
            edges.entry(ends).or_default().traffic = traffic.clone();
        }
        edges.retain(|(from, to), _| selector.selects(from) || selector.selects(to));
        for ((from, to), edge) in &edges {
            nodes.entry(from.clone()).or_default().outgoing.merge(&edge.traffic);
            nodes.entry(to.clone()).or_default().incoming.merge(&edge.traffic);
        }
        nodes.retain(|id, _| selector.selects(id));
        TrafficGraph { nodes, edges }
    }
}
