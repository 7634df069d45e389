// The service graph: services, the databases, queues and hosts that they use, and the calls between them.
import { isFailing } from '../home/ranking.ts';
import { href, serviceHref } from '../route.ts';

export const KIND_LABELS = {
  service: 'Service',
  database: 'Database',
  queue: 'Queue',
  host: 'External host',
} as const;
export type NodeKind = keyof typeof KIND_LABELS;

/** A queue or database may have the name of a service, so the kind is part of what identifies a node. */
export interface NodeRef {
  kind: NodeKind;
  name: string;
}

export interface Traffic {
  requests: number;
  failures: number;
  /** In seconds; NaN if unknown. */
  meanLatency: number;
}

export interface Edge extends Traffic {
  from: NodeRef;
  to: NodeRef;
  isMessaging: boolean;
}

export type Health = 'failing' | 'lagging' | 'slower' | 'healthy';

export interface GraphNode extends NodeRef, Traffic {
  id: string;
  health: Health;
  /** The requests that come from outside the traced system. */
  entryRequests: number;
  incoming: Edge[];
  outgoing: Edge[];
}

export interface Graph {
  nodes: Map<string, GraphNode>;
  edges: Edge[];
  /** The length of the period that was counted. */
  seconds: number;
}

export const idOf = ({ kind, name }: NodeRef) => `${kind}:${name}`;
export const edgeIdOf = ({ from, to }: Edge) => JSON.stringify([idOf(from), idOf(to)]);

export function parseKind(text: string | null): NodeKind | undefined {
  return text !== null && Object.hasOwn(KIND_LABELS, text) ? (text as NodeKind) : undefined;
}

export function nodeHref({ kind, name }: NodeRef): string {
  return kind === 'service' ? serviceHref(name) : href(`service/${encodeURIComponent(name)}`, { kind });
}

/** The parameters of the map that shows only a node and its neighbours. */
export function focusQuery({ kind, name }: NodeRef) {
  return { service: name, kind: kind === 'service' ? undefined : kind };
}

export const errorRateOf = ({ failures, requests }: Pick<Traffic, 'failures' | 'requests'>) =>
  requests > 0 ? failures / requests : 0;

export function sumTraffic(parts: Traffic[]): Traffic {
  const sum = (of: Traffic[], value: (part: Traffic) => number) =>
    of.reduce((total, part) => total + value(part), 0);
  const timed = parts.filter(({ meanLatency }) => !Number.isNaN(meanLatency));
  return {
    requests: sum(parts, part => part.requests),
    failures: sum(parts, part => part.failures),
    meanLatency: sum(timed, part => part.meanLatency * part.requests) / sum(timed, part => part.requests),
  };
}

const HEALTH_RANKS: Record<Health, number> = { failing: 0, lagging: 1, slower: 2, healthy: 3 };

/** Failing nodes first, then lagging and slower ones, then the busiest. */
export function compareNodes(a: GraphNode, b: GraphNode): number {
  return (
    HEALTH_RANKS[a.health] - HEALTH_RANKS[b.health] ||
    (a.health === 'failing' ? b.failures - a.failures : 0) ||
    b.requests - a.requests ||
    (a.id < b.id ? -1 : 1)
  );
}

/** Failing calls first, then the most frequent. */
export function compareEdges(a: Edge, b: Edge): number {
  return Number(isFailing(b)) - Number(isFailing(a)) || b.requests - a.requests;
}

export interface GraphParts {
  edges: Edge[];
  seconds: number;
  /** By name. Other nodes are measured by the calls that they receive. */
  services: Map<string, Traffic>;
  /** By the name of the service. */
  entryRequests: Map<string, number>;
  /** By the ID of the node. */
  slowdowns: Map<string, Health>;
}

export function buildGraph({ edges, seconds, services, entryRequests, slowdowns }: GraphParts): Graph {
  const nodes = new Map<string, GraphNode>();
  const add = ({ kind, name }: NodeRef): GraphNode => {
    const id = idOf({ kind, name });
    const node = nodes.get(id) ?? {
      ...{ id, kind, name, ...sumTraffic([]) },
      health: 'healthy',
      entryRequests: kind === 'service' ? (entryRequests.get(name) ?? 0) : 0,
      incoming: [],
      outgoing: [],
    };
    nodes.set(id, node);
    return node;
  };
  for (const name of services.keys()) add({ kind: 'service', name });
  for (const edge of edges) {
    add(edge.from).outgoing.push(edge);
    add(edge.to).incoming.push(edge);
  }
  for (const node of nodes.values()) {
    const own = node.kind === 'service' ? services.get(node.name) : undefined;
    Object.assign(node, own ?? sumTraffic(node.incoming));
    node.health = isFailing(node) ? 'failing' : (slowdowns.get(node.id) ?? 'healthy');
  }
  return { nodes, edges, seconds };
}

/** The callers and dependencies of a node, those that need attention first. */
export function neighboursOf(graph: Graph, node: GraphNode): GraphNode[] {
  const ends = [...node.incoming.map(({ from }) => from), ...node.outgoing.map(({ to }) => to)];
  return [...new Set(ends.map(idOf))].flatMap(id => graph.nodes.get(id) ?? []).sort(compareNodes);
}
