// The figures and the health of all services, and their sparklines.
import { json, metrics, seconds, textOf } from '../api.ts';
import type {
  RangeSeries,
  ServiceHealth,
  ServiceHealthQuery,
  ServiceHealthResponse,
} from '../generated/api.ts';
import { stepOf } from '../search/heat.ts';
import type { Span } from '../time.ts';
import { allOf, anyOf, equals, SERVICE_FIELD } from '../traceql/compose.ts';

const SPARKLINE_STEPS = 30;

export interface Scope {
  range: Span;
  environment: string;
}

/** Those that need attention come first. */
export function loadServices(filter: ServiceHealthQuery, range: Span, signal: AbortSignal) {
  return json<ServiceHealthResponse>('api/service-health', { ...filter, ...seconds(range) }, { signal });
}

const serviceOf = ({ labels }: RangeSeries) => textOf(labels.find(({ key }) => key === SERVICE_FIELD)?.value);

/** The services that are judged by the same spans, with the conditions that select those. */
function groupsOf(services: ServiceHealth[], filters: ServiceHealthResponse['filters']) {
  return (['requests', 'spans'] as const).flatMap(unit => {
    const names = services.filter(each => each.unit === unit).map(({ name }) => name);
    const conditions = [filters[unit], anyOf(...names.map(name => equals(SERVICE_FIELD, name)))];
    return names.length > 0 ? [{ names, conditions }] : [];
  });
}

/** Values per step, NaN where there is none. */
export interface ServiceHistory {
  requests: number[];
  errorRate: number[];
  p99: number[];
}

/** Loads sparklines, which only the rows that are shown need. */
export async function loadHistories(
  services: ServiceHealth[],
  filters: ServiceHealthResponse['filters'],
  range: Span,
  signal: AbortSignal,
) {
  const step = stepOf(range, SPARKLINE_STEPS);
  // The last step is left out unless it is complete, or every line would end in a drop.
  const first = Math.floor(range.from / 1e3 / step) + 1;
  const length = Math.max(1, Math.floor(range.to / 1e3 / step) - first + 1);
  const load = async (conditions: string[], aggregate: string, missing: number) => {
    const query = `{ ${allOf(...conditions)} } | ${aggregate} by (${SERVICE_FIELD}) with(exemplars=false)`;
    const { series } = await metrics(query, range, step, signal);
    const samples = new Map<string, RangeSeries['samples']>(
      series.map(each => [serviceOf(each), each.samples]),
    );
    return (name: string) => {
      const values = new Array<number>(length).fill(missing);
      for (const { timestampMs, value } of samples.get(name) ?? []) {
        const at = Math.round(Number(timestampMs) / 1e3 / step) - first;
        if (at >= 0 && at < length) values[at] = Number(value ?? 0);
      }
      return values;
    };
  };
  const histories = new Map<string, ServiceHistory>();
  for (const { names, conditions } of groupsOf(services, filters)) {
    const [requestsOf, failuresOf, p99Of] = await Promise.all([
      load(conditions, 'count_over_time()', 0),
      load([...conditions, 'status = error'], 'count_over_time()', 0),
      load(conditions, 'quantile_over_time(duration, .99)', NaN),
    ]);
    for (const name of names) {
      const requests = requestsOf(name);
      const errorRate = failuresOf(name).map((failures, at) => failures / (requests[at] || 1));
      histories.set(name, { requests, errorRate, p99: p99Of(name) });
    }
  }
  return histories;
}
