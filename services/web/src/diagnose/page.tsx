// Why requests are slow, or fail: the verdict, its causes, and the evidence for the selected one.
import { figureQuery } from '../documents/queries.ts';
import type { ChangeBreakdown, DiagnoseResponse } from '../generated/api.ts';
import { useLoad, useRange } from '../load.ts';
import { RecentMarkers } from '../markers/recent.tsx';
import { change, href, place } from '../route.ts';
import { Button, Card, PageHeader, Segmented, Skeleton } from '../shell/components.tsx';
import { EstimateNotice, Failure, Lacking } from '../shell/notices.tsx';
import { percent, short } from '../time.ts';
import { CauseDetails, CauseTiles } from './cause.tsx';
import { FigureChart } from './chart.tsx';
import { causeKey, diagnose, figureLabel, type Subject } from './diagnosis.ts';
import { Examples } from './examples.tsx';
import { Verdict } from './verdict.tsx';

const TOPICS = { '': 'Anything', latency: 'Latency', errors: 'Errors' };

export function DiagnosePage() {
  const { query } = place.value;
  const range = useRange();
  const subject: Subject = {
    service: query.get('service') ?? undefined,
    q: query.get('q') ?? undefined,
    slo: query.get('slo') ?? undefined,
    about: query.get('about') ?? undefined,
  };
  const load = useLoad(JSON.stringify([subject, range]), signal => diagnose(subject, range, signal));
  return (
    <div class="page">
      <PageHeader title="Diagnose" subtitle={<Question {...subject} />}>
        {(subject.service || subject.q || subject.slo) && (
          <Button onClick={() => change({ service: undefined, q: undefined, slo: undefined })}>
            Look at all requests
          </Button>
        )}
        <Segmented options={TOPICS} selected={subject.about ?? ''} onSelect={about => change({ about })} />
      </PageHeader>
      {load.error && <Failure error={load.error} />}
      {load.loading && !load.value && (
        <Card title="Comparing with the time before…">
          <Skeleton height={240} />
        </Card>
      )}
      {load.value && <Findings diagnosis={load.value} selectedKey={query.get('cause')} subject={subject} />}
    </div>
  );
}

function Question({ service, q, slo }: Subject) {
  if (slo) return <>Why do requests miss the SLO {<b>{slo}</b>}?</>;
  return (
    <>
      Why are requests {service && <>to {<b>{service}</b>} </>}
      {q && <>that match {<code>{q}</code>} </>}slow, or failing?
    </>
  );
}

interface FindingsProps {
  diagnosis: DiagnoseResponse;
  selectedKey: string | null;
  subject: Subject;
}

function Findings({ diagnosis, selectedKey, subject: { service, q } }: FindingsProps) {
  const searched = q ?? (service && `{ resource.service.name = ${JSON.stringify(service)} }`);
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
        <Verdict diagnosis={diagnosis} showsEvidence>
          {!selected && !diagnosis.suggestion && (
            <>
              {short(changed.requests)} requests were compared with the time before. If you know when the
              trouble began, choose that time. You can also{' '}
              <a href={href('search', { q: searched })}>draw a box</a> around slow spans to see what they have
              in common.
            </>
          )}
        </Verdict>
        <CauseTiles causes={causes} selected={selected} />
        {diagnosis.causes_left_out && (
          <p class="faint wrap diagnose-breakdown">
            These are the worst {causes.length} of {causes.length + diagnosis.causes_left_out} causes.
            Diagnose a service to see its own.
          </p>
        )}
        {diagnosis.breakdown && <Breakdown {...diagnosis.breakdown} />}
      </Card>
      {selected && (
        <CauseDetails cause={selected} isInHeadline={selected === causes[0]} hasTile={causes.length > 1} />
      )}
      <RecentMarkers markers={diagnosis.markers} />
      {selected && <Examples key={causeKey(selected)} cause={selected} />}
      {!selected && series && (
        <Card title="All requests" hint={figureLabel(series.figure)}>
          <FigureChart series={series} kept={figureQuery(series.figure, undefined, searched)} />
        </Card>
      )}
    </>
  );
}

function Breakdown({ services, unplaced }: ChangeBreakdown) {
  const parts = services.map(({ service, share }) => `${percent(share)} in ${service}`);
  if (unplaced >= 0.01) parts.push(`${percent(unplaced)} not placed`);
  return <p class="faint wrap diagnose-breakdown">Where the change is: {parts.join(', ')}.</p>;
}
