// Rate, errors and latency of the spans that match a filter. The server computes every percentile from the spans
// of the period and the group that it is shown for: percentiles cannot be combined afterwards.
import { type Incomplete, type KeyValue, metrics, textOf } from '../api.ts';
import type { InstantSeries, RangeSeries } from '../generated/api.ts';
import { stepOf } from '../search/heat.ts';
import { incompleteOf, labelOf, queryInstant } from '../search/metrics.ts';
import type { Span } from '../time.ts';
import { allOf, anyOf, equals, escapeRegex } from '../traceql/compose.ts';
import { quote } from '../traceql/syntax.ts';

export interface Figures {
  requests: number;
  failures: number;
  /** In seconds; NaN without requests. */
  p50: number;
  p99: number;
}

export interface Group extends Figures {
  /** The values of all fields that were grouped by. */
  key: string;
  /** The first of those that the spans have. */
  name: string;
  /** Selects the spans with that value. */
  condition: string;
}

export interface Breakdown extends Incomplete {
  groups: Group[];
  /** Whether there may be more groups than these. */
  isTruncated: boolean;
}

export const GROUPS_MAX = 100;
const VALUE_LENGTH_MAX = 200;
/** Proxies commonly refuse longer addresses than 8 kB. */
const CONDITIONS_BYTES_MAX = 4000;
const CHART_STEPS = 90;
const QUANTILES = 'quantile_over_time(duration, .5, .99)';

const quantileOf = ({ labels }: { labels: KeyValue[] }) => Number(textOf(labelOf(labels, 'p')));

/** A long value, such as a statement, is matched by its start. */
function conditionOf(field: string, value: string): string {
  const characters = [...value];
  if (characters.length <= VALUE_LENGTH_MAX) return equals(field, value);
  return `${field} =~ ${quote(`(?s)${escapeRegex(characters.slice(0, VALUE_LENGTH_MAX).join(''))}.*`)}`;
}

function identify({ labels }: InstantSeries, fields: string[]): Pick<Group, 'key' | 'name' | 'condition'> {
  const values = fields.map(field => textOf(labelOf(labels, field)));
  // If all fields are missing, the server writes `nil` for the first.
  const at = values.findIndex(value => value !== '' && value !== 'nil');
  const [field, name = ''] = [fields[at], values[at]];
  return { key: JSON.stringify(values), name, condition: field ? conditionOf(field, name) : '' };
}

const byClause = (fields: string[]) => (fields.length > 0 ? ` by (${fields.join(', ')})` : '');

async function loadGroups(filter: string, fields: string[], range: Span, signal: AbortSignal) {
  const load = (condition: string, aggregate: string) =>
    queryInstant(`{ ${allOf(filter, condition)} } | ${aggregate}${byClause(fields)}`, range, signal);
  const [requests, failures, quantiles] = await Promise.all([
    load('', 'count_over_time()'),
    load('status = error', 'count_over_time()'),
    load('', QUANTILES),
  ]);
  const byKey = (series: InstantSeries[]) =>
    new Map(series.map(each => [identify(each, fields).key, Number(each.value ?? 0)]));
  const failed = byKey(failures.series);
  const [p50, p99] = [0.5, 0.99].map(p => byKey(quantiles.series.filter(each => quantileOf(each) === p)));
  const groups = requests.series.map((series): Group => {
    const group = identify(series, fields);
    return {
      ...group,
      requests: Number(series.value ?? 0),
      failures: failed.get(group.key) ?? 0,
      p50: p50?.get(group.key) ?? NaN,
      p99: p99?.get(group.key) ?? NaN,
    };
  });
  return {
    ...incompleteOf(requests, failures, quantiles),
    groups: groups.filter(group => group.requests > 0),
  };
}

export async function loadTotals(
  filter: string,
  range: Span,
  signal: AbortSignal,
): Promise<Figures & Incomplete> {
  const { groups, ...status } = await loadGroups(filter, [], range, signal);
  return { ...status, ...(groups[0] ?? { requests: 0, failures: 0, p50: NaN, p99: NaN }) };
}

function batchesOf(conditions: string[]): string[][] {
  const batches: string[][] = [];
  let bytes = Infinity;
  for (const condition of new Set(conditions)) {
    const size = encodeURIComponent(condition).length;
    if (bytes + size > CONDITIONS_BYTES_MAX) {
      batches.push([]);
      bytes = 0;
    }
    batches.at(-1)?.push(condition);
    bytes += size;
  }
  return batches;
}

/** The figures of the busiest or slowest groups. Values with IDs in them can make millions of groups. */
export async function loadBreakdown(
  filter: string,
  fields: string[],
  rankBy: 'requests' | 'p99',
  range: Span,
  signal: AbortSignal,
): Promise<Breakdown> {
  const aggregate = rankBy === 'p99' ? 'quantile_over_time(duration, .99)' : 'count_over_time()';
  const top = await queryInstant(
    `{ ${filter} } | ${aggregate}${byClause(fields)} | topk(${GROUPS_MAX})`,
    range,
    signal,
  );
  if (top.series.length < GROUPS_MAX) {
    return { ...(await loadGroups(filter, fields, range, signal)), isTruncated: false };
  }
  const wanted = top.series.map(series => identify(series, fields)).filter(({ condition }) => condition);
  const parts = await Promise.all(
    batchesOf(wanted.map(({ condition }) => condition)).map(batch =>
      loadGroups(allOf(filter, anyOf(...batch)), fields, range, signal),
    ),
  );
  const found = new Map(parts.flatMap(part => part.groups).map(group => [group.key, group]));
  const groups = wanted.flatMap(({ key }) => found.get(key) ?? []);
  return { ...incompleteOf(top, ...parts), groups, isTruncated: true };
}

/** Values per step, NaN where there is none. */
export interface History extends Incomplete {
  /** The end of each step, in seconds since 1970. */
  times: number[];
  rate: number[];
  errorRate: number[];
  p50: number[];
  p99: number[];
}

export function chartStepOf(range: Span): number {
  // Steps of whole minutes are answered from the counts per minute, without reading spans.
  const step = stepOf(range, CHART_STEPS);
  return range.to - range.from >= 30 * 6e4 ? Math.max(60, step) : step;
}

export async function loadHistory(filter: string, range: Span, signal: AbortSignal): Promise<History> {
  const step = chartStepOf(range);
  const load = (condition: string, aggregate: string) =>
    metrics(`{ ${allOf(filter, condition)} } | ${aggregate} with(exemplars=false)`, range, step, signal);
  const [requests, failures, quantiles] = await Promise.all([
    load('', 'count_over_time()'),
    load('status = error', 'count_over_time()'),
    load('', QUANTILES),
  ]);
  // The current step counts for the time that has passed of it, once that is long enough to give a rate.
  const now = Date.now() / 1e3;
  const first = Math.ceil(range.from / 1e3 / step) + 1;
  const last = Math.ceil(Math.min(range.to / 1e3, now - step / 2) / step);
  const ends = Array.from({ length: Math.max(0, last - first + 1) }, (_, at) => (first + at) * step);
  const valuesOf = (series: RangeSeries | undefined, missing: number) => {
    const byEnd = new Map(
      series?.samples.map(each => [Number(each.timestampMs) / 1e3, Number(each.value ?? 0)]),
    );
    return ends.map(end => byEnd.get(end) ?? missing);
  };
  const counts = valuesOf(requests.series[0], 0);
  const percentile = (p: number) =>
    valuesOf(
      quantiles.series.find(each => quantileOf(each) === p),
      NaN,
    );
  return {
    ...incompleteOf(requests, failures, quantiles),
    times: ends.map(end => Math.min(end, now)),
    rate: ends.map((end, at) => (counts[at] ?? 0) / (step - Math.max(0, end - now))),
    errorRate: valuesOf(failures.series[0], 0).map((failed, at) => failed / (counts[at] ?? 0)),
    p50: percentile(0.5),
    p99: percentile(0.99),
  };
}
