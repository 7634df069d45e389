// Which services to look at first.
import type { ServiceCounts, ServiceLatency } from './services.ts';

export interface ServiceRow extends ServiceCounts {
  latency?: ServiceLatency | undefined;
  /** Its place among the causes of the diagnosis, from 0. */
  causeRank?: number | undefined;
}

type Outcomes = Pick<ServiceCounts, 'requests' | 'failures'>;

const FAILURES_MIN = 5;
const ERROR_RATE_MIN = 0.01;
const SLOWDOWN_FACTOR_MIN = 2;
const SLOWDOWN_SECONDS_MIN = 0.005;

/** The lower end of the 95% Wilson interval: the error rate that so few requests still prove. */
function provenErrorRate({ failures, requests }: Outcomes): number {
  const z = 1.96;
  const spread = z * Math.sqrt((failures * Math.max(0, requests - failures)) / requests + z ** 2 / 4);
  return (failures + z ** 2 / 2 - spread) / (requests + z ** 2);
}

export function isFailing(row: Outcomes): boolean {
  return row.failures >= FAILURES_MIN && provenErrorRate(row) >= ERROR_RATE_MIN;
}

export function isSlowdown(before: number, after: number): boolean {
  return after >= before * SLOWDOWN_FACTOR_MIN && after - before >= SLOWDOWN_SECONDS_MIN;
}

export function isSlower({ latency }: ServiceRow): boolean {
  const { before = 0, after = 0 } = latency?.shift ?? {};
  return isSlowdown(before, after);
}

/** How many requests suffer at least. A higher p90 proves that for a tenth. */
function affectedRequests(row: ServiceRow): number {
  return (isFailing(row) ? row.failures : 0) + (isSlower(row) ? (row.latency?.shift?.requests ?? 0) / 10 : 0);
}

/** The causes of the diagnosis come first, then services by the requests that suffer, then by traffic. */
export function compareByConcern(a: ServiceRow, b: ServiceRow): number {
  const rank = ({ causeRank }: ServiceRow) => causeRank ?? Number.MAX_SAFE_INTEGER;
  return rank(a) - rank(b) || affectedRequests(b) - affectedRequests(a) || b.requests - a.requests;
}
