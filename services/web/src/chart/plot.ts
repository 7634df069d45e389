// Lines and axes on a canvas. uPlot is loaded with this file, so only by pages that show a chart.
import uPlot from 'uplot';

export interface Line {
  name: string;
  /** A CSS colour, or a custom property as in `var(--bad)`. */
  colour: string;
  /** One for each time. NaN and null are gaps. */
  values: ArrayLike<number | null>;
  /** The values of the period that the viewer compares with. */
  earlier?: ArrayLike<number | null> | undefined;
  dashed?: boolean;
  /** Whether the area below the line is tinted. */
  filled?: boolean;
}

export interface PlotOptions {
  times: number[];
  lines: Line[];
  /** Lines end after this many times. Later values are dots. */
  complete: number;
  isLogarithmic: boolean;
  show: (value: number) => string;
  /** Values that the scale must include, besides those of the lines. */
  include: number[];
  /** The label of a time on the axis, where labels are `interval` seconds apart. */
  tick: (time: number, interval: number) => string;
  utc: boolean;
  width: number;
  height: number;
  /** Room above the plot area. */
  top: number;
  onLayout: (layout: Layout) => void;
  onCursor: (cursor: Cursor | undefined) => void;
  onSelect: (from: number, to: number) => void;
}

/** The plot area within the chart, and positions within that area, in CSS pixels. */
export interface Layout {
  left: number;
  top: number;
  width: number;
  height: number;
  x: (time: number) => number;
  y: (value: number) => number;
}

/** The index of the time under the pointer, and the pointer's distance from the top of the plot area. */
export interface Cursor {
  index: number;
  top: number;
}

const FONT = '11px system-ui, sans-serif';
const CHARACTER_WIDTH = 6.4;

/** Draws a chart into an element, and returns the function that removes it. */
export function plot(into: HTMLElement, options: PlotOptions): () => void {
  const { times, lines, complete, isLogarithmic, show, include, tick, utc, width, height, top } = options;
  const style = getComputedStyle(into);
  const resolve = (colour: string) =>
    colour.replace(/^var\((--[\w-]+)\)$/, (_, name: string) => style.getPropertyValue(name));
  const axis = { stroke: resolve('var(--faint)'), ticks: { show: false }, font: FONT };
  const all = [...lines.flatMap(({ values }) => Array.from(values, Number)), ...include].filter(
    Number.isFinite,
  );
  const scale = isLogarithmic ? logScaleOf(all) : scaleOf(all);
  // A logarithmic scale has no zero, which is drawn at its bottom.
  const onScale = (value: number) => Math.max(value, scale[0]);
  const columnOf = ({ values }: Line, isComplete: boolean) =>
    Array.from(values, (value, at) =>
      Number.isFinite(value) && at < complete === isComplete ? onScale(Number(value)) : null,
    );
  const columns = lines.map(line => columnOf(line, true));
  const chart = new uPlot(
    {
      width,
      height,
      padding: [top, 18, 0, 0],
      legend: { show: false },
      cursor: { y: false, sync: { key: 'time' }, points: { size: 6 }, drag: { setScale: false } },
      ...(utc && { tzDate: (time: number) => uPlot.tzDate(new Date(time * 1e3), 'Etc/UTC') }),
      scales: {
        // uPlot would stretch a single time over years.
        x: { range: (_, from, to) => (times.length === 1 ? [from - 60, from + 60] : [from, to]) },
        y: { range: () => scale, ...(isLogarithmic && { distr: 3 }) },
      },
      axes: [
        {
          ...axis,
          grid: { show: false },
          space: 80,
          size: 26,
          values: (_chart, ticks, _axis, _space, interval) => ticks.map(time => tick(time, interval)),
        },
        {
          ...axis,
          grid: { stroke: resolve('var(--line)'), width: 1 },
          space: 32,
          ...(isLogarithmic && {
            splits: powersOfTen(scale, height / 32),
            filter: (_: uPlot, ticks: number[]) => ticks,
          }),
          size: (_, labels) =>
            14 + CHARACTER_WIDTH * Math.max(5, ...(labels ?? []).map(label => label.length)),
          values: (_, ticks) =>
            ticks.map((value, at) => (isLogarithmic && at === 0 ? '≤' : '') + withoutZeros(show(value))),
        },
      ],
      series: [
        {},
        ...lines.map(({ colour, dashed, filled }, at): uPlot.Series => {
          const stroke = resolve(colour);
          const isolated = isolatedPoints(columns[at] ?? []);
          return {
            stroke,
            width: dashed ? 1.1 : 1.6,
            ...(dashed && { dash: [5, 4] }),
            ...(filled && { fill: `color-mix(in srgb, ${stroke} 10%, transparent)` }),
            points: { show: false, size: 4, fill: stroke, filter: () => (isolated.length ? isolated : null) },
          };
        }),
        ...lines.map(
          ({ colour }): uPlot.Series => ({
            stroke: resolve(colour),
            paths: () => null,
            points: { show: true, size: 5, fill: resolve('var(--ground)') },
          }),
        ),
      ],
      hooks: {
        ready: [drawn => options.onLayout(layoutOf(drawn, onScale))],
        setCursor: [
          ({ cursor: { idx, top = -1 }, over }) => {
            const isUnderPointer = typeof idx === 'number' && over.matches(':hover');
            options.onCursor(isUnderPointer ? { index: idx, top } : undefined);
          },
        ],
        setSelect: [
          drawn => {
            const { left, width: size } = drawn.select;
            if (size <= 3) return;
            drawn.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
            // The other charts of the page mirror the selection, and must not report it again.
            if (drawn.cursor.event)
              options.onSelect(drawn.posToVal(left, 'x'), drawn.posToVal(left + size, 'x'));
          },
        ],
      },
    },
    [times, ...columns, ...lines.map(line => columnOf(line, false))],
    into,
  );
  return () => chart.destroy();
}

function layoutOf(chart: uPlot, onScale: (value: number) => number): Layout {
  const { left, top, width, height } = chart.bbox;
  const ratio = uPlot.pxRatio;
  return {
    left: left / ratio,
    top: top / ratio,
    width: width / ratio,
    height: height / ratio,
    x: time => chart.valToPos(time, 'x'),
    y: value => chart.valToPos(onScale(value), 'y'),
  };
}

/** A scale that includes zero, and has some room beyond the values. */
function scaleOf(values: number[]): [number, number] {
  const [low, high] = [Math.min(0, ...values), Math.max(0, ...values)];
  return low === high ? [0, 1] : [low * 1.08, high * 1.08];
}

/** From a power of ten below the least positive value to one above the greatest. */
function logScaleOf(values: number[]): [number, number] {
  const powers = values.filter(value => value > 0).map(Math.log10);
  if (powers.length === 0) return [0.1, 1];
  return [10 ** (Math.ceil(Math.min(...powers)) - 1), 10 ** Math.ceil(Math.max(...powers))];
}

/** About `count` of those on a logarithmic scale, at most. */
function powersOfTen([low, high]: [number, number], count: number): number[] {
  const decades = Math.round(Math.log10(high / low));
  const stride = Math.ceil(decades / count);
  return Array.from({ length: Math.floor(decades / stride) + 1 }, (_, at) => low * 10 ** (at * stride));
}

/** The values between two gaps, which no line would show. */
function isolatedPoints(values: (number | null)[]): number[] {
  const isGap = (at: number) => (values[at] ?? null) === null;
  return [...values.keys()].filter(at => !isGap(at) && isGap(at - 1) && isGap(at + 1));
}

/** `1.50 s` as `1.5 s`. */
function withoutZeros(label: string): string {
  return label.replace(/\.0+(?!\d)|(\.\d*[1-9])0+(?!\d)/, '$1');
}
