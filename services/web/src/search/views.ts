// The ways to look at a search: as traces, as spans, or as one of three charts.
import { narrow } from '../traceql/conditions.ts';
import { withGrouping } from '../traceql/metrics.ts';
import { pipe, splitHints } from '../traceql/syntax.ts';

export const VIEWS = {
  traces: 'Traces',
  spans: 'Spans',
  rate: 'Rate',
  errors: 'Error rate',
  latency: 'Latency',
};
export type View = keyof typeof VIEWS;

export function viewOf(parameter: string | null): View {
  return parameter !== null && Object.hasOwn(VIEWS, parameter) ? (parameter as View) : 'traces';
}

/** The metrics query for a chart of a search. */
export function chartQuery(search: string, view: Exclude<View, 'traces' | 'spans'>, by: string[]): string {
  const [body, hints] = splitHints(search);
  const queries = {
    rate: pipe(body, 'rate()'),
    errors: `(${pipe(narrow(body, 'status = error'), 'rate()')}) / (${pipe(body, 'rate()')})`,
    latency: pipe(body, 'quantile_over_time(duration, .5, .9, .99)'),
  };
  return withGrouping(queries[view], by) + hints;
}
