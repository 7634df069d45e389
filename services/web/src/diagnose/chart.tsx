// A figure over time, with its baseline, the onset of the change and the release that brought it.
import { useMemo } from 'preact/hooks';
import { Chart, type Marker } from '../chart/chart.tsx';
import { ChartOptions } from '../chart/options.tsx';
import type { KeptQuery } from '../documents/keep.tsx';
import type { CauseReport, FigureSeries } from '../generated/api.ts';
import { countComplete } from '../time.ts';
import { figureLabel, formatFigure } from './diagnosis.ts';

const unixSeconds = (time: string) => Date.parse(time) / 1e3;

interface FigureChartProps {
  series: FigureSeries;
  kept: KeptQuery;
  release?: CauseReport['release'];
  /** When the change was over. */
  end?: string | undefined;
}

export function FigureChart({ series, kept, release, end }: FigureChartProps) {
  const { figure, unit, start, step_seconds: step, values, baseline, onset } = series;
  // Rates are shown per second, and the ticks of the axis should be round in that unit.
  const divisor = unit === 'per_minute' ? 60 : 1;
  const { times, lines } = useMemo(
    () => ({
      times: values.map((_, at) => unixSeconds(start) + at * step),
      lines: [
        {
          name: figureLabel(figure),
          colour: 'var(--accent)',
          values: values.map(value => (value ?? NaN) / divisor),
          filled: true,
        },
      ],
    }),
    [series],
  );
  const markers: Marker[] = [];
  if (onset) markers.push({ time: unixSeconds(onset), label: 'onset', kind: 'onset' });
  if (release)
    markers.push({
      time: unixSeconds(release.since),
      label: `${release.service} ${release.version}`,
      kind: 'release',
    });
  return (
    <Chart
      title={<ChartOptions compares={false} />}
      times={times}
      lines={lines}
      complete={countComplete(times, step)}
      show={value => formatFigure(value * divisor, unit)}
      least={unit === 'rate' ? 0.01 : 0}
      height={170}
      markers={markers}
      kept={kept}
      {...(baseline !== null && { baseline: { value: baseline / divisor } })}
      {...(onset && { period: { from: unixSeconds(onset), ...(end && { to: unixSeconds(end) }) } })}
    />
  );
}
