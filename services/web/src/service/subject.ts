// What a name stands for: a service, or a database, queue or host that is known from the spans of its callers.
import type { Incomplete } from '../api.ts';
import type { NodeKind, RequestHealth, TrafficUnit } from '../generated/api.ts';
import { loadServices } from '../home/services.ts';
import { type GraphNode, KINDS, loadGraph } from '../map/graph.ts';
import { exactCount, incompleteOf } from '../search/metrics.ts';
import type { Span } from '../time.ts';

export type Subject = Pick<GraphNode, 'kind' | 'name' | 'filter' | 'consumer_filter' | 'unit' | 'health'> &
  Partial<Pick<GraphNode, 'incoming' | 'outgoing'>> & {
    operations?: RequestHealth[];
    /** The range in which it was found. */
    range: Span;
  };

/** Such as "1 message sent". */
export function countInUnit(count: number, unit: TrafficUnit): string {
  const plural = unit.replace('_', ' ');
  return `${exactCount(count)} ${Math.round(count) === 1 ? plural.replace(/s\b/, '') : plural}`;
}

/** Without a kind, a service comes before other things of its name. Null if no span in the range knows the name. */
export async function findSubject(
  name: string,
  kind: NodeKind | undefined,
  range: Span,
  signal: AbortSignal,
): Promise<{ subject: Subject | null } & Incomplete> {
  if (kind === undefined || kind === 'service') {
    const { services, operations, ...rest } = await loadServices({ service: name }, range, signal);
    const service = name ? services[0] : services.find(each => each.name === '');
    const subject: Subject | null = service ? { ...service, kind: 'service', operations, range } : null;
    if (subject || kind || !name) return { ...incompleteOf(rest), subject };
  }
  const graph = await loadGraph(kind ? { name, kind } : { name }, range, signal);
  const node = KINDS.map(each => [...graph.nodes.values()].find(found => found.kind === each)).find(Boolean);
  return { ...incompleteOf(graph), subject: node ? { ...node, range } : null };
}
