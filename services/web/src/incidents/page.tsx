// All incidents that are kept, or the one that the address names.
import { json } from '../api.ts';
import type { IncidentsResponse } from '../generated/api.ts';
import { OwnerFilter } from '../home/owner-filter.tsx';
import { useLoad, useRefresh } from '../load.ts';
import { MutesCard } from '../mutes/card.tsx';
import { change, href, place } from '../route.ts';
import { Card, PageHeader, Segmented, Skeleton } from '../shell/components.tsx';
import { Empty, Failure } from '../shell/notices.tsx';
import { IncidentDetails } from './details.tsx';
import { countHint, STATE_LABELS } from './incident.ts';
import { IncidentList } from './list.tsx';
import { RoutinesCard } from './routines.tsx';

const REFRESH_EVERY = 60_000;
const INCIDENTS_MAX = 1_000;
const STATES = { '': 'All', ...STATE_LABELS };

export function IncidentsPage() {
  const [id] = place.value.rest;
  useRefresh(REFRESH_EVERY);
  return id ? <IncidentDetails key={id} id={id} /> : <AllIncidents />;
}

function AllIncidents() {
  const selected = place.value.query.get('state') ?? '';
  const owner = place.value.query.get('owner') || undefined;
  const { value, error } = useLoad(`${selected}/${owner}`, signal =>
    json<IncidentsResponse>(
      'api/incidents',
      { state: selected || undefined, owner, limit: INCIDENTS_MAX },
      { signal },
    ),
  );
  return (
    <div class="page">
      <PageHeader title="Incidents" subtitle="What Clew has noticed, in all environments.">
        <OwnerFilter owners={value?.incidents.map(incident => incident.owner) ?? []} />
        <Segmented options={STATES} selected={selected} onSelect={state => change({ state })} />
      </PageHeader>
      {error && <Failure error={error} />}
      {!error && !value && <Skeleton />}
      {value?.warning && <p class="notice">{value.warning}</p>}
      {value?.total === 0 && (
        <Empty title={`No ${selected} incidents`}>
          <p>
            An incident opens when requests get slow, fail or go missing, or when a queue lags.{' '}
            <a href={href('diagnose')}>Diagnose</a> also finds smaller changes.
          </p>
        </Empty>
      )}
      {value && value.total > 0 && (
        <Card
          title={value.total === 1 ? '1 incident' : `${value.total} incidents`}
          hint={countHint(value)}
          flush
        >
          <IncidentList incidents={value.incidents} />
        </Card>
      )}
      <RoutinesCard routines={value?.routines ?? []} />
      <MutesCard />
    </div>
  );
}
