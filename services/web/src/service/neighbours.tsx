// Who calls a service, and what it calls.
import { textOf } from '../api.ts';
import type { ServiceEdge } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { CallTable } from '../map/call-table.tsx';
import { formatRate } from '../map/format.ts';
import { idOf, loadGraph } from '../map/graph.ts';
import { labelOf, queryInstant } from '../search/metrics.ts';
import { Card } from '../shell/components.tsx';
import { CALLER_FIELD } from '../traceql/compose.ts';
import type { Subject } from './subject.ts';
import { LoadState } from './table.tsx';

/** Why these figures can differ slightly from those above. */
const WHOLE_MINUTES = 'over whole minutes';

export function Neighbours({ subject }: { subject: Subject }) {
  const { kind, name, filter, range } = subject;
  const load = useLoad(subject, signal => loadGraph({ kind, name }, range, signal), { refresh: false });
  const percentiles = useLoad(
    subject,
    signal =>
      queryInstant(`{ ${filter} } | quantile_over_time(duration, .99) by (${CALLER_FIELD})`, range, signal),
    { refresh: false },
  );
  const p99s = new Map(
    percentiles.value?.series.map(each => [textOf(labelOf(each.labels, CALLER_FIELD)), Number(each.value)]),
  );
  const p99Of = ({ from }: ServiceEdge) => (from.kind === 'service' ? (p99s.get(from.name) ?? NaN) : NaN);
  const {
    incoming = [],
    outgoing = [],
    entry_requests: entryRequests = 0,
  } = load.value?.nodes.get(idOf(subject)) ?? {};
  const seconds = load.value?.seconds ?? 1;
  const entry = entryRequests > 0 && `an entry point for ${formatRate(entryRequests / seconds)}`;
  return (
    <div class="card-grid service-pair">
      <Card title="Callers" hint={entry || WHOLE_MINUTES} flush>
        <LoadState load={load} none={incoming.length === 0 && 'No traced service calls it.'} />
        {incoming.length > 0 && (
          <CallTable
            edges={incoming}
            seconds={seconds}
            ends={{ from: 'Caller' }}
            p99Of={percentiles.value && !percentiles.value.status ? p99Of : undefined}
          />
        )}
      </Card>
      <Card title="Dependencies" hint={WHOLE_MINUTES} flush>
        <LoadState
          load={load}
          none={outgoing.length === 0 && 'It calls no other service, database or queue.'}
        />
        {outgoing.length > 0 && <CallTable edges={outgoing} seconds={seconds} ends={{ to: 'Dependency' }} />}
      </Card>
    </div>
  );
}
