// Counts spans by the customer, tenant or user of their traces.
import { type Incomplete, json, type Parameters, seconds } from '../api.ts';
import type { MetricsInstantResponse, TagNamesV2 } from '../generated/api.ts';
import { incompleteOf, unweighted, type ValueCount, valueCounts } from '../search/metrics.ts';
import type { Span } from '../time.ts';
import { fieldName } from '../traceql/keys.ts';

/** No convention names customers, so these are the usual words, the most telling first. */
const WORDS = ['customer', 'tenant', 'account', 'org(ani[sz]ation)?', 'merchant', 'workspace', '(end)?user'];
const IDENTITIES = ['[._-]?(uu)?id', '([._-]?(name|email|hash))?'].flatMap(suffix =>
  WORDS.map(word => new RegExp(`^(?!(db|cloud|process|aws)\\.)(.*[._-])?${word}${suffix}$`, 'i')),
);
const SUGGESTED_MAX = 4;
const VALUES_MAX = 100;

export interface IdentityCounts extends Incomplete {
  field: string;
  /** The most frequent first. */
  values: ValueCount[];
  distinct: number;
  /** The number of spans, including those without a value. */
  total: number;
}

/** The fields for those of the attributes that say on whose behalf a request was made. */
export function identityFields(names: string[]): string[] {
  const found = new Set(IDENTITIES.flatMap(pattern => names.filter(name => pattern.test(name))));
  return [...found].slice(0, SUGGESTED_MAX).map(name => fieldName('any', name));
}

export async function loadIdentityFields(range: Span, signal: AbortSignal): Promise<string[]> {
  const { scopes } = await json<TagNamesV2>('api/v2/search/tags', seconds(range), { signal });
  return identityFields(
    scopes.flatMap(({ name, tags }) => (name === 'span' || name === 'resource' ? (tags ?? []) : [])),
  );
}

export async function countIdentities(
  query: string,
  field: string,
  parameters: Parameters,
  signal: AbortSignal,
): Promise<IdentityCounts> {
  const count = (stages: string) =>
    json<MetricsInstantResponse>(
      'api/metrics/query',
      { ...parameters, q: unweighted(query, `count_over_time() ${stages}`) },
      { signal },
    );
  const sum = ({ series }: MetricsInstantResponse) =>
    series.reduce((all, { value }) => all + Number(value ?? 0), 0);
  const top = await count(`by (${field}) | topk(${VALUES_MAX})`);
  const values = valueCounts(top, field);
  if (top.series.length < VALUES_MAX)
    return { field, values, distinct: values.length, total: sum(top), ...incompleteOf(top) };
  const [distinct, total] = await Promise.all([count(`by (${field}) | count()`), count('')]);
  return { field, values, distinct: sum(distinct), total: sum(total), ...incompleteOf(top, distinct, total) };
}
