// PromQL queries. They read counts per minute instead of spans, so they stay cheap for any number of services.
import { type Incomplete, json, seconds } from './api.ts';
import type { Span } from './time.ts';

export type Labels = Record<string, string | undefined>;

export interface Sample {
  labels: Labels;
  value: number;
}

export interface Vector extends Incomplete {
  samples: Sample[];
}

interface PrometheusResponse<T> {
  data: { result: ({ metric: Labels } & T)[] };
  warnings?: string[];
}

const incompleteOf = ({ warnings = [] }: { warnings?: string[] }): Incomplete =>
  warnings.length > 0 ? { status: 'PARTIAL', message: warnings.join('; ') } : {};

/** The range, widened to the whole minutes over which counters are exact. */
function wholeMinutes({ from, to }: Span): Span {
  const start = Math.floor(from / 6e4) * 6e4;
  return { from: start, to: Math.max(start + 6e4, Math.ceil(to / 6e4) * 6e4) };
}

/** One value per series for the whole minutes of a range. `query` gets their window, such as `[3600s]`. */
export async function queryVector(
  query: (window: string) => string,
  range: Span,
  signal: AbortSignal,
): Promise<Vector> {
  const { start, end } = seconds(wholeMinutes(range));
  const response = await json<PrometheusResponse<{ value: [number, string] }>>(
    'prometheus/api/v1/query',
    { query: query(`[${end - start}s]`), time: end },
    { signal },
  );
  const samples = response.data.result.map(({ metric, value }) => ({
    labels: metric,
    value: Number(value[1]),
  }));
  return { ...incompleteOf(response), samples };
}

/** Values at steps of whole minutes, NaN where a series has none. `query` gets the window of a step. */
export async function queryMatrix(
  query: (window: string) => string,
  range: Span,
  stepSeconds: number,
  signal: AbortSignal,
) {
  const step = Math.ceil(stepSeconds / 60) * 60;
  const { start: from, end } = seconds(wholeMinutes(range));
  const length = Math.ceil((end - from) / step);
  const start = end - (length - 1) * step;
  const response = await json<PrometheusResponse<{ values: [number, string][] }>>(
    'prometheus/api/v1/query_range',
    { query: query(`[${step}s]`), start, end, step },
    { signal },
  );
  const times = Array.from({ length }, (_, at) => start + at * step);
  const series = response.data.result.map(({ metric, values }) => {
    const byTime = new Map(values);
    return { labels: metric, values: times.map(time => Number(byTime.get(time))) };
  });
  return { ...incompleteOf(response), times, series };
}
