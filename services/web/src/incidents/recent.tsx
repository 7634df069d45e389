// What the home page leads with: open incidents, then those that ended recently.
import type { IncidentsResponse } from '../generated/api.ts';
import type { Loaded } from '../load.ts';
import { href } from '../route.ts';
import { Card } from '../shell/components.tsx';
import { Failure } from '../shell/notices.tsx';
import type { Span } from '../time.ts';
import { countHint, loadIncidents } from './incident.ts';
import { IncidentList } from './list.tsx';

/** A shorter range would hide what happened last night. */
const RECENT_MS = 24 * 36e5;
const INCIDENTS_MAX = 10;
const ENDED_MAX = 3;

export async function loadRecentIncidents(
  { from, to }: Span,
  signal: AbortSignal,
): Promise<IncidentsResponse> {
  const recent = { from: Math.max(0, Math.min(from, to - RECENT_MS)), to };
  const { incidents, ...rest } = await loadIncidents({ limit: INCIDENTS_MAX }, recent, signal);
  return { ...rest, incidents: incidents.slice(0, incidents.filter(({ end }) => !end).length + ENDED_MAX) };
}

export function RecentIncidents({ load: { value, error } }: { load: Loaded<IncidentsResponse> }) {
  const { incidents = [], total = 0, warning } = value ?? {};
  // That the watcher is switched off needs no reminder on every visit.
  if (total === 0 && !error && (!warning || warning.includes('querier.incidents.enabled'))) return null;
  const hint = value && countHint(value);
  return (
    <Card title="Incidents" hint={hint} actions={<a href={href('incidents')}>All incidents</a>} flush>
      {error && <Failure error={error} />}
      {warning && <p class="notice">{warning}</p>}
      <IncidentList incidents={incidents} />
    </Card>
  );
}
