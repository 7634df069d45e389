// Incidents as the rows of a card.
import { headline } from '../diagnose/diagnosis.ts';
import { FigureSpark } from '../diagnose/spark.tsx';
import type { IncidentReport } from '../generated/api.ts';
import { href } from '../route.ts';
import { Badge } from '../shell/components.tsx';
import { Icon } from '../shell/icon.tsx';
import { short } from '../time.ts';
import { Since } from '../when.tsx';
import { formatLength, STATE_LABELS, toneOfIncident } from './incident.ts';

export function IncidentList({ incidents }: { incidents: IncidentReport[] }) {
  return (
    <ul class="item-list">
      {incidents.map(incident => (
        <IncidentItem key={`${incident.tenant}/${incident.id}`} incident={incident} />
      ))}
    </ul>
  );
}

export function IncidentBadges({ incident }: { incident: IncidentReport }) {
  const { state, severity, mute } = incident;
  return (
    <>
      <Badge tone={toneOfIncident(incident)}>{STATE_LABELS[state]}</Badge> <Badge>severity: {severity}</Badge>{' '}
      {mute && <Badge title={mute.comment}>muted</Badge>}
    </>
  );
}

function IncidentItem({ incident }: { incident: IncidentReport }) {
  const { id, tenant, onset, end, environment, owner } = incident;
  const [series, tone] = [incident.causes[0]?.series, toneOfIncident(incident)];
  return (
    <li>
      <a class="item" href={href(`incidents/${id}`, { tenant })}>
        <span class="item-text">
          <b class="item-sentence">{headline(incident)}</b>
          <small class="cut">
            <IncidentBadges incident={incident} /> {end ? 'at' : 'since'} <Since time={end ?? onset} />
            {end && `, after ${formatLength(incident)}`}
            {environment && ` · ${environment}`}
            {owner && ` · ${owner}`}
          </small>
        </span>
        {series && <FigureSpark series={series} tone={tone} />}
        <span class="item-figure incident-hit wide">
          <b>{incident.silent_environments ? 'no spans' : `about ${short(incident.requests_hit)}`}</b>
          <small>{incident.silent_environments ? 'arrived' : 'requests hit'}</small>
        </span>
        <Icon name="right" />
      </a>
    </li>
  );
}
