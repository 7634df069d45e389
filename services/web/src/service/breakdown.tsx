// Rate, errors and latency per operation, caller or statement.

import type { ComponentChildren } from 'preact';
import type { ServiceNodeId } from '../generated/api.ts';
import { formatLatency } from '../map/format.ts';
import { errorRateOf } from '../map/graph.ts';
import { NodeName } from '../map/node-name.tsx';
import { change, figureHref, place } from '../route.ts';
import { Button, Card } from '../shell/components.tsx';
import { exactCount, formatRate } from '../time.ts';
import { allOf } from '../traceql/syntax.ts';
import { ErrorRate } from './error-rate.tsx';
import { figureOf, type Subject } from './subject.ts';
import { useRowLimit } from './table.tsx';

export interface Group {
  key: string;
  name: string;
  /** Set if it stands for a service. */
  node?: ServiceNodeId;
  /** Selects its spans among those of the table. */
  condition: string;
  requests: number;
  failures: number;
  /** In seconds; NaN without requests. */
  p50: number;
  p99: number;
  /** The time of all its requests, in seconds. */
  total?: number;
  /** Whether its failures are highlighted. */
  isFailing?: boolean;
}

const COLUMNS = {
  requests: { title: 'Rate', measure: (group: Group) => group.requests },
  errors: { title: 'Errors', measure: errorRateOf },
  p50: { title: 'p50', measure: (group: Group) => group.p50 },
  p99: { title: 'p99', measure: (group: Group) => group.p99 },
  total: { title: 'Total time', measure: (group: Group) => group.total ?? 0 },
};
type Column = keyof typeof COLUMNS;

interface Props {
  title: string;
  /** The heading of the first column. In lower case, it is the parameter of the address that keeps the order. */
  heading: string;
  hint?: string | false | undefined;
  filter?: string;
  groups: Group[];
  subject: Subject;
  rankBy?: 'requests' | 'total';
  /** Whether names are code, which may take several lines. */
  isCode?: boolean;
  /** What stands above the rows. */
  children?: ComponentChildren;
}

export function BreakdownCard(props: Props) {
  const { title, heading, hint, filter = '', subject, rankBy = 'requests', isCode, children } = props;
  const parameter = heading.toLowerCase();
  const columns = (Object.keys(COLUMNS) as Column[]).filter(
    column => column !== 'total' || rankBy === column,
  );
  const order = columns.find(column => column === place.value.query.get(parameter)) ?? rankBy;
  const { measure } = COLUMNS[order];
  const groups = props.groups.toSorted((a, b) => measure(b) - measure(a));
  const [rows, more] = useRowLimit(groups);
  const nameOf = ({ name, node }: Group, link: string): ComponentChildren => {
    if (node) return <NodeName node={node} />;
    return (
      <a href={link} title={name.slice(0, 2000)} class={isCode ? 'service-code' : 'service-label'}>
        {name.slice(0, 500) || 'unnamed'}
      </a>
    );
  };
  return (
    <Card title={title} hint={hint} flush>
      {children ?? (groups.length === 0 && <p class="faint service-none">None in this time range.</p>)}
      {groups.length > 0 && (
        <table class="service-table">
          <thead>
            <tr>
              <th>{heading}</th>
              {columns.map(column => (
                <th
                  key={column}
                  class={column === 'p50' ? 'number wide' : 'number'}
                  aria-sort={column === order ? 'descending' : undefined}
                >
                  <Button onClick={() => change({ [parameter]: column }, true)}>
                    {COLUMNS[column].title}
                  </Button>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.map(group => {
              const search = (condition = '', view?: string) =>
                figureHref(figureOf(subject, filter, allOf(group.condition, condition)), { view });
              return (
                <tr key={group.key}>
                  <td>{nameOf(group, search('', rankBy === 'total' ? 'spans' : undefined))}</td>
                  <td class="number">
                    <a href={search()} title={`${exactCount(group.requests)} in all. Show their traces`}>
                      {formatRate(group.requests / subject.seconds)}
                    </a>
                  </td>
                  <td class="number">
                    {group.failures > 0 ? (
                      <a href={search('status = error')}>
                        <ErrorRate of={group} isFailing={group.isFailing ?? false} />
                      </a>
                    ) : (
                      <ErrorRate of={group} isFailing={group.isFailing ?? false} />
                    )}
                  </td>
                  <td class="number wide">{formatLatency(group.p50)}</td>
                  <td class="number">{formatLatency(group.p99)}</td>
                  {group.total !== undefined && <td class="number">{formatLatency(group.total)}</td>}
                </tr>
              );
            })}
          </tbody>
        </table>
      )}
      {more}
    </Card>
  );
}
