// What the bucket stores, which is what the bill is for, and the way to shrink it.
import type { UsageResponse } from '../generated/api.ts';
import { href } from '../route.ts';
import { Card, Stat } from '../shell/components.tsx';
import { bytes, exactCount, percent, period } from '../time.ts';

export function Stored({ found: { stored, requests } }: { found: UsageResponse }) {
  const { bytes_per_day: perDay, bytes_at_retention: atRetention, retention_seconds: retention } = stored;
  const action = (
    <a class="button" href={href('sampling')}>
      Shrink with sampling
    </a>
  );
  return (
    <Card title="In the bucket" hint="compressed, with indexes" actions={action}>
      <div class="stats">
        <Stat
          label="Stored in all"
          value={bytes(stored.total_bytes)}
          hint={stored.total_bytes > 0 ? 'all services, all times' : 'nothing is flushed yet'}
        />
        <Stat
          label="Stored of this selection"
          value={`~${bytes(stored.bytes)}`}
          hint="without unflushed spans"
        />
        {perDay !== undefined && (
          <Stat label="Growth per day" value={`~${bytes(perDay)}`} hint="without sampling" />
        )}
        {atRetention !== undefined && (
          <Stat
            label={retention ? `At ${period(retention)} of retention` : 'At the size limit'}
            value={`~${bytes(atRetention)}`}
            hint="without sampling"
          />
        )}
        {requests && (
          <Stat
            label="Health checks and polling"
            value={percent(requests.background / requests.total)}
            hint={`${exactCount(requests.background)} of ${exactCount(requests.total)} requests`}
          />
        )}
      </div>
    </Card>
  );
}
