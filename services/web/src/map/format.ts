// The text of rates, errors and latencies.
import type { ServiceEdge, ServiceNode } from '../generated/api.ts';
import { duration, percent, short } from '../time.ts';
import { errorRateOf } from './graph.ts';

export function formatRate(perSecond: number): string {
  if (perSecond === 0 || perSecond >= 0.1) return `${short(perSecond)}/s`;
  return perSecond * 60 >= 0.1 ? `${short(perSecond * 60)}/min` : `${short(perSecond * 3600)}/h`;
}

export const formatLatency = (seconds: number) => (Number.isNaN(seconds) ? '–' : duration(seconds * 1e9));
export const formatMillis = (ms: number | null | undefined) => formatLatency((ms ?? NaN) / 1e3);

export function describeTraffic(traffic: ServiceNode | ServiceEdge, seconds: number): string {
  const [rate, errors] = [formatRate(traffic.requests / seconds), percent(errorRateOf(traffic))];
  return `${rate}, ${errors} failed, mean latency ${formatMillis(traffic.mean_ms)}`;
}
