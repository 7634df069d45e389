// The figure of a cause over time, for a row of a list.
import { Spark } from '../chart/spark.tsx';
import type { FigureSeries } from '../generated/api.ts';
import { completeValues } from '../time.ts';
import { figureLabel } from './diagnosis.ts';

export function FigureSpark({ series, tone }: { series: FigureSeries; tone: string }) {
  const values = completeValues(series.values, series.start, series.step_seconds);
  return (
    <span class={`item-spark wide ${tone}`}>
      <Spark values={values.map(value => value ?? NaN)} title={figureLabel(series.figure)} />
    </span>
  );
}
