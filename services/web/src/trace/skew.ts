// Clock skew adjustment. A call cannot be served before it is made, nor after it has returned. If it seems
// so, the spans of the callee's host are shifted, assuming that request and response took equally long.
import type { OutlineResponse } from '../generated/api.ts';

import { CLIENT, CONSUMER, ERROR, PRODUCER, SERVER } from './otlp.ts';

/** In nanoseconds. Some SDKs have only milliseconds, and a server ends its span after it has answered. */
const TOLERANCE = 1e6;

/** The largest shift of the spans that a service reported from one host. */
export interface ClockSkew {
  service: string;
  host: string | undefined;
  /** Nanoseconds that were added: positive if the clock is behind. */
  offset: number;
}

/** What may be added to the callee's times, so that it lies within its caller. */
interface Bounds {
  min: number;
  max: number;
}

type Spans = OutlineResponse['spans'];

/** Identifies the clock of a span: its host's or, if that is unknown, its service's (a negative number). */
function clockOf({ host, service }: Spans, at: number): number {
  const named = host?.[at] ?? -1;
  return named >= 0 ? named : -1 - (service[at] ?? 0);
}

/** Whether a span serves a synchronous call of its parent, and may have another clock. */
function isRemoteCall(spans: Spans, at: number): boolean {
  const parent = spans.parent[at] ?? -1;
  const [kind, parentKind] = [spans.kind[at], spans.kind[parent]];
  if (parent < 0 || kind === CONSUMER || parentKind === PRODUCER) return false;
  const clock = clockOf(spans, at);
  return clock !== clockOf(spans, parent) || (clock < 0 && kind === SERVER && parentKind === CLIENT);
}

/** Bounds of a remote call, relative to the caller's clock. */
function boundsOf(spans: Spans, at: number): Bounds {
  const parent = spans.parent[at] ?? -1;
  const min = (spans.start[parent] ?? 0) - (spans.start[at] ?? 0);
  const slack = (spans.duration[parent] ?? 0) - (spans.duration[at] ?? 0);
  // Only a client waits, and one that failed may have timed out. Other children can really end later.
  const isAwaited = spans.kind[parent] === CLIENT && spans.status[parent] !== ERROR;
  return { min, max: slack >= 0 && (isAwaited || min > 0) ? min + slack : Infinity };
}

const middleOf = ({ min, max }: Bounds) => (max === Infinity ? min : Math.round((min + max) / 2));

/** The nanoseconds to add to the times of each span; nothing if the clocks agree. */
export function estimateOffsets(spans: Spans): Float64Array | undefined {
  const count = spans.id.length;
  const pairOf = (at: number) => `${clockOf(spans, spans.parent[at] ?? -1)}/${clockOf(spans, at)}`;
  const fits = (at: number, { min, max }: Bounds, offset: number) => {
    const earlyMax = Math.min(TOLERANCE, (spans.duration[spans.parent[at] ?? -1] ?? 0) / 20);
    return offset >= min - earlyMax && offset <= max + TOLERANCE;
  };

  const calls = spans.parent.map((_, at) => (isRemoteCall(spans, at) ? boundsOf(spans, at) : undefined));
  if (calls.every((bounds, at) => !bounds || fits(at, bounds, 0))) return undefined;

  // All calls between two clocks narrow down one offset, so that the spans of a host move together.
  const pairs = new Map<string, Bounds>();
  calls.forEach((bounds, at) => {
    if (!bounds) return;
    const { min, max } = pairs.get(pairOf(at)) ?? bounds;
    pairs.set(pairOf(at), { min: Math.max(min, bounds.min), max: Math.min(max, bounds.max) });
  });

  const offsets = new Float64Array(count);
  const known = new Map([[clockOf(spans, 0), 0]]);
  for (let at = 0; at < count; at++) {
    const [parent, clock, bounds] = [spans.parent[at] ?? -1, clockOf(spans, at), calls[at]];
    const base = offsets[parent] ?? 0;
    if (!bounds) {
      if (parent >= 0 && clock === clockOf(spans, parent)) offsets[at] = base;
      continue;
    }
    const pair = pairs.get(pairOf(at)) ?? bounds;
    // Calls contradict each other if the instances of a service cannot be told apart.
    const isSkewed = pair.min <= pair.max && !fits(at, pair, -base);
    const shared = known.get(clock) ?? (isSkewed ? base + middleOf(pair) : 0);
    known.set(clock, shared);
    offsets[at] = [shared, 0].find(offset => fits(at, bounds, offset - base)) ?? base + middleOf(bounds);
  }
  return offsets;
}

/** The skews behind offsets, the largest first. */
export function listSkews({ spans, services, names }: OutlineResponse, offsets: Float64Array): ClockSkew[] {
  const skews = new Map<string, ClockSkew>();
  offsets.forEach((offset, at) => {
    const [service, host] = [spans.service[at] ?? 0, spans.host?.[at] ?? -1];
    const key = `${service}/${host}`;
    if (Math.abs(offset) <= Math.abs(skews.get(key)?.offset ?? 0)) return;
    skews.set(key, { service: services[service] || 'unknown service', host: names[host], offset });
  });
  return [...skews.values()].sort((a, b) => Math.abs(b.offset) - Math.abs(a.offset));
}

/** The old positions of spans in depth-first order, with siblings by their start. */
function depthFirstOrder(parents: number[], starts: number[]): number[] {
  const children = new Map<number, number[]>();
  const lastFirst = [...parents.keys()].sort((a, b) => (starts[b] ?? 0) - (starts[a] ?? 0) || b - a);
  for (const at of lastFirst) {
    const parent = Math.max(-1, parents[at] ?? -1);
    const siblings = children.get(parent);
    if (siblings) siblings.push(at);
    else children.set(parent, [at]);
  }
  const order: number[] = [];
  const stack = children.get(-1) ?? [];
  for (let at = stack.pop(); at !== undefined; at = stack.pop()) {
    order.push(at);
    for (const child of children.get(at) ?? []) stack.push(child);
  }
  return order;
}

/** The outline that the server would have sent with these offsets applied, and the offsets in its order. */
export function applyOffsets(
  outline: OutlineResponse,
  offsets: Float64Array,
): [OutlineResponse, Float64Array] {
  const { spans, events, criticalPath } = outline;
  const starts = spans.start.map((start, at) => start + (offsets[at] ?? 0));
  // Spans that are not in the outline stay where they are.
  let [first, last] = starts.length < outline.spanCount ? [0, outline.durationNanos] : [Infinity, -Infinity];
  starts.forEach((start, at) => {
    first = Math.min(first, start);
    last = Math.max(last, start + (spans.duration[at] ?? 0));
  });

  const order = depthFirstOrder(spans.parent, starts);
  const positions = new Int32Array(order.length);
  order.forEach((old, at) => {
    positions[old] = at;
  });
  const moved = (old: number) => positions[old] ?? old;
  const pick = (column: ArrayLike<number> | undefined, from = order) => from.map(old => column?.[old] ?? -1);
  const eventSpans = events.span.map(moved);
  const eventTimes = events.time.map((time, at) => time + (offsets[events.span[at] ?? 0] ?? 0) - first);
  const eventOrder = [...eventSpans.keys()].sort((a, b) => (eventSpans[a] ?? 0) - (eventSpans[b] ?? 0));
  const adjusted: OutlineResponse = {
    ...outline,
    startTimeUnixNano: String(BigInt(outline.startTimeUnixNano) + BigInt(Math.round(first))),
    durationNanos: last - first,
    spans: {
      id: order.map(old => spans.id[old] ?? ''),
      parent: pick(spans.parent).map(moved),
      hidden: pick(spans.hidden),
      service: pick(spans.service),
      name: pick(spans.name),
      peer: pick(spans.peer),
      host: pick(spans.host),
      kind: pick(spans.kind),
      status: pick(spans.status),
      start: pick(starts).map(start => start - first),
      duration: pick(spans.duration),
    },
    events: {
      span: pick(eventSpans, eventOrder),
      name: pick(events.name, eventOrder),
      time: pick(eventTimes, eventOrder),
      severity: pick(events.severity, eventOrder),
    },
    links: outline.links.map(moved),
    ...(criticalPath && { criticalPath: { ...criticalPath, span: criticalPath.span.map(moved) } }),
  };
  return [adjusted, Float64Array.from(pick(offsets))];
}
