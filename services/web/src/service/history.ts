// Rate, errors, latency and lag over time.
import { analysis, type Incomplete } from '../api.ts';
import type {
  ConsumerLag,
  NodeHistory,
  ServiceHistoryQuery,
  ServiceHistoryResponse,
} from '../generated/api.ts';
import { idOf } from '../map/graph.ts';
import type { Span } from '../time.ts';

/** Spans take a few seconds to arrive, so a shorter last step would look like a drop. */
const LAST_STEP_SECONDS_MIN = 30;

/** Values per step, NaN where there is none. Durations are in seconds. */
export interface History {
  /** The end of each step, in seconds since 1970. */
  times: number[];
  rate: number[];
  errorRate: number[];
  p50: number[];
  p99: number[];
  consumers: (ConsumerLag & { lag: number[] })[];
}

export interface Histories extends Incomplete {
  byId: Map<string, History>;
}

function historyOf(
  { requests, failures, p50_ms, p99_ms, consumers }: NodeHistory,
  bounds: number[],
): History {
  const lengthOf = (step: number) => (bounds[step + 1] ?? 0) - (bounds[step] ?? 0);
  const times = bounds.slice(1).filter((_, step) => step === 0 || lengthOf(step) >= LAST_STEP_SECONDS_MIN);
  const inSeconds = (ms: (number | null)[]) => times.map((_, step) => (ms[step] ?? NaN) / 1e3);
  return {
    times,
    rate: times.map((_, step) => (requests[step] ?? 0) / lengthOf(step)),
    errorRate: times.map((_, step) => (failures[step] ?? 0) / (requests[step] ?? 0)),
    p50: inSeconds(p50_ms),
    p99: inSeconds(p99_ms),
    consumers: consumers.map(consumer => ({ ...consumer, lag: inSeconds(consumer.series_ms) })),
  };
}

export async function loadHistories(
  query: ServiceHistoryQuery,
  range: Span,
  signal: AbortSignal,
): Promise<Histories> {
  const found = await analysis<ServiceHistoryResponse>('api/service-history', query, range, signal);
  return { ...found, byId: new Map(found.nodes.map(node => [idOf(node), historyOf(node, found.times)])) };
}
