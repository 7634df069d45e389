// Which part of the graph the map shows. The limits keep it readable, and bound the time that the layout takes.
import type { ServiceEdge } from '../generated/api.ts';
import { compareEdges, compareNodes, type Graph, type GraphNode, idOf, neighboursOf } from './graph.ts';

export const NEIGHBOURS_PER_EXPANSION = 12;
export const NODES_MAX = 80;
export const EDGES_MAX = 140;

export interface Subgraph {
  nodes: GraphNode[];
  edges: ServiceEdge[];
  /** Calls between the nodes that are left out. */
  hiddenEdges: number;
}

/** The server chooses it, unless the graph is small. */
function overviewOf(graph: Graph): Set<GraphNode> {
  const ranked = [...graph.nodes.values()].sort(compareNodes);
  return new Set(ranked.filter(({ placement }) => placement?.in_overview ?? true));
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
