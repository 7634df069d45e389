// SLOs with what is left of their error budgets, the worst first.
import type { SloReport, SlosResponse } from '../generated/api.ts';
import { figureHref } from '../route.ts';
import { serviceLabel } from '../scope.ts';
import { Badge, Card } from '../shell/components.tsx';
import { Lacking } from '../shell/notices.tsx';
import { Table } from '../shell/table.tsx';
import { short } from '../time.ts';
import {
  badRequests,
  budgetText,
  byConcern,
  diagnosisHref,
  exactPercent,
  LAST_HOUR,
  sloHref,
  stateOf,
  windowText,
} from './slo.ts';

export function SloTable({ found }: { found: SlosResponse }) {
  const { slos, problem } = found;
  if (slos.length === 0 && !problem) return null;
  return (
    <Card title="SLOs" class="slos" flush>
      <Lacking of={found} />
      {problem && <p class="notice bad">{problem}</p>}
      <Table
        columns={[
          'SLO',
          'State',
          'Error budget left',
          ['Good requests', 'number wide'],
          ['Target', 'number wide'],
          ['', 'wide'],
        ]}
      >
        {byConcern(slos).map(slo => (
          <Row key={`${slo.service}/${slo.name}`} slo={slo} />
        ))}
      </Table>
    </Card>
  );
}

function Row({ slo }: { slo: SloReport }) {
  const { name, service, description, target, sli, total, budgetLeft: left } = slo;
  const { text, tone } = stateOf(slo);
  return (
    <tr>
      <td title={description}>
        <a href={sloHref(slo)}>
          <b>{name}</b>
        </a>{' '}
        <span class="faint">{service && serviceLabel(service, slo)}</span>
        {slo.note && <div class="faint">{slo.note}</div>}
      </td>
      <td>
        <Badge tone={tone}>{text}</Badge>
      </td>
      <td>
        <span class="budget" title={`Of ${windowText(slo)}`}>
          <i
            class={left > 0.25 ? '' : 'low'}
            style={{ width: `${Math.max(0, Math.min(1, total, left)) * 100}%` }}
          />
        </span>{' '}
        {budgetText(slo)}
      </td>
      <td class="number wide" title={`${short(total)} requests`}>
        {exactPercent(sli)}
      </td>
      <td class="number wide">{exactPercent(target)}</td>
      <td class="number nowrap wide">
        <a href={diagnosisHref(slo, LAST_HOUR)}>Why?</a>
        {' · '}
        <a href={figureHref(badRequests(slo))}>Bad requests</a>
      </td>
    </tr>
  );
}
