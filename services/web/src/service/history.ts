// Rate, errors, latency and lag over time.
import { analysis, type Incomplete } from '../api.ts';
import type {
  ConsumerLag,
  NodeHistory,
  ServiceHistoryQuery,
  ServiceHistoryResponse,
} from '../generated/api.ts';
import type { Loaded } from '../load.ts';
import { idOf } from '../map/graph.ts';
import type { Span } from '../time.ts';
import { countComplete } from '../time.ts';

/** Values per step, NaN where there is none. Durations are in seconds. */
export interface History {
  /** The end of each step, in seconds since 1970. */
  times: number[];
  /** How many steps are over. */
  complete: number;
  rate: number[];
  errorRate: number[];
  p50: number[];
  p99: number[];
  consumers: (ConsumerLag & { lag: number[] })[];
}

export interface Histories extends Incomplete {
  byId: Map<string, History>;
}

/** Those of the time range, and of the period that the viewer compares it with. */
export type ComparedHistories = Loaded<Histories> & { earlier: Histories | undefined };

function historyOf(
  { requests, failures, p50_ms, p99_ms, consumers }: NodeHistory,
  bounds: number[],
): History {
  const lengthOf = (step: number) => (bounds[step + 1] ?? 0) - (bounds[step] ?? 0);
  const times = bounds.slice(1);
  const inSeconds = (ms: (number | null)[]) => times.map((_, step) => (ms[step] ?? NaN) / 1e3);
  return {
    times,
    // The server ends the last step at its own present, which is rarely a whole minute.
    complete: countComplete(
      times.filter(time => time % 60 === 0),
      0,
    ),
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
