// A trace as columns of numbers. 100,000 spans as objects would take seconds; as columns they take
// milliseconds.
import { type Incomplete, json } from '../api.ts';
import type { OutlineError, OutlinePath, OutlineResponse, TraceLogs } from '../generated/api.ts';
import { CLIENT, CONSUMER, ERROR, PRODUCER, SERVER } from './otlp.ts';
import { applyOffsets, type ClockSkew, estimateOffsets, listSkews } from './skew.ts';

/** How the times of a trace were adjusted for clock skew. */
export interface SkewAdjustment {
  skews: ClockSkew[];
  /** What was added to the times of each span. */
  offsets: Float64Array;
  recorded: Trace;
}

/** Times are nanoseconds since the trace began. Spans come depth first, siblings by their start. */
export interface Trace {
  id: string;
  /** Milliseconds since 1970. */
  startedAt: number;
  duration: number;
  /** Spans of the whole trace, of which `count` are here. */
  total: number;
  count: number;
  errors: number;
  /** Where its failure began, if that was asked for. */
  origin: OutlineError | undefined;
  /** The critical path, if that was asked for. */
  path: OutlinePath;
  services: string[];
  names: string[];
  ids: string[];
  parent: Int32Array;
  depth: Int32Array;
  /** The place behind a span's last descendant. */
  after: Int32Array;
  hidden: Int32Array;
  service: Int32Array;
  name: Int32Array;
  /** What a span talks to: a service that it called, or else what its attributes name. */
  peers: Map<number, string>;
  kind: Uint8Array;
  status: Uint8Array;
  start: Float64Array;
  length: Float64Array;
  /** The time in which no child was running. */
  own: Float64Array;
  /** Events of span `i` are those from `firstEvent[i]` to `firstEvent[i + 1]`. */
  firstEvent: Int32Array;
  eventTime: Float64Array;
  eventName: Int32Array;
  /** Of log records; -1 or nothing for other events. */
  eventSeverity: Int32Array;
  /** With their times as recorded. */
  logs: TraceLogs;
  /** The spans with links to other traces. */
  linking: number[];
  /** The IDs that were used for different spans. */
  conflicts: string[];
  incomplete: Incomplete;
  adjustment?: SkewAdjustment;
}

type OutlinePart = {
  below?: string | undefined;
  limit?: number;
  logs?: 'true';
  errors?: 'true';
  criticalPath?: 'true';
};

/** A trace, or the part of it from the span `below` down, adjusted for clock skew. */
export async function loadTrace(
  id: string,
  abort: AbortSignal,
  part: OutlinePart = { criticalPath: 'true' },
): Promise<Trace> {
  const path = `api/v2/traces/${encodeURIComponent(id)}/outline`;
  return adjustedTraceOf(await json<OutlineResponse>(path, part, { signal: abort }));
}

export function adjustedTraceOf(outline: OutlineResponse): Trace {
  const recorded = traceOf(outline);
  const estimated = estimateOffsets(outline.spans);
  if (!estimated) return recorded;
  const [adjusted, offsets] = applyOffsets(outline, estimated);
  return { ...traceOf(adjusted), adjustment: { skews: listSkews(outline, estimated), offsets, recorded } };
}

export function traceOf(outline: OutlineResponse): Trace {
  const { spans, events } = outline;
  const count = spans.id.length;
  const parent = Int32Array.from(spans.parent);
  const start = Float64Array.from(spans.start);
  const length = Float64Array.from(spans.duration);
  const depth = new Int32Array(count);
  const after = new Int32Array(count);
  for (let at = 0; at < count; at++) {
    const above = parent[at] ?? -1;
    depth[at] = above < 0 ? 0 : (depth[above] ?? 0) + 1;
    after[at] = at + 1;
  }
  // A span's descendants end where those of its last child do.
  for (let at = count - 1; at >= 0; at--) {
    const above = parent[at] ?? -1;
    if (above >= 0) after[above] = Math.max(after[above] ?? 0, after[at] ?? 0);
  }
  const firstEvent = new Int32Array(count + 1);
  for (const span of events.span) firstEvent[span + 1] = (firstEvent[span + 1] ?? 0) + 1;
  for (let at = 0; at < count; at++) firstEvent[at + 1] = (firstEvent[at + 1] ?? 0) + (firstEvent[at] ?? 0);
  const { status, message } = outline;
  return {
    id: outline.traceID.padStart(32, '0'),
    startedAt: Number(outline.startTimeUnixNano) / 1e6,
    duration: outline.durationNanos,
    total: outline.spanCount,
    count,
    errors: spans.status.reduce((sum, code) => sum + (code === ERROR ? 1 : 0), 0),
    origin: outline.origin,
    path: outline.criticalPath ?? { span: [], offset: [], duration: [] },
    services: outline.services,
    names: outline.names,
    ids: spans.id,
    parent,
    depth,
    after,
    hidden: Int32Array.from(spans.hidden),
    service: Int32Array.from(spans.service),
    name: Int32Array.from(spans.name),
    peers: findPeers(outline),
    kind: Uint8Array.from(spans.kind),
    status: Uint8Array.from(spans.status),
    start,
    length,
    own: ownTimes(parent, start, length),
    firstEvent,
    eventTime: Float64Array.from(events.time),
    eventName: Int32Array.from(events.name),
    eventSeverity: Int32Array.from(events.severity ?? []),
    logs: outline.logs ?? { records: [], total: 0 },
    linking: [...new Set(outline.links)],
    conflicts: outline.conflicts ?? [],
    incomplete: { ...(status && { status }), ...(message !== undefined && { message }) },
  };
}

function findPeers({ spans, services, names }: OutlineResponse): Map<number, string> {
  const peers = new Map<number, string>();
  // Children come after their parent, so the service that answered replaces the name in its attributes.
  spans.parent.forEach((parent, at) => {
    const named = names[spans.peer?.[at] ?? -1];
    if (named) peers.set(at, named);
    const service = services[spans.service[at] ?? 0];
    if (service && spans.kind[at] === SERVER && spans.kind[parent] === CLIENT) peers.set(parent, service);
  });
  return peers;
}

/** Durations less the time in which at least one child was running. */
function ownTimes(parent: Int32Array, start: Float64Array, length: Float64Array): Float64Array {
  const own = Float64Array.from(length);
  // Up to where the children that were looked at cover their parent: siblings come by their start.
  const covered = Float64Array.from(start);
  for (let at = 0; at < parent.length; at++) {
    const above = parent[at] ?? -1;
    if (above < 0) continue;
    const from = Math.max(start[at] ?? 0, covered[above] ?? 0);
    const end = (start[above] ?? 0) + (length[above] ?? 0);
    const to = Math.min((start[at] ?? 0) + (length[at] ?? 0), end);
    if (to <= from) continue;
    own[above] = (own[above] ?? 0) - (to - from);
    covered[above] = to;
  }
  return own;
}

export const serviceOf = (trace: Trace, at: number) =>
  trace.services[trace.service[at] ?? 0] || 'unknown service';
export const nameOf = (trace: Trace, at: number) => trace.names[trace.name[at] ?? 0] || '(no name)';
export const peerOf = (trace: Trace, at: number) => trace.peers.get(at);
export const hasChildren = (trace: Trace, at: number) => (trace.after[at] ?? 0) > at + 1;
export const isError = (trace: Trace, at: number) => trace.status[at] === ERROR;

/** How long the message of a consumer span waited after its parent had sent it, or 0. */
export function queueWaitOf({ parent, kind, start, length }: Trace, at: number): number {
  const sender = parent[at] ?? -1;
  if (kind[at] !== CONSUMER || (kind[sender] !== PRODUCER && kind[sender] !== CLIENT)) return 0;
  return Math.max(0, (start[at] ?? 0) - (start[sender] ?? 0) - (length[sender] ?? 0));
}
