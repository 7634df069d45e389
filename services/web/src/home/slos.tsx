// SLOs with what is left of their error budgets, the worst first.
import type { SloReport, SlosResponse } from '../generated/api.ts';
import { href } from '../route.ts';
import { serviceLabel } from '../scope.ts';
import { Badge, Card } from '../shell/components.tsx';
import { Lacking } from '../shell/notices.tsx';
import { percent, short } from '../time.ts';
import { byConcern, stateOf } from './slo.ts';

export function SloTable({ found }: { found: SlosResponse }) {
  const { slos, problem } = found;
  if (slos.length === 0 && !problem) return null;
  return (
    <Card title="SLOs" class="slos" flush>
      <Lacking of={found} />
      {problem && <p class="notice bad">{problem}</p>}
      <table>
        <thead>
          <tr>
            <th>SLO</th>
            <th>State</th>
            <th>Error budget left</th>
            <th class="number">Good requests</th>
            <th class="number">Target</th>
            <th />
          </tr>
        </thead>
        <tbody>
          {byConcern(slos).map(slo => (
            <Row key={`${slo.service}/${slo.name}`} slo={slo} />
          ))}
        </tbody>
      </table>
    </Card>
  );
}

function Row({ slo }: { slo: SloReport }) {
  const { name, service, description, target, sli, total, budgetLeft: left, query } = slo;
  const { text, tone } = stateOf(slo);
  const days = Math.round(slo.windowSeconds / 86_400);
  return (
    <tr>
      <td title={description}>
        <b>{name}</b> <span class="faint">{service && serviceLabel(service, slo)}</span>
        {slo.note && <div class="faint">{slo.note}</div>}
      </td>
      <td>
        <Badge tone={tone}>{text}</Badge>
      </td>
      <td>
        <span class="budget" title={`Of ${days} days`}>
          <i class={left > 0.25 ? '' : 'low'} style={{ width: `${Math.max(0, Math.min(1, left)) * 100}%` }} />
        </span>{' '}
        {left < 0 ? 'used up' : percent(left)}
      </td>
      <td class="number" title={`${short(total)} requests`}>
        {sli === null ? '–' : exactly(sli)}
      </td>
      <td class="number">{exactly(target)}</td>
      <td class="number nowrap">
        {service && (
          <a
            href={href('diagnose', {
              service,
              environment: slo.environment,
              namespace: slo.namespace,
              from: 'now-1h',
              to: 'now',
            })}
          >
            Why?
          </a>
        )}
        {service && ' · '}
        <a href={href('search', { q: query.bad })}>Bad requests</a>
      </td>
    </tr>
  );
}

/** A share close to one, without rounding it up to one. */
function exactly(share: number): string {
  return `${Math.floor(share * 1e5 + 1e-6) / 1e3}%`;
}
