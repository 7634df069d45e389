// Slow and failed spans, each with a link into its trace.
import { json, seconds, textOf } from '../api.ts';
import type { SearchResponse } from '../generated/api.ts';
import { STATEMENT } from '../generated/attributes.ts';
import { useLoad } from '../load.ts';
import { href } from '../route.ts';
import { Card } from '../shell/components.tsx';
import { duration, type Span } from '../time.ts';
import { allOf, inScope } from '../traceql/compose.ts';
import { Since } from '../when.tsx';
import type { Subject } from './subject.ts';
import { LoadState } from './table.tsx';

const EXAMPLES = 4;
/** Percentiles are accurate to 1 %, so the span that sets one may be slightly faster. */
const PERCENTILE_TOLERANCE = 0.98;

export function Examples({ subject: { filter, range, failures, percentiles } }: { subject: Subject }) {
  const slow = `duration >= ${Math.floor((percentiles?.p99_ms ?? 0) * PERCENTILE_TOLERANCE * 1e3)}us`;
  return (
    <div class="card-grid service-pair">
      <ExampleCard title="Slow examples" hint="at p99 or above" filter={allOf(slow, filter)} range={range} />
      {failures > 0 && (
        <ExampleCard title="Failed examples" filter={allOf('status = error', filter)} range={range} />
      )}
    </div>
  );
}

function ExampleCard({
  title,
  hint,
  filter,
  range,
}: {
  title: string;
  hint?: string;
  filter: string;
  range: Span;
}) {
  const q = `{ ${filter} }`;
  const load = useLoad(
    JSON.stringify([q, range]),
    signal =>
      json<SearchResponse>(
        'api/search',
        {
          q: `${q} | select(name, ${inScope('span', STATEMENT).join(', ')})`,
          ...seconds(range),
          limit: EXAMPLES,
          spss: 1,
        },
        { signal },
      ),
    { refresh: false },
  );
  const examples = (load.value?.traces ?? []).flatMap(trace => {
    const span = trace.spanSets?.[0]?.spans[0];
    return span ? [{ trace, span }] : [];
  });
  examples.sort((a, b) => Number(b.span.durationNanos) - Number(a.span.durationNanos));
  return (
    <Card title={title} hint={hint} actions={<a href={href('search', { q })}>All traces</a>} flush>
      <LoadState load={load} none={examples.length === 0 && 'No such trace is stored.'} />
      <ul class="item-list">
        {examples.map(({ trace, span }) => (
          <li key={trace.traceID}>
            <a class="item" href={href(`trace/${trace.traceID}`, { span: span.spanID })}>
              <span class="item-text">
                <b class="cut">
                  {textOf(span.attributes?.find(({ key }) => STATEMENT.includes(key))?.value) || span.name}
                </b>
                <span class="cut faint">
                  <Since time={new Date(Number(span.startTimeUnixNano) / 1e6).toISOString()} />
                  {trace.rootTraceName && ` · ${trace.rootServiceName} ${trace.rootTraceName}`}
                </span>
              </span>
              <b class="item-figure">{duration(Number(span.durationNanos))}</b>
            </a>
          </li>
        ))}
      </ul>
    </Card>
  );
}
