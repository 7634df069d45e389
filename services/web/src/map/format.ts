// The text of rates, errors and latencies.
import type { ServiceEdge, ServiceNode } from '../generated/api.ts';
import { duration, formatRate, percent } from '../time.ts';
import { errorRateOf } from './graph.ts';

export const formatLatency = (seconds: number) => (Number.isNaN(seconds) ? '–' : duration(seconds * 1e9));
export const formatMillis = (ms: number | null | undefined) => formatLatency((ms ?? NaN) / 1e3);

export function describeTraffic(traffic: ServiceNode | ServiceEdge, seconds: number): string {
  const [rate, errors] = [formatRate(traffic.requests / seconds), percent(errorRateOf(traffic))];
  const lag = 'lag' in traffic && traffic.lag ? `, lag ${formatMillis(traffic.lag.after_ms)}` : '';
  return `${rate}, ${errors} failed, mean latency ${formatMillis(traffic.mean_ms)}${lag}`;
}
