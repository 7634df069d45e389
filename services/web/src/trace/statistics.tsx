// Where the time of a trace went, by service and operation.

import { useSignal } from '@preact/signals';
import { useMemo } from 'preact/hooks';
import { change } from '../route.ts';
import { Button, Card, Segmented, ServiceName } from '../shell/components.tsx';
import { duration, percent } from '../time.ts';
import { useServiceColours } from './colours.ts';
import type { Part } from './critical.ts';
import { isError, type Trace } from './outline.ts';

export interface Group {
  service: number;
  /** Nothing for all operations of the service. */
  name?: number;
  spans: number;
  errors: number;
  own: number;
  longest: number;
  /** How long the trace waited for it. */
  critical: number;
}

export function groupsOf(trace: Trace, critical: Part[], byName: boolean): Group[] {
  const waited = new Float64Array(trace.count);
  for (const { span, from, to } of critical) waited[span] = (waited[span] ?? 0) + to - from;
  const groups = new Map<string, Group>();
  for (let at = 0; at < trace.count; at++) {
    const [service, name] = [trace.service[at] ?? 0, trace.name[at] ?? 0];
    const key = byName ? `${service}/${name}` : String(service);
    let group = groups.get(key);
    if (!group) {
      group = { service, spans: 0, errors: 0, own: 0, longest: 0, critical: 0, ...(byName && { name }) };
      groups.set(key, group);
    }
    group.spans++;
    group.errors += isError(trace, at) ? 1 : 0;
    group.own += trace.own[at] ?? 0;
    group.critical += waited[at] ?? 0;
    group.longest = Math.max(group.longest, trace.length[at] ?? 0);
  }
  return [...groups.values()];
}

const ROWS_MAX = 1_000;
const GROUPINGS = { service: 'Services', operation: 'Operations' };

type Column = 'critical' | 'own' | 'spans' | 'errors' | 'longest';
const TITLES: Record<Column, [string, string]> = {
  critical: ['Critical path', 'How long the trace waited for it'],
  own: ['Own time', 'Duration without the time in children, summed up'],
  longest: ['Longest', 'The longest span'],
  spans: ['Spans', ''],
  errors: ['Errors', ''],
};

export function Statistics({ trace, critical }: { trace: Trace; critical: Part[] }) {
  const order = useSignal<Column>('critical');
  const groupBy = useSignal<keyof typeof GROUPINGS>('service');
  const byName = groupBy.value === 'operation';
  const groups = useMemo(() => groupsOf(trace, critical, byName), [trace, byName]);
  const sorted = [...groups].sort((a, b) => b[order.value] - a[order.value]).slice(0, ROWS_MAX);
  const colours = useServiceColours(trace);
  const waited = Math.max(
    1,
    groups.reduce((sum, group) => sum + group.critical, 0),
  );
  const grouping = (
    <Segmented options={GROUPINGS} selected={groupBy.value} onSelect={next => (groupBy.value = next)} />
  );
  const hint = groups.length > ROWS_MAX && `the first ${ROWS_MAX} of ${groups.length}`;
  return (
    <Card title="Where the time went" hint={hint} actions={grouping} class="trace-statistics" flush>
      <table>
        <thead>
          <tr>
            <th>{byName ? 'Operation' : 'Service'}</th>
            {(Object.keys(TITLES) as Column[]).map(key => (
              <th key={key} class="number" aria-sort={order.value === key ? 'descending' : undefined}>
                <Button title={TITLES[key][1]} onClick={() => (order.value = key)}>
                  {TITLES[key][0]}
                </Button>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {sorted.map(group => {
            const service = trace.services[group.service] || 'unknown service';
            const name = group.name === undefined ? undefined : trace.names[group.name];
            return (
              <tr key={`${group.service}/${group.name}`}>
                <td>
                  <Button
                    class="plain"
                    title="Find these spans"
                    onClick={() => change({ tab: undefined, find: name ?? service })}
                  >
                    <ServiceName name={service} plain /> {name && <span class="cut faint">{name}</span>}
                  </Button>
                </td>
                <td class="number">
                  {duration(group.critical)}{' '}
                  <span class="faint trace-share">{percent(group.critical / waited)}</span>
                  <span class="trace-meter wide">
                    <i
                      style={{
                        width: `${(group.critical / waited) * 100}%`,
                        background: colours[group.service],
                      }}
                    />
                  </span>
                </td>
                <td class="number">{duration(group.own)}</td>
                <td class="number">{duration(group.longest)}</td>
                <td class="number">{group.spans}</td>
                <td class={group.errors > 0 ? 'number bad' : 'number faint'}>{group.errors}</td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </Card>
  );
}
