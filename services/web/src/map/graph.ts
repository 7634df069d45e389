// The service graph: services, the databases, queues and hosts that they use, and the calls between them.
import { analysis, type Incomplete } from '../api.ts';
import type {
  CauseReport,
  Health,
  NodeKind,
  ScopeLabels,
  ServiceEdge,
  ServiceGraphQuery,
  ServiceGraphResponse,
  ServiceGraphTotals,
  ServiceNode,
  ServiceNodeId,
} from '../generated/api.ts';
import { scopeKey, serviceHref } from '../route.ts';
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
  /** What the diagnosis blames it for. */
  cause?: CauseReport;
  incoming: ServiceEdge[];
  outgoing: ServiceEdge[];
};

export interface Graph {
  nodes: Map<string, GraphNode>;
  edges: ServiceEdge[];
  /** The length of the period that was counted. */
  seconds: number;
  /** The size of the whole graph, if this is an excerpt. */
  totals?: ServiceGraphTotals;
}

export const idOf = (node: ServiceNodeId) =>
  `${node.kind}${scopeKey(node) && `/${scopeKey(node)}`}:${node.name}`;
export const serviceIdOf = (name: string, { namespace = '', environment = '' }: ScopeLabels) =>
  idOf({ kind: 'service', name, namespace, environment });
export const nameOf = (id: string) => id.slice(id.indexOf(':') + 1);
export const edgeIdOf = ({ from, to }: ServiceEdge) => JSON.stringify([idOf(from), idOf(to)]);

export function parseKind(text: string | null): NodeKind | undefined {
  return text !== null && Object.hasOwn(KIND_LABELS, text) ? (text as NodeKind) : undefined;
}

export function nodeHref(node: ServiceNodeId): string {
  return serviceHref(node.name, node, node.kind === 'service' ? undefined : node.kind);
}

/** The parameters of the map that shows only a node and its neighbours. */
export function focusQuery(node: ServiceNodeId) {
  return { service: node.name, kind: node.kind === 'service' ? undefined : node.kind, of: scopeKey(node) };
}

/** The nodes of a name, in the server's order. Without a kind, services come before other things. */
export function nodesNamed(graph: Graph, name: string, kind: NodeKind | undefined): GraphNode[] {
  const named = [...graph.nodes.values()].filter(node => node.name === name);
  const meant = kind ?? KINDS.find(each => named.some(node => node.kind === each));
  return named.filter(node => node.kind === meant);
}

/** The one that the parameter `of` names, which may lack the namespace, or else the first. */
export function chooseNode(nodes: GraphNode[], of: string | null): GraphNode | undefined {
  const key = of ?? '';
  return (
    nodes.find(node => scopeKey(node) === key) ?? nodes.find(node => scopeKey(node).endsWith(key)) ?? nodes[0]
  );
}

export const errorRateOf = ({ failures, requests }: Pick<ServiceEdge, 'failures' | 'requests'>) =>
  requests > 0 ? failures / requests : 0;

export const isFailing = ({ health }: { health: Health }) => health === 'failing';
export const compareNodes = (a: GraphNode, b: GraphNode) => a.rank - b.rank;

/** How long the messages of an edge wait, if its consumer lags and gets them from nowhere else. */
export function lagOf(graph: Graph, edge: ServiceEdge): number | undefined {
  const consumer = graph.nodes.get(idOf(edge.to));
  const isOnlySource = consumer?.incoming.every(other => other === edge || !other.messaging);
  return edge.messaging && isOnlySource ? consumer?.lag?.after_ms : undefined;
}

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

/** The same graph with the causes that still last at their nodes, which then come first. */
export function withCauses(graph: Graph, causes: CauseReport[]): Graph {
  const nodes = new Map(graph.nodes);
  for (const [at, cause] of causes.entries()) {
    const named = [...nodes.values()].filter(
      node => node.name === cause.service && scopeKey(node) === scopeKey(cause),
    );
    const node = named.find(({ kind }) => kind === 'service') ?? named[0];
    if (node && !node.cause && !cause.ended) nodes.set(node.id, { ...node, cause, rank: at - causes.length });
  }
  return { ...graph, nodes };
}

export const needsAttention = ({ health, cause }: GraphNode) => health !== 'healthy' || cause !== undefined;

/** An `overview` of the graph or, with a `name` and perhaps a `kind`, those nodes and their edges. */
export async function loadGraph(
  focus: ServiceGraphQuery,
  range: Span,
  signal: AbortSignal,
): Promise<Graph & Incomplete & Pick<ServiceGraphResponse, 'estimated' | 'suggestion'>> {
  const found = await analysis<ServiceGraphResponse>('api/service-graph', focus, range, signal);
  return { ...found, ...buildGraph(found) };
}

/** The callers and dependencies of a node, those that need attention first. */
export function neighboursOf(graph: Graph, node: GraphNode): GraphNode[] {
  const ends = [...node.incoming.map(({ from }) => from), ...node.outgoing.map(({ to }) => to)];
  return [...new Set(ends.map(idOf))].flatMap(id => graph.nodes.get(id) ?? []).sort(compareNodes);
}

/** How many callers and dependencies of a node are not drawn. An excerpt does not have all of them. */
export function countHidden(graph: Graph, node: GraphNode, drawn: GraphNode[]): number {
  const known = neighboursOf(graph, node);
  return (node.placement?.neighbours ?? known.length) - known.filter(each => drawn.includes(each)).length;
}

/** The number of nodes of some kinds in the whole graph. */
export function countNodes({ nodes, totals }: Graph, kinds = KINDS): number {
  if (totals) return kinds.reduce((sum, kind) => sum + totals[kind], 0);
  return [...nodes.values()].filter(({ kind }) => kinds.includes(kind)).length;
}

/** The same for those that need attention. */
export function countUnhealthy({ nodes, totals }: Graph): number {
  const known = [...nodes.values()].filter(needsAttention);
  return totals ? totals.unhealthy + known.filter(({ health }) => health === 'healthy').length : known.length;
}
