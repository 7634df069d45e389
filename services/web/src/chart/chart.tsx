// A time series chart. Dragging across it sets the time range.
import { type ReadonlySignal, useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect, useMemo, useRef } from 'preact/hooks';
import { KeepButtons, type KeptQuery } from '../documents/keep.tsx';
import { useChartMarkers } from '../markers/markers.ts';
import { setRange } from '../route.ts';
import { dark, zone } from '../settings.ts';
import { fixedRange, partsOf } from '../time.ts';
import { axisLabel } from './axis.ts';
import { isLogarithmic, offset } from './options.tsx';
import { type Annotations, heightOfLabels, Overlay } from './overlay.tsx';
import type { Cursor, Layout, Line } from './plot.ts';
import { useSize } from './size.ts';

export type { Baseline, Exemplar, Marker, Period } from './overlay.tsx';
export type { Line } from './plot.ts';

interface Props extends Annotations {
  title?: ComponentChildren;
  /** In seconds since 1970. The chart is drawn again whenever `times` or `lines` is another array. */
  times: number[];
  lines: Line[];
  /** How many steps are over; by default, all. */
  complete?: number | undefined;
  show: (value: number) => string;
  /** The least top of the scale, so that noise does not look like a mountain. */
  least?: number;
  height?: number;
  /** By default, there is a legend if there are several lines. */
  legend?: boolean;
  /** The service that it is about, if it is only one. */
  service?: string | undefined;
  /** What *Save* and *Alert on this* keep. Leave it out only if the page offers them beside the chart. */
  kept?: KeptQuery | undefined;
}

const TOOLTIP_LINES_MAX = 8;

export function Chart(props: Props) {
  const {
    title,
    times,
    lines: current,
    complete = times.length,
    show,
    least = 0,
    height = 170,
    legend = current.length > 1,
    service,
    kept,
    markers: given,
    ...annotations
  } = props;
  const { baseline } = annotations;
  const markers = useChartMarkers(times[0], times.at(-1), service, given);
  const period = offset.value?.label.toLowerCase();
  const lines = useMemo(
    () => [
      ...current,
      ...current.flatMap(({ name, colour, earlier }): Line[] =>
        earlier ? [{ name: `${name}, ${period}`, colour, values: earlier, dashed: true }] : [],
      ),
    ],
    [current],
  );
  const compared = lines.slice(current.length);
  const [holder, { width }] = useSize();
  const canvas = useRef<HTMLDivElement>(null);
  const layout = useSignal<Layout | undefined>(undefined);
  const cursor = useSignal<Cursor | undefined>(undefined);
  const failed = useSignal(false);
  const top = Math.max(8, heightOfLabels(markers));
  const include = [isLogarithmic.value ? 0 : least, baseline?.value ?? 0];
  useEffect(() => {
    if (width === 0) return;
    let [remove, isGone] = [() => {}, false];
    const utc = zone.value === 'utc';
    import('./plot.ts').then(
      ({ plot }) => {
        if (isGone || !canvas.current) return;
        remove = plot(canvas.current, {
          ...{ times, lines, complete, show, include, utc, width, height, top },
          isLogarithmic: isLogarithmic.value,
          tick: (time, interval) => axisLabel(time, interval, utc),
          onLayout: drawn => {
            layout.value = drawn;
          },
          onCursor: moved => {
            cursor.value = moved;
          },
          onSelect: (from, to) => setRange(fixedRange({ from: from * 1e3, to: to * 1e3 })),
        });
      },
      () => {
        failed.value = true;
      },
    );
    return () => {
      isGone = true;
      remove();
    };
  }, [
    width,
    height,
    top,
    times,
    lines,
    complete,
    isLogarithmic.value,
    include.join(),
    dark.value,
    zone.value,
  ]);
  return (
    <figure class="chart">
      {title && <figcaption>{title}</figcaption>}
      <div class="chart-area" ref={holder} style={{ height: `${height}px` }}>
        <div class="chart-canvas" ref={canvas} />
        {failed.value && <p class="faint">The chart could not be loaded. Reload the page.</p>}
        {layout.value && <Overlay layout={layout.value} show={show} markers={markers} {...annotations} />}
        {layout.value && complete < times.length && (
          <Incomplete layout={layout.value} from={times[complete - 1]} />
        )}
        {layout.value && <Tooltip {...{ times, lines, complete, show, cursor }} layout={layout.value} />}
      </div>
      {(legend || compared.length > 0) && (
        <ul class="chart-legend">
          {current.map(({ name, colour }) => (
            <li key={name} title={name}>
              <i class="chart-key" style={{ background: colour }} />
              <span class="cut">{name}</span>
            </li>
          ))}
          {compared.length > 0 && (
            <li>
              <i class="chart-key chart-earlier" />
              {compared.some(({ values }) => Array.from(values).some(Number.isFinite))
                ? period
                : `no data ${period}`}
            </li>
          )}
        </ul>
      )}
      {kept && <KeepButtons {...kept} />}
    </figure>
  );
}

/** Hatches the steps after the time `from`, or all. */
function Incomplete({
  layout: { left, top, width, height, x },
  from,
}: {
  layout: Layout;
  from: number | undefined;
}) {
  const start = from === undefined ? 0 : x(from);
  return (
    <div
      class="chart-incomplete"
      style={{
        left: `${left + start}px`,
        top: `${top}px`,
        width: `${width - start + 4}px`,
        height: `${height}px`,
      }}
    />
  );
}

interface TooltipProps extends Pick<Props, 'times' | 'lines' | 'show'> {
  complete: number;
  layout: Layout;
  cursor: ReadonlySignal<Cursor | undefined>;
}

/** The values under the pointer. Of many lines, it shows the nearest. */
function Tooltip({ times, lines, complete, show, layout, cursor }: TooltipProps) {
  const { index = -1, top = 0 } = cursor.value ?? {};
  const time = times[index];
  if (time === undefined) return null;
  const distance = (value: number) => Math.abs(layout.y(value) - top);
  const present = lines
    .map(line => ({ line, value: line.values[index] ?? NaN }))
    .filter(({ value }) => Number.isFinite(value))
    .sort((a, b) => distance(a.value) - distance(b.value));
  const shown = present.slice(0, TOOLTIP_LINES_MAX).sort((a, b) => b.value - a.value);
  const x = layout.left + layout.x(time);
  const isLeft = layout.x(time) > layout.width / 2;
  const parts = partsOf(time * 1e3, zone.value === 'utc');
  return (
    <div
      class="chart-tooltip"
      style={isLeft ? { right: `calc(100% - ${x - 12}px)` } : { left: `${x + 12}px` }}
    >
      <span class="faint">
        {parts.date} {parts.time}
        {index >= complete && ', incomplete'}
      </span>
      {shown.map(({ line, value }) => (
        <div key={line.name} class={line === present[0]?.line ? 'chart-nearest' : ''}>
          <i class="chart-key" style={{ background: line.colour }} />
          <span class="cut">{line.name}</span>
          <b>{show(value)}</b>
        </div>
      ))}
      {present.length === 0 && <span>No data</span>}
      {present.length > shown.length && <span class="faint">and {present.length - shown.length} more</span>}
    </div>
  );
}
