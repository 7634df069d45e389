//! Chooses the part of a large service graph that a map draws. Nodes and edges go by their positions,
//! and those that need attention come first.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use clew_api::services::{Health, NodeKind, NodePlacement, ServiceGraphTotals, ServiceNode};

/// Up to this size, a graph is drawn whole. An overview with paths may have as many nodes.
const WHOLE_NODES_MAX: usize = 40;

/// An overview is filled up to this size.
const OVERVIEW_NODES: usize = 20;
const OVERVIEW_UNHEALTHY_MAX: usize = 10;
const OVERVIEW_ENTRY_POINTS_MAX: usize = 5;

const NEIGHBOURS_PER_EXPANSION: usize = 12;

/// Limits on the nodes that are only listed, without their edges.
const LISTED_UNHEALTHY_MAX: usize = 100;
const MATCHES_MAX: usize = 50;

/// What to add to the overview. Nodes go by their names.
#[derive(Debug, Clone, Default)]
pub struct ExcerptRequest {
    pub included: Vec<String>,
    pub expanded: Vec<String>,
    pub selected: Option<String>,
    pub search: Option<String>,
}

pub(super) struct GraphExcerpt {
    /// The callers and dependencies of each node.
    neighbours: Vec<BTreeSet<usize>>,
    overview: BTreeSet<usize>,
    /// The nodes that may be drawn, with the edges between them.
    drawn: BTreeSet<usize>,
    selected: BTreeSet<usize>,
    listed: BTreeSet<usize>,
}

impl GraphExcerpt {
    /// `None` if the graph is small.
    pub(super) fn new(
        nodes: &[ServiceNode],
        edges: &[[Option<usize>; 2]],
        request: &ExcerptRequest,
    ) -> Option<GraphExcerpt> {
        if nodes.len() <= WHOLE_NODES_MAX {
            return None;
        }
        let (mut neighbours, mut callees) =
            (vec![BTreeSet::new(); nodes.len()], vec![Vec::new(); nodes.len()]);
        for (from, to) in edges.iter().filter_map(|[from, to]| from.zip(*to)) {
            neighbours[from].insert(to);
            neighbours[to].insert(from);
            callees[from].push(to);
        }
        let positions = |is_wanted: &dyn Fn(&ServiceNode) -> bool| {
            Vec::from_iter((0..nodes.len()).filter(|at| is_wanted(&nodes[*at])))
        };
        let named = |name: &String| positions(&|node| node.id.name == *name);
        let unhealthy = positions(&|node| node.health != Health::Healthy);
        let included = Vec::from_iter(request.included.iter().flat_map(named));
        let concerns = included.iter().chain(unhealthy.iter().filter(|at| !included.contains(at)));
        let concerns = Vec::from_iter(concerns.copied().take(OVERVIEW_UNHEALTHY_MAX));
        let overview = choose_overview(nodes, &neighbours, &callees, &concerns);
        let mut drawn = overview.clone();
        for node in request.expanded.iter().flat_map(named) {
            drawn.insert(node);
            let hidden = neighbours[node].difference(&drawn).take(NEIGHBOURS_PER_EXPANSION);
            drawn.extend(Vec::from_iter(hidden.copied()));
        }
        let selected = BTreeSet::from_iter(request.selected.iter().flat_map(named));
        let mut listed = BTreeSet::from_iter(unhealthy.into_iter().take(LISTED_UNHEALTHY_MAX));
        listed.extend(included.iter().chain(&drawn).chain(&selected));
        listed.extend(selected.iter().flat_map(|node| &neighbours[*node]));
        listed.extend(request.search.iter().flat_map(|text| find_nodes(nodes, text)));
        Some(GraphExcerpt { neighbours, overview, drawn, selected, listed })
    }

    /// `None` if a node is left out.
    pub(super) fn placement(&self, node: usize) -> Option<NodePlacement> {
        self.listed.contains(&node).then(|| NodePlacement {
            in_overview: self.overview.contains(&node),
            neighbours: self.neighbours[node].len(),
        })
    }

    pub(super) fn has_edge(&self, ends: [Option<usize>; 2]) -> bool {
        let is_in = |nodes: &BTreeSet<usize>, end: &Option<usize>| {
            end.is_some_and(|at| nodes.contains(&at))
        };
        ends.iter().all(|end| is_in(&self.drawn, end))
            || ends.iter().any(|end| is_in(&self.selected, end))
    }
}

/// Some nodes, the main entry points, the paths between them, and busy neighbours if there is room.
fn choose_overview(
    nodes: &[ServiceNode],
    neighbours: &[BTreeSet<usize>],
    callees: &[Vec<usize>],
    concerns: &[usize],
) -> BTreeSet<usize> {
    let called = BTreeSet::from_iter(callees.iter().flatten());
    let mut entry_points = Vec::from_iter((0..nodes.len()).filter(|at| {
        nodes[*at].entry_requests > 0.0 || !called.contains(at) && !callees[*at].is_empty()
    }));
    entry_points.sort_by(|a, b| nodes[*b].entry_requests.total_cmp(&nodes[*a].entry_requests));
    // For each node that an entry point reaches, its caller on a shortest path.
    let mut callers = BTreeMap::from_iter(entry_points.iter().map(|at| (*at, None)));
    let mut pending = VecDeque::from(entry_points.clone());
    while let Some(caller) = pending.pop_front() {
        for callee in &callees[caller] {
            callers.entry(*callee).or_insert_with(|| {
                pending.push_back(*callee);
                Some(caller)
            });
        }
    }
    let main_entry_points = entry_points.iter().take(OVERVIEW_ENTRY_POINTS_MAX);
    let mut shown = BTreeSet::from_iter(concerns.iter().chain(main_entry_points).copied());
    for node in concerns {
        let path = std::iter::successors(Some(*node), |at| callers.get(at).copied().flatten());
        let with_path = BTreeSet::from_iter(shown.iter().copied().chain(path));
        if with_path.len() <= WHOLE_NODES_MAX {
            shown = with_path;
        }
    }
    let near = BTreeSet::from_iter(shown.iter().flat_map(|at| &neighbours[*at]).copied());
    for node in near.into_iter().chain(0..nodes.len()) {
        if shown.len() < OVERVIEW_NODES {
            shown.insert(node);
        }
    }
    shown
}

/// The nodes with all words of a text. Those of just that name come first.
fn find_nodes(nodes: &[ServiceNode], text: &str) -> Vec<usize> {
    let text = text.trim().to_lowercase();
    let mut found = Vec::from_iter((0..nodes.len()).filter(|at| {
        let (name, scope) = (&nodes[*at].id.name, &nodes[*at].id.scope);
        let label = format!("{}/{name} in {}", scope.namespace, scope.environment).to_lowercase();
        text.split_whitespace().all(|word| label.contains(word))
    }));
    found.sort_by_cached_key(|at| nodes[*at].id.name.to_lowercase() != text);
    found.truncate(MATCHES_MAX);
    found
}

pub(super) fn count_nodes(nodes: &[ServiceNode]) -> ServiceGraphTotals {
    let count = |kind| nodes.iter().filter(|node| node.id.kind == kind).count();
    ServiceGraphTotals {
        service: count(NodeKind::Service),
        database: count(NodeKind::Database),
        queue: count(NodeKind::Queue),
        host: count(NodeKind::Host),
        unhealthy: nodes.iter().filter(|node| node.health != Health::Healthy).count(),
    }
}

#[cfg(test)]
mod tests {
    use clew_api::ScopeLabels;
    use clew_api::services::{ServiceNodeId, TrafficFigures, TrafficUnit};

    use super::*;

    const SHARED: usize = 2_000;

    /// Each service calls three of its own and a shared one. Requests enter at the first, and one fails.
    fn excerpt(request: &ExcerptRequest) -> (GraphExcerpt, Vec<[Option<usize>; 2]>) {
        let node = |at: usize| ServiceNode {
            id: ServiceNodeId {
                kind: NodeKind::Service,
                name: format!("s{at}"),
                scope: ScopeLabels::default(),
            },
            unit: TrafficUnit::Requests,
            traffic: TrafficFigures { requests: 100.0, failures: 0.0, mean_ms: None },
            percentiles: None,
            health: if at == 1_500 { Health::Failing } else { Health::Healthy },
            lag: None,
            entry_requests: f64::from(u8::from(at == 0)),
            filter: String::new(),
            consumer_filter: None,
            placement: None,
            operations: Vec::new(),
        };
        let edges = (1..SHARED).flat_map(|at| [[(at - 1) / 3, at], [at, SHARED]]);
        let edges = Vec::from_iter(edges.map(|ends| ends.map(Some)));
        (
            GraphExcerpt::new(&Vec::from_iter((0..=SHARED).map(node)), &edges, request).unwrap(),
            edges,
        )
    }

    #[test]
    fn a_large_graph_opens_on_what_is_unhealthy_and_the_path_to_it() {
        let included = vec!["s700".to_owned()];
        let (excerpt, _) = excerpt(&ExcerptRequest { included, ..ExcerptRequest::default() });
        for node in [1_500, 499, 166, 55, 18, 5, 1, 0, 700, 233] {
            assert!(excerpt.placement(node).is_some_and(|of| of.in_overview), "{node}");
        }
        assert_eq!(excerpt.listed.len(), OVERVIEW_NODES);
    }

    #[test]
    fn only_the_selected_node_brings_all_its_edges() {
        let edges_with = |expanded: &[&str], selected: Option<&str>| {
            let expanded = expanded.iter().map(|name| (*name).to_owned()).collect();
            let selected = selected.map(str::to_owned);
            let (excerpt, edges) =
                excerpt(&ExcerptRequest { expanded, selected, ..Default::default() });
            assert_eq!(excerpt.placement(SHARED).map(|of| of.neighbours), Some(SHARED - 1));
            edges
                .into_iter()
                .filter(|ends| ends[1] == Some(SHARED) && excerpt.has_edge(*ends))
                .count()
        };
        assert_eq!(edges_with(&["s2000"; 2], None), edges_with(&["s2000"], None) + 12);
        assert_eq!(edges_with(&[], Some("s2000")), SHARED - 1);
    }

    #[test]
    fn a_search_lists_the_exact_name_among_too_many_matches() {
        let search = Some(" S19 ".to_owned());
        let (excerpt, _) = excerpt(&ExcerptRequest { search, ..ExcerptRequest::default() });
        assert!(excerpt.placement(19).is_some() && excerpt.placement(1_900).is_some());
        assert!(excerpt.listed.len() <= OVERVIEW_NODES + MATCHES_MAX);
    }
}
