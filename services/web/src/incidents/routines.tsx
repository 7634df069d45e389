// The changes that opened no incident because they recur, each with the reason.
import { sentence } from '../diagnose/diagnosis.ts';
import type { RoutineReport } from '../generated/api.ts';
import { Badge, Card } from '../shell/components.tsx';
import { Since } from '../when.tsx';

const PERIOD_LABELS = { hour: 'hourly', day: 'daily', week: 'weekly' };

export function RoutinesCard({ routines }: { routines: RoutineReport[] }) {
  if (routines.length === 0) return null;
  return (
    <Card title="Routine" hint="nobody is notified" flush>
      <ul class="item-list">
        {routines.map(
          ({
            tenant,
            environment,
            namespace,
            service,
            symptom,
            headline,
            period,
            reason,
            onset,
            ongoing,
          }) => (
            <li key={[tenant, environment, namespace, service, symptom, onset].join('|')} class="item">
              <span class="item-text">
                <b class="wrap">{sentence(headline, onset)}</b>
                <small class="wrap">
                  {period && <Badge>{PERIOD_LABELS[period]}</Badge>} {ongoing ? 'since' : 'last began at'}{' '}
                  <Since time={onset} />
                  {environment && ` · ${environment}`}
                  {` · ${reason}`}
                </small>
              </span>
            </li>
          ),
        )}
      </ul>
    </Card>
  );
}
