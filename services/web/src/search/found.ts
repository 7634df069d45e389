// Traces that a search finds, as they come in.

import { distinctTraces, type Incomplete, inParts, Refusal, request, seconds } from '../api.ts';
import type { MatchedTrace, SearchErrorEvent, SearchResponse } from '../generated/api.ts';
import { scopeQuery } from '../scope.ts';
import type { Span } from '../time.ts';
import { incompleteOf } from './metrics.ts';

/** What the message of a search that ran out of time names as missing. */
const UNSEARCHED_TRACES = 'older traces';

/** Around the matches of a search, so that a chart has some steps. */
const MARGIN_MS = 300_000;

export const SORTS = ['start', 'duration', 'spans'] as const;
export type Sort = (typeof SORTS)[number];

export interface SearchRequest {
  query: string;
  range: Span;
  sort: Sort;
  order: 'asc' | 'desc';
  /** Whether everything that is stored is searched, instead of the range. */
  allTime?: boolean;
}

export function totalOf(trace: MatchedTrace, count: 'spanCount' | 'errorCount'): number {
  return Object.values(trace.serviceStats ?? {}).reduce((sum, stats) => sum + (stats[count] ?? 0), 0);
}

const SORT_KEYS: Record<Sort, (trace: MatchedTrace) => number> = {
  start: trace => Number(trace.startTimeUnixNano),
  duration: trace => trace.durationMs ?? 0,
  spans: trace => totalOf(trace, 'spanCount'),
};

/** The result of a search. One whose range was too long for a single request has no cursor to continue at. */
export type FoundTraces = SearchResponse & { hasMore?: boolean };

/** The first `limit` traces of a search, in a range of any length. */
export async function search(
  searched: SearchRequest,
  limit: number,
  earlier: SearchResponse | undefined,
  abort: AbortSignal,
  soFar: (response: FoundTraces) => void,
): Promise<FoundTraces> {
  const { range, sort, order } = searched;
  const merge = (parts: SearchResponse[]): FoundTraces => {
    const traces = sorted(distinctTraces(parts.flatMap(part => part.traces)), searched);
    const hasMore = traces.length > limit || parts.some(part => part.nextCursor);
    return { traces: traces.slice(0, limit), metrics: {}, hasMore, ...incompleteOf(...parts) };
  };
  let whole: SearchResponse | undefined;
  const load = async (part: Span, before: SearchResponse[]) => {
    if (part === range) {
      whole = await searchRange(searched, limit, earlier, abort, soFar);
      return whole;
    }
    if (sort === 'start' && merge(before).hasMore) return undefined;
    const report = (latest: SearchResponse) => soFar(merge([...before, latest]));
    return searchRange({ ...searched, range: part }, limit, undefined, abort, report);
  };
  const parts = await inParts(range, load, order);
  return whole ? { ...whole, hasMore: whole.nextCursor !== undefined } : merge(parts);
}

/** From the oldest to the newest trace that a search of everything finds. */
export async function rangeOfMatches(query: string, abort: AbortSignal): Promise<Span | undefined> {
  const first = async (order: SearchRequest['order']) => {
    const everything = { query, range: { from: 0, to: 0 }, sort: 'start', order, allTime: true } as const;
    return (await searchRange(everything, 1, undefined, abort, () => {})).traces;
  };
  const ends = (await Promise.all([first('asc'), first('desc')])).flat();
  if (ends.length === 0) return undefined;
  const startOf = (trace: MatchedTrace) => Number(trace.startTimeUnixNano) / 1e6;
  return {
    from: Math.min(...ends.map(startOf)) - MARGIN_MS,
    to: Math.max(...ends.map(trace => startOf(trace) + (trace.durationMs ?? 0))) + MARGIN_MS,
  };
}

function sorted(traces: MatchedTrace[], { sort, order }: Pick<SearchRequest, 'sort' | 'order'>) {
  const [key, sign] = [SORT_KEYS[sort], order === 'asc' ? 1 : -1];
  return traces.toSorted((a, b) => sign * (key(a) - key(b)));
}

/**
 * The same in a range that the server accepts. It continues after `earlier`, a shorter result of the same request,
 * and after each response that ran out of time. It reports what it has whenever there is more.
 */
async function searchRange(
  searched: SearchRequest,
  limit: number,
  earlier: SearchResponse | undefined,
  abort: AbortSignal,
  soFar: (response: SearchResponse) => void,
): Promise<SearchResponse> {
  let head: SearchResponse =
    earlier?.nextCursor && earlier.traces.length < limit ? earlier : { traces: [], metrics: {} };
  for (;;) {
    head = await nextPage(searched, limit, head, abort, soFar);
    if (!head.searchedAfterUnixNano || head.traces.length >= limit) return head;
  }
}

/** The traces that a response had no time for are not missing, because the next one has them. */
function withoutTimeout({ status, message = '' }: SearchResponse): Incomplete {
  const rest = message.split('; ').filter(part => !part.startsWith(UNSEARCHED_TRACES));
  return status && rest.length > 0 ? { status, message: rest.join('; ') } : {};
}

async function nextPage(
  { query, range, sort, order, allTime }: SearchRequest,
  limit: number,
  head: SearchResponse,
  abort: AbortSignal,
  soFar: (response: SearchResponse) => void,
): Promise<SearchResponse> {
  const missing = limit - head.traces.length;
  const times = allTime ? {} : seconds(range);
  const parameters = { q: query || '{}', ...scopeQuery(), ...times, limit: missing, spss: 1 };
  const response = await request(
    'api/search',
    { ...parameters, sort, order, cursor: head.nextCursor },
    { accept: 'text/event-stream', signal: abort },
  );
  const known = new Set(head.traces.map(({ traceID }) => traceID));
  const traces = new Map<string, MatchedTrace>();
  let last: SearchResponse = head;
  for await (const { event, data } of eventsOf(response)) {
    if (event === 'error') throw new Refusal(data.status, data.message);
    for (const trace of data.traces) {
      // The last events repeat all traces in the server's order, which is finer than these keys.
      traces.delete(trace.traceID);
      if (!known.has(trace.traceID)) traces.set(trace.traceID, trace);
    }
    const page = sorted([...traces.values()], { sort, order }).slice(0, missing);
    const { status: _status, message: _message, ...rest } = data;
    last = { ...rest, ...incompleteOf(withoutTimeout(data), head), traces: [...head.traces, ...page] };
    const { searchedAfterUnixNano } = head;
    soFar({ ...(searchedAfterUnixNano && { searchedAfterUnixNano }), ...last });
  }
  return last;
}

type SentEvent = { event: 'error'; data: SearchErrorEvent } | { event: ''; data: SearchResponse };

async function* eventsOf(response: Response): AsyncGenerator<SentEvent> {
  const reader = response.body?.getReader();
  const decoder = new TextDecoder();
  let text = '';
  while (reader) {
    const { done, value } = await reader.read();
    text += decoder.decode(value, { stream: !done });
    const events = text.split('\n\n');
    text = events.pop() ?? '';
    for (const event of events) yield parsed(event);
    if (done) return;
  }
}

function parsed(event: string): SentEvent {
  const lines = event.split('\n');
  const data = lines.find(line => line.startsWith('data: '))?.slice(6) ?? '{}';
  return { event: lines.includes('event: error') ? 'error' : '', data: JSON.parse(data) };
}
