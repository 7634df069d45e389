// The figures of all services over a range, and which services need attention. The server computes every
// percentile from the spans of the period that it is shown for: percentiles cannot be combined afterwards.
import { type Incomplete, json, type KeyValue, metrics, type Series, seconds, textOf } from '../api.ts';
import { stepOf } from '../search/heat.ts';
import type { Span } from '../time.ts';

const SERVICE = 'resource.service.name';
const ENVIRONMENTS = ['resource.deployment.environment.name', 'resource.deployment.environment'];
/** A service is judged by the requests and messages that it handles; one that handles none, by all its spans. */
const HANDLED = '(kind = server || kind = consumer)';
/** Up to this many names are listed in a query. */
const NAMES_PER_QUERY_MAX = 50;
const SPARKLINE_STEPS = 30;

export interface ServiceCounts {
  name: string;
  handlesRequests: boolean;
  requests: number;
  failures: number;
}

/** In seconds. */
export interface ServiceLatency {
  p50: number;
  p99: number;
  /** The p90 of the last quarter of the range and of its first half, if both have enough requests. */
  shift?: { before: number; after: number; requests: number };
}

export interface Scope {
  range: Span;
  environment: string;
}

interface InstantSeries {
  labels: KeyValue[];
  value?: number | string;
}

const labelOf = ({ labels }: { labels: KeyValue[] }, key: string) =>
  textOf(labels.find(label => label.key === key)?.value);
const equals = (field: string, value: string) => `${field} = ${JSON.stringify(value)}`;
const anyOf = (conditions: string[]) => `(${conditions.join(' || ')})`;

function queryOf({ environment }: Scope, conditions: string[], aggregate: string): string {
  const inEnvironment = environment && anyOf(ENVIRONMENTS.map(field => equals(field, environment)));
  return `{ ${[inEnvironment, ...conditions].filter(Boolean).join(' && ')} } | ${aggregate} by (${SERVICE})`;
}

/** Runs instant queries by service, and notes whether an answer was incomplete. */
class InstantQueries {
  incomplete: Incomplete = {};

  constructor(
    private readonly scope: Scope,
    private readonly signal: AbortSignal,
  ) {}

  async run(conditions: string[], aggregate: string, range = this.scope.range): Promise<InstantSeries[]> {
    const parameters = { q: queryOf(this.scope, conditions, aggregate), ...seconds(range) };
    const { series = [], ...rest } = await json<{ series?: InstantSeries[] } & Incomplete>(
      'api/metrics/query',
      parameters,
      { signal: this.signal },
    );
    if (rest.status === 'PARTIAL') this.incomplete = rest;
    return series;
  }

  async count(conditions: string[], range?: Span): Promise<Map<string, number>> {
    return byService(await this.run(conditions, 'count_over_time()', range));
  }
}

function byService(series: InstantSeries[], quantile?: number): Map<string, number> {
  const wanted = series.filter(each => quantile === undefined || Number(labelOf(each, 'p')) === quantile);
  return new Map(wanted.map(each => [labelOf(each, SERVICE), Number(each.value ?? 0)]));
}

export async function loadCounts(
  scope: Scope,
  signal: AbortSignal,
): Promise<{ services: ServiceCounts[] } & Incomplete> {
  const queries = new InstantQueries(scope, signal);
  const [spans, failedSpans, requests, failedRequests] = await Promise.all([
    queries.count([]),
    queries.count(['status = error']),
    queries.count([HANDLED]),
    queries.count([HANDLED, 'status = error']),
  ]);
  const services = [...spans].map(([name, count]) => {
    const handlesRequests = requests.has(name);
    const failures = (handlesRequests ? failedRequests : failedSpans).get(name) ?? 0;
    return { name, handlesRequests, requests: requests.get(name) ?? count, failures };
  });
  return { ...queries.incomplete, services };
}

/** The services that are judged by the same spans, with the conditions that select those. */
function groupsOf(services: ServiceCounts[]): { names: string[]; conditions: string[] }[] {
  return [true, false].flatMap(handlesRequests => {
    const names = services.filter(each => each.handlesRequests === handlesRequests).map(({ name }) => name);
    const conditions = handlesRequests ? [HANDLED] : [];
    if (names.length <= NAMES_PER_QUERY_MAX) conditions.push(anyOf(names.map(name => equals(SERVICE, name))));
    return names.length > 0 ? [{ names, conditions }] : [];
  });
}

/** A p90 of fewer requests is too noisy to compare. */
export const SHIFT_REQUESTS_MIN = 50;

export async function loadLatencies(
  scope: Scope,
  services: ServiceCounts[],
  signal: AbortSignal,
): Promise<{ latencies: Map<string, ServiceLatency> } & Incomplete> {
  const queries = new InstantQueries(scope, signal);
  const { from, to } = scope.range;
  const latencies = new Map<string, ServiceLatency>();
  const loads = groupsOf(services).map(async ({ names, conditions }) => {
    const loadPart = async (range: Span) => {
      const p90 = queries.run(conditions, 'quantile_over_time(duration, .9)', range).then(byService);
      const [values, counts] = await Promise.all([p90, queries.count(conditions, range)]);
      return (name: string) => ({ p90: values.get(name) ?? NaN, requests: counts.get(name) ?? 0 });
    };
    const [whole, early, late] = await Promise.all([
      queries.run(conditions, 'quantile_over_time(duration, .5, .99)'),
      loadPart({ from, to: (from + to) / 2 }),
      loadPart({ from: to - (to - from) / 4, to }),
    ]);
    const [p50, p99] = [byService(whole, 0.5), byService(whole, 0.99)];
    for (const name of names) {
      const [before, after] = [early(name), late(name)];
      const isComparable = Math.min(before.requests, after.requests) >= SHIFT_REQUESTS_MIN;
      latencies.set(name, {
        p50: p50.get(name) ?? NaN,
        p99: p99.get(name) ?? NaN,
        ...(isComparable && { shift: { before: before.p90, after: after.p90, requests: after.requests } }),
      });
    }
  });
  await Promise.all(loads);
  return { ...queries.incomplete, latencies };
}

/** Values per step, NaN where there is none. */
export interface ServiceHistory {
  requests: number[];
  errorRate: number[];
  p99: number[];
}

/** Loads sparklines, which only the rows that are shown need. */
export async function loadHistories(scope: Scope, services: ServiceCounts[], signal: AbortSignal) {
  const step = stepOf(scope.range, SPARKLINE_STEPS);
  // The last step is left out unless it is complete, or every line would end in a drop.
  const first = Math.floor(scope.range.from / 1e3 / step) + 1;
  const length = Math.max(1, Math.floor(scope.range.to / 1e3 / step) - first + 1);
  const load = async (conditions: string[], aggregate: string, missing: number) => {
    const query = `${queryOf(scope, conditions, aggregate)} with(exemplars=false)`;
    const { series } = await metrics(query, scope.range, step, signal);
    const samples = new Map<string, Series['samples']>(
      series.map(each => [labelOf(each, SERVICE), each.samples]),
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
  for (const { names, conditions } of groupsOf(services)) {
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

export async function loadEnvironments(range: Span, signal: AbortSignal): Promise<string[]> {
  const load = (field: string) =>
    json<{ tagValues?: { value: string }[] }>(`api/v2/search/tag/${field}/values`, seconds(range), {
      signal,
    });
  const answers = await Promise.all(ENVIRONMENTS.map(load));
  return [...new Set(answers.flatMap(({ tagValues = [] }) => tagValues.map(({ value }) => value)))].sort();
}
