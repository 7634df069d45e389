//! Turns a service graph, or an excerpt of it, into a response.

use clew_api::PartialNotice;
use clew_api::services::{ServiceEdge, ServiceGraphResponse, ServiceNode};
use clew_coordinator::{MissingSources, PartialResult};
use clew_rollup::PeerDirectory;

use super::directory::{ServiceDirectory, identity_of};
use super::excerpt::{ExcerptRequest, GraphExcerpt, count_nodes};
use super::filters::PeerFilters;

/// Maximum size of the filters of all nodes, and of all edges. They are most of a response.
const FILTER_BYTES_MAX: usize = 32 << 20;

/// The memory of a node or an edge without its filter.
pub(super) const ENTRY_BYTES: usize = 600;

/// The memory of a filter, in the response and in its JSON.
const FILTER_BYTES: usize = 1_400;

/// An edge without its filter, which is only written for those in a response.
#[derive(Debug)]
pub(super) struct GraphEdge {
    pub(super) edge: ServiceEdge,
    /// The positions of its ends among the nodes, unless they are outside the scope.
    pub(super) ends: [Option<usize>; 2],
    pub(super) has_unanswered: bool,
}

/// Nodes and edges, those that need attention first.
pub struct ServiceGraph {
    pub(super) seconds: f64,
    pub(super) nodes: Vec<ServiceNode>,
    pub(super) edges: Vec<GraphEdge>,
    pub(super) is_weighted: bool,
    pub(super) suggestion: Option<String>,
    pub(super) peers: PeerDirectory,
    pub(super) directory: ServiceDirectory,
    pub(super) filters: PeerFilters,
}

impl ServiceGraph {
    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        (self.nodes.len() + self.edges.len()) * ENTRY_BYTES + self.peers.bytes()
    }

    /// Whether its error rates would be too high behind a tail sampler.
    pub fn has_unweighted_failures(&self) -> bool {
        !self.is_weighted && self.nodes.iter().any(|node| node.traffic.failures > 0.0)
    }

    /// The memory that a response with all nodes and edges takes.
    pub fn response_bytes(&self) -> usize {
        ((self.nodes.len() + self.edges.len()) * FILTER_BYTES).min(2 * FILTER_BYTES_MAX)
    }

    /// `missing` is what the graph lacks.
    pub fn to_response(
        &self,
        request: Option<&ExcerptRequest>,
        mut missing: MissingSources,
    ) -> PartialResult<ServiceGraphResponse> {
        let ends = Vec::from_iter(self.edges.iter().map(|edge| edge.ends));
        let excerpt = request.and_then(|request| GraphExcerpt::new(&self.nodes, &ends, request));
        let nodes = self.nodes.iter().enumerate().filter_map(|(at, node)| {
            let placement = match &excerpt {
                Some(excerpt) => Some(excerpt.placement(at)?),
                None => None,
            };
            Some((at, ServiceNode { placement, ..node.clone() }))
        });
        let bytes = |(_, node): &(usize, ServiceNode)| {
            node.filter.len() + node.consumer_filter.as_ref().map_or(0, String::len)
        };
        let nodes =
            take_within_limit("nodes", Vec::from_iter(nodes).into_iter(), bytes, &mut missing);
        // Nodes for which the response has no room lose their edges.
        let last = nodes.last().map(|(at, _)| *at);
        let edges = self.edges.iter().filter(|edge| {
            edge.ends.iter().all(|end| *end <= last)
                && excerpt.as_ref().is_none_or(|excerpt| excerpt.has_edge(edge.ends))
        });
        let edges = Vec::from_iter(edges).into_iter().map(|edge| self.with_filter(edge));
        let edges = take_within_limit("edges", edges, |edge| edge.filter.len(), &mut missing);
        let value = ServiceGraphResponse {
            seconds: self.seconds,
            nodes: nodes.into_iter().map(|(_, node)| node).collect(),
            edges,
            totals: excerpt.map(|_| count_nodes(&self.nodes)),
            estimated: self.is_weighted,
            suggestion: self.suggestion.clone(),
            partial: PartialNotice::new(missing.message()),
        };
        PartialResult { value, missing }
    }

    fn with_filter(&self, GraphEdge { edge, has_unanswered, .. }: &GraphEdge) -> ServiceEdge {
        let [client, server] = [&edge.from, &edge.to].map(identity_of);
        let others = self.peers.addresses(&client, &server).filter(|other| **other != server.name);
        let addresses = [&server.name].into_iter().chain(others).filter(|_| *has_unanswered);
        let filter =
            self.filters.edge_with_addresses(&edge.from, &edge.to, addresses, &self.directory);
        ServiceEdge { filter, ..edge.clone() }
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
