// One incident: its verdict, impact, evidence and timeline. Nothing here depends on the viewer's time range.
import { useMemo } from 'preact/hooks';
import { address, hasStatus, json, request } from '../api.ts';
import { CauseDetails, CauseTiles } from '../diagnose/cause.tsx';
import {
  causeKey,
  figureLabel,
  formatChange,
  headline,
  sentence,
  verdictDetails,
} from '../diagnose/diagnosis.ts';
import { Examples } from '../diagnose/examples.tsx';
import { Affected } from '../errors/affected.tsx';
import type { IncidentReport } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { AddMarker } from '../markers/form.tsx';
import { MuteButton, MuteNotice } from '../mutes/button.tsx';
import { PinButton } from '../pins/button.tsx';
import { href, NONE, place } from '../route.ts';
import { Card, FigureLink, ServiceName, Skeleton, Stat } from '../shell/components.tsx';
import { Copy } from '../shell/copy.tsx';
import { Empty, Failure } from '../shell/notices.tsx';
import { Table } from '../shell/table.tsx';
import { short } from '../time.ts';
import { Since } from '../when.tsx';
import { AcceptButton } from './accept.tsx';
import { FaultsCard } from './faults.tsx';
import { formatLength } from './incident.ts';
import { IncidentBadges } from './list.tsx';

export function IncidentDetails({ id }: { id: string }) {
  const path = `api/incidents/${encodeURIComponent(id)}`;
  // The Markdown is loaded ahead, because some browsers only copy during a click.
  const { value, error } = useLoad(id, signal =>
    Promise.all([
      json<IncidentReport>(path, {}, { signal }),
      request(path, { format: 'markdown' }, { signal }).then(response => response.text()),
    ]),
  );
  if (hasStatus(error, 404)) {
    return (
      <Empty title="No such incident">
        <p>
          It may have expired, or be another tenant’s. See <a href={href('incidents')}>all incidents</a>.
        </p>
      </Empty>
    );
  }
  if (error) return <Failure error={error} />;
  return value ? <Report incident={value[0]} markdown={value[1]} /> : <Skeleton height={320} />;
}

function Report({ incident, markdown }: { incident: IncidentReport; markdown: string }) {
  const { id, tenant, state, causes, onset, end, environment } = incident;
  const cause = causes.find(each => causeKey(each) === place.value.query.get('cause')) ?? causes[0];
  const range = useMemo(
    () => ({ from: Date.parse(onset), to: end ? Date.parse(end) : Date.now() }),
    [onset, end, incident.duration_seconds],
  );
  const scope = { environment: environment || NONE, namespace: '' };
  const permalink = `${address('')}#/incidents/${id}${tenant ? `?${new URLSearchParams({ tenant })}` : ''}`;
  return (
    <div class="page">
      <Card class="incident-summary">
        <header class="page-header">
          <p class="faint">
            <IncidentBadges incident={incident} /> Incident <code>{id}</code>
            {environment && ` in ${environment}`}
          </p>
          <div class="toolbar">
            <Copy text={permalink} label="Copy link" title="Copy the permanent link" />
            <Copy text={markdown} label="Copy as Markdown" title="Copy the incident for a post-mortem" />
            <PinButton kind="incident" id={id} />
            {state === 'open' && !incident.mute && (
              <MuteButton title="Mute this incident" filter={{ incident: id }} tenant={tenant} />
            )}
            {state === 'open' && <AcceptButton incident={incident} />}
          </div>
        </header>
        <h1>{headline(incident)}</h1>
        {verdictDetails(incident) && <p class="wrap">{verdictDetails(incident)}</p>}
        <Figures incident={incident} />
        <CauseTiles causes={causes} selected={cause} />
      </Card>
      {state === 'open' && incident.mute && <MuteNotice rule={incident.mute} tenant={tenant} />}
      {incident.notes.map(note => (
        <p class="notice" key={note}>
          {note}
        </p>
      ))}
      <FaultsCard faults={incident.faults} />
      {cause && (
        <CauseDetails
          cause={cause}
          isInHeadline={causes.length === 1}
          hasTile={causes.length > 1}
          within={{ ...scope, from: onset, to: end ?? 'now' }}
        />
      )}
      <div class="card-grid">
        <Timeline incident={incident} />
        {incident.endpoints.length > 0 && <Endpoints incident={incident} />}
      </div>
      {cause && <Examples key={causeKey(cause)} cause={cause} />}
      {cause?.query && cause.kind !== 'traffic' && (
        <Card>
          <Affected query={cause.query} range={range} scope={scope} />
        </Card>
      )}
    </div>
  );
}

function Figures({ incident }: { incident: IncidentReport }) {
  const { onset, end, release, slos, owner, silent_environments: silent } = incident;
  const sloLinks = slos.map(slo => {
    const [, service, name = slo] = /^(.*)\/(.*)$/.exec(slo) ?? [];
    return (
      <a key={slo} href={href(`slos/${encodeURIComponent(name)}`, { service })}>
        {service ? slo : name}
      </a>
    );
  });
  return (
    <div class="stats">
      <Stat label="Onset" value={<Since time={onset} />} />
      {end && <Stat label="End" value={<Since time={end} />} />}
      {end && <Stat label="Duration" value={formatLength(incident)} />}
      {!silent && <Stat label="Requests hit" value={`about ${short(incident.requests_hit)}`} />}
      {silent && silent.length > 1 && <Stat label="Environments" value={silent.join(', ')} />}
      {owner && <Stat label="Owner" value={<a href={href('incidents', { owner })}>{owner}</a>} />}
      {release && <Stat label="Release" value={`${release.service} ${release.version}`} />}
      {slos.length > 0 && <Stat label="SLOs" value={<span class="toolbar">{sloLinks}</span>} />}
    </div>
  );
}

function Timeline({ incident }: { incident: IncidentReport }) {
  return (
    <Card title="Timeline" actions={<AddMarker incident={incident.id} />}>
      <ol class="incident-timeline">
        {incident.timeline.map(({ at, kind, text }) => (
          <li key={`${at}/${text}`} data-kind={kind}>
            <Since time={at} />
            <span>{sentence(text)}</span>
          </li>
        ))}
      </ol>
    </Card>
  );
}

function Endpoints({ incident: { endpoints, environment } }: { incident: IncidentReport }) {
  return (
    <Card title="Affected endpoints" flush>
      <Table
        class="incident-endpoints"
        columns={['Endpoint', ['Change', 'number'], ['All requests', 'number wide']]}
      >
        {endpoints.map(endpoint => (
          <tr key={[endpoint.service, endpoint.operation, endpoint.figure].join('|')}>
            <td>
              <ServiceName name={endpoint.service} scope={{ environment }} /> {endpoint.operation}
            </td>
            <td class="number nowrap">
              <small>{figureLabel(endpoint.figure)}</small>{' '}
              <FigureLink of={endpoint.bad_spans}>{formatChange(endpoint)}</FigureLink>
            </td>
            <td class="number wide">
              <FigureLink of={endpoint.spans}>{short(endpoint.requests)}</FigureLink>
            </td>
          </tr>
        ))}
      </Table>
    </Card>
  );
}
