// Rate, errors and latency per operation, caller or statement.
import type { ComponentChildren } from 'preact';
import { useLoad } from '../load.ts';
import { formatLatency, formatRate } from '../map/format.ts';
import { errorRateOf } from '../map/graph.ts';
import { change, href, place } from '../route.ts';
import { exactCount } from '../search/metrics.ts';
import { Card, ServiceName } from '../shell/components.tsx';
import type { Span } from '../time.ts';
import { allOf, SERVICE_FIELD } from '../traceql/compose.ts';
import { GROUPS_MAX, type Group, loadBreakdown } from './figures.ts';
import { ErrorRate, LoadState, useRowLimit } from './table.tsx';

const COLUMNS = {
  requests: { title: 'Rate', measure: (group: Group) => group.requests },
  errors: { title: 'Errors', measure: errorRateOf },
  p50: { title: 'p50', measure: (group: Group) => group.p50 },
  p99: { title: 'p99', measure: (group: Group) => group.p99 },
};
type Column = keyof typeof COLUMNS;

interface Props {
  title: string;
  /** The heading of the first column. In lower case, it is the parameter of the address that keeps the order. */
  heading: string;
  filter: string;
  fields: string[];
  range: Span;
  rankBy?: 'requests' | 'p99';
  /** Whether names are code, which may take several lines. */
  isCode?: boolean;
  /** Whether the failures in the row of this name are highlighted. */
  isFailing: (name: string) => boolean;
}

export function BreakdownCard(props: Props) {
  const { title, heading, filter, fields, range, rankBy = 'requests', isCode, isFailing } = props;
  const load = useLoad(
    JSON.stringify([filter, fields, range]),
    signal => loadBreakdown(filter, fields, rankBy, range, signal),
    { refresh: false },
  );
  const parameter = heading.toLowerCase();
  const columns = Object.keys(COLUMNS) as Column[];
  const order = columns.find(column => column === place.value.query.get(parameter)) ?? rankBy;
  const { measure } = COLUMNS[order];
  const groups = (load.value?.groups ?? []).toSorted((a, b) => measure(b) - measure(a));
  const [rows, more] = useRowLimit(groups);
  const hint = load.value?.isTruncated && `the ${GROUPS_MAX} ${rankBy === 'p99' ? 'slowest' : 'busiest'}`;
  const seconds = (range.to - range.from) / 1e3;
  const nameOf = ({ name }: Group, link: string): ComponentChildren => {
    if (fields[0] === SERVICE_FIELD) return <ServiceName name={name} />;
    return (
      <a href={link} title={name.slice(0, 2000)} class={isCode ? 'service-code' : 'service-label'}>
        {name.slice(0, 500) || 'unnamed'}
      </a>
    );
  };
  return (
    <Card title={title} hint={hint} flush>
      <LoadState load={load} none={groups.length === 0 && 'None in this time range.'} />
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
                  <button type="button" onClick={() => change({ [parameter]: column }, true)}>
                    {COLUMNS[column].title}
                  </button>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.map(group => {
              const search = (condition = '', sort?: string) =>
                href('search', { q: `{ ${allOf(group.condition, condition, filter)} }`, sort });
              return (
                <tr key={group.key}>
                  <td>{nameOf(group, search('', rankBy === 'p99' ? 'duration' : undefined))}</td>
                  <td class="number">
                    <a href={search()} title={`${exactCount(group.requests)} in all. Show their traces`}>
                      {formatRate(group.requests / seconds)}
                    </a>
                  </td>
                  <td class="number">
                    {group.failures > 0 ? (
                      <a href={search('status = error')}>
                        <ErrorRate of={group} isFailing={isFailing(group.name)} />
                      </a>
                    ) : (
                      <ErrorRate of={group} isFailing={isFailing(group.name)} />
                    )}
                  </td>
                  <td class="number wide">{formatLatency(group.p50)}</td>
                  <td class="number">{formatLatency(group.p99)}</td>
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
