// The values of a metrics query over the whole range, one row for each group.
import { useSignal } from '@preact/signals';
import { attribute, type KeyValue, textOf } from '../api.ts';
import { change } from '../route.ts';
import { Button, Card } from '../shell/components.tsx';
import { exactCount } from '../time.ts';
import { fieldUnit, metricsCalls, type Unit } from '../traceql/metrics.ts';
import { titleOf } from './fields.ts';
import { FORMATS } from './metrics.ts';
import { type Group, type MetricsResult, VALUE } from './series.ts';

const PAGE_SIZE = 50;
const HEADINGS: Partial<Record<Unit, string>> = {
  rate: 'Rate',
  count: 'Count',
  ratio: 'Share',
  percent: 'Share',
};

/** The address of the traces of a group. */
export type TracesLink = (labels: KeyValue[]) => string;

interface Props {
  class: string;
  result: MetricsResult;
  groups: Group[];
  /** Of the groups that the chart shows. */
  colours: Map<string, string>;
  /** The column that the rows are sorted by. */
  column: string;
  /** The key of the one group to draw. */
  only: string | null;
  tracesLink: TracesLink | undefined;
}

export function SeriesTable({ class: extra, result, groups, colours, column, only, tracesLink }: Props) {
  const { columns, unit, query } = result;
  const shown = useSignal(PAGE_SIZE);
  const [call] = metricsCalls(query);
  const isCompare = call?.name === 'compare';
  const keys = [...new Set(groups.flatMap(({ labels }) => labels.map(({ key }) => key)))];
  const labelText = (labels: KeyValue[], key: string) => {
    const text = textOf(attribute(labels, key) ?? { stringValue: 'nil' });
    if (key === '__bucket') return FORMATS[fieldUnit(call?.field)](Number(text));
    return text === 'nil' ? '(none)' : text || '(empty)';
  };
  const show = (value = NaN) =>
    Number.isNaN(value) ? '–' : unit === 'count' ? exactCount(value) : FORMATS[unit](value);
  const canIsolate = colours.size > 0 && groups.length > 1 && !isCompare;
  const hint = `${call?.name === 'quantile_over_time' ? 'Percentiles are within 1%. ' : ''}Sampled spans count with their weight.`;
  return (
    <Card title="Whole range" hint={query.includes('extrapolate') ? undefined : hint} class={extra} flush>
      <table class="series-table">
        <thead>
          <tr>
            {(isCompare || keys.length === 0 ? ['Series'] : keys).map(key => (
              <th key={key} class="series-label cut" title={key}>
                {key === '__bucket' ? 'Up to' : titleOf(key)}
              </th>
            ))}
            {columns.map(each => (
              <th
                key={each}
                class="number"
                aria-sort={columns.length > 1 && each === column ? 'descending' : undefined}
              >
                {columns.length > 1 ? (
                  <Button onClick={() => change({ column: each }, true)}>{each}</Button>
                ) : (
                  (each === VALUE && HEADINGS[unit]) || each
                )}
              </th>
            ))}
            {tracesLink && <th aria-label="Traces" />}
          </tr>
        </thead>
        <tbody>
          {groups.slice(0, shown.value).map(({ key, labels, totals }) => {
            const whole =
              labels.map(label => `${label.key}=${textOf(label.value)}`).join(' ') || 'All matching spans';
            const [first, ...others] =
              isCompare || keys.length === 0 ? [whole] : keys.map(each => labelText(labels, each));
            return (
              <tr key={key}>
                <td class="series-label cut" title={first}>
                  {canIsolate ? (
                    <Button
                      title={key === only ? 'Draw all series' : `Draw only ${first}`}
                      aria-pressed={key === only}
                      onClick={() => change({ series: key === only ? undefined : key }, true)}
                    >
                      <i class="chart-key" style={{ background: colours.get(key) ?? 'var(--line)' }} />
                      <span class="cut">{first}</span>
                    </Button>
                  ) : (
                    first
                  )}
                </td>
                {others.map((text, at) => (
                  <td key={keys[at + 1]} class="series-label cut" title={text}>
                    {text}
                  </td>
                ))}
                {columns.map(each => (
                  <td key={each} class="number nowrap">
                    {show(totals.get(each))}
                  </td>
                ))}
                {tracesLink && (
                  <td class="number">
                    <a href={tracesLink(labels)}>Traces</a>
                  </td>
                )}
              </tr>
            );
          })}
        </tbody>
      </table>
      {groups.length > shown.value && (
        <footer class="search-footer">
          <Button
            onClick={() => {
              shown.value += 4 * PAGE_SIZE;
            }}
          >
            Show more of {exactCount(groups.length)}
          </Button>
        </footer>
      )}
    </Card>
  );
}
