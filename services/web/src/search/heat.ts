// The heatmap of durations over time: its data, and where a point of it lies.
import { attribute, type Incomplete, textOf } from '../api.ts';
import type { RangeSeries } from '../generated/api.ts';
import type { Span } from '../time.ts';
import { pipe } from '../traceql/syntax.ts';
import { incompleteOf, queryRange } from './metrics.ts';

/** A rectangle on the heatmap: times in milliseconds, durations in seconds. */
export interface Box extends Span {
  low: number;
  high: number;
}

export interface Heat extends Incomplete {
  range: Span;
  step: number;
  /** The end of each column. */
  times: number[];
  /** The upper bounds of the rows, from the bottom. Each is twice the one below. */
  bounds: number[];
  /** By row and column. */
  counts: Float64Array;
  most: number;
  isEstimate?: boolean;
}

const STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1200, 1800, 3600, 7200, 14400, 43200, 86400, 604800];

/** A step in seconds that gives at most so many columns. */
export function stepOf(range: Span, columns: number): number {
  const wanted = (range.to - range.from) / 1e3 / columns;
  return STEPS.find(step => step >= wanted) ?? Math.ceil(wanted / 604800) * 604800;
}

/** What the heatmap shows if the query is empty. */
export const ROOT_SPANS = '{ nestedSetParent < 0 }';
const COLUMNS = 90;

/** From this length on, an estimate has columns that the server has sums for. */
const LONG_RANGE_MS = 15 * 60_000;

export async function heatOf(
  query: string,
  range: Span,
  abort: AbortSignal,
  estimate: boolean,
): Promise<Heat> {
  const shortest = stepOf(range, COLUMNS);
  const step = estimate && range.to - range.from >= LONG_RANGE_MS ? Math.max(60, shortest) : shortest;
  const histogram = pipe(query, 'histogram_over_time(duration)');
  const response = await queryRange(histogram, range, step, abort, estimate);
  return {
    ...gridOf(response.series, range, step),
    isEstimate: !!response.estimated,
    ...incompleteOf(response),
  };
}

const ROWS_MAX = 40;

/** The series of a histogram as a grid. The lowest row also has all smaller values, such as zero. */
export function gridOf(series: RangeSeries[], range: Span, step: number): Heat {
  const uppers = series.map(({ labels }) => Number(textOf(attribute(labels, '__bucket'))));
  const positive = uppers.filter(bound => bound > 0);
  const highest = positive.length > 0 ? Math.max(...positive) : 1;
  const lowest = Math.max(Math.min(highest, ...positive), highest / 2 ** (ROWS_MAX - 1));
  const rowOf = (bound: number) => Math.max(0, Math.round(Math.log2(bound / lowest)));
  const bounds = Array.from({ length: rowOf(highest) + 1 }, (_, row) => lowest * 2 ** row);
  const millis = step * 1e3;
  const first = (Math.floor(range.from / millis) + 1) * millis;
  const columns = Math.max(1, Math.ceil((range.to - first) / millis) + 1);
  const times = Array.from({ length: columns }, (_, at) => first + at * millis);
  const counts = new Float64Array(bounds.length * columns);
  let most = 0;
  for (const [index, { samples }] of series.entries()) {
    for (const { timestampMs, value } of samples) {
      const column = Math.round((Number(timestampMs) - first) / millis);
      if (column < 0 || column >= columns) continue;
      const at = rowOf(uppers[index] ?? 0) * columns + column;
      counts[at] = (counts[at] ?? 0) + Number(value ?? 0);
      most = Math.max(most, counts[at] ?? 0);
    }
  }
  return { range, step, times, bounds, counts, most };
}

/** Where things are on a canvas of this size, in its pixels. */
export interface Frame {
  width: number;
  height: number;
  left: number;
  bottom: number;
}

/** What lies between two corners. It covers whole cells, as nothing finer is known. */
export function boxBetween(heat: Heat, frame: Frame, a: [number, number], b: [number, number]): Box {
  const start = (heat.times[0] ?? 0) - heat.step * 1e3;
  const columns = heat.times.length;
  const column = (x: number) => clamp((x - frame.left) / (frame.width - frame.left)) * columns;
  const left = Math.min(columns - 1, Math.floor(column(Math.min(a[0], b[0]))));
  const right = Math.max(left + 1, Math.ceil(column(Math.max(a[0], b[0]))));
  const row = (y: number) => clamp(1 - y / (frame.height - frame.bottom)) * heat.bounds.length;
  const low = Math.min(heat.bounds.length - 1, Math.floor(Math.min(row(a[1]), row(b[1])) + 0.2));
  const high = Math.ceil(Math.max(row(a[1]), row(b[1])) - 0.2);
  return {
    from: start + left * heat.step * 1e3,
    to: start + right * heat.step * 1e3,
    low: low <= 0 ? 0 : (heat.bounds[low - 1] ?? 0),
    high: heat.bounds[Math.max(high, low + 1) - 1] ?? heat.bounds.at(-1) ?? 0,
  };
}

/** The corners of a box, left, top, right, bottom. */
export function cornersOf(heat: Heat, frame: Frame, box: Box): [number, number, number, number] {
  const start = (heat.times[0] ?? 0) - heat.step * 1e3;
  const whole = heat.times.length * heat.step * 1e3;
  const x = (time: number) => frame.left + clamp((time - start) / whole) * (frame.width - frame.left);
  const first = heat.bounds[0] ?? 1;
  const y = (seconds: number) => {
    const row = seconds <= 0 ? 0 : Math.log2(seconds / first) + 1;
    return (1 - clamp(row / heat.bounds.length)) * (frame.height - frame.bottom);
  };
  return [x(box.from), y(box.high), x(box.to), y(box.low)];
}

/** The longer units of time are no powers of ten. */
const LONG_TICKS = [10, 30, 60, 300, 600, 1800, 3600, 10800, 21600, 86400];

/** Round values for the vertical axis, at least `rowsMin` rows apart. */
export function ticksOf({ bounds }: Heat, rowsMin: number, isSeconds: boolean): number[] {
  const [low, high] = [(bounds[0] ?? 1) / 2, bounds.at(-1) ?? 1];
  const factors = rowsMin <= 1 ? [1, 2, 5] : rowsMin <= Math.log2(3) ? [1, 3] : [1];
  const round: number[] = [];
  for (let power = Math.floor(Math.log10(low)); 10 ** power <= high; power++) {
    round.push(...factors.map(factor => Number(`${factor}e${power}`)));
  }
  const wanted = isSeconds ? [...round.filter(value => value < 10), ...LONG_TICKS] : round;
  const ticks: number[] = [];
  for (const value of wanted.filter(value => value > low && value <= high)) {
    if (Math.log2(value / (ticks.at(-1) ?? 0)) >= rowsMin) ticks.push(value);
  }
  return ticks.length > 0 ? ticks : [high];
}

const clamp = (share: number) => Math.min(1, Math.max(0, share));

/** The conditions for the durations in a box. The upper bound of a row belongs to it. */
export function durationsOf({ low, high }: Box): string[] {
  const nanos = (seconds: number) => `${Math.round(seconds * 1e9)}ns`;
  return [...(low > 0 ? [`duration > ${nanos(low)}`] : []), `duration <= ${nanos(high)}`];
}

/** A box as it stands in a link. */
export function written(box: Box): string {
  return [Math.round(box.from), Math.round(box.to), box.low, box.high].join('_');
}

export function readBox(text: string | null): Box | undefined {
  const [from, to, low, high] = (text ?? '').split('_').map(Number);
  if (from === undefined || to === undefined || low === undefined || high === undefined) return undefined;
  if (![from, to, low, high].every(Number.isFinite) || from >= to || low >= high) return undefined;
  return { from, to, low, high };
}
