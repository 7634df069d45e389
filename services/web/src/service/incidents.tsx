// The incidents that a service causes or suffers from.
import { countHint, loadIncidents } from '../incidents/incident.ts';
import { IncidentList } from '../incidents/list.tsx';
import { useLoad } from '../load.ts';
import { NONE } from '../route.ts';
import { Card } from '../shell/components.tsx';
import { Failure, isAccessProblem } from '../shell/notices.tsx';
import { exactScope, type Subject } from './subject.ts';

const INCIDENTS_MAX = 3;

export function ServiceIncidents({ subject }: { subject: Subject }) {
  const { environment } = exactScope(subject);
  const filter = { service: subject.name || NONE, environment, limit: INCIDENTS_MAX };
  const { value, error } = useLoad(subject, signal => loadIncidents(filter, subject.range, signal), {
    refresh: false,
  });
  if (error ? isAccessProblem(error) : !value?.total) return null;
  return (
    <Card title="Incidents" hint={value && countHint(value)} flush>
      {error && <Failure error={error} />}
      <IncidentList incidents={value?.incidents ?? []} />
    </Card>
  );
}
