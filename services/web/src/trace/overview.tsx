// The whole trace in a strip. Dragging over it shows that part below.
import { useSignal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import { penOf, useSize } from '../chart/size.ts';
import { positionOf, type TimeAxis } from './axis.ts';
import { useServiceColours } from './colours.ts';
import type { Part } from './critical.ts';
import type { Trace } from './outline.ts';
import { inkOf } from './paint.ts';
import { show, type View } from './view.ts';

const HEIGHT = 40;
const LEVELS = 15;

export function Overview({ view }: { view: View }) {
  const [holder, { width }] = useSize();
  const drawn = useSignal<[number, number] | undefined>(undefined);
  const { trace, window: shown } = view;
  const whole = view.axis.value.length;
  const at = (event: PointerEvent) =>
    ((event.clientX - (holder.current?.getBoundingClientRect().left ?? 0)) / Math.max(1, width)) * whole;
  const end = () => {
    const range = drawn.value;
    drawn.value = undefined;
    if (!range) return;
    const [from, to] = [Math.min(...range), Math.max(...range)];
    if (to - from < whole / 200) show(view, 0, whole);
    else show(view, from, to);
  };
  const [from, to] = drawn.value ? [Math.min(...drawn.value), Math.max(...drawn.value)] : shown.value;
  return (
    <div
      ref={holder}
      class="trace-overview"
      title="Drag to show a part, click to show all"
      onPointerDown={event => {
        event.currentTarget.setPointerCapture(event.pointerId);
        drawn.value = [at(event), at(event)];
      }}
      onPointerMove={event => {
        if (drawn.value) drawn.value = [drawn.value[0], at(event)];
      }}
      onPointerUp={end}
    >
      <Strip trace={trace} axis={view.axis.value} critical={view.critical} />
      <div class="trace-shade" style={{ left: 0, width: `${(from / whole) * 100}%` }} />
      <div class="trace-shade" style={{ right: 0, width: `${(1 - to / whole) * 100}%` }} />
    </div>
  );
}

interface StripProps {
  trace: Trace;
  axis: TimeAxis;
  critical: Part[];
}

/** All spans of a trace in a strip, by level. */
function Strip({ trace, axis, critical }: StripProps) {
  const colours = useServiceColours(trace);
  const [holder, { width }] = useSize();
  const canvas = useRef<HTMLCanvasElement>(null);
  useEffect(() => {
    if (canvas.current && width > 0) draw(canvas.current, { trace, axis, critical }, colours, width);
  }, [trace, axis, critical, colours, width]);
  return (
    <div ref={holder} class="trace-strip" style={{ height: `${HEIGHT}px` }}>
      <canvas ref={canvas} />
    </div>
  );
}

/** For each column and level one span: what lies below a pixel cannot be seen anyway. */
function draw(canvas: HTMLCanvasElement, strip: StripProps, colours: string[], width: number): void {
  const { trace, axis, critical } = strip;
  const place = (time: number) => (positionOf(axis, time) / axis.length) * width;
  const pen = penOf(canvas, width, HEIGHT);
  if (!pen) return;
  const levels = trace.depth.reduce((most, depth) => Math.max(most, depth + 1), 6);
  const row = (HEIGHT - 4) / Math.min(LEVELS, levels);
  const reached = new Float64Array(LEVELS).fill(-1);
  for (let span = 0; span < trace.count; span++) {
    const level = trace.depth[span] ?? 0;
    if (level >= LEVELS) continue;
    const left = place(trace.start[span] ?? 0);
    const right = Math.max(left + 1, left + ((trace.length[span] ?? 0) / axis.length) * width);
    if (right <= (reached[level] ?? 0)) continue;
    reached[level] = right;
    pen.fillStyle = colours[trace.service[span] ?? 0] ?? '';
    pen.fillRect(left, 2 + level * row, right - left, Math.max(1, row - 0.7));
  }
  pen.fillStyle = inkOf(canvas).text;
  for (const { from, to } of critical) {
    pen.fillRect(place(from), HEIGHT - 1.5, place(to) - place(from), 1.5);
  }
}
