// The error budget and the burn rate of an SLO over time, from the series of the Prometheus API.
import { json, seconds } from '../api.ts';
import type { SloReport } from '../generated/api.ts';
import type { Span } from '../time.ts';

export interface SloHistory {
  /** In seconds since 1970. */
  times: number[];
  /** NaN where there were no requests. */
  budgetLeft: number[];
  burnRates: number[];
  /** The time before each point over which its burn rate is taken. */
  burnWindow: string;
  warnings: string[];
}

interface RangeResponse {
  data: { result: { values: [number, string][] }[] };
  warnings?: string[];
}

const POINTS_MAX = 400;

/** A burn window is no shorter than its step, so that no bad request falls between two points. */
const DAILY = { step: 86_400, burnWindow: '1d' };
const RESOLUTIONS = [
  { step: 60, burnWindow: '5m' },
  { step: 300, burnWindow: '5m' },
  { step: 3_600, burnWindow: '1h' },
  { step: 21_600, burnWindow: '6h' },
];

export async function loadHistory(slo: SloReport, range: Span, signal: AbortSignal): Promise<SloHistory> {
  const { start: from, end: to } = seconds(range);
  const { step, burnWindow } = RESOLUTIONS.find(({ step }) => (to - from) / step <= POINTS_MAX) ?? DAILY;
  const [start, end] = [Math.floor(from / step) * step, Math.ceil(to / step) * step];
  const times = Array.from({ length: (end - start) / step + 1 }, (_, at) => start + at * step);
  const labels = `{sloth_service=${JSON.stringify(slo.service)},sloth_slo=${JSON.stringify(slo.name)}}`;
  const warnings = new Set<string>();
  const load = async (metric: string) => {
    const parameters = { query: metric + labels, start, end, step };
    const response = await json<RangeResponse>('prometheus/api/v1/query_range', parameters, { signal });
    for (const warning of response.warnings ?? []) warnings.add(warning);
    const values = new Map(response.data.result[0]?.values);
    return times.map(time => Number(values.get(time)));
  };
  const [budgetLeft, errorRatios] = await Promise.all([
    load('slo:period_error_budget_remaining:ratio'),
    load(`slo:sli_error:ratio_rate${burnWindow}`),
  ]);
  const burnRates = errorRatios.map(ratio => ratio / (1 - slo.target));
  return { times, budgetLeft, burnRates, burnWindow, warnings: [...warnings] };
}
