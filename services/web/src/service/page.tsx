// The page of a service, or of a database, queue or host as its callers see it.
import type { NodeKind, ServiceEdge } from '../generated/api.ts';
import { STATEMENT } from '../generated/attributes.ts';
import { type Loaded, useLoad, useRange } from '../load.ts';
import { focusQuery, isFailing, KIND_LABELS, parseKind } from '../map/graph.ts';
import { href, place, setRange } from '../route.ts';
import { Card, PageHeader, Skeleton } from '../shell/components.tsx';
import { Empty, Failure, Lacking } from '../shell/notices.tsx';
import { allOf, equals, inScope, SERVICE_FIELD } from '../traceql/compose.ts';
import { BreakdownCard } from './breakdown.tsx';
import { ErrorGroupsCard } from './error-groups.tsx';
import { Examples } from './examples.tsx';
import { type Figures, loadTotals } from './figures.ts';
import { LagCard } from './lag.tsx';
import { Neighbours } from './neighbours.tsx';
import { Overview } from './overview.tsx';
import { ReleaseCard } from './release-card.tsx';
import { loadReleases } from './releases.ts';
import { findSubject, type Subject } from './subject.ts';

const STATEMENT_FIELDS = [...inScope('span', STATEMENT), 'name'];
const DAY_MS = 864e5;

export function ServicePage() {
  const [name, kind] = [place.value.rest.join('/'), parseKind(place.value.query.get('kind'))];
  // The key keeps the figures of one name from being shown under another while that loads.
  return <NamedPage key={`${kind}:${name}`} name={name} kind={kind} />;
}

function NamedPage({ name, kind }: { name: string; kind: NodeKind | undefined }) {
  const range = useRange();
  const { value: found, error } = useLoad(range, signal => findSubject(name, kind, range, signal));
  const subject = found?.subject;
  return (
    <div class="page">
      <PageHeader title={name || 'unknown'} subtitle={subject && describe(subject)}>
        {subject && <Links subject={subject} />}
      </PageHeader>
      {error && <Failure error={error} />}
      <Lacking of={found} />
      {!error && subject === undefined && (
        <Card>
          <Skeleton height={220} />
        </Card>
      )}
      {subject === null && (
        <Card>
          <Empty title="Nothing of this name in this time range">
            <p class="faint">No service of this name sent spans, and none called it.</p>
            {range.to - range.from < DAY_MS && (
              <button type="button" onClick={() => setRange({ from: 'now-24h', to: 'now' })}>
                Show the last 24 hours
              </button>
            )}
          </Empty>
        </Card>
      )}
      {subject && <Sections key={subject.kind} subject={subject} />}
    </div>
  );
}

function describe({ kind, unit }: Subject): string {
  if (kind === 'service')
    return unit === 'spans' ? 'Service that handles no requests, so all of its spans count' : 'Service';
  const viewers = kind !== 'queue' ? 'callers' : unit === 'messages_sent' ? 'producers' : 'consumers';
  return `${KIND_LABELS[kind]}, as its ${viewers} see it`;
}

function Links({ subject }: { subject: Subject }) {
  const { kind, name, filter } = subject;
  const spans = kind === 'service' ? equals(SERVICE_FIELD, name) : filter;
  const search = (condition = '', about?: string) =>
    href('search', { q: `{ ${allOf(condition, spans)} }`, about });
  return (
    <>
      <a class="button primary" href={href('diagnose', { service: kind === 'queue' ? undefined : name })}>
        {kind === 'queue' ? 'Diagnose' : 'Why is it slow, or failing?'}
      </a>
      <a class="button" href={search()}>
        Traces
      </a>
      <a class="button" href={search('status = error')}>
        Failed spans
      </a>
      <a class="button" href={search('', 'slow')}>
        What is slow?
      </a>
      <a class="button" href={href('map', focusQuery(subject))}>
        Show on map
      </a>
    </>
  );
}

interface SectionProps {
  subject: Subject;
  totals: Loaded<Figures>;
}

function Sections({ subject }: { subject: Subject }) {
  const totals = useLoad(subject, signal => loadTotals(subject.filter, subject.range, signal), {
    refresh: false,
  });
  const Specific = {
    service: ServiceSections,
    queue: QueueSections,
    database: PeerSections,
    host: PeerSections,
  }[subject.kind];
  return (
    <>
      <Specific subject={subject} totals={totals} />
      <ErrorGroupsCard subject={subject} />
      {totals.value && <Examples subject={subject} totals={totals.value} />}
    </>
  );
}

function ServiceSections({ subject, totals }: SectionProps) {
  const { name, filter, range, operations = [] } = subject;
  const changes = useLoad(subject, signal => loadReleases({ service: name }, range, signal), {
    refresh: false,
  });
  const releases = (changes.value?.releases ?? []).filter(({ service }) => service === name);
  const markers = releases.map(({ since, version }) => ({
    time: Date.parse(since) / 1e3,
    label: version,
    kind: 'release' as const,
  }));
  return (
    <>
      <Overview subject={subject} totals={totals} markers={markers} />
      {changes.error && (
        <Card title="Releases" flush>
          <Failure error={changes.error} />
        </Card>
      )}
      <Lacking of={changes.value} />
      <ReleaseCard releases={releases} />
      <BreakdownCard
        title="Operations"
        heading="Operation"
        fields={['name']}
        isFailing={operation => operations.some(each => each.name === operation && isFailing(each))}
        {...{ filter, range }}
      />
      <Neighbours subject={subject} />
    </>
  );
}

/** Tells whether the edge that has a name at this end is failing. */
function failsAt(end: 'from' | 'to', edges: ServiceEdge[] = []) {
  return (name: string) => edges.some(edge => edge[end].name === name && isFailing(edge));
}

function PeerSections({ subject, totals }: SectionProps) {
  const { kind, filter, range } = subject;
  return (
    <>
      <Overview subject={subject} totals={totals} />
      {kind === 'database' && (
        <BreakdownCard
          title="Slowest statements"
          heading="Statement"
          fields={STATEMENT_FIELDS}
          rankBy="p99"
          isCode
          isFailing={() => isFailing(subject)}
          {...{ filter, range }}
        />
      )}
      <BreakdownCard
        title="Callers"
        heading="Caller"
        fields={[SERVICE_FIELD]}
        isFailing={failsAt('from', subject.incoming)}
        {...{ filter, range }}
      />
      {kind === 'host' && (
        <BreakdownCard
          title="Operations"
          heading="Operation"
          fields={['name']}
          isFailing={() => isFailing(subject)}
          {...{ filter, range }}
        />
      )}
    </>
  );
}

function QueueSections({ subject, totals }: SectionProps) {
  const shared = { fields: [SERVICE_FIELD], range: subject.range };
  return (
    <>
      <LagCard subject={subject} />
      <div class="card-grid service-pair">
        {subject.unit === 'messages_sent' && (
          <BreakdownCard
            title="Producers"
            heading="Producer"
            filter={subject.filter}
            isFailing={failsAt('from', subject.incoming)}
            {...shared}
          />
        )}
        {subject.consumer_filter && (
          <BreakdownCard
            title="Consumers"
            heading="Consumer"
            filter={subject.consumer_filter}
            isFailing={failsAt('to', subject.outgoing)}
            {...shared}
          />
        )}
      </div>
      <Overview subject={subject} totals={totals} />
    </>
  );
}
