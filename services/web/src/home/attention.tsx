// What is wrong now. Each card loads on its own, so one slow or failing request does not hold back the others.
import type { ComponentChildren } from 'preact';
import type { Incomplete } from '../api.ts';
import {
  causeKey,
  figureLabel,
  formatChange,
  impactLabel,
  kindLabel,
  sentence,
  toneOf,
} from '../diagnose/diagnosis.ts';
import { FigureSpark } from '../diagnose/spark.tsx';
import { Verdict } from '../diagnose/verdict.tsx';
import { isGrowing, loadErrorGroups, TREND_TONES, titleOf } from '../errors/groups.ts';
import type {
  CauseReport,
  ComparedRelease,
  DiagnoseResponse,
  IncidentReport,
  SlosResponse,
} from '../generated/api.ts';
import { leadsIncident } from '../incidents/incident.ts';
import { type Loaded, useLoad } from '../load.ts';
import { href, scopeKey, serviceHref } from '../route.ts';
import { serviceLabel } from '../scope.ts';
import { badgeOf, loadReleases } from '../service/releases.ts';
import { Badge, Card, ServiceName, Skeleton, type Tone } from '../shell/components.tsx';
import { Icon } from '../shell/icon.tsx';
import { Failure, isAccessProblem, Lacking } from '../shell/notices.tsx';
import { byConcern, diagnosisHref, LAST_HOUR, sloHref, stateOf } from '../slos/slo.ts';
import { percent, type Span, short } from '../time.ts';
import { Since } from '../when.tsx';
import { withoutExpected } from './causes.ts';

const CAUSES_MAX = 5;
const ITEMS_MAX = 3;
/** Each costs the server a trace. */
const ERROR_GROUPS_MAX = 20;

/** A problem with access is the same for all cards, so the page reports it once. */
function CardFailure({ error }: { error: Error | undefined }) {
  return error && !isAccessProblem(error) ? <Failure error={error} /> : null;
}

function diagnoseLabel({ causes: { length }, causes_left_out: more }: DiagnoseResponse): string {
  if (more) return `The worst ${length} of ${length + more} causes`;
  return length > CAUSES_MAX ? `All ${length} causes` : 'Diagnose';
}

/** Leaves out the causes that are muted or routine, and those that the page already shows as `incidents`. */
export function DiagnosisCard({
  load,
  incidents,
}: {
  load: Loaded<DiagnoseResponse>;
  incidents: IncidentReport[];
}) {
  const { value, error } = load;
  const diagnosis = value && withoutExpected(value);
  const [causes, all] = [diagnosis?.causes ?? [], value?.causes.length ?? 0];
  const others = causes.filter(cause => !incidents.some(incident => leadsIncident(cause, incident)));
  if (all > 0 && others.length === 0 && !diagnosis?.status && !error) return null;
  return (
    <section class="card home-diagnosis" aria-label="Diagnosis">
      <header>
        <CardFailure error={error} />
        {!error && !diagnosis && <Skeleton lines={2} />}
        {diagnosis && (all === 0 || causes.length > 0) && <Verdict diagnosis={diagnosis} />}
        <a class="button" href={href('diagnose')}>
          {value ? diagnoseLabel(value) : 'Diagnose'}
        </a>
      </header>
      <Lacking of={diagnosis} />
      <ul class="item-list">
        {others.slice(0, CAUSES_MAX).map(cause => (
          <CauseItem key={causeKey(cause)} cause={cause} />
        ))}
      </ul>
    </section>
  );
}

/** Stands in for the diagnosis if the watcher has looked for the main causes. */
export function DiagnosisOffer({ hasIncidents }: { hasIncidents: boolean }) {
  return (
    <p class="faint">
      {!hasIncidents && 'No incident has a cause in this time range. '}
      <a href={href('diagnose')}>Diagnose this time range</a> to find smaller causes
      {hasIncidents && ' besides these incidents'}.
    </p>
  );
}

function CauseItem({ cause }: { cause: CauseReport }) {
  const { service, summary, since, affected, series } = cause;
  return (
    <li>
      <a class="item" href={href('diagnose', { cause: causeKey(cause) })}>
        <span class="item-text">
          <span class="row">
            <ServiceName name={service} scope={cause} plain />
            <Badge tone={toneOf(cause)}>{kindLabel(cause)}</Badge>
            {since && (
              <small class="nowrap wide">
                {cause.ended ? 'ended' : 'since'} <Since time={(cause.ended && cause.until) || since} />
              </small>
            )}
          </span>
          <span class="item-sentence">{sentence(summary ?? `${cause.operation}: ${cause.change}`)}</span>
        </span>
        {series && <FigureSpark series={series} tone={toneOf(cause)} />}
        {affected && (
          <span class="item-figure home-change wide">
            <b>{formatChange(affected)}</b>
            <small title={impactLabel(affected)}>
              {figureLabel(affected.figure)} at {affected.service}
            </small>
          </span>
        )}
        <Icon name="right" />
      </a>
    </li>
  );
}

interface ListCardProps {
  title: string;
  load: Loaded<Incomplete>;
  items: ComponentChildren[];
  /** What to say if there are no items. */
  none: string;
  action?: ComponentChildren;
}

function ListCard({ title, load, items, none, action }: ListCardProps) {
  const hint = items.length > ITEMS_MAX && `${ITEMS_MAX} of ${items.length}`;
  return (
    <Card title={title} hint={hint} actions={action} flush>
      <CardFailure error={load.error} />
      {!load.error && !load.value && <Skeleton lines={2} />}
      <Lacking of={load.value} />
      {load.value && items.length === 0 && <p class="faint home-none">{none}</p>}
      <ul class="item-list">{items.slice(0, ITEMS_MAX)}</ul>
    </Card>
  );
}

interface ItemProps {
  link: string;
  title: ComponentChildren;
  badge: [Tone, string];
  children: ComponentChildren;
}

function Item({ link, title, badge: [tone, label], children }: ItemProps) {
  return (
    <li>
      <a class="item" href={link}>
        <span class="item-text">
          <b class="cut">{title}</b>
          <span class="cut faint">{children}</span>
        </span>
        <Badge tone={tone}>{label}</Badge>
      </a>
    </li>
  );
}

export function BurningSlos({ load }: { load: Loaded<SlosResponse> }) {
  const slos = load.value?.slos ?? [];
  if (slos.length === 0 && !load.error) return null;
  const items = byConcern(slos)
    .filter(({ page, ticket, absent }) => page || ticket || absent)
    .map(slo => (
      <Item
        key={`${slo.service}/${slo.name}`}
        link={slo.health === 'silent' ? sloHref(slo) : diagnosisHref(slo, LAST_HOUR)}
        title={slo.name}
        badge={[stateOf(slo).tone, stateOf(slo).text]}
      >
        {slo.service && `${serviceLabel(slo.service, slo)} · `}
        {slo.budgetLeft < 0 ? 'budget used up' : `${percent(slo.budgetLeft)} of the budget left`}
        {slo.note && ` · ${slo.note}`}
      </Item>
    ));
  return (
    <ListCard title="Burning SLOs" load={load} items={items} none="No SLO is burning its error budget." />
  );
}

export function NewErrors({ range }: { range: Span }) {
  const load = useLoad(range, signal =>
    loadErrorGroups({ limit: ERROR_GROUPS_MAX, brief: true, growing_only: true }, range, signal),
  );
  const items = (load.value?.groups ?? []).filter(isGrowing).map(group => (
    <Item
      key={group.id}
      link={href('errors', { group: group.id })}
      title={titleOf(group)}
      badge={[TREND_TONES[group.trend], group.trend]}
    >
      {group.sampled && 'about '}
      {short(group.count)} in {serviceLabel(group.service, group)} · {group.operation}
    </Item>
  ));
  const action = <a href={href('errors')}>All errors</a>;
  return (
    <ListCard title="New errors" load={load} items={items} none="No new or rising errors." action={action} />
  );
}

export function RecentReleases({ range }: { range: Span }) {
  const load = useLoad(range, signal => loadReleases({}, range, signal));
  const isWorse = ({ verdict }: ComparedRelease) =>
    Number(['slower', 'more_errors', 'more_tokens'].includes(verdict));
  const releases = [...(load.value?.releases ?? [])].sort((a, b) => isWorse(b) - isWorse(a));
  const items = releases.map(release => {
    const { service, namespace = '', environment, version, previous_version: previous, since } = release;
    return (
      <Item
        key={[service, scopeKey(release), version, since].join('|')}
        link={serviceHref(service, release)}
        title={`${serviceLabel(service, { namespace })} ${version}`}
        badge={badgeOf(release)}
      >
        <Since time={since} />
        {environment && ` · ${environment}`}
        {previous && ` · was ${previous}`}
      </Item>
    );
  });
  const action = <a href={href('release-check')}>Check a version</a>;
  return (
    <ListCard
      title="Recent releases"
      load={load}
      items={items}
      none="No releases in this time range."
      action={action}
    />
  );
}
