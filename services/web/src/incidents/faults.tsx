// The faults of an incident, if its summary does not already say everything about them.

import { sentence } from '../diagnose/diagnosis.ts';
import type { FaultReport } from '../generated/api.ts';
import { href } from '../route.ts';
import { Badge, Card } from '../shell/components.tsx';
import { Table } from '../shell/table.tsx';
import { Since } from '../when.tsx';

export function FaultsCard({ faults }: { faults: FaultReport[] }) {
  if (faults.length < 2 && !faults.some(({ mute, state }) => mute || state === 'retracted')) return null;
  return (
    <Card title="Faults" flush>
      <Table
        columns={['Fault', 'Severity', ['Owner', 'wide'], ['Environment', 'wide'], ['Onset', 'wide'], 'End']}
      >
        {faults.map(fault => (
          <FaultRow
            key={[fault.environment, fault.namespace, fault.service, fault.symptom, fault.onset].join('|')}
            fault={fault}
          />
        ))}
      </Table>
    </Card>
  );
}

function FaultRow({ fault }: { fault: FaultReport }) {
  const { state, severity, owner, mute, environment, onset, end } = fault;
  const urgency = severity === 'ticket' ? 'warn' : 'bad';
  return (
    <tr>
      <td class="wrap">
        {sentence(fault.headline, onset)} {mute && <Badge>muted</Badge>}{' '}
        {state === 'accepted' && <Badge title="It is the new normal">accepted</Badge>}
        {state === 'retracted' && <Badge title="Its spans have arrived since">retracted</Badge>}
        {fault.muted_by && <small class="faint"> {sentence(fault.muted_by)}</small>}
      </td>
      <td>
        <Badge tone={state === 'open' && !mute ? urgency : 'neutral'}>{severity}</Badge>
      </td>
      <td class="wide">{owner && <a href={href('incidents', { owner })}>{owner}</a>}</td>
      <td class="wide">{environment}</td>
      <td class="wide">
        <Since time={onset} />
      </td>
      <td>{end ? <Since time={end} /> : 'open'}</td>
    </tr>
  );
}
