// What to draw for the result of a metrics query: lines or a heatmap, and exemplars.
import { attribute, textOf } from '../api.ts';
import type { Exemplar, Line } from '../chart/chart.tsx';
import { offset } from '../chart/options.tsx';
import { seriesColour } from '../colours.ts';
import type { SeriesExemplar } from '../generated/api.ts';
import { href } from '../route.ts';
import { fieldUnit, metricsCalls } from '../traceql/metrics.ts';
import { SERVICE_FIELD } from '../traceql/syntax.ts';
import { gridOf, type Heat } from './heat.ts';
import { FORMATS } from './metrics.ts';
import { type Group, LINES_MAX, type MetricsResult, rankGroups, timesOf, VALUE } from './series.ts';

export type Drawing = {
  /** All groups, in the order of the table. */
  groups: Group[];
  /** The colours of those that have a line, by their key. */
  colours: Map<string, string>;
  exemplars: Exemplar[];
  show: (value: number) => string;
} & ({ heat: Heat } | { times: number[]; lines: Line[] });

/** Draws the highest groups by `column`, or every column if there is one group or `only` names one. */
export function drawingOf(
  result: MetricsResult,
  column: string,
  only: string | null,
  isDark: boolean,
  earlier?: Group[],
): Drawing {
  const calls = metricsCalls(result.query);
  const histogram = calls.find(({ name }) => name === 'histogram_over_time');
  if (histogram) return heatmapOf(result, histogram.field);

  const groups = rankGroups(result.groups, column);
  const chosen = groups.filter(({ key }) => key === only);
  const drawn = chosen.length > 0 ? chosen : groups.slice(0, LINES_MAX);
  const columns = drawn.length === 1 ? result.columns : [column];
  const times = timesOf(result);
  // Other exemplars, such as those of a quotient, have no value on this scale, and are put on the line.
  const [call, other] = calls;
  const hasOwnValue =
    !other && /^(min|max|avg|quantile)/.test(call?.name ?? '') && result.unit === fieldUnit(call?.field);

  const lines: Line[] = [];
  const colours = new Map<string, string>();
  const shift = offset.value?.seconds ?? 0;
  const exemplars = drawn.flatMap(group => {
    const before = earlier?.find(({ key }) => key === group.key);
    for (const each of columns) {
      const colour = seriesColour(lines.length, isDark);
      colours.set(group.key, colour);
      lines.push({
        name: drawn.length === 1 && each !== VALUE ? each : nameOf(group),
        colour,
        values: times.map(time => group.samples.get(each)?.get(time) ?? null),
        earlier: earlier && times.map(time => before?.samples.get(each)?.get(time - shift) ?? null),
        filled: drawn.length === 1 && columns.length === 1,
      });
    }
    return group.exemplars.flatMap(exemplar => {
      const step = Math.ceil(Number(exemplar.timestampMs) / 1e3 / result.step) * result.step;
      const value = hasOwnValue ? Number(exemplar.value ?? 0) : group.samples.get(column)?.get(step);
      if (value === undefined || !times.includes(step)) return [];
      const placed = exemplarOf(exemplar, value, colours.get(group.key) ?? '');
      return hasOwnValue ? placed : { ...placed, time: step };
    });
  });
  return { groups, colours, exemplars, show: FORMATS[result.unit], times, lines };
}

function heatmapOf({ groups, series, range, step }: MetricsResult, field: string | undefined): Drawing {
  const bound = ({ labels }: Group) => Number(textOf(attribute(labels, '__bucket')));
  return {
    groups: groups.toSorted((a, b) => bound(a) - bound(b)),
    colours: new Map(),
    exemplars: groups.flatMap(group =>
      group.exemplars.map(each => exemplarOf(each, bound(group) * Math.SQRT1_2, 'var(--text)')),
    ),
    show: FORMATS[fieldUnit(field)],
    heat: gridOf(series, range, step),
  };
}

function nameOf({ labels }: Group): string {
  return labels.map(({ value }) => textOf(value).replace(/^nil$/, '(none)')).join(' · ') || VALUE;
}

function exemplarOf({ labels, timestampMs }: SeriesExemplar, value: number, colour: string): Exemplar {
  const text = (key: string) => textOf(attribute(labels, key));
  const hasFailed = text('status') === 'error';
  const length = text('duration').replace(/(\.\d\d)\d+/, '$1');
  return {
    time: Number(timestampMs) / 1e3,
    value,
    colour: hasFailed ? 'var(--bad)' : colour,
    label: `Open trace: ${text(SERVICE_FIELD)}, ${length}${hasFailed ? ', failed' : ''}`,
    href: href(`trace/${text('trace:id').padStart(32, '0')}`, { span: text('span:id') }),
  };
}
