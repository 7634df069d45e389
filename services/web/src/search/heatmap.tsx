// Draws the heatmap, and lets the viewer draw a box on it.
import { useSignal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import { axisLabel } from '../chart/axis.ts';
import { type Exemplar, heightOfLabels, Overlay } from '../chart/overlay.tsx';
import { penOf, useSize } from '../chart/size.ts';
import { useChartMarkers } from '../markers/markers.ts';
import { dark, zone } from '../settings.ts';
import { countOf, partsOf } from '../time.ts';
import { type Box, boxBetween, cornersOf, type Frame, type Heat, stepOf, ticksOf } from './heat.ts';
import { FORMATS } from './metrics.ts';

export const HEATMAP_HEIGHT = 150;
const LEFT = 56;
const BOTTOM = 20;

interface Props {
  heat: Heat;
  /** The text of a bound of a row. */
  show: (bound: number) => string;
  height?: number;
  box?: Box | undefined;
  exemplars?: Exemplar[];
  onBox: (box: Box | undefined) => void;
}

export function Heatmap({ heat, show, height: outer = HEATMAP_HEIGHT, box, exemplars, onBox }: Props) {
  const [holder, { width }] = useSize();
  const canvas = useRef<HTMLCanvasElement>(null);
  const drawn = useSignal<[number, number, number, number] | undefined>(undefined);
  const under = useSignal('');
  const markers = useChartMarkers((heat.times[0] ?? 0) / 1e3 - heat.step, (heat.times.at(-1) ?? 0) / 1e3);
  // The labels take their room from the heatmap, so that the page does not move when they arrive.
  const height = outer - heightOfLabels(markers);
  const frame: Frame = { width, height, left: LEFT, bottom: BOTTOM };
  useEffect(() => {
    if (canvas.current && width > 0) draw(canvas.current, heat, frame, show);
  }, [heat, width, height, dark.value, zone.value]);

  const at = (event: PointerEvent): [number, number] => {
    const { left, top } = (event.currentTarget as Element).getBoundingClientRect();
    return [event.clientX - left, event.clientY - top];
  };
  const begin = (event: PointerEvent) => {
    if (event.button !== 0 || (event.target as Element).closest('a')) return;
    (event.currentTarget as Element).setPointerCapture(event.pointerId);
    const [x, y] = at(event);
    drawn.value = [x, y, x, y];
  };
  const move = (event: PointerEvent) => {
    const [x, y] = at(event);
    if (drawn.value) drawn.value = [drawn.value[0], drawn.value[1], x, y];
    else under.value = describe(heat, frame, show, x, y);
  };
  const end = () => {
    const corners = drawn.value;
    drawn.value = undefined;
    if (!corners) return;
    const [x1, y1, x2, y2] = corners;
    const isClick = Math.abs(x1 - x2) < 5 && Math.abs(y1 - y2) < 5;
    onBox(isClick ? undefined : boxBetween(heat, frame, [x1, y1], [x2, y2]));
  };
  const shown = drawn.value
    ? ordered(drawn.value)
    : box && width > 0
      ? cornersOf(heat, frame, box)
      : undefined;
  return (
    <div
      class="heatmap"
      ref={holder}
      style={{ height: `${height}px`, marginTop: `${outer - height}px` }}
      title={under.value}
      onPointerDown={begin}
      onPointerMove={move}
      onPointerUp={end}
      onPointerCancel={() => {
        drawn.value = undefined;
      }}
    >
      <canvas ref={canvas} role="img" aria-label="Heatmap" />
      {width > 0 && <Overlay layout={layoutOf(heat, frame)} {...{ show, exemplars, markers }} />}
      {shown && (
        <div
          class="heatmap-box"
          style={{
            left: `${shown[0]}px`,
            top: `${shown[1]}px`,
            width: `${shown[2] - shown[0]}px`,
            height: `${shown[3] - shown[1]}px`,
          }}
        />
      )}
    </div>
  );
}

function layoutOf(heat: Heat, frame: Frame) {
  const corners = (time: number, value: number) =>
    cornersOf(heat, frame, { from: time, to: time, low: value, high: value });
  return {
    left: frame.left,
    top: 0,
    width: frame.width - frame.left,
    height: frame.height - frame.bottom,
    x: (time: number) => corners(time * 1e3, 0)[0] - frame.left,
    y: (value: number) => corners(0, value)[1],
  };
}

function ordered([x1, y1, x2, y2]: [number, number, number, number]): [number, number, number, number] {
  return [Math.min(x1, x2), Math.min(y1, y2), Math.max(x1, x2), Math.max(y1, y2)];
}

function draw(canvas: HTMLCanvasElement, heat: Heat, frame: Frame, show: Props['show']): void {
  const pen = penOf(canvas, frame.width, frame.height);
  if (!pen) return;
  const style = getComputedStyle(canvas);
  const [faint, line] = [style.getPropertyValue('--faint'), style.getPropertyValue('--line')];
  const columns = heat.times.length;
  const cell = (frame.width - frame.left) / columns;
  const row = (frame.height - frame.bottom) / heat.bounds.length;
  pen.fillStyle = style.getPropertyValue('--heat');
  heat.counts.forEach((count, at) => {
    if (count === 0) return;
    // One span among a million must still be seen.
    pen.globalAlpha = 0.14 + 0.86 * Math.sqrt(count / heat.most);
    const [x, y] = [at % columns, Math.floor(at / columns)];
    const top = frame.height - frame.bottom - (y + 1) * row;
    const gap = cell > 4 ? 1 : 0;
    pen.fillRect(frame.left + x * cell, top, Math.max(1, cell - gap), Math.max(1, row - 1));
  });
  pen.globalAlpha = 1;
  pen.font = '11px system-ui, sans-serif';
  pen.textBaseline = 'middle';
  pen.textAlign = 'right';
  for (const tick of ticksOf(heat, 22 / row, show === FORMATS.seconds)) {
    const [, y] = cornersOf(heat, frame, { from: 0, to: 0, low: tick, high: tick });
    pen.fillStyle = line;
    pen.fillRect(frame.left, y, frame.width - frame.left, 0.5);
    pen.fillStyle = faint;
    pen.fillText(show(tick), frame.left - 6, Math.max(6, y));
  }
  pen.textAlign = 'center';
  const utc = zone.value === 'utc';
  const shown = { from: (heat.times[0] ?? 0) - heat.step * 1e3, to: heat.times.at(-1) ?? 0 };
  const interval = stepOf(shown, Math.max(2, (frame.width - frame.left) / 80));
  const offset = utc ? 0 : new Date(shown.from).getTimezoneOffset() * 60;
  const first = Math.ceil((shown.from / 1e3 - offset) / interval) * interval + offset;
  for (let time = first; time * 1e3 <= shown.to; time += interval) {
    const x = frame.left + ((time - shown.from / 1e3) / heat.step) * cell;
    if (x < frame.width - 20) pen.fillText(axisLabel(time, interval, utc), x, frame.height - 7);
  }
}

function describe(heat: Heat, frame: Frame, show: Props['show'], x: number, y: number): string {
  const columns = heat.times.length;
  const column = Math.floor(((x - frame.left) / (frame.width - frame.left)) * columns);
  const row = Math.floor((1 - y / (frame.height - frame.bottom)) * heat.bounds.length);
  const [time, bound] = [heat.times[column], heat.bounds[row]];
  if (time === undefined || bound === undefined || column < 0) return '';
  const count = heat.counts[row * columns + column] ?? 0;
  const { time: clock } = partsOf(time - heat.step * 1e3, zone.value === 'utc');
  return `${clock}, ${show(row > 0 ? bound / 2 : 0)} to ${show(bound)}: ${countOf(count, 'span')}`;
}
