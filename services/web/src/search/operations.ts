// Compares like with like: the slow, failed or boxed spans of an operation with its other spans. Across
// operations, a comparison would only find that a request differs from a call to a cache.
import { attribute, type Incomplete, textOf } from '../api.ts';
import type { InstantSeries } from '../generated/api.ts';
import type { Span } from '../time.ts';
import {
  type Condition,
  conditionsOf,
  expressionOf,
  filterOf,
  labelCondition,
  narrow,
  withoutCondition,
} from '../traceql/conditions.ts';
import { SERVICE_FIELD, splitHints } from '../traceql/syntax.ts';
import { byImportance, type Differences, differencesOf } from './difference.ts';
import { type Box, durationsOf } from './heat.ts';
import { incompleteOf, queryInstant, unweighted } from './metrics.ts';

export type Selection =
  | { kind: 'slow' | 'errors' }
  | { kind: 'box'; box: Box }
  /** The slow spans of the services that the spans of the query, or those in the box, call. */
  | { kind: 'callees'; box: Box | undefined };

export interface Operation {
  service: string;
  name: string;
  kind: string;
  conditions: Condition[];
  /** For slow spans: the duration in seconds from which they count as slow. */
  threshold?: number;
}

export interface Comparison extends Incomplete {
  operations: (Operation & Differences)[];
  /** Whether there are more operations than were compared. */
  hasMore: boolean;
}

interface Scope {
  query: string;
  range: Span;
}

const GROUP = [SERVICE_FIELD, 'name', 'kind'];
const BY = `by (${GROUP.join(', ')})`;
/** Fields that only repeat that a span failed. */
const OUTCOME = /status_code$|^statusMessage$|^span\.error$/;
const CANDIDATES_MAX = 30;
const OPERATIONS_MAX = 6;
const VALUES_MAX = 30;
const QUANTILES = [0.25, 0.5, 0.75, 0.9, 0.95, 0.99];

function operationOf({ labels }: InstantSeries): Operation {
  const [service = '', name = '', kind = ''] = GROUP.map(field => textOf(attribute(labels, field)));
  return {
    service,
    name,
    kind,
    conditions: GROUP.map(field => labelCondition(field, attribute(labels, field))),
  };
}

const nanosOf = (millis: number) => `${Math.round(millis)}000000`;

const filterText = ({ conditions }: Operation) => conditions.map(expressionOf).join(' && ');

/**
 * Where slow begins, from the durations at `QUANTILES`: in the widest gap between them if there is a clear
 * one, so that a slow third is not cut in two, and else at p90.
 */
export function slowThreshold(durations: number[]): number {
  const gaps = durations.slice(1).map((upper, at) => ({ upper, lower: durations[at] ?? 0 }));
  const [widest] = gaps
    .filter(({ lower }) => lower > 0)
    .sort((a, b) => b.upper / b.lower - a.upper / a.lower);
  const isClear = widest && widest.upper >= 2 * widest.lower;
  const threshold = isClear
    ? Math.sqrt(widest.upper * widest.lower)
    : (durations[QUANTILES.indexOf(0.9)] ?? 0);
  return Number(threshold.toPrecision(3));
}

/**
 * Of the operations that take the most time in `candidates`, those whose durations in `query` vary the most.
 */
async function slowOperations(candidates: Scope, { query, range }: Scope, abort: AbortSignal) {
  const stages = `sum_over_time(duration) ${BY} | topk(${CANDIDATES_MAX})`;
  const totals = await queryInstant(unweighted(candidates.query, stages), candidates.range, abort);
  if (totals.series.length === 0) return { operations: [], ...incompleteOf(totals) };
  const any = totals.series.map(series => `(${filterText(operationOf(series))})`).join(' || ');
  const stage = `quantile_over_time(duration, ${QUANTILES.join(', ')}) ${BY}`;
  const quantiles = await queryInstant(unweighted(narrow(query, `(${any})`), stage), range, abort);
  const operations = totals.series
    .map(total => {
      const operation = operationOf(total);
      const durations = quantiles.series
        .filter(series => filterText(operationOf(series)) === filterText(operation))
        .map(({ value }) => Number(value ?? 0))
        .sort((a, b) => a - b);
      const spread = Math.log((durations.at(-2) ?? 0) / (durations[0] ?? 0)) || 0;
      // The root keeps entry points, which include the time of all that they call, from crowding out the rest.
      const score = spread * Number(total.value ?? 0) ** 0.25;
      return { ...operation, threshold: slowThreshold(durations), score };
    })
    .sort((a, b) => b.score - a.score);
  return { operations, ...incompleteOf(totals, quantiles) };
}

/** The operations that have the most spans in a search. */
async function frequentOperations({ query, range }: Scope, abort: AbortSignal) {
  const stages = `count_over_time() ${BY} | topk(${OPERATIONS_MAX + 1})`;
  const counts = await queryInstant(unweighted(query, stages), range, abort);
  const operations = counts.series.sort((a, b) => Number(b.value) - Number(a.value)).map(operationOf);
  return { operations, ...incompleteOf(counts) };
}

export async function compareOperations(
  query: string,
  selection: Selection,
  range: Span,
  abort: AbortSignal,
): Promise<Comparison> {
  const box = 'box' in selection ? selection.box : undefined;
  const selected = box ? durationsOf(box) : selection.kind === 'errors' ? ['status = error'] : [];
  const inside = { query: narrow(splitHints(query)[0], ...selected), range: box ?? range };
  // With a bound on the duration in the query, slow spans would only be compared with slow ones.
  const bounds = conditionsOf(query).filter(({ field }) => field === 'duration');
  const scope = { query: selection.kind === 'callees' ? '' : bounds.reduce(withoutCondition, query), range };
  const found = await (selection.kind === 'callees'
    ? slowOperations({ ...inside, query: `(${inside.query}) >> { kind = server }` }, scope, abort)
    : selection.kind === 'slow'
      ? slowOperations(inside, scope, abort)
      : frequentOperations(inside, abort));
  const window =
    selection.kind === 'box' ? `, ${nanosOf(inside.range.from)}, ${nanosOf(inside.range.to)}` : '';
  const compared = await Promise.all(
    found.operations.slice(0, OPERATIONS_MAX).map(async (operation: Operation) => {
      const { threshold } = operation;
      const filter = filterOf(
        threshold === undefined ? selected : [`duration > ${Math.round(threshold * 1e9)}ns`],
      );
      const stage = `compare(${filter}, ${VALUES_MAX}${window})`;
      const compareWithin = async (search: string) => {
        const response = await queryInstant(
          unweighted(narrow(search, filterText(operation)), stage),
          range,
          abort,
        );
        const differences = differencesOf(response.series);
        const fields = differences.fields.filter(
          ({ field }) => selection.kind !== 'errors' || !OUTCOME.test(field),
        );
        return { ...operation, ...differences, fields, ...incompleteOf(response) };
      };
      const result = await compareWithin(scope.query);
      // A search for errors has no spans that succeeded, but the operation may.
      return selection.kind === 'errors' && result.rest === 0 ? compareWithin('') : result;
    }),
  );
  const operations = compared.sort(({ fields: [a] }, { fields: [b] }) =>
    a && b ? byImportance(a, b) : Number(!a) - Number(!b),
  );
  return {
    operations,
    hasMore: found.operations.length > OPERATIONS_MAX,
    ...incompleteOf(found, ...compared),
  };
}
