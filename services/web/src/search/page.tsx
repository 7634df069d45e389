// The search: one field for everything, filters to click, durations over time, and the newest traces.
import { useMemo, useRef } from 'preact/hooks';
import { Refusal } from '../api.ts';
import { useLoad } from '../load.ts';
import { change, go, href, place, refreshed, span, tenant, written } from '../route.ts';
import { zone } from '../settings.ts';
import { Empty, Failure, Lacking } from '../shell/notices.tsx';
import { duration, partsOf } from '../time.ts';
import { withCondition } from '../traceql/conditions.ts';
import { Editor } from '../traceql/editor.tsx';
import { traceIdIn } from '../traceql/trace-id.ts';
import { Comparison } from './compare.tsx';
import { slowest } from './difference.ts';
import { Filters } from './filters.tsx';
import { type SearchAnswer, search } from './found.ts';
import { type Box, heatOf, readBox, written as writtenBox } from './heat.ts';
import { Heatmap } from './heatmap.tsx';
import { Results } from './results.tsx';
import { Welcome } from './welcome.tsx';

const LIMIT = 100;
const LIMIT_MAX = 1000;
const COLUMNS = 90;

/** Opens what was typed: a trace, or the traces that a query finds. */
export function open(text: string): void {
  const id = traceIdIn(text);
  if (id) {
    go(`trace/${id.trace}`, { span: id.span });
    return;
  }
  // Words alone are looked for in names.
  const isWords = /^[\p{L}\d][\p{L}\d\s_./-]*$/u.test(text);
  const pattern = JSON.stringify(`(?i).*${text.replace(/[.\\]/g, '\\$&')}.*`);
  const query = isWords ? `{ name =~ ${pattern} || resource.service.name =~ ${pattern} }` : text;
  go('search', { q: query });
}

export function SearchPage() {
  const { query: parameters } = place.value;
  const query = parameters.get('q') ?? '';
  const limit = Math.min(LIMIT_MAX, Number(parameters.get('limit')) || LIMIT);
  const { from, to } = written.value;
  // `now` is a new moment only when something is asked again.
  const range = useMemo(span, [from, to, query, refreshed.value, zone.value]);
  const key = [tenant.value, query, range.from, range.to].join('|');
  const found = useLoad<SearchAnswer>(`${key}|${limit}`, (abort, soFar) =>
    search(query, range, limit, abort, soFar),
  );
  const heat = useLoad(found.error ? undefined : key, abort => heatOf(query, range, COLUMNS, abort));
  const refusal = found.error instanceof Refusal && found.error.position ? found.error : undefined;
  const traces = found.value?.traces ?? [];
  const set = (next: string) => change({ q: next, box: undefined, about: undefined });
  // Kept during a refresh, which would otherwise take the command away while somebody copies it.
  const isEmpty = useRef(false);
  if (!found.loading) isEmpty.current = !found.error && traces.length === 0;
  if (isEmpty.current && query === '') return <Welcome />;
  return (
    <div class="search">
      <Editor value={query} error={refusal} onSubmit={open} />
      <div class="columns">
        <details class="fold" open={innerWidth > 800}>
          <summary>Filters</summary>
          <Filters query={query} onChange={set} />
        </details>
        <div class="found">
          {found.error && !refusal && <Failure error={found.error} />}
          <Lacking of={found.value} />
          {heat.value && heat.value.most > 0 && !found.error && (
            <Heatmap heat={heat.value} box={readBox(parameters.get('box'))} onBox={selectBox} />
          )}
          {heat.error && !found.error && <Failure error={heat.error} />}
          <Selected query={query} range={range} />
          {!found.error && (
            <div class="line">
              <span role="status">
                {found.loading ? 'Searching…' : ''} {traces.length}
                {traces.length === limit ? ' newest' : ''} {traces.length === 1 ? 'trace' : 'traces'}
              </span>
              <span class="faint">What is different about</span>
              <button type="button" onClick={() => change({ about: 'errors', box: undefined })}>
                errors
              </button>
              <button type="button" onClick={() => change({ about: 'slow', box: undefined })}>
                slow spans
              </button>
              <span class="faint wide">or draw a box above</span>
            </div>
          )}
          {traces.length > 0 && <Results traces={traces} />}
          {traces.length >= limit && limit < LIMIT_MAX && (
            <button type="button" onClick={() => change({ limit: String(limit * 2) }, true)}>
              Show more
            </button>
          )}
          {!found.loading && !found.error && traces.length === 0 && (
            <Empty title="No traces match">
              <p>Choose a longer time range, or remove a condition.</p>
            </Empty>
          )}
        </div>
      </div>
    </div>
  );
}

function selectBox(box: Box | undefined): void {
  change({ box: box && writtenBox(box), about: undefined });
}

/** The comparison that the link asks for. */
function Selected({ query, range }: { query: string; range: { from: number; to: number } }) {
  const { query: parameters } = place.value;
  const box = readBox(parameters.get('box'));
  const about = parameters.get('about');
  const shared = {
    query,
    range,
    onFilter: (condition: { field: string; operator: string; value: string }) =>
      change({ q: withCondition(query, condition), box: undefined, about: undefined }),
    onClose: () => change({ box: undefined, about: undefined }),
  };
  if (box) {
    const clock = (at: number) => partsOf(at, zone.value === 'utc').time;
    const title = `${duration(box.low * 1e9)} to ${duration(box.high * 1e9)}, ${clock(box.from)} to ${clock(box.to)}`;
    // The bound of a row belongs to it.
    const low = box.low > 0 ? `duration > ${nanos(box.low)} && ` : '';
    const selection = `{ ${low}duration <= ${nanos(box.high)} }`;
    const iso = (at: number) => new Date(at).toISOString();
    const why = href('diagnose', { q: query || undefined, from: iso(box.from), to: iso(box.to) });
    const actions = <a href={why}>What changed at that time?</a>;
    return <Comparison {...shared} title={title} selection={selection} window={box} actions={actions} />;
  }
  if (about === 'errors') return <Comparison {...shared} title="Errors" selection="{ status = error }" />;
  if (about === 'slow') return <Slow {...shared} />;
  return null;
}

const nanos = (seconds: number) => `${Math.round(seconds * 1e9)}ns`;

type Shared = Pick<Parameters<typeof Comparison>[0], 'query' | 'range' | 'onFilter' | 'onClose'>;

/** Compares the slowest tenth with the rest. */
function Slow(shared: Shared) {
  const { query, range } = shared;
  const key = `slow|${query}|${range.from}|${range.to}`;
  const limit = useLoad(key, abort => slowest(query, range, abort));
  if (limit.error) return <Failure error={limit.error} />;
  if (!limit.value) return null;
  const title = `Spans of ${duration(limit.value * 1e9)} and more, the slowest tenth`;
  return <Comparison {...shared} title={title} selection={`{ duration >= ${nanos(limit.value)} }`} />;
}
