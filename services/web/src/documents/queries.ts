// TraceQL for the charts whose figures come from other routes, so that they can be kept like any other.
import type { CauseImpact, LinkedCount, RequestMetric, SloReport } from '../generated/api.ts';
import { ALL_SCOPES } from '../scope.ts';
import { narrow } from '../traceql/conditions.ts';
import { allOf, equals, ofService, pipe } from '../traceql/syntax.ts';
import type { KeptQuery } from './keep.tsx';

const REQUESTS = '(kind = server || kind = consumer)';

const shareOf = (part: string, all: string) => `(${pipe(part, 'rate()')}) / (${pipe(all, 'rate()')})`;

/** The spans of a figure in its scope, without its time range. */
export function keptSpans({ q, environment = '', namespace = '' }: LinkedCount, stage: string): KeptQuery {
  return { query: pipe(q, stage), scope: { environment, namespace } };
}

/** An alert rule has 4 KiB, with escaped quotes and its other fields. */
const QUERY_CHARS_MAX = 3_000;

/** The share of failed spans has its filter twice, and that of a queue or a host is long. */
export function errorsQuery(all: string): KeptQuery {
  const failed = narrow(all, 'status = error');
  const query = shareOf(failed, all);
  if (query.length <= QUERY_CHARS_MAX) return { query };
  return { query: pipe(failed, 'rate()'), substitute: 'Failures per second' };
}

/** The queries of an SLO have its scope. Its budget covers weeks, which is more than a step or a window. */
export function sloQueries({
  query: { bad, total },
  target,
}: SloReport): Record<'budget' | 'burn', KeptQuery> {
  const [share, allowed] = [shareOf(bad, total), (1 - target).toFixed(10).replace(/0+$/, '')];
  return {
    budget: { query: share, scope: ALL_SCOPES, substitute: 'Share of bad requests' },
    burn: { query: `${share} / ${allowed}`, scope: ALL_SCOPES },
  };
}

const STAGES: Partial<Record<RequestMetric, string>> = {
  p50: 'quantile_over_time(duration, .5)',
  p90: 'quantile_over_time(duration, .9)',
  p99: 'quantile_over_time(duration, .99)',
  mean: 'avg_over_time(duration)',
  per_minute: 'rate()',
};

/** The figure of a diagnosis for the requests that a cause affects or, without one, for those of `searched`. */
export function figureQuery(figure: RequestMetric, affected?: CauseImpact, searched?: string): KeptQuery {
  const { service, operation, spans, bad_spans: bad } = affected ?? {};
  const named =
    service !== undefined &&
    `{ ${allOf(ofService(service), operation ? equals('name', operation) : REQUESTS)} }`;
  const all = spans?.q ?? (named || (searched ? narrow(searched, REQUESTS) : '{ nestedSetParent < 0 }'));
  const scope = spans && {
    scope: { environment: spans.environment ?? '', namespace: spans.namespace ?? '' },
  };
  const stage = STAGES[figure];
  if (stage) return { query: pipe(all, stage), ...scope };
  if (bad) return { query: shareOf(bad.q, all), ...scope };
  if (figure === 'error_rate') return { ...errorsQuery(all), ...scope };
  return { query: pipe(all, 'rate()'), substitute: 'Requests per second', ...scope };
}
