// The text of rates, errors and latencies.
import { duration, percent, short } from '../time.ts';
import { errorRateOf, type Traffic } from './graph.ts';

export function formatRate(perSecond: number): string {
  if (perSecond === 0 || perSecond >= 0.1) return `${short(perSecond)}/s`;
  return perSecond * 60 >= 0.1 ? `${short(perSecond * 60)}/min` : `${short(perSecond * 3600)}/h`;
}

export const formatLatency = (seconds: number) => (Number.isNaN(seconds) ? '–' : duration(seconds * 1e9));

export function describeTraffic(traffic: Traffic, seconds: number): string {
  const [rate, errors] = [formatRate(traffic.requests / seconds), percent(errorRateOf(traffic))];
  return `${rate}, ${errors} failed, mean latency ${formatLatency(traffic.meanLatency)}`;
}
