// The result of a metrics query as rows of a table, each with its values over time.
import { attribute, type Incomplete, type KeyValue, Refusal, textOf } from '../api.ts';
import type { InstantSeries, RangeSeries, SeriesExemplar } from '../generated/api.ts';
import type { Span } from '../time.ts';
import { expressionOf, groupConditions } from '../traceql/conditions.ts';
import { metricsCalls, type Unit, unitOf, withFilter, withTopk } from '../traceql/metrics.ts';
import { stepOf } from './heat.ts';
import { incompleteOf, queryInstant, queryRange } from './metrics.ts';

/** The series that have the same labels, apart from their quantile. */
export interface Group {
  key: string;
  labels: KeyValue[];
  /** By column: the value over the whole range, and those at the times of the result. */
  totals: Map<string, number>;
  samples: Map<string, Map<number, number>>;
  exemplars: SeriesExemplar[];
}

export interface MetricsResult extends Incomplete {
  /** The query that ran, which has a `topk` if there were too many series. */
  query: string;
  /** The query for the steps. */
  drawn: string;
  isTruncated: boolean;
  unit: Unit;
  range: Span;
  step: number;
  /** When it was requested, in milliseconds. */
  now: number;
  /** Quantiles such as `p99`, the sides of `compare()`, or else a single `Value`. */
  columns: string[];
  groups: Group[];
  series: RangeSeries[];
}

export const VALUE = 'Value';
const COMPARE_COLUMNS = new Map([
  ['baseline', 'Baseline'],
  ['selection', 'Selection'],
]);
export const TOP_SERIES = 30;
const POINTS = 120;
export const LINES_MAX = 10;
/** Of more series than this, only those that can be drawn are fetched step by step. */
const SERIES_MAX = 100;

/** Runs a metrics query. `only` is the key of a group that must have its steps, even if it is not among the highest. */
export async function loadMetrics(
  query: string,
  range: Span,
  only: string | null,
  abort: AbortSignal,
): Promise<MetricsResult> {
  const [step, now] = [stepOf(range, POINTS), Date.now()];
  const all = await queryInstant(query, range, abort).catch(error => {
    if (error instanceof Refusal && error.message.includes('series_max')) return undefined;
    throw error;
  });
  const ran = all ? query : withTopk(query, TOP_SERIES);
  const instant = all ?? (await queryInstant(ran, range, abort));
  const hasSteps = metricsCalls(query).every(({ name }) => name !== 'compare');
  const drawn = drawnQuery(ran, instant.series, only);
  const ranged = hasSteps ? await queryRange(drawn, range, step, abort) : undefined;
  const series = ranged?.series ?? [];
  return {
    ...{ query: ran, drawn, isTruncated: !all, unit: unitOf(query), range, step, now, series },
    // The totals that `compare()` has for each attribute are no values of it.
    ...groupSeries(
      instant.series.filter(({ labels }) => hasSteps || columnOf(labels) !== VALUE),
      series,
    ),
    ...(instant.message && { message: instant.message }),
    ...incompleteOf(instant, ranged ?? {}),
  };
}

/** The groups from the highest value in a column to the lowest. Those without a value come last. */
export function rankGroups(groups: Group[], column: string): Group[] {
  const total = ({ totals }: Group) => totals.get(column) || 0;
  return groups.toSorted(
    (a, b) => Number(b.totals.has(column)) - Number(a.totals.has(column)) || total(b) - total(a),
  );
}

/** The query for only the groups that can be drawn, if there are many and the others do not affect them. */
export function drawnQuery(query: string, instant: InstantSeries[], only: string | null): string {
  const calls = metricsCalls(query);
  const by = calls[0]?.by ?? [];
  const areIndependent =
    by.length > 0 &&
    calls.every(call => call.by.join() === by.join() && call.name !== 'histogram_over_time') &&
    // A filter on events or links would change which one of them is counted.
    !by.some(field => /^(event|link)[.:]/.test(field)) &&
    !/\|\s*(topk|bottomk|count)\s*\(/.test(query.slice(calls[0]?.end));
  if (instant.length <= SERIES_MAX || !areIndependent) return query;
  const { columns, groups } = groupSeries(instant, []);
  const highest = columns.flatMap(column => rankGroups(groups, column).slice(0, LINES_MAX));
  const filters = [...new Set([...highest, ...groups.filter(({ key }) => key === only)])].map(
    ({ labels }) => `(${groupConditions(by, labels).map(expressionOf).join(' && ')})`,
  );
  return withFilter(query, `{ ${filters.join(' || ')} }`);
}

function columnOf(labels: KeyValue[]): string {
  const side = COMPARE_COLUMNS.get(textOf(attribute(labels, '__meta_type')));
  if (side) return side;
  const quantile = attribute(labels, 'p');
  return quantile ? `p${Number((Number(textOf(quantile)) * 100).toPrecision(8))}` : VALUE;
}

/** Totals come from the instant query alone: those of steps cannot be added up or averaged. */
export function groupSeries(
  instant: InstantSeries[],
  ranged: RangeSeries[],
): Pick<MetricsResult, 'columns' | 'groups'> {
  const groups = new Map<string, Group>();
  const own = (labels: KeyValue[]) =>
    labels.filter(({ key }) => !['p', '__name__', '__meta_type'].includes(key));
  const keyOf = (labels: KeyValue[]) =>
    own(labels)
      .map(({ key, value }) => `${key}=${JSON.stringify(Object.values(value ?? {})[0])}`)
      .join();
  const groupOf = (labels: KeyValue[]): Group => {
    const key = keyOf(labels);
    const group = groups.get(key) ?? {
      key,
      labels: own(labels),
      totals: new Map(),
      samples: new Map(),
      exemplars: [],
    };
    groups.set(key, group);
    return group;
  };
  for (const { labels, value } of instant) groupOf(labels).totals.set(columnOf(labels), Number(value ?? 0));
  for (const { labels, samples = [], exemplars = [] } of ranged) {
    // It may have no total: `topk` and `> 10` can hold in some steps, but not for the whole range.
    const group = groupOf(labels);
    group.samples.set(
      columnOf(labels),
      new Map(samples.map(({ timestampMs, value }) => [Number(timestampMs) / 1e3, Number(value ?? 0)])),
    );
    group.exemplars.push(...exemplars);
  }
  const columns = [...new Set([...instant, ...ranged].map(({ labels }) => columnOf(labels)))];
  return {
    columns: columns.sort((a, b) => Number(a.slice(1)) - Number(b.slice(1))),
    groups: [...groups.values()],
  };
}

/** The ends of the steps, in seconds. */
export function timesOf({ range, step }: MetricsResult): number[] {
  const first = (Math.floor(range.from / 1e3 / step) + 1) * step;
  const count = Math.max(1, Math.ceil((range.to / 1e3 - first) / step) + 1);
  return Array.from({ length: count }, (_, at) => first + at * step);
}

/** The groups of a result in another range, with the same steps. */
export async function loadSteps(range: Span, abort: AbortSignal, { drawn, step }: MetricsResult) {
  const found = await queryRange(drawn, range, step, abort);
  return { ...groupSeries([], found.series), ...incompleteOf(found) };
}
