// The slowest or fastest spans of a search. They are all in the traces that rank first by their spans.
import { attribute, distinctTraces, type Incomplete, inParts, json, seconds, textOf } from '../api.ts';
import type { MatchedSpan, MatchedTrace, SearchResponse } from '../generated/api.ts';
import { scopeQuery } from '../scope.ts';
import { duration, type Span } from '../time.ts';
import { isComplete, pipe } from '../traceql/syntax.ts';
import type { SearchRequest } from './found.ts';
import { incompleteOf } from './metrics.ts';

/** The default of `querier.query.spans_per_spanset_max`. */
const SPANS_PER_TRACE_MAX = 100;

export interface SpanRow {
  trace: MatchedTrace;
  span: MatchedSpan;
  nanos: number;
}

export interface SpanRows extends Incomplete {
  rows: SpanRow[];
  hasMore: boolean;
}

type Order = SearchRequest['order'];

/** Up to `limit` spans. The list ends early where a span that the response lacks could come next. */
export function rankSpans(response: SearchResponse, order: Order, limit: number): SpanRows {
  const keyOf = (span?: MatchedSpan) => Number(span?.durationNanos ?? 0) * (order === 'asc' ? 1 : -1);
  const sets = response.traces.flatMap(trace => (trace.spanSets ?? []).map(set => ({ trace, ...set })));
  const cutAt = sets
    .filter(({ spans, matched }) => spans.length < matched)
    .map(({ spans }) => keyOf(spans.at(-1)));
  const end = Math.min(...cutAt);
  const all = sets
    .flatMap(({ trace, spans }) => spans.map(span => ({ trace, span, nanos: Math.abs(keyOf(span)) })))
    .filter(({ span }) => keyOf(span) <= end)
    .sort((a, b) => keyOf(a.span) - keyOf(b.span));
  const hasMore = all.length > limit || cutAt.length > 0 || response.nextCursor !== undefined;
  return { rows: all.slice(0, limit), hasMore, ...incompleteOf(response) };
}

export async function loadSpans(
  { query, range, order, allTime }: Omit<SearchRequest, 'sort'>,
  columns: string[],
  limit: number,
  signal: AbortSignal,
): Promise<SpanRows> {
  const search = query || '{}';
  // An error in an unfinished query would otherwise be about the added stage.
  const q = isComplete(search) && columns.length > 0 ? pipe(search, `select(${columns.join(', ')})`) : search;
  const parameters = { q, sort: 'span_duration', order, limit, ...scopeQuery() };
  const load = (part: Span, spss: number) =>
    json<SearchResponse>('api/search', { ...parameters, ...(!allTime && seconds(part)), spss }, { signal });
  const parts = await inParts(range, part =>
    load(part, Math.min(limit, SPANS_PER_TRACE_MAX)).catch(error => {
      // Only the refusal tells that an operator has lowered the limit.
      const allowed = /exceeds max spss (\d+)/.exec(String(error));
      if (!allowed) throw error;
      return load(part, Number(allowed[1]));
    }),
  );
  const traces = distinctTraces(parts.flatMap(part => part.traces));
  const unfinished = parts.find(part => part.nextCursor);
  return rankSpans({ metrics: {}, ...unfinished, ...incompleteOf(...parts), traces }, order, limit);
}

/** The fields that a response has outside of the attributes of a span. */
const INTRINSICS: [RegExp, (row: SpanRow) => string | undefined][] = [
  [/^(span:)?name$/, ({ span }) => span.name],
  [/^(span:)?duration$/, ({ nanos }) => duration(nanos)],
  [/^span:id$/, ({ span }) => span.spanID.padStart(16, '0')],
  [/^trace:id$/, ({ trace }) => trace.traceID.padStart(32, '0')],
  [/^(trace:)?rootName$/, ({ trace }) => trace.rootTraceName],
  [/^(trace:rootService|rootServiceName)$/, ({ trace }) => trace.rootServiceName],
  [/^trace(:d|D)uration$/, ({ trace }) => (trace.durationMs ? `${trace.durationMs} ms` : '<1 ms')],
];

export function cellText(row: SpanRow, field: string): string {
  const intrinsic = INTRINSICS.find(([names]) => names.test(field));
  if (intrinsic) return intrinsic[1](row) ?? '';
  const key = field
    .replace(/^(parent\.)?(span|resource|event|link|instrumentation)?\.|^span:(?=status|kind)/, '$1')
    .replace(/\\(.)|"/g, '$1');
  return textOf(attribute(row.span.attributes ?? [], key));
}
