// Requests for metrics, and the text of their values.

import { type Incomplete, json, seconds, textOf } from '../api.ts';
import { maxAge } from '../freshness.ts';
import type { MetricsInstantResponse, MetricsRangeResponse } from '../generated/api.ts';
import { place } from '../route.ts';
import { scopeQuery } from '../scope.ts';
import { bytes, duration, exactCount, percent, type Span, short } from '../time.ts';
import { type Condition, labelCondition } from '../traceql/conditions.ts';
import type { Unit } from '../traceql/metrics.ts';
import { pipe, splitHints } from '../traceql/syntax.ts';

const EXEMPLARS = 40;

/**
 * Whether the figures of a search may be estimates. Before anything is typed, they are about all spans of the
 * range, and the viewer has not asked for them.
 */
export function mayEstimate(search: string): boolean {
  return /^\s*(\{\s*\})?\s*$/.test(search) && !place.value.query.has('exact');
}

const estimation = (isAllowed: boolean) => (isAllowed ? { estimate: true, max_age: maxAge() } : {});

/** One value for each series, over the whole range. */
export function queryInstant(q: string, range: Span, signal: AbortSignal, estimate = false) {
  const parameters = { q, ...scopeQuery(), ...seconds(range), ...estimation(estimate) };
  return json<MetricsInstantResponse>('api/metrics/query', parameters, { signal });
}

export function queryRange(q: string, range: Span, step: number, signal: AbortSignal, estimate = false) {
  const parameters = {
    q,
    ...scopeQuery(),
    ...seconds(range),
    step,
    exemplars: EXEMPLARS,
    ...estimation(estimate),
  };
  return json<MetricsRangeResponse>('api/metrics/query_range', parameters, { signal });
}

/** A metrics query on the spans that a search can find: each counts once, whatever its sampling weight. */
export function unweighted(search: string, stages: string): string {
  return `${pipe(splitHints(search)[0], stages)} with(extrapolate=false)`;
}

/** The first of these responses that lacks something. */
export function incompleteOf(...responses: Incomplete[]): Incomplete {
  const partial = responses.find(({ status }) => status === 'PARTIAL');
  return partial ? { status: 'PARTIAL', message: partial.message ?? '' } : {};
}

export interface ValueCount {
  text: string;
  condition: Condition;
  count: number;
}

/** The values in a count by one field, the most frequent first. */
export function valueCounts(response: MetricsInstantResponse, field: string): ValueCount[] {
  return response.series
    .map(({ labels: [label], value }) => ({
      text: textOf(label?.value),
      condition: labelCondition(field, label?.value),
      count: Number(value ?? 0),
    }))
    .filter(({ condition, count }) => condition.value !== 'nil' && count > 0)
    .sort((a, b) => b.count - a.count || a.text.localeCompare(b.text));
}

/** A count with all of its digits, unless it is an estimate. */
export const shownCount = (count: number, isEstimate: boolean | undefined) =>
  isEstimate ? `~${short(count)}` : exactCount(count);

const significant = (value: number) => value.toLocaleString('en-US', { maximumSignificantDigits: 3 });
const compact = (value: number) => (Math.abs(value) < 1 ? significant(value) : short(value));
const share = (value: number) =>
  Math.abs(value) < 1e-6 || (value > 0.999 && value < 1) ? percent(value) : `${significant(value * 100)}%`;

export const FORMATS: Record<Unit, (value: number) => string> = {
  rate: value => `${compact(value)}/s`,
  count: compact,
  seconds: value => duration(value * 1e9),
  bytes: value => bytes(Math.round(value)),
  ratio: share,
  percent: value => share(value / 100),
  number: compact,
};
