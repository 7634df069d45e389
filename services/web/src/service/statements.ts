// Rate, errors and latency of the statements of a database, by their patterns. Rollups lack statements, so these come from spans.
import { attribute, type Incomplete, type KeyValue, textOf } from '../api.ts';
import type { InstantSeries } from '../generated/api.ts';
import { STATEMENT } from '../generated/attributes.ts';
import { incompleteOf, queryInstant } from '../search/metrics.ts';
import type { Span } from '../time.ts';
import { allOf, anyOf, equals, escapeRegex, innermostCalls, inScope, quote } from '../traceql/syntax.ts';
import type { Group } from './breakdown.tsx';

export interface Statement extends Group {
  /** The pattern of the name of its spans. */
  operation: string;
}

interface Statements extends Incomplete {
  groups: Statement[];
  /** Whether there may be more groups than these. */
  isTruncated: boolean;
}

export const GROUPS_MAX = 100;
const VALUE_LENGTH_MAX = 200;
/** Proxies commonly refuse longer addresses than 8 kB. */
const CONDITIONS_BYTES_MAX = 4000;
const NAME = 'pattern(name)';
const FIELDS = [...inScope('span', STATEMENT).map(field => `pattern(${field})`), NAME];
const BY = ` by (${FIELDS.join(', ')})`;
const TOTAL_TIME = 'sum_over_time(duration)';
const QUANTILES = 'quantile_over_time(duration, .5, .99)';

const quantileOf = ({ labels }: { labels: KeyValue[] }) => Number(textOf(attribute(labels, 'p')));

/** A long value, such as a statement, is matched by its start. */
function conditionOf(field: string, value: string): string {
  const characters = [...value];
  if (characters.length <= VALUE_LENGTH_MAX) return equals(field, value);
  return `${field} =~ ${quote(`(?s)${escapeRegex(characters.slice(0, VALUE_LENGTH_MAX).join(''))}.*`)}`;
}

function identify({ labels }: InstantSeries): Pick<Group, 'key' | 'name' | 'condition'> {
  const values = FIELDS.map(field => textOf(attribute(labels, field)));
  // If all fields are missing, the server writes `nil` for the first.
  const at = values.findIndex(value => value !== '' && value !== 'nil');
  const [field, name = ''] = [FIELDS[at], values[at]];
  return { key: JSON.stringify(values), name, condition: field ? conditionOf(field, name) : '' };
}

/** TraceQL for the queries that meet a condition, which may be empty. */
type Selector = (condition: string) => string;

/** Comparing spans with each other is slow, so that is only done if there are layers of spans. */
async function chooseSelector(filter: string, range: Span, signal: AbortSignal): Promise<Selector> {
  const isInner = anyOf(...inScope('parent.span', STATEMENT).map(field => `${field} != ""`));
  const inner = await queryInstant(`{ ${allOf(filter, isInner)} } | count_over_time()`, range, signal);
  return inner.series.some(series => Number(series.value ?? 0) > 0)
    ? condition => innermostCalls(filter, condition)
    : condition => `{ ${allOf(filter, condition)} }`;
}

async function loadGroups(select: Selector, wanted: string, range: Span, signal: AbortSignal) {
  const load = (condition: string, aggregate: string) =>
    queryInstant(`${select(allOf(wanted, condition))} | ${aggregate}${BY}`, range, signal);
  const [requests, failures, quantiles, times] = await Promise.all([
    load('', 'count_over_time()'),
    load('status = error', 'count_over_time()'),
    load('', QUANTILES),
    load('', TOTAL_TIME),
  ]);
  const byKey = (series: InstantSeries[]) =>
    new Map(series.map(each => [identify(each).key, Number(each.value ?? 0)]));
  const [failed, total] = [byKey(failures.series), byKey(times.series)];
  const [p50, p99] = [0.5, 0.99].map(p => byKey(quantiles.series.filter(each => quantileOf(each) === p)));
  const groups = requests.series.map((series): Statement => {
    const group = identify(series);
    const operation = textOf(attribute(series.labels, NAME));
    return {
      ...group,
      // An outer layer has the same statement, under another name.
      condition: group.name === operation ? group.condition : allOf(group.condition, equals(NAME, operation)),
      operation,
      requests: Number(series.value ?? 0),
      failures: failed.get(group.key) ?? 0,
      total: total.get(group.key) ?? 0,
      p50: p50?.get(group.key) ?? NaN,
      p99: p99?.get(group.key) ?? NaN,
    };
  });
  return {
    ...incompleteOf(requests, failures, quantiles, times),
    groups: groups.filter(group => group.requests > 0),
  };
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

/** The statements that take most time in all. Generated ones can have any number of patterns. */
export async function loadStatements(filter: string, range: Span, signal: AbortSignal): Promise<Statements> {
  const select = await chooseSelector(filter, range, signal);
  const top = await queryInstant(`${select('')} | ${TOTAL_TIME}${BY} | topk(${GROUPS_MAX})`, range, signal);
  if (top.series.length < GROUPS_MAX) {
    return { ...(await loadGroups(select, '', range, signal)), isTruncated: false };
  }
  const wanted = top.series.map(series => identify(series)).filter(({ condition }) => condition);
  const parts = await Promise.all(
    batchesOf(wanted.map(({ condition }) => condition)).map(batch =>
      loadGroups(select, anyOf(...batch), range, signal),
    ),
  );
  const found = new Map(parts.flatMap(part => part.groups).map(group => [group.key, group]));
  const groups = wanted.flatMap(({ key }) => found.get(key) ?? []);
  return { ...incompleteOf(top, ...parts), groups, isTruncated: true };
}
