// Loads the service graph from the span metrics. Their histograms are too coarse for percentiles, so
// latencies are means, which are exact.
import type { Incomplete } from '../api.ts';
import { isSlowdown } from '../home/ranking.ts';
import { SHIFT_REQUESTS_MIN } from '../home/services.ts';
import { type Labels, queryVector, type Sample, wholeMinutes } from '../prometheus.ts';
import { incompleteOf } from '../search/metrics.ts';
import type { Span } from '../time.ts';
import { quote } from '../traceql/syntax.ts';
import {
  buildGraph,
  type Edge,
  edgeIdOf,
  type Graph,
  type Health,
  idOf,
  type NodeKind,
  type NodeRef,
  sumTraffic,
  type Traffic,
} from './graph.ts';
import { loadQueueEdges, routeThroughQueues } from './queues.ts';

const CALLS = 'traces_service_graph_request';
const EDGE_LABELS = 'client, server, connection_type';
const HANDLED_KINDS = ['SPAN_KIND_SERVER', 'SPAN_KIND_CONSUMER'];
const LAG_SECONDS_MIN = 1;
const PEER_KINDS: Record<string, NodeKind> = { database: 'database', messaging_system: 'queue' };

const increase = (by: string, selector: string, window: string) =>
  `sum by (${by}) (increase(${selector}${window}))`;
const isEntry = (labels: Labels) => labels.client === 'user' && labels.connection_type === 'virtual_node';

function lookUp(samples: Sample[], labels: string[]): (of: Labels) => number | undefined {
  const keyOf = (of: Labels) => JSON.stringify(labels.map(label => of[label]));
  const values = new Map(samples.map(sample => [keyOf(sample.labels), sample.value]));
  return of => values.get(keyOf(of));
}

/** The traffic per value of `EDGE_LABELS`: all of it, or that from and to a name. */
async function loadCalls(range: Span, signal: AbortSignal, name?: string) {
  const matchers = name === undefined ? [''] : [`{client=${quote(name)}}`, `{server=${quote(name)}}`];
  const total = (metric: string, window: string) =>
    `(${matchers.map(matcher => increase(EDGE_LABELS, `${CALLS}_${metric}${matcher}`, window)).join(' or ')})`;
  const mean = (side: string, window: string) =>
    `${total(`${side}_seconds_sum`, window)} / (${total(`${side}_seconds_count`, window)} > 0)`;
  const [requests, failures, latencies] = await Promise.all([
    queryVector(window => `${total('total', window)} > 0`, range, signal),
    queryVector(window => `${total('failed_total', window)} > 0`, range, signal),
    queryVector(window => `${mean('server', window)} > 0 or ${mean('client', window)}`, range, signal),
  ]);
  const by = EDGE_LABELS.split(', ');
  const [failuresOf, latencyOf] = [lookUp(failures.samples, by), lookUp(latencies.samples, by)];
  const calls = requests.samples.map(({ labels, value }) => ({
    labels,
    traffic: { requests: value, failures: failuresOf(labels) ?? 0, meanLatency: latencyOf(labels) ?? NaN },
  }));
  return { ...incompleteOf(requests, failures, latencies), calls };
}

/** A service is judged by the requests and messages that it handles; one that handles none, by all its spans. */
async function loadServices(range: Span, signal: AbortSignal) {
  const by = ['service', 'span_kind', 'status_code'];
  const load = (metric: string) =>
    queryVector(
      window => `${increase(by.join(), `traces_spanmetrics_${metric}`, window)} > 0`,
      range,
      signal,
    );
  const [counts, durations] = await Promise.all([load('calls_total'), load('latency_sum')]);
  const durationOf = lookUp(durations.samples, by);
  const [all, handled] = [new Map<string, Traffic>(), new Map<string, Traffic>()];
  for (const { labels, value: requests } of counts.samples) {
    const { service = '', span_kind: kind = '', status_code: status } = labels;
    const failures = status === 'STATUS_CODE_ERROR' ? requests : 0;
    const part = { requests, failures, meanLatency: (durationOf(labels) ?? 0) / requests };
    const totals = HANDLED_KINDS.includes(kind) ? handled : all;
    totals.set(service, sumTraffic([totals.get(service) ?? sumTraffic([]), part]));
  }
  return { ...incompleteOf(counts, durations), services: new Map([...all, ...handled]) };
}

/** The nodes whose latency or lag is much higher in the last quarter of the range than in its first half, by ID. */
async function loadSlowdowns({ from, to }: Span, signal: AbortSignal): Promise<Map<string, Health>> {
  const mean = (by: string, histogram: string, matcher: string, window: string) =>
    `${increase(by, `${histogram}_sum${matcher}`, window)} / ` +
    `(${increase(by, `${histogram}_count${matcher}`, window)} >= ${SHIFT_REQUESTS_MIN})`;
  const query = (window: string) =>
    [
      mean('service', 'traces_spanmetrics_latency', `{span_kind=~"${HANDLED_KINDS.join('|')}"}`, window),
      mean('server, connection_type', `${CALLS}_client_seconds`, '{connection_type!=""}', window),
      mean('server', `${CALLS}_messaging_system_seconds`, '', window),
    ].join(' or ');
  const [early, late] = await Promise.all([
    queryVector(query, { from, to: (from + to) / 2 }, signal),
    queryVector(query, { from: to - (to - from) / 4, to }, signal),
  ]);
  const before = lookUp(early.samples, ['service', 'server', 'connection_type']);
  const slowdowns = new Map<string, Health>();
  for (const { labels, value } of late.samples) {
    const { service, server: name = '', connection_type: type } = labels;
    const earlier = before(labels) ?? NaN;
    if (!isSlowdown(earlier, value)) continue;
    if (service) slowdowns.set(idOf({ kind: 'service', name: service }), 'slower');
    else if (type) slowdowns.set(idOf({ kind: PEER_KINDS[type] ?? 'host', name }), 'slower');
    else if (value - earlier >= LAG_SECONDS_MIN) slowdowns.set(idOf({ kind: 'service', name }), 'lagging');
  }
  return slowdowns;
}

function edgeOf(labels: Labels, traffic: Traffic, services: Map<string, Traffic>): Edge {
  const { client = '', server = '', connection_type: type = '' } = labels;
  const isMessaging = type === 'messaging_system';
  const end = (name: string, isService: boolean): NodeRef => ({
    kind: isService ? 'service' : (PEER_KINDS[type] ?? 'host'),
    name,
  });
  return {
    ...traffic,
    from: end(client, !isMessaging || services.has(client)),
    // A call that never reached a service names it as if it were a host.
    to: end(server, type === '' || (type !== 'database' && services.has(server))),
    isMessaging,
  };
}

/** Joins the edges that have the same ends, and leaves out a service's calls to itself. */
function mergeEdges(edges: Edge[]): Edge[] {
  const merged = new Map<string, Edge>();
  for (const edge of edges.filter(({ from, to }) => idOf(from) !== idOf(to))) {
    const known = merged.get(edgeIdOf(edge));
    const isMessaging = edge.isMessaging && known?.isMessaging !== false;
    merged.set(edgeIdOf(edge), known ? { ...edge, ...sumTraffic([known, edge]), isMessaging } : edge);
  }
  return [...merged.values()];
}

/** With a name, only the edges of the nodes of that name are complete, and slowdowns are not looked for. */
export async function loadGraph(
  range: Span,
  signal: AbortSignal,
  name?: string,
): Promise<Graph & Incomplete> {
  const minutes = wholeMinutes(range);
  const [{ calls, ...callsStatus }, { services, ...servicesStatus }, slowdowns] = await Promise.all([
    loadCalls(range, signal, name),
    loadServices(range, signal),
    name === undefined ? loadSlowdowns(range, signal) : new Map<string, Health>(),
  ]);
  const entries = calls.filter(({ labels }) => isEntry(labels));
  const counted = calls
    .filter(({ labels }) => !isEntry(labels))
    .map(({ labels, traffic }) => edgeOf(labels, traffic, services));
  const queues = await loadQueueEdges(counted, minutes, signal);
  const graph = buildGraph({
    edges: mergeEdges(routeThroughQueues(counted, queues.edges)),
    seconds: Math.max(1, (Math.min(minutes.to, Math.max(range.to, Date.now())) - minutes.from) / 1e3),
    services,
    entryRequests: new Map(entries.map(({ labels, traffic }) => [labels.server ?? '', traffic.requests])),
    slowdowns,
  });
  return { ...graph, ...incompleteOf(callsStatus, servicesStatus, queues) };
}
