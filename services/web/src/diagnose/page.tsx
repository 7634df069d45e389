// Why requests are slow, or fail: the verdict, its causes, and the evidence for the selected one.
import type { CauseReport, DiagnoseResponse } from '../generated/api.ts';
import { useLoad, useRange } from '../load.ts';
import { change, href, place } from '../route.ts';
import { scopeOf } from '../scope.ts';
import { Badge, Card, PageHeader, ServiceName, Skeleton } from '../shell/components.tsx';
import { EstimateNotice, Failure, Lacking } from '../shell/notices.tsx';
import { short } from '../time.ts';
import { FigureChart } from './chart.tsx';
import {
  causeKey,
  diagnose,
  examplesOf,
  figureLabel,
  formatChange,
  formatOwnChange,
  formatShare,
  impactLabel,
  kindLabel,
  type Subject,
  sentence,
  toneOf,
} from './diagnosis.ts';
import { Evidence } from './evidence.tsx';
import { Examples } from './examples.tsx';
import { Verdict } from './verdict.tsx';

const TOPICS = { '': 'Anything', latency: 'Latency', errors: 'Errors' };

export function DiagnosePage() {
  const { query } = place.value;
  const range = useRange();
  const subject: Subject = {
    service: query.get('service') ?? undefined,
    q: query.get('q') ?? undefined,
    about: query.get('about') ?? undefined,
  };
  const load = useLoad(JSON.stringify([subject, range]), signal => diagnose(subject, range, signal));
  return (
    <div class="page">
      <PageHeader title="Diagnose" subtitle={<Question {...subject} />}>
        {(subject.service || subject.q) && (
          <button type="button" onClick={() => change({ service: undefined, q: undefined })}>
            Look at all requests
          </button>
        )}
        <div class="segmented">
          {Object.entries(TOPICS).map(([about, label]) => (
            <button
              type="button"
              key={about}
              aria-pressed={about === (subject.about ?? '')}
              onClick={() => change({ about })}
            >
              {label}
            </button>
          ))}
        </div>
      </PageHeader>
      {load.error && <Failure error={load.error} />}
      {load.loading && !load.value && (
        <Card title="Comparing with the time before…">
          <Skeleton height={240} />
        </Card>
      )}
      {load.value && <Findings diagnosis={load.value} selectedKey={query.get('cause')} />}
    </div>
  );
}

function Question({ service, q }: Subject) {
  return (
    <>
      Why are requests {service && <>to {<b>{service}</b>} </>}
      {q && <>that match {<code>{q}</code>} </>}slow, or failing?
    </>
  );
}

function Findings({ diagnosis, selectedKey }: { diagnosis: DiagnoseResponse; selectedKey: string | null }) {
  const { causes, changed, series } = diagnosis;
  const linked = causes.find(cause => causeKey(cause) === selectedKey);
  const selected = linked ?? causes[0];
  return (
    <>
      <Lacking of={diagnosis} />
      <EstimateNotice when={diagnosis.estimated} />
      {selectedKey && !linked && (
        <p class="notice">The cause that the link names is not among the causes of this time range.</p>
      )}
      <Card class="diagnose-verdict">
        <Verdict diagnosis={diagnosis}>
          {!selected && !diagnosis.suggestion && (
            <>
              {short(changed.requests)} requests were compared with the time before. If you know when the
              trouble began, choose that time. You can also <a href={href('search')}>draw a box</a> around
              slow spans to see what they have in common.
            </>
          )}
        </Verdict>
        {causes.length > 1 && (
          <nav class="cause-tiles" aria-label="Causes">
            {causes.map(cause => (
              <CauseTile key={causeKey(cause)} cause={cause} isSelected={cause === selected} />
            ))}
          </nav>
        )}
      </Card>
      {selected && <CauseDetails key={causeKey(selected)} cause={selected} />}
      {!selected && series && (
        <Card title="All requests" hint={figureLabel(series.figure)}>
          <FigureChart series={series} />
        </Card>
      )}
    </>
  );
}

function CauseTile({ cause, isSelected }: { cause: CauseReport; isSelected: boolean }) {
  const { service, operation } = cause;
  return (
    <button
      type="button"
      class={`cause-tile tone-${toneOf(cause)}`}
      aria-pressed={isSelected}
      onClick={() => change({ cause: causeKey(cause) }, true)}
    >
      <span class="row">
        <ServiceName name={service} scope={cause} plain />
        <Badge tone={toneOf(cause)}>{kindLabel(cause)}</Badge>
      </span>
      <span class="cut">{formatOwnChange(cause)}</span>
      <small class="cut">{[formatShare(cause), operation].filter(Boolean).join(' · ')}</small>
    </button>
  );
}

function CauseDetails({ cause }: { cause: CauseReport }) {
  const { summary, series, affected, query, release, kind, service } = cause;
  const { bad, normal } = examplesOf(cause);
  return (
    <>
      <section class="card cause-details" aria-label="Evidence">
        <header>
          <h3>{summary ? sentence(summary) : `${service}: ${kindLabel(cause)}`}</h3>
          <div class="toolbar">
            {query && (
              <a class="button small" href={href('search', { q: query })}>
                Affected spans
              </a>
            )}
            {kind === 'error' && (
              <a
                class="button small"
                href={href(
                  'errors',
                  cause.caller
                    ? { service: cause.caller, environment: cause.environment }
                    : { service, ...scopeOf(cause) },
                )}
              >
                Error groups
              </a>
            )}
            {bad && normal && (
              <a class="button small" href={href(`compare/${normal.trace_id}/${bad.trace_id}`)}>
                Compare traces
              </a>
            )}
          </div>
        </header>
        {series && (
          <div>
            {affected && (
              <p class="cause-change">
                <b>{formatChange(affected)}</b> <span class="faint">{impactLabel(affected)}</span>
              </p>
            )}
            <FigureChart series={series} release={release} />
          </div>
        )}
        <Evidence cause={cause} />
      </section>
      <Examples cause={cause} />
    </>
  );
}
