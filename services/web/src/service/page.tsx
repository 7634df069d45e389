// The page of a service, or of a database, queue or host as its callers see it.
import { useMemo } from 'preact/hooks';
import { ChartOptions, useEarlier } from '../chart/options.tsx';
import type { NodeKind, ServiceEdge } from '../generated/api.ts';
import { useLoad, useRange } from '../load.ts';
import {
  chooseNode,
  focusQuery,
  type GraphNode,
  idOf,
  isFailing,
  KIND_LABELS,
  loadGraph,
  nodesNamed,
  parseKind,
} from '../map/graph.ts';
import { MuteButton } from '../mutes/button.tsx';
import { change, figureHref, href, place, scopeKey, setRange } from '../route.ts';
import { serviceLabel } from '../scope.ts';
import { Button, Card, PageHeader, SkeletonCard, Tabs } from '../shell/components.tsx';
import { EmptyCard, EstimateNotice, Failure, Lacking } from '../shell/notices.tsx';
import type { Span } from '../time.ts';
import { LogsButton } from '../trace/logs-button.tsx';
import { equals, ofService } from '../traceql/syntax.ts';
import { BreakdownCard } from './breakdown.tsx';
import { ErrorGroupsCard } from './error-groups.tsx';
import { Examples } from './examples.tsx';
import { type ComparedHistories, loadHistories } from './history.ts';
import { ServiceIncidents } from './incidents.tsx';
import { LagCard, LagNotice } from './lag.tsx';
import { LlmUsageCard } from './llm-usage.tsx';
import { Neighbours } from './neighbours.tsx';
import { OperationTreeCard } from './operation-tree.tsx';
import { Overview } from './overview.tsx';
import { OwnerLink, ServiceMutes, useOwner } from './ownership.tsx';
import { ReleaseCard } from './release-card.tsx';
import { loadReleases } from './releases.ts';
import { StatementsCard } from './statements-card.tsx';
import { exactScope, figureOf, linkScope, nameParameter, type Subject } from './subject.ts';

const DAY_MS = 864e5;

export function ServicePage() {
  const [name, kind] = [place.value.rest.join('/'), parseKind(place.value.query.get('kind'))];
  // The key keeps the figures of one name from being shown under another while that loads.
  return <NamedPage key={`${kind}:${name}`} name={name} kind={kind} />;
}

function NamedPage({ name, kind }: { name: string; kind: NodeKind | undefined }) {
  const range = useRange();
  const { value: found, error } = useLoad(range, async signal => ({
    ...(await loadGraph({ name, ...(kind && { kind }), details: true }, range, signal)),
    range,
  }));
  const namesakes = found ? nodesNamed(found, name, kind) : [];
  const node = chooseNode(namesakes, place.value.query.get('of'));
  const subject = useMemo(
    () => found && node && { ...node, range: found.range, seconds: found.seconds },
    [node],
  );
  const owner = useOwner(subject);
  const subtitle = subject && (
    <>
      {describe(subject)}
      {owner && <>, owned by {<OwnerLink owner={owner} />}</>}
    </>
  );
  return (
    <div class="page">
      <PageHeader title={serviceLabel(name, subject)} subtitle={subtitle}>
        {subject && <Links subject={subject} />}
      </PageHeader>
      {subject && <ServiceMutes subject={subject} owner={owner} />}
      {error && <Failure error={error} />}
      {node && namesakes.length > 1 && <Namesakes nodes={namesakes} selected={node} />}
      <Lacking of={found} />
      <EstimateNotice when={found?.estimated} />
      {!error && !found && <SkeletonCard height={220} />}
      {found && !subject && (
        <EmptyCard title="Nothing of this name in this time range">
          <p class="faint">{found.suggestion}</p>
          {range.to - range.from < DAY_MS && (
            <Button onClick={() => setRange({ from: 'now-24h', to: 'now' })}>Show the last 24 hours</Button>
          )}
        </EmptyCard>
      )}
      {subject && <Sections key={subject.id} subject={subject} />}
    </div>
  );
}

/** Chooses among the things of one name, whose figures are never added up. */
function Namesakes({ nodes, selected }: { nodes: GraphNode[]; selected: GraphNode }) {
  const tabs = Object.fromEntries(
    nodes.map(node => [scopeKey(node), serviceLabel(node.name, node)] as const).sort(),
  );
  return (
    <Tabs
      label="Others of this name"
      tabs={tabs}
      selected={scopeKey(selected)}
      onSelect={of => change({ of })}
    />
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
  const spans = kind === 'service' ? ofService(name) : filter;
  const scope = linkScope(subject);
  const search = (condition = '', about?: string) =>
    figureHref(figureOf(subject, spans, condition), { about });
  return (
    <>
      <a
        class="button primary"
        href={href('diagnose', { service: kind === 'queue' ? undefined : nameParameter(subject), ...scope })}
      >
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
      <a class="button" href={href('map', { ...focusQuery(subject), environment: scope.environment })}>
        Show on map
      </a>
      {kind === 'service' && (
        <LogsButton label="External logs" service={name} from={subject.range.from} to={subject.range.to} />
      )}
      {name && kind !== 'queue' && (
        <MuteButton title={`Mute this ${kind}`} filter={{ service: name, ...exactScope(subject) }} />
      )}
    </>
  );
}

interface SectionProps {
  subject: Subject;
  histories: ComparedHistories;
}

function Sections({ subject }: { subject: Subject }) {
  const { kind, name, range } = subject;
  const load = (period: Span, signal: AbortSignal) => loadHistories({ kind, name: [name] }, period, signal);
  const current = useLoad(subject, signal => load(range, signal), { refresh: false });
  const earlier = useEarlier(subject, () => range, load);
  const histories = { ...current, earlier: earlier.value };
  const Specific = {
    service: ServiceSections,
    queue: QueueSections,
    database: PeerSections,
    host: PeerSections,
  }[kind];
  return (
    <>
      <ServiceIncidents subject={subject} />
      <ChartOptions />
      {earlier.error && <Failure error={earlier.error} />}
      <Lacking of={earlier.value} />
      <Specific subject={subject} histories={histories} />
      <ErrorGroupsCard subject={subject} />
      <Examples subject={subject} />
    </>
  );
}

function ServiceSections({ subject, histories }: SectionProps) {
  const { name, range } = subject;
  const changes = useLoad(
    subject,
    signal => loadReleases({ service: nameParameter(subject), ...exactScope(subject) }, range, signal),
    {
      refresh: false,
    },
  );
  const releases = (changes.value?.releases ?? []).filter(({ service }) => service === name);
  const markers = releases.map(({ since, version }) => ({
    time: Date.parse(since) / 1e3,
    label: version,
    kind: 'release' as const,
  }));
  return (
    <>
      <LagNotice subject={subject} />
      <Overview subject={subject} histories={histories} markers={markers} />
      {changes.error && (
        <Card title="Releases" flush>
          <Failure error={changes.error} />
        </Card>
      )}
      <Lacking of={changes.value} />
      <ReleaseCard releases={releases} linksToCheck />
      <LlmUsageCard query={{ service: nameParameter(subject), ...exactScope(subject) }} range={range} />
      <OperationsCard subject={subject} />
      {subject.unit !== 'spans' && <OperationTreeCard subject={subject} />}
      <Neighbours subject={subject} />
    </>
  );
}

function OperationsCard({ subject }: { subject: Subject }) {
  const { operations = [], filter } = subject;
  const groups = operations.map(operation => ({
    ...operation,
    key: operation.name,
    condition: equals('name', operation.name),
    p50: (operation.p50_ms ?? NaN) / 1e3,
    p99: (operation.p99_ms ?? NaN) / 1e3,
    isFailing: isFailing(operation),
  }));
  return <BreakdownCard title="Operations" heading="Operation" {...{ subject, filter, groups }} />;
}

/** The services at one end of the edges of a peer. */
function EdgesCard({ heading, end, subject }: { heading: string; end: 'from' | 'to'; subject: Subject }) {
  const groups = (end === 'from' ? subject.incoming : subject.outgoing).map((edge: ServiceEdge) => ({
    ...edge,
    key: idOf(edge[end]),
    name: edge[end].name,
    node: edge[end],
    condition: edge.filter,
    p50: (edge.percentiles?.p50_ms ?? NaN) / 1e3,
    p99: (edge.percentiles?.p99_ms ?? NaN) / 1e3,
    isFailing: isFailing(edge),
  }));
  return <BreakdownCard title={`${heading}s`} heading={heading} {...{ subject, groups }} />;
}

function PeerSections({ subject, histories }: SectionProps) {
  return (
    <>
      <Overview subject={subject} histories={histories} />
      <OperationsCard subject={subject} />
      {subject.kind === 'database' && <StatementsCard subject={subject} />}
      <EdgesCard heading="Caller" end="from" subject={subject} />
    </>
  );
}

function QueueSections({ subject, histories }: SectionProps) {
  return (
    <>
      <LagCard subject={subject} histories={histories} />
      <div class="card-grid service-pair">
        {subject.unit === 'messages_sent' && <EdgesCard heading="Producer" end="from" subject={subject} />}
        <EdgesCard heading="Consumer" end="to" subject={subject} />
      </div>
      <Overview subject={subject} histories={histories} />
    </>
  );
}
