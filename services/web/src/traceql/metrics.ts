// Metrics queries: their parts, their grouping, and the unit of their values.
import { closingIndex, type NestedToken, nestedTokens, splitHints } from './syntax.ts';

const FUNCTION = /^(rate|compare|(count|min|max|avg|sum|quantile|histogram)_over_time)$/;

/** A call of a metrics function. Offsets are those in the query. */
export interface MetricsCall {
  name: string;
  /** Its first argument. */
  field: string | undefined;
  by: string[];
  /** The offset of the `|` before it. */
  start: number;
  /** The offsets after its arguments, and after its `by (...)` if it has one. */
  argumentsEnd: number;
  end: number;
  depth: number;
}

/** The metrics functions in a query. A search has none. */
export function metricsCalls(query: string): MetricsCall[] {
  const all = nestedTokens(query);
  const after = (index: number) => (all[index]?.at ?? query.length) + 1;
  return all.flatMap(({ text: name, depth }, at) => {
    const bar = all[at - 1];
    if (!FUNCTION.test(name) || bar?.text !== '|' || all[at + 1]?.text !== '(') return [];
    const close = closingIndex(all, at + 1);
    const end = close >= 0 && all[close + 1]?.text === 'by' ? closingIndex(all, close + 2) : close;
    const names = (part: NestedToken[]) => part.filter(({ kind }) => kind === 'name').map(({ text }) => text);
    // `a || b` is one group.
    const by: string[] = [];
    for (const [index, { kind, text }] of all.entries()) {
      if (index <= close + 2 || index >= end || kind !== 'name') continue;
      by.push(all[index - 1]?.text === '||' ? `${by.pop()} || ${text}` : text);
    }
    const [field] = names(all.slice(at + 2, close));
    return { name, field, by, start: bar.at, argumentsEnd: after(close), end: after(end), depth };
  });
}

/** The search that selects the spans of a metrics query, and the rest. Arithmetic has no single search. */
export function splitMetrics(query: string): { selection: string; stages: string } | undefined {
  const [call, ...others] = metricsCalls(query);
  if (!call || call.depth > 0 || others.length > 0) return undefined;
  return { selection: query.slice(0, call.start).trim(), stages: query.slice(call.start) };
}

/** The query with all of its metrics functions grouped by these fields. */
export function withGrouping(query: string, fields: string[]): string {
  const by = fields.length > 0 ? ` by (${fields.join(', ')})` : '';
  return metricsCalls(query).reduceRight(
    (text, { argumentsEnd, end }) => text.slice(0, argumentsEnd) + by + text.slice(end),
    query,
  );
}

/** The query in which every metrics function only sees the spans that also pass this filter. */
export function withFilter(query: string, filter: string): string {
  return metricsCalls(query).reduceRight(
    (text, { start }) => `${text.slice(0, start)}| ${filter} ${text.slice(start)}`,
    query,
  );
}

/** The query for only the `count` highest series. */
export function withTopk(query: string, count: number): string {
  const [body, hints] = splitHints(query);
  return `${splitMetrics(body) ? body : `(${body})`} | topk(${count})${hints}`;
}

/** `ratio` is 1 for all, `percent` is 100. */
export type Unit = 'rate' | 'count' | 'seconds' | 'bytes' | 'ratio' | 'percent' | 'number';

export function fieldUnit(field = ''): Unit {
  if (/^((span:|trace:)?duration|traceDuration|event:timeSinceStart)$/.test(field)) return 'seconds';
  return /[._](bytes|body\.size|content_length)$/.test(field) ? 'bytes' : 'number';
}

function callUnit({ name, field }: MetricsCall): Unit {
  if (name === 'rate') return 'rate';
  return /^(count|histogram|compare)/.test(name) ? 'count' : fieldUnit(field);
}

/** The unit of the values of a metrics query. Where arithmetic leaves it in doubt, it is `number`. */
export function unitOf(query: string): Unit {
  const calls = metricsCalls(query);
  // What is left without filters and calls is arithmetic and second stages.
  const rest = calls
    .reduceRight((text, { start, end }) => `${text.slice(0, start)}#${text.slice(end)}`, query)
    .replace(/"(?:\\.|[^"\\])*"|`[^`]*`/g, '')
    .replace(/\{[^}]*\}|\s/g, '');
  if (/#[^#]*\|count\(\)[^#]*$/.test(rest)) return 'count';
  const units = calls.map(callUnit);
  const [first = 'number'] = units;
  const isUniform = units.every(unit => unit === first);
  const factors =
    rest
      .replace(/[<>=]=?[\d.\w/*]+/g, '')
      .match(/[*/]/g)
      ?.sort()
      .join('') ?? '';
  if (factors === '') return isUniform ? first : 'number';
  const isQuotient = /#[^#]*\/\(+[^#]*#/.test(rest);
  const isShare = isQuotient && isUniform && (first === 'rate' || first === 'count');
  if (isShare && factors === '/') return 'ratio';
  if (isShare && factors === '*/' && /\*100(?![\d.])|(?<![\d.])100\*/.test(rest)) return 'percent';
  const isMean = isQuotient && factors === '/' && units.length === 2 && units[1] === 'count';
  return isMean && first !== 'rate' ? first : 'number';
}
