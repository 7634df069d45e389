// The service graph: services, the databases, queues and hosts that they use, and the calls between them.
import { type Incomplete, json, seconds } from '../api.ts';
import type {
  Health,
  NodeKind,
  ServiceEdge,
  ServiceGraphQuery,
  ServiceGraphResponse,
  ServiceNode,
  ServiceNodeId,
} from '../generated/api.ts';
import { href, serviceHref } from '../route.ts';
import type { Span } from '../time.ts';

export const KIND_LABELS: Record<NodeKind, string> = {
  service: 'Service',
  database: 'Database',
  queue: 'Queue',
  host: 'External host',
};
export const KINDS = Object.keys(KIND_LABELS) as NodeKind[];

export type GraphNode = ServiceNode & {
  id: string;
  /** Its place in the server's list, where those that need attention come first. */
  rank: number;
  incoming: ServiceEdge[];
  outgoing: ServiceEdge[];
};

export interface Graph {
  nodes: Map<string, GraphNode>;
  edges: ServiceEdge[];
  /** The length of the period that was counted. */
  seconds: number;
}

export const idOf = ({ kind, name }: ServiceNodeId) => `${kind}:${name}`;
export const edgeIdOf = ({ from, to }: ServiceEdge) => JSON.stringify([idOf(from), idOf(to)]);

export function parseKind(text: string | null): NodeKind | undefined {
  return text !== null && Object.hasOwn(KIND_LABELS, text) ? (text as NodeKind) : undefined;
}

export function nodeHref({ kind, name }: ServiceNodeId): string {
  return kind === 'service' ? serviceHref(name) : href(`service/${encodeURIComponent(name)}`, { kind });
}

/** The parameters of the map that shows only a node and its neighbours. */
export function focusQuery({ kind, name }: ServiceNodeId) {
  return { service: name, kind: kind === 'service' ? undefined : kind };
}

export const errorRateOf = ({ failures, requests }: Pick<ServiceEdge, 'failures' | 'requests'>) =>
  requests > 0 ? failures / requests : 0;

export const isFailing = ({ health }: { health: Health }) => health === 'failing';
export const compareNodes = (a: GraphNode, b: GraphNode) => a.rank - b.rank;

/** Failing calls first, then the most frequent. */
export function compareEdges(a: ServiceEdge, b: ServiceEdge): number {
  return Number(isFailing(b)) - Number(isFailing(a)) || b.requests - a.requests;
}

export function buildGraph(found: Pick<ServiceGraphResponse, 'nodes' | 'edges' | 'seconds'>): Graph {
  const nodes = new Map<string, GraphNode>(
    found.nodes.map((node, rank) => [
      idOf(node),
      { ...node, id: idOf(node), rank, incoming: [], outgoing: [] },
    ]),
  );
  for (const edge of found.edges) {
    nodes.get(idOf(edge.from))?.outgoing.push(edge);
    nodes.get(idOf(edge.to))?.incoming.push(edge);
  }
  return { nodes, edges: found.edges, seconds: found.seconds };
}

/** The whole graph or, with a `name` and perhaps a `kind`, those nodes and their edges. */
export async function loadGraph(
  focus: ServiceGraphQuery,
  range: Span,
  signal: AbortSignal,
): Promise<Graph & Incomplete> {
  const found = await json<ServiceGraphResponse>(
    'api/service-graph',
    { ...focus, ...seconds(range) },
    { signal },
  );
  return { ...found, ...buildGraph(found) };
}

/** The callers and dependencies of a node, those that need attention first. */
export function neighboursOf(graph: Graph, node: GraphNode): GraphNode[] {
  const ends = [...node.incoming.map(({ from }) => from), ...node.outgoing.map(({ to }) => to)];
  return [...new Set(ends.map(idOf))].flatMap(id => graph.nodes.get(id) ?? []).sort(compareNodes);
}
