// The result of a metrics query: a chart with exemplars, and a table with the values of the whole range.
import { useMemo } from 'preact/hooks';
import { Chart } from '../chart/chart.tsx';
import { ChartOptions, useEarlier } from '../chart/options.tsx';
import { place, setRange } from '../route.ts';
import { dark } from '../settings.ts';
import { Button, Card, Skeleton } from '../shell/components.tsx';
import { Icon } from '../shell/icon.tsx';
import { Empty, Failure, Lacking, Warning } from '../shell/notices.tsx';
import { countComplete, exactCount, fixedRange } from '../time.ts';
import { onAnySpan } from '../traceql/keys.ts';
import type { Cached } from './cache.ts';
import { type Drawing, drawingOf } from './drawing.ts';
import { FieldPicker, useFields } from './field-picker.tsx';
import { commonFields, titleOf } from './fields.ts';
import { Heatmap } from './heatmap.tsx';
import { loadSteps, type MetricsResult, TOP_SERIES, VALUE } from './series.ts';
import { SeriesTable, type TracesLink } from './series-table.tsx';

const HEIGHT = 260;
/** The server takes five fields, or four with quantiles. */
const GROUPING_MAX = 4;
const SUGGESTED = ['Service', 'Operation', 'Status', 'Version', 'Region', 'Pod'];

interface Props {
  title: string;
  emptyTitle: string;
  metrics: Cached<MetricsResult>;
  by: string[];
  onGroup: (by: string[]) => void;
  tracesLink: TracesLink | undefined;
}

export function Charts({ title, emptyTitle, metrics, by, onGroup, tracesLink }: Props) {
  const { value: result, error, isStale } = metrics;
  const parameters = place.value.query;
  const column =
    result?.columns.find(each => each === parameters.get('column')) ?? result?.columns.at(-1) ?? VALUE;
  const only = parameters.get('series');
  const earlier = useEarlier(result?.series.length ? result : undefined, ({ range }) => range, loadSteps);
  const drawing = useMemo(
    () => result && drawingOf(result, column, only, dark.value, earlier.value?.groups),
    [result, column, only, dark.value, earlier.value],
  );
  const isTableOnly = result !== undefined && result.groups.length > 0 && result.series.length === 0;
  const lacksValues = result?.groups.some(
    ({ labels }) => labels.length < by.length || labels[0]?.value?.stringValue === 'nil',
  );
  const stale = isStale ? 'search-stale' : '';
  return (
    <>
      <Warning of={result} />
      {isTableOnly ? (
        <Lacking of={result} />
      ) : (
        <Card
          title={title}
          hint={result && drawing && hintOf(result, drawing, column)}
          actions={drawing && 'lines' in drawing && <ChartOptions />}
        >
          <Grouping by={by} onGroup={onGroup} />
          {lacksValues && by.some(field => onAnySpan(field) !== field) && (
            <p class="toolbar faint">
              Some spans do not have this attribute.
              <Button class="small" onClick={() => onGroup(by.map(onAnySpan))}>
                Take it from their traces
              </Button>
            </p>
          )}
          {error && <Failure error={error} />}
          <Lacking of={result} />
          {earlier.error && <Failure error={earlier.error} />}
          <Lacking of={earlier.value} />
          {result?.isTruncated && (
            <output class="notice">
              There are too many series, so these are only the {TOP_SERIES} highest.
            </output>
          )}
          {!result && !error && <Skeleton height={HEIGHT} />}
          {result?.groups.length === 0 && <Empty title={emptyTitle} />}
          {result && drawing && result.series.length > 0 && (
            <div class={stale}>
              {'heat' in drawing ? (
                <Heatmap
                  heat={drawing.heat}
                  show={drawing.show}
                  height={HEIGHT}
                  exemplars={drawing.exemplars}
                  onBox={box => box && setRange(fixedRange(box))}
                />
              ) : (
                <Chart
                  times={drawing.times}
                  lines={drawing.lines}
                  complete={countComplete(drawing.times, 0, result.now)}
                  exemplars={drawing.exemplars}
                  show={drawing.show}
                  height={HEIGHT}
                />
              )}
            </div>
          )}
        </Card>
      )}
      {result && drawing && result.groups.length > 0 && (
        <SeriesTable
          class={stale}
          result={result}
          groups={drawing.groups}
          colours={drawing.colours}
          {...{ column, only, tracesLink }}
        />
      )}
    </>
  );
}

function Grouping({ by, onGroup }: Pick<Props, 'by' | 'onGroup'>) {
  const suggested = commonFields(useFields()).filter(field => SUGGESTED.includes(titleOf(field)));
  const add = (field: string) => onGroup([...new Set([...by, field])].slice(-GROUPING_MAX));
  return (
    <fieldset class="toolbar search-grouping" aria-label="Group by">
      <span class="faint">Group by</span>
      {[...new Set([...suggested, ...by])].map(field => (
        <Button
          class="small"
          key={field}
          title={field}
          aria-pressed={by.includes(field)}
          onClick={() => (by.includes(field) ? onGroup(by.filter(each => each !== field)) : add(field))}
        >
          <span class="cut">{titleOf(field)}</span>
          {by.includes(field) && <Icon name="close" />}
        </Button>
      ))}
      <FieldPicker label="Any attribute" onPick={add} />
    </fieldset>
  );
}

function hintOf(
  { series, step }: MetricsResult,
  { groups, colours, exemplars }: Drawing,
  column: string,
): string {
  if (series.length === 0) return '';
  return [
    colours.size > 1 && column !== VALUE && column,
    colours.size > 0 &&
      colours.size < groups.length &&
      `${colours.size} of ${exactCount(groups.length)} series`,
    `steps of ${stepText(step)}`,
    exemplars.length > 0 && '◇ opens a trace',
  ]
    .filter(Boolean)
    .join(' · ');
}

function stepText(seconds: number): string {
  if (seconds < 60) return `${seconds} s`;
  return seconds < 3600 ? `${seconds / 60} min` : `${seconds / 3600} h`;
}
