// Slow and failed spans, each with a link into its trace.
import { newestTraces, textOf } from '../api.ts';
import { STATEMENT } from '../generated/attributes.ts';
import { useLoad } from '../load.ts';
import { figureHref, href } from '../route.ts';
import { serviceLabel } from '../scope.ts';
import { Card } from '../shell/components.tsx';
import { duration } from '../time.ts';
import { inScope } from '../traceql/syntax.ts';
import { Since } from '../when.tsx';
import { figureOf, type Subject } from './subject.ts';
import { LoadState } from './table.tsx';

const EXAMPLES = 4;
/** Percentiles are accurate to 1 %, so the span that sets one may be slightly faster. */
const PERCENTILE_TOLERANCE = 0.98;

export function Examples({ subject }: { subject: Subject }) {
  const { failures, percentiles } = subject;
  const slow = `duration >= ${Math.floor((percentiles?.p99_ms ?? 0) * PERCENTILE_TOLERANCE * 1e3)}us`;
  return (
    <div class="card-grid service-pair">
      <ExampleCard title="Slow examples" hint="at p99 or above" condition={slow} subject={subject} />
      {failures > 0 && <ExampleCard title="Failed examples" condition="status = error" subject={subject} />}
    </div>
  );
}

interface CardProps {
  title: string;
  hint?: string;
  condition: string;
  subject: Subject;
}

function ExampleCard({ title, hint, condition, subject }: CardProps) {
  const figure = figureOf(subject, subject.filter, condition);
  const q = `${figure.q} | select(name, ${inScope('span', STATEMENT).join(', ')})`;
  const load = useLoad(
    JSON.stringify([q, subject.range]),
    signal => newestTraces({ q, spss: 1 }, EXAMPLES, subject.range, signal),
    { refresh: false },
  );
  const examples = (load.value?.traces ?? []).flatMap(trace => {
    const span = trace.spanSets?.[0]?.spans[0];
    return span ? [{ trace, span }] : [];
  });
  examples.sort((a, b) => Number(b.span.durationNanos) - Number(a.span.durationNanos));
  return (
    <Card title={title} hint={hint} actions={<a href={figureHref(figure)}>All traces</a>} flush>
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
                  {trace.rootTraceName &&
                    ` · ${serviceLabel(trace.rootServiceName ?? '')} ${trace.rootTraceName}`}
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
