// Which part of the graph the map shows. The limits keep it readable, and bound the time that the layout takes.
import type { ServiceEdge } from '../generated/api.ts';
import {
  compareEdges,
  compareNodes,
  type Graph,
  type GraphNode,
  idOf,
  needsAttention,
  neighboursOf,
} from './graph.ts';

/** Up to this size, a graph is shown whole. */
const WHOLE_NODES_MAX = 40;
const OVERVIEW_NODES = 20;
const OVERVIEW_UNHEALTHY_MAX = 10;
const OVERVIEW_ENTRY_POINTS_MAX = 5;
export const NEIGHBOURS_PER_EXPANSION = 12;
export const NODES_MAX = 80;
export const EDGES_MAX = 140;

export interface Subgraph {
  nodes: GraphNode[];
  edges: ServiceEdge[];
  /** Calls between the nodes that are left out. */
  hiddenEdges: number;
}

/** Services that requests enter at, or that call others without being called; the busiest first. */
function entryPointsOf(graph: Graph): GraphNode[] {
  return [...graph.nodes.values()]
    .filter(node => node.entry_requests > 0 || (node.incoming.length === 0 && node.outgoing.length > 0))
    .sort((a, b) => b.entry_requests - a.entry_requests || compareNodes(a, b));
}

/** For each node that an entry point reaches, its caller on a shortest path. Entry points have none. */
function callersOnShortestPaths(graph: Graph, entryPoints: GraphNode[]) {
  const callers = new Map<GraphNode, GraphNode | undefined>(entryPoints.map(node => [node, undefined]));
  // A Map visits what is added meanwhile, which makes this a breadth-first search.
  for (const node of callers.keys()) {
    for (const { to } of [...node.outgoing].sort(compareEdges)) {
      const callee = graph.nodes.get(idOf(to));
      if (callee && !callers.has(callee)) callers.set(callee, node);
    }
  }
  return callers;
}

/** What is unhealthy, the main entry points, the paths between them, and busy neighbours if there is room. */
function overviewOf(graph: Graph): Set<GraphNode> {
  const ranked = [...graph.nodes.values()].sort(compareNodes);
  if (ranked.length <= WHOLE_NODES_MAX) return new Set(ranked);
  const entryPoints = entryPointsOf(graph);
  const callers = callersOnShortestPaths(graph, entryPoints);
  const unhealthy = ranked.filter(needsAttention).slice(0, OVERVIEW_UNHEALTHY_MAX);
  const shown = new Set([...unhealthy, ...entryPoints.slice(0, OVERVIEW_ENTRY_POINTS_MAX)]);
  for (const node of unhealthy) {
    const path: GraphNode[] = [];
    for (let caller = callers.get(node); caller; caller = callers.get(caller)) path.push(caller);
    if (new Set([...shown, ...path]).size <= WHOLE_NODES_MAX) for (const caller of path) shown.add(caller);
  }
  const neighbours = [...shown].flatMap(node => neighboursOf(graph, node)).sort(compareNodes);
  for (const node of [...neighbours, ...ranked]) if (shown.size < OVERVIEW_NODES) shown.add(node);
  return shown;
}

/**
 * The overview, or `focus` with its neighbours, and more neighbours for each ID in `expanded`. An ID may repeat.
 * If that is too much, the nodes that were added first give way.
 */
export function selectSubgraph(graph: Graph, focus: GraphNode | undefined, expanded: string[]): Subgraph {
  const shown = focus ? new Set([focus]) : overviewOf(graph);
  const opened = [...(focus ? [focus, focus] : []), ...expanded.flatMap(id => graph.nodes.get(id) ?? [])];
  for (const node of opened) {
    shown.add(node);
    const hidden = neighboursOf(graph, node).filter(neighbour => !shown.has(neighbour));
    for (const neighbour of hidden.slice(0, NEIGHBOURS_PER_EXPANSION)) shown.add(neighbour);
  }
  const newestFirst = new Set([...(focus ? [focus] : []), ...opened.toReversed(), ...[...shown].reverse()]);
  const nodes = [...newestFirst].slice(0, NODES_MAX).sort((a, b) => (a.id < b.id ? -1 : 1));
  const ids = new Set(nodes.map(({ id }) => id));
  const openedIds = new Set(opened.map(({ id }) => id));
  const isOpened = ({ from, to }: ServiceEdge) =>
    Number(openedIds.has(idOf(from)) || openedIds.has(idOf(to)));
  const between = nodes
    .flatMap(({ outgoing }) => outgoing.filter(({ to }) => ids.has(idOf(to))))
    .sort((a, b) => isOpened(b) - isOpened(a) || compareEdges(a, b));
  const edges = between.slice(0, Math.min(EDGES_MAX, nodes.length * 2 + 10));
  return { nodes, edges, hiddenEdges: between.length - edges.length };
}
