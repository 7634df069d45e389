// The search: one field for everything, facets, and the result as traces or as a chart.
import { useRef } from 'preact/hooks';
import { Refusal } from '../api.ts';
import { KeepButtons } from '../documents/keep.tsx';
import { change, href, place, type Query } from '../route.ts';
import { Button, Skeleton, Tabs } from '../shell/components.tsx';
import { Copy } from '../shell/copy.tsx';
import { Failure, ScopeNotice } from '../shell/notices.tsx';
import { fixedRange } from '../time.ts';
import { type Condition, groupConditions } from '../traceql/conditions.ts';
import { Coloured, Editor } from '../traceql/editor.tsx';
import { metricsCalls, withGrouping } from '../traceql/metrics.ts';
import { useCached, usePinnedRange } from './cache.ts';
import { Charts } from './charts.tsx';
import { Facets } from './facets.tsx';
import { fieldsParameter } from './fields.ts';
import { rangeOfMatches } from './found.ts';
import { type Box, readBox } from './heat.ts';
import { addConditions, EMPTY_INPUT, type SpanSelection, selectionText, useInput } from './input.ts';
import { open } from './open.ts';
import { loadMetrics } from './series.ts';
import type { TracesLink } from './series-table.tsx';
import { SpanTable } from './span-table.tsx';
import { searchesEverything, Traces, useTraceSearch } from './traces.tsx';
import { chartQuery, VIEWS, type View, viewOf } from './views.ts';
import { Welcome } from './welcome.tsx';

const EXAMPLES = ['error=true', 'duration>1s kind=server', '"connection refused"', '{} | rate() by (name)'];
/** Without a query, a box is drawn around root spans. */
const ROOTS = addConditions([], { field: 'nestedSetParent', operator: '<', value: '0' });
const FAILED: Condition = { field: 'status', operator: '=', value: 'error' };
/** Parameters that lose their meaning with another query or view. */
const RESET: Query = { limit: undefined, series: undefined };

export function SearchPage() {
  const parameters = place.value.query;
  const typed = parameters.get('q') ?? '';
  const { input, error: inputError } = useInput(typed);
  const { text, selection, stages, query, note } = input ?? { ...EMPTY_INPUT, text: typed };
  const isMetrics = metricsCalls(query).length > 0;
  const view = isMetrics ? undefined : viewOf(parameters.get('view'));
  const by = isMetrics ? (metricsCalls(query)[0]?.by ?? []) : fieldsParameter('by');
  const box = view === 'traces' ? readBox(parameters.get('box')) : undefined;
  const chosenRange = usePinnedRange(text);
  // Counts and charts need a range. When everything is searched, it is that of the matches.
  const allTime = searchesEverything() && !isMetrics;
  const matches = useCached(allTime && input ? ['range', query] : undefined, async abort => ({
    range: await rangeOfMatches(query, abort),
  }));
  const range = matches.value?.range ?? chosenRange;
  const isList = view === 'traces' || view === 'spans';
  const metricsQuery = isList || !input ? undefined : view ? chartQuery(query, view, by) : query;
  const only = parameters.get('series');
  const found = useTraceSearch(query, chosenRange, box, view === 'traces' && input !== undefined);
  const metrics = useCached(metricsQuery ? ['metrics', metricsQuery, range, only] : undefined, abort =>
    loadMetrics(metricsQuery ?? '', range, only, abort),
  );
  const ran = metricsQuery ? (!metrics.isStale && metrics.value?.query) || metricsQuery : found.request.query;
  const error = inputError ?? found.error ?? metrics.error;
  // The position of an error is only that in the field if the field has what was sent.
  const refusal =
    error instanceof Refusal && error.position && (inputError || ran === typed) ? error : undefined;

  // Kept during a refresh, which would otherwise take the command away while somebody copies it.
  const isEmpty = useRef(false);
  if (!found.loading) isEmpty.current = found.value?.traces.length === 0;
  const hasNoTraces = isEmpty.current && typed === '' && view === 'traces' && !box;

  const select = (next: SpanSelection, others: Query = {}) => {
    const q = `${selectionText(next) || (stages && '{}')} ${stages}`.trim();
    change({ ...RESET, ...others, q, everywhere: allTime ? q : undefined });
  };
  const show = (next: View) =>
    change({
      ...RESET,
      q: isMetrics ? selectionText(selection ?? []) : text,
      view: next,
      by: by.join(),
      box: undefined,
    });
  const group = (fields: string[]) =>
    isMetrics
      ? change({ ...RESET, q: withGrouping(text, fields) })
      : change({ ...RESET, view: isList ? 'rate' : view, by: fields.join(), box: undefined });
  const isPlain = selection !== undefined && !/^\|\s*(compare|histogram)/.test(stages);
  const tracesLink: TracesLink = labels => {
    const conditions = groupConditions(by, labels);
    const q = selectionText(
      addConditions(selection ?? [], ...conditions, ...(view === 'errors' ? [FAILED] : [])),
    );
    return href('search', {
      q,
      everywhere: allTime ? q : undefined,
      sort: view === 'latency' ? 'duration' : undefined,
    });
  };
  return (
    <div class="page search">
      <div>
        <Editor value={typed} error={refusal} onSubmit={open} />
        {input && !refusal && !hasNoTraces && <Translation {...{ text, ran, note, box }} />}
      </div>
      <ScopeNotice />
      {hasNoTraces && <Welcome />}
      {!input && !refusal && (inputError ? <Failure error={inputError} /> : <Skeleton lines={6} />)}
      {input && !refusal && !hasNoTraces && (
        <div class={selection === undefined ? 'search-main' : 'search-columns'} aria-busy={text !== typed}>
          {selection !== undefined && (
            <Facets
              selection={selection.length === 0 && box ? ROOTS : selection}
              {...{ range, box }}
              onChange={select}
              onGroup={field => group([field])}
            />
          )}
          <div class="search-main">
            {selection !== undefined && (
              <Tabs<View | 'query'>
                label="View"
                tabs={
                  { ...VIEWS, ...(isMetrics && { query: 'Your query' }) } as Record<View | 'query', string>
                }
                selected={view ?? 'query'}
                onSelect={tab => tab !== 'query' && show(tab)}
              />
            )}
            <KeepButtons query={metricsQuery || query || '{}'} />
            {view === 'traces' ? (
              <Traces
                {...{ input, range, box, found }}
                onFilter={(conditions, isNarrower) =>
                  select(addConditions((isNarrower && selection) || [], ...conditions), {
                    about: undefined,
                    box: undefined,
                  })
                }
              />
            ) : view === 'spans' ? (
              <SpanTable {...{ query, range }} />
            ) : (
              <Charts
                title={view ? VIEWS[view] : 'Chart'}
                emptyTitle={view === 'errors' ? 'No matching span has failed' : 'No data in this time range'}
                tracesLink={isPlain ? tracesLink : undefined}
                {...{ metrics, by }}
                onGroup={group}
              />
            )}
          </div>
        </div>
      )}
    </div>
  );
}

interface TranslationProps {
  text: string;
  ran: string;
  note: string | undefined;
  box: Box | undefined;
}

/** The TraceQL that ran, if the field has something else; examples if nothing ran. */
function Translation({ text, ran, note, box }: TranslationProps) {
  if (ran === '') {
    return (
      <p class="search-translation search-examples">
        <span class="faint">Try</span>
        {EXAMPLES.map(q => (
          <a key={q} href={href('search', { q })}>
            <code>{q}</code>
          </a>
        ))}
      </p>
    );
  }
  if (ran === text) return null;
  return (
    <section class="search-translation" aria-label="TraceQL that ran">
      <span class="faint">TraceQL</span>
      <code>
        <Coloured query={ran} />
      </code>
      <Copy text={ran} title="Copy the TraceQL" />
      <Button class="small" onClick={() => change({ q: ran, box: undefined, ...(box && fixedRange(box)) })}>
        Edit
      </Button>
      {note && <span class="warn">{note}</span>}
    </section>
  );
}
