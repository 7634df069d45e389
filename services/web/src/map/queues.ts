// Puts queues between their producers and consumers. If both are in one trace, the span metrics have an edge
// from one to the other, and only the spans name the queue.
import { type Incomplete, textOf } from '../api.ts';
import { type InstantSeries, incompleteOf, labelOf, queryInstant } from '../search/metrics.ts';
import { allOf, ofServices, QUEUE_NAME_FIELDS, SERVICE_FIELD } from '../service/filters.ts';
import type { Span } from '../time.ts';
import { type Edge, edgeIdOf, type NodeRef, sumTraffic } from './graph.ts';

/** More queues between two services are taken to be temporary ones. */
const QUEUES_PER_PAIR_MAX = 10;
/** This reads spans, which must not hold back the map for long. */
const TIMEOUT_MS = 10_000;

const joinsServices = ({ isMessaging, from, to }: Edge) =>
  isMessaging && from.kind === 'service' && to.kind === 'service';

/** The edges to and from queues of the services that `edges` show exchanging messages. */
export async function loadQueueEdges(
  edges: Edge[],
  range: Span,
  signal: AbortSignal,
): Promise<{ edges: Edge[] } & Incomplete> {
  const services = edges.filter(joinsServices).flatMap(({ from, to }) => [from.name, to.name]);
  if (services.length === 0) return { edges: [] };
  const filter = allOf('(kind = producer || kind = consumer)', ofServices(services));
  const fields = ['kind', 'status', SERVICE_FIELD, ...QUEUE_NAME_FIELDS];
  const limited = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]);
  const load = (aggregate: string) =>
    queryInstant(`{ ${filter} } | ${aggregate} by (${fields.join(', ')})`, range, limited);
  const valuesOf = ({ labels }: InstantSeries) => fields.map(field => textOf(labelOf(labels, field)));
  try {
    const [counts, means] = await Promise.all([load('count_over_time()'), load('avg_over_time(duration)')]);
    const meanOf = new Map(means.series.map(each => [JSON.stringify(valuesOf(each)), Number(each.value)]));
    const found = new Map<string, Edge>();
    for (const series of counts.series) {
      const [kind, status, name = '', ...queueNames] = valuesOf(series);
      const service: NodeRef = { kind: 'service', name };
      const queue: NodeRef = { kind: 'queue', name: queueNames.find(Boolean) ?? '' };
      const requests = Number(series.value ?? 0);
      const edge: Edge = {
        ...(kind === 'producer' ? { from: service, to: queue } : { from: queue, to: service }),
        isMessaging: true,
        requests,
        failures: status === 'error' ? requests : 0,
        meanLatency: meanOf.get(JSON.stringify(valuesOf(series))) ?? NaN,
      };
      const known = found.get(edgeIdOf(edge));
      if (queue.name) found.set(edgeIdOf(edge), known ? { ...edge, ...sumTraffic([known, edge]) } : edge);
    }
    return { ...incompleteOf(counts, means), edges: [...found.values()] };
  } catch (error) {
    if (signal.aborted) throw error;
    const cause = limited.aborted ? 'the query took too long' : (error as Error).message;
    const message = `Some messages are shown without their queue (${cause}). Choose a shorter time range.`;
    return { status: 'PARTIAL', message, edges: [] };
  }
}

/** Replaces each edge for messages by the `queueEdges` that it stands for, if there are any. */
export function routeThroughQueues(edges: Edge[], queueEdges: Edge[]): Edge[] {
  const [produced, consumed] = [new Map<string, Map<string, Edge>>(), new Map<string, Map<string, Edge>>()];
  for (const edge of queueEdges) {
    const [index, service, queue] =
      edge.to.kind === 'queue' ? [produced, edge.from, edge.to] : [consumed, edge.to, edge.from];
    index.set(service.name, (index.get(service.name) ?? new Map()).set(queue.name, edge));
  }
  const replacementsOf = (edge: Edge): Edge[] => {
    const [sent, received] = [produced.get(edge.from.name), consumed.get(edge.to.name)];
    // Either end may be a queue that has the name of a service.
    const ends = [sent?.get(edge.to.name), received?.get(edge.from.name)].flatMap(each => each ?? []);
    const shared = [...(sent ?? [])].flatMap(([queue, first]) => {
      const second = received?.get(queue);
      return second ? [[first, second]] : [];
    });
    const found = [...ends, ...(shared.length <= QUEUES_PER_PAIR_MAX ? shared.flat() : [])];
    return found.length > 0 ? found : [edge];
  };
  return [...new Set(edges.flatMap(edge => (edge.isMessaging ? replacementsOf(edge) : [edge])))];
}
