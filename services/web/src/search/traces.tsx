// The result of a search as traces: the heatmap, what sets some spans apart, and the list.

import { useRef } from 'preact/hooks';
import { KeepButtons } from '../documents/keep.tsx';
import type { SearchResponse } from '../generated/api.ts';
import { change, countParameter, href, place, setRange, written as writtenRange } from '../route.ts';
import { zone } from '../settings.ts';
import { Button, Card, IconButton, Skeleton } from '../shell/components.tsx';
import { Icon } from '../shell/icon.tsx';
import { Empty, Failure, Lacking, Warning } from '../shell/notices.tsx';
import { countOf, fixedRange, partsOf, type Span } from '../time.ts';
import { type Condition, narrow } from '../traceql/conditions.ts';
import { suggestNames } from '../traceql/keys.ts';
import { isComplete, pipe, quote, SERVICE_FIELD } from '../traceql/syntax.ts';
import { type Cached, requestKey, useCached } from './cache.ts';
import { ComparisonCard } from './comparison.tsx';
import { Export } from './export.tsx';
import { type FoundTraces, type SearchRequest, SORTS, search } from './found.ts';
import { type Box, durationsOf, heatOf, ROOT_SPANS, written } from './heat.ts';
import { HEATMAP_HEIGHT, Heatmap } from './heatmap.tsx';
import { acrossSpans, type Input } from './input.ts';
import { FORMATS, mayEstimate, queryInstant, shownCount, unweighted } from './metrics.ts';
import type { Selection } from './operations.ts';
import { Results } from './results.tsx';

const PAGE_SIZE = 50;
const LIMIT_MAX = 2000;
const WEEK = 7 * 864e5;
/** What is compared if the query is empty: the work of each service, which has its version and pod. */
const ENTRY_SPANS = '{ kind = server || kind = consumer || nestedSetParent < 0 }';

export interface TraceSearch extends Cached<FoundTraces> {
  request: SearchRequest;
  limit: number;
}

/** The address repeats the text, so that the next one that is typed is searched within the range again. */
export function searchesEverything(): boolean {
  const { query } = place.value;
  return Boolean(query.get('q')) && query.get('everywhere') === query.get('q');
}

/** Without a range, the list is of everything that is stored. */
export function ListActions({ query, range }: { query: string; range: Span | undefined }) {
  return (
    <>
      {!range && <Button onClick={() => change({ everywhere: undefined })}>Back to the time range</Button>}
      <Export query={query} range={range} />
    </>
  );
}

/** Runs the search with the box, order and length that the address asks for, if it is `enabled`. */
export function useTraceSearch(
  query: string,
  range: Span,
  box: Box | undefined,
  enabled: boolean,
): TraceSearch {
  const parameters = place.value.query;
  const request: SearchRequest = {
    query: box ? narrow(query || ROOT_SPANS, ...durationsOf(box)) : query,
    range: box ?? range,
    sort: SORTS.find(sort => sort === parameters.get('sort')) ?? 'start',
    order: parameters.get('order') === 'asc' ? 'asc' : 'desc',
    ...(!box && searchesEverything() && { allTime: true }),
  };
  const limit = countParameter('limit', PAGE_SIZE, LIMIT_MAX);
  // An error in an unfinished query would otherwise be about the added stage.
  const sent = isComplete(request.query)
    ? pipe(request.query, `select(${SERVICE_FIELD}, name, statusMessage)`)
    : request.query;
  const key = requestKey(['search', request]);
  const last = useRef<{ key: string; response: FoundTraces } | undefined>(undefined);
  const earlier = last.current?.key === key ? last.current.response : undefined;
  const found = useCached<FoundTraces>(enabled ? [key, limit] : undefined, (abort, soFar) =>
    search({ ...request, query: sent }, limit, earlier, abort, soFar),
  );
  if (found.value && !found.loading) last.current = { key, response: found.value };
  // While a further page loads, or after it has failed, the earlier ones are still right.
  return { ...(earlier && { value: earlier }), ...found, isStale: found.isStale && !earlier, request, limit };
}

interface Props {
  input: Input;
  range: Span;
  box: Box | undefined;
  found: TraceSearch;
  onFilter: (conditions: Condition[], isNarrower: boolean) => void;
}

export function Traces({ input, range, box, found, onFilter }: Props) {
  const { query } = input;
  const parameter = place.value.query.get('about');
  const about = parameter === 'slow' || parameter === 'errors' ? parameter : undefined;
  if (found.error && !found.value) return <Failure error={found.error} />;
  if (!found.loading && found.value?.traces.length === 0 && !box) {
    return <NoTraces input={input} request={found.request} response={found.value} />;
  }
  if (found.request.allTime) return <List found={found} />;
  const actions = box ? (
    <a href={href('diagnose', { q: query || undefined, ...fixedRange(box) })}>What changed at that time?</a>
  ) : (
    <>
      {about === 'errors' && <a href={href('errors')}>Errors by cause</a>}
      <IconButton
        icon="close"
        class="icon small"
        title="Close"
        onClick={() => change({ about: undefined })}
      />
    </>
  );
  const selection: Selection | undefined = box ? { kind: 'box', box } : about && { kind: about };
  return (
    <>
      <Durations query={query} range={range} box={box} about={about} />
      {selection && (
        <ComparisonCard
          query={query || (box ? ROOT_SPANS : ENTRY_SPANS)}
          {...{ selection, range, actions, onFilter }}
        />
      )}
      <List found={found} />
    </>
  );
}

function Durations({
  query,
  range,
  box,
  about,
}: Pick<Props, 'range' | 'box'> & { query: string; about: string | undefined }) {
  const estimate = mayEstimate(query);
  const heat = useCached(['heat', query, range, estimate], abort =>
    heatOf(query || ROOT_SPANS, range, abort, estimate),
  );
  const onBox = (next: Box | undefined) =>
    change({ box: next && written(next), about: undefined, limit: undefined });
  const question = (key: string, title: string) => (
    <Button
      class="small"
      aria-pressed={about === key}
      onClick={() => change({ about: about === key ? undefined : key, box: undefined })}
    >
      {title}
    </Button>
  );
  const clock = (time: number) => partsOf(time, zone.value === 'utc').time;
  const hint = box ? (
    <Button class="small" aria-pressed title="Clear the box" onClick={() => onBox(undefined)}>
      {FORMATS.seconds(box.low)} to {FORMATS.seconds(box.high)}, {clock(box.from)} to {clock(box.to)}
      <Icon name="close" />
    </Button>
  ) : (
    <span class="wide">
      of {query ? 'matching' : 'root'} spans{heat.value?.isEstimate && ', estimated'}. Draw a box to filter
      and compare.
    </span>
  );
  const actions = (
    <>
      {heat.value?.isEstimate && (
        <Button
          class="small"
          title="Reads all spans of the time range, for the filters too"
          onClick={() => change({ exact: '1' })}
        >
          Count exactly
        </Button>
      )}
      {question('slow', 'What is slow?')}
      {question('errors', 'What fails?')}
      <KeepButtons query={pipe(query || ROOT_SPANS, 'histogram_over_time(duration)')} />
    </>
  );
  return (
    <Card title="Durations" hint={hint} actions={actions}>
      {heat.error && <Failure error={heat.error} />}
      <Lacking of={heat.value} />
      {!heat.value && !heat.error && <Skeleton height={HEATMAP_HEIGHT - 8} />}
      {heat.value && (
        <div class={heat.isStale ? 'search-stale' : ''}>
          <Heatmap heat={heat.value} show={FORMATS.seconds} box={box} onBox={onBox} />
        </div>
      )}
    </Card>
  );
}

/** How far back a running search has got, once it has needed more than one request. */
function progressOf(response: SearchResponse | undefined): string {
  const nanos = response?.searchedAfterUnixNano;
  if (!nanos) return 'Searching…';
  const { date, time } = partsOf(Number(nanos) / 1e6, zone.value === 'utc');
  return `Searching before ${date} ${time}…`;
}

function List({ found }: { found: TraceSearch }) {
  const { value, error, loading, isStale, request, limit } = found;
  const { query, range, allTime } = request;
  const estimate = mayEstimate(query);
  const total = useCached(allTime ? undefined : ['count', query, range, estimate], abort =>
    queryInstant(unweighted(query, 'count_over_time()'), range, abort, estimate),
  );
  const traces = value?.traces ?? [];
  const hasMore = value?.hasMore || (loading && limit > PAGE_SIZE);
  const matches = Number(total.value?.series[0]?.value ?? 0);
  const counted = total.value?.estimated
    ? `${shownCount(matches, true)} spans`
    : countOf(matches, 'matching span');
  const spans = !allTime && total.value && !total.isStale && counted;
  const status = [
    loading ? progressOf(value) : `${value?.hasMore ? 'First ' : ''}${countOf(traces.length, 'trace')}`,
    spans && `${total.value?.status ? 'at least ' : ''}${spans} in all`,
  ];
  return (
    <Card
      title={allTime ? 'Traces of any time' : 'Traces'}
      hint={<span role="status">{status.filter(Boolean).join(' · ')}</span>}
      actions={<ListActions query={query} range={allTime ? undefined : range} />}
      flush
    >
      <Lacking of={value} />
      <Warning of={value} />
      {traces.length === 0 && (loading ? <Skeleton lines={6} /> : <Empty title="No traces in the box" />)}
      {traces.length > 0 && (
        <div class={isStale ? 'search-stale' : ''}>
          <Results traces={traces} request={request} />
        </div>
      )}
      {error && <Failure error={error} />}
      {hasMore && !isStale && !error && (
        <footer class="search-footer">
          {limit < LIMIT_MAX ? (
            <Button onClick={() => loading || change({ limit: String(limit + PAGE_SIZE) }, true)}>
              {loading ? 'Loading…' : 'Show more'}
            </Button>
          ) : (
            <small>The list ends here. Narrow the search, or export all of it.</small>
          )}
        </footer>
      )}
    </Card>
  );
}

const SHOWN_QUERY_CHARS_MAX = 600;

function NoTraces({
  input,
  request,
  response,
}: {
  input: Input;
  request: SearchRequest;
  response: SearchResponse;
}) {
  const { range, allTime } = request;
  const { text, query, selection } = input;
  const wider = acrossSpans(selection);
  const mayBeMessage = query !== text && !text.startsWith('"') && /\s-|[=<>]|\bNOT\b/.test(text);
  const suggested = useCached(query ? ['suggestions', query, range] : undefined, abort =>
    suggestNames(query, range, abort),
  );
  return (
    <Card>
      <Lacking of={response} />
      <Empty title={allTime ? 'No stored traces match' : 'No traces match'}>
        {!suggested.isStale && suggested.value?.map(suggestion => <p key={suggestion}>{suggestion}</p>)}
        {query !== text && (
          <p class="faint wrap">
            Searched for{' '}
            <code>
              {query.length > SHOWN_QUERY_CHARS_MAX ? `${query.slice(0, SHOWN_QUERY_CHARS_MAX)}…` : query}
            </code>
          </p>
        )}
        <p class="faint">
          All words and conditions must hold for the same span, within the time range. Only attributes with{' '}
          <code>any.</code> may be on another one.
        </p>
        <div class="toolbar">
          {!allTime && range.to - range.from < WEEK && writtenRange.value.to === 'now' && (
            <Button onClick={() => setRange({ from: 'now-7d', to: 'now' })}>Search the last 7 days</Button>
          )}
          {!allTime && query !== '' && (
            <Button onClick={() => change({ everywhere: text })}>Search everything stored</Button>
          )}
          {wider && <Button onClick={() => change({ q: wider })}>Look on all spans of each trace</Button>}
          {mayBeMessage && (
            <Button onClick={() => change({ q: quote(text) })}>Search for exactly this text</Button>
          )}
        </div>
      </Empty>
    </Card>
  );
}
