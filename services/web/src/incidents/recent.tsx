// What the home page leads with: open incidents, then those that ended recently.
import { useLoad } from '../load.ts';
import { href } from '../route.ts';
import { Card } from '../shell/components.tsx';
import { Failure } from '../shell/notices.tsx';
import type { Span } from '../time.ts';
import { loadIncidents } from './incident.ts';
import { IncidentList } from './list.tsx';

/** A shorter range would hide what happened last night. */
const RECENT_MS = 24 * 36e5;
const INCIDENTS_MAX = 10;
const ENDED_MAX = 3;

export function RecentIncidents({ range }: { range: Span }) {
  const recent = { from: Math.max(0, Math.min(range.from, range.to - RECENT_MS)), to: range.to };
  const { value, error } = useLoad(range, signal => loadIncidents({ limit: INCIDENTS_MAX }, recent, signal));
  const { incidents = [], total = 0, warning } = value ?? {};
  if (total === 0 && !error) return null;
  const shown = incidents.slice(0, incidents.filter(({ end }) => !end).length + ENDED_MAX);
  const hint = shown.length < total && `${shown.length} of ${total}`;
  return (
    <Card title="Incidents" hint={hint} actions={<a href={href('incidents')}>All incidents</a>} flush>
      {error && <Failure error={error} />}
      {warning && <p class="notice">{warning}</p>}
      <IncidentList incidents={shown} />
    </Card>
  );
}
