// Who calls a service, and what it calls.

import { CallTable } from '../map/call-table.tsx';
import { Card } from '../shell/components.tsx';
import { formatRate } from '../time.ts';
import type { Subject } from './subject.ts';

export function Neighbours({ subject }: { subject: Subject }) {
  const { incoming, outgoing, entry_requests: entryRequests, seconds } = subject;
  const entry = entryRequests > 0 && `an entry point for ${formatRate(entryRequests / seconds)}`;
  return (
    <div class="card-grid service-pair">
      <Card title="Callers" hint={entry} flush>
        {incoming.length > 0 ? (
          <CallTable edges={incoming} seconds={seconds} ends={{ from: 'Caller' }} hasP99 />
        ) : (
          <p class="faint service-none">No traced service calls it.</p>
        )}
      </Card>
      <Card title="Dependencies" flush>
        {outgoing.length > 0 ? (
          <CallTable edges={outgoing} seconds={seconds} ends={{ to: 'Dependency' }} />
        ) : (
          <p class="faint service-none">It calls no other service, database or queue.</p>
        )}
      </Card>
    </div>
  );
}
