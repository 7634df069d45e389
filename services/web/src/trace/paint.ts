// Paints the rows that are in view, and nothing else.
import { EXCEPTION_EVENTS } from '../generated/attributes.ts';
import { duration, exactCount } from '../time.ts';
import { positionOf, type TimeAxis } from './axis.ts';
import type { Part } from './critical.ts';
import { CONSUMER } from './otlp.ts';
import { hasChildren, isError, nameOf, peerOf, queueWaitOf, serviceOf, type Trace } from './outline.ts';
import { type Repeats, repeatedName } from './repeats.ts';
import { severityTone } from './severity.ts';
import { beginningOf } from './span/values.ts';

export const ROW = 24;
export const RULER = 24;
const INDENT = 11;
const BAR = 12;
const TEXT_CHARS_MAX = 200;

export interface Ink {
  text: string;
  faint: string;
  line: string;
  ground: string;
  raised: string;
  accent: string;
  accentSoft: string;
  bad: string;
  badSoft: string;
  warn: string;
}

export interface Scene {
  trace: Trace;
  rows: Int32Array;
  folded: Uint8Array;
  /** Those that are folded. */
  repeats: Repeats;
  /** Spans that a search found; all others are dimmed. */
  found: Uint8Array | undefined;
  /** Parts of the critical path, by span. */
  critical: Map<number, Part[]>;
  colours: string[];
  selected: number;
  hovered: number;
  axis: TimeAxis;
  /** The part of the axis that the width shows. */
  from: number;
  to: number;
  /** Width of the names. */
  split: number;
  width: number;
  height: number;
  top: number;
}

export function inkOf(element: Element): Ink {
  const style = getComputedStyle(element);
  const colour = (name: string) => style.getPropertyValue(`--${name}`);
  return {
    text: colour('text'),
    faint: colour('faint'),
    line: colour('line'),
    ground: colour('ground'),
    raised: colour('raised'),
    accent: colour('accent'),
    accentSoft: colour('accent-soft'),
    bad: colour('bad'),
    badSoft: colour('bad-soft'),
    warn: colour('warn'),
  };
}

/** Where a span's name begins. Deep levels move closer together, so that names stay readable. */
export function indentOf(depth: number, split: number): number {
  const room = split * 0.3;
  const wanted = depth * INDENT;
  return 10 + (wanted <= room ? wanted : room + (1 - Math.exp(-(wanted - room) / room)) * split * 0.15);
}

export function paint(pen: CanvasRenderingContext2D, scene: Scene, ink: Ink): void {
  const { rows, top, height, width, split } = scene;
  pen.fillStyle = ink.ground;
  pen.fillRect(0, 0, width, height);
  paintTicks(pen, scene, ink);
  const first = Math.max(0, Math.floor(top / ROW));
  const last = Math.min(rows.length, Math.ceil((top + height - RULER) / ROW) + 1);
  pen.save();
  pen.beginPath();
  pen.rect(0, RULER, width, height - RULER);
  pen.clip();
  for (let row = first; row < last; row++) {
    const span = rows[row] ?? 0;
    const y = RULER + row * ROW - top;
    if (span === scene.selected) {
      pen.fillStyle = ink.accentSoft;
      pen.fillRect(0, y, width, ROW);
      pen.fillStyle = ink.accent;
      pen.fillRect(0, y, 3, ROW);
    } else if (span === scene.hovered || isError(scene.trace, span)) {
      pen.fillStyle = span === scene.hovered ? ink.raised : ink.badSoft;
      pen.fillRect(0, y, span === scene.hovered ? width : split, ROW);
    }
    pen.globalAlpha = scene.found && !scene.found[span] ? 0.28 : 1;
    paintBar(pen, scene, ink, span, y);
    pen.globalAlpha = 1;
  }
  pen.fillStyle = ink.line;
  pen.fillRect(split, RULER, 1, height);
  pen.beginPath();
  pen.rect(0, RULER, split - 4, height - RULER);
  pen.clip();
  for (let row = first; row < last; row++) {
    const span = rows[row] ?? 0;
    pen.globalAlpha = scene.found && !scene.found[span] ? 0.4 : 1;
    paintName(pen, scene, ink, span, RULER + row * ROW - top);
  }
  pen.restore();
}

/** Distances between ticks that are round: 1, 2 or 5 times a power of ten. */
export function ticksOf(from: number, to: number, count: number): number[] {
  const rough = (to - from) / Math.max(1, count);
  const power = 10 ** Math.floor(Math.log10(rough || 1));
  const step = ([1, 2, 5, 10].find(factor => factor * power >= rough) ?? 10) * power;
  const ticks: number[] = [];
  for (let tick = Math.ceil(from / step) * step; tick <= to && ticks.length < 100; tick += step)
    ticks.push(tick);
  return ticks;
}

/** The x of a time. */
function placeOf({ axis, from, to, split, width }: Scene, time: number): number {
  return split + 1 + ((positionOf(axis, time) - from) / (to - from)) * (width - split - 1);
}

const clampX = ({ split, width }: Scene, x: number) => Math.min(width, Math.max(split + 1, x));

function paintTicks(pen: CanvasRenderingContext2D, scene: Scene, ink: Ink): void {
  const { axis, from, to, split, width, height } = scene;
  pen.font = '11px system-ui, sans-serif';
  pen.textBaseline = 'middle';
  const label = (text: string, x: number, limit: number) => {
    pen.fillStyle = ink.faint;
    if (x + 4 + pen.measureText(text).width < limit) pen.fillText(text, x + 4, RULER / 2 - 1);
  };
  // Ticks count from the end of the last gap: milliseconds would vanish in a label of minutes.
  let origin = 0;
  for (const gap of [...axis.gaps, undefined]) {
    const [start, shift] = [clampX(scene, placeOf(scene, origin)), positionOf(axis, origin)];
    const end = gap ? clampX(scene, placeOf(scene, gap.from)) : width;
    const ticks = end - start < 8 ? [] : ticksOf(from - shift, to - shift, Math.max(2, (width - split) / 70));
    for (const tick of ticks.filter(each => each >= 0 && origin + each < (gap?.from ?? Infinity))) {
      const x = placeOf(scene, origin + tick) - 1;
      pen.fillStyle = ink.line;
      pen.fillRect(Math.round(x), RULER - 5, 1, height);
      label(origin > 0 && tick > 0 ? `+${duration(tick)}` : duration(origin + tick), x, end);
    }
    if (!gap) break;
    origin = gap.to;
    const resumed = clampX(scene, placeOf(scene, origin));
    pen.fillStyle = ink.line;
    pen.fillRect(end, 0, resumed - end, height);
    if (resumed - end > 8) label(`${duration(gap.to - gap.from)} idle`, end, resumed);
  }
  pen.fillStyle = ink.faint;
  pen.fillText('Service and operation', 10, RULER / 2 - 1, split - 14);
  pen.fillStyle = ink.line;
  pen.fillRect(0, RULER - 1, width, 1);
}

function paintName(pen: CanvasRenderingContext2D, scene: Scene, ink: Ink, span: number, y: number): void {
  const { trace, folded, colours, split } = scene;
  const middle = y + ROW / 2 + 0.5;
  let x = indentOf(trace.depth[span] ?? 0, split);

  const repeat = scene.repeats.get(span);
  if (hasChildren(trace, span) || repeat) {
    pen.strokeStyle = ink.faint;
    pen.lineWidth = 1.3;
    pen.beginPath();
    if (folded[span] || repeat) {
      pen.moveTo(x, middle - 3.5);
      pen.lineTo(x + 3.5, middle);
      pen.lineTo(x, middle + 3.5);
    } else {
      pen.moveTo(x - 1.5, middle - 2);
      pen.lineTo(x + 2, middle + 1.5);
      pen.lineTo(x + 5.5, middle - 2);
    }
    pen.stroke();
  }
  x += 11;
  pen.fillStyle = colours[trace.service[span] ?? 0] ?? ink.faint;
  pen.fillRect(x, middle - 6, 3, 12);
  x += 8;
  if (isError(trace, span)) {
    pen.fillStyle = ink.bad;
    pen.beginPath();
    pen.arc(x + 4, middle, 4, 0, 7);
    pen.fill();
    x += 12;
  }
  const end = split - 6;
  const name = repeatedName(nameOf(trace, span), repeat);
  const peer = peerOf(trace, span);
  // The service is said once, where it changes.
  const above = trace.parent[span] ?? -1;
  const isEntry = above < 0 || trace.service[above] !== trace.service[span];
  if (isEntry) {
    pen.font = '600 12px system-ui, sans-serif';
    pen.fillStyle = ink.text;
    x += paintText(pen, serviceOf(trace, span), x, middle, (end - x) * 0.75) + 6;
  }
  pen.font = '12px system-ui, sans-serif';
  const arrow = trace.kind[span] === CONSUMER ? '←' : '→';
  const suffix = peer && !name.slice(0, TEXT_CHARS_MAX).split(' ').includes(peer) ? `${arrow} ${peer}` : '';
  const reserved = suffix ? Math.min(pen.measureText(suffix).width + 6, (end - x) * 0.55) : 0;
  pen.fillStyle = isEntry ? ink.faint : ink.text;
  x += paintText(pen, name, x, middle, end - x - reserved) + 5;
  pen.fillStyle = ink.faint;
  if (suffix) paintText(pen, suffix, x, middle, end - x);
}

/** Paints a text, cut with an ellipsis to fit into `room`, and returns its width. */
function paintText(pen: CanvasRenderingContext2D, text: string, x: number, y: number, room: number): number {
  let shown = text.slice(0, TEXT_CHARS_MAX);
  let { width } = pen.measureText(shown);
  for (let length = shown.length; width > room && length > 0;) {
    length = Math.max(0, Math.min(length - 1, Math.floor((length * room) / width)));
    shown = `${beginningOf(text, length)}…`;
    width = pen.measureText(shown).width;
  }
  pen.fillText(shown, x, y);
  return width;
}

/** The bar of one span, with its part of the critical path and its events. */
function paintSpan(pen: CanvasRenderingContext2D, scene: Scene, ink: Ink, span: number, top: number): void {
  const { trace, colours, critical } = scene;
  const place = (time: number) => clampX(scene, placeOf(scene, time));
  const begin = trace.start[span] ?? 0;
  const [left, right] = [place(begin), place(begin + (trace.length[span] ?? 0))];
  pen.fillStyle = colours[trace.service[span] ?? 0] ?? ink.faint;
  pen.beginPath();
  pen.roundRect(left, top, Math.max(2, right - left), BAR, 2);
  pen.fill();
  if (isError(trace, span)) {
    pen.fillStyle = ink.bad;
    pen.fillRect(left, top + BAR, Math.max(1.5, right - left), 2);
  }
  pen.fillStyle = ink.text;
  for (const part of critical.get(span) ?? []) {
    const [a, b] = [place(part.from), place(part.to)];
    if (b > a) pen.fillRect(a, top + BAR / 2 - 1, b - a, 2);
  }
  paintEvents(pen, scene, ink, span, time => placeOf(scene, time), top);
}

function paintBar(pen: CanvasRenderingContext2D, scene: Scene, ink: Ink, span: number, y: number): void {
  const { trace, split, width, folded } = scene;
  const place = (time: number) => clampX(scene, placeOf(scene, time));
  const endOf = (at: number) => (trace.start[at] ?? 0) + (trace.length[at] ?? 0);
  const [repeat, wait, begin] = [scene.repeats.get(span), queueWaitOf(trace, span), trace.start[span] ?? 0];
  const [left, right] = [place(begin - wait), place(repeat?.end ?? endOf(span))];
  const top = y + (ROW - BAR) / 2;
  pen.fillStyle = ink.warn;
  for (let x = left, end = place(begin); x < end; x += 6)
    pen.fillRect(x, top + BAR / 2 - 1, Math.min(4, end - x), 2);
  // Of thousands of repeats, most add no pixel.
  let painted = split;
  for (const each of repeat?.spans ?? [span]) {
    const end = placeOf(scene, endOf(each));
    if (end < painted + 1 || placeOf(scene, trace.start[each] ?? 0) > width) continue;
    painted = end;
    paintSpan(pen, scene, ink, each, top);
  }
  const below = (trace.after[span] ?? 0) - span - 1;
  const count = (folded[span] ? below : 0) + (trace.hidden[span] ?? 0);
  const text = repeat
    ? `${duration(repeat.total)} in all`
    : duration(trace.length[span] ?? 0) +
      (wait > 0 ? `, queued ${duration(wait)}` : '') +
      (count > 0 ? `  +${exactCount(count)} spans` : '');
  pen.font = '11px system-ui, sans-serif';
  const room = pen.measureText(text).width + 6;
  pen.fillStyle = ink.faint;
  if (right + room < width) pen.fillText(text, Math.max(right, split + 1) + 5, y + ROW / 2 + 0.5);
  else if (left - room > split) pen.fillText(text, left - room, y + ROW / 2 + 0.5);
  else {
    // On the wait or the bar, in a box: no colour of text is legible on all colours of services.
    const end = place(begin) - room - 7 > split ? place(begin) : right;
    pen.fillStyle = ink.ground;
    pen.beginPath();
    pen.roundRect(end - room - 7, top + 0.5, room + 1, BAR - 1, 2);
    pen.fill();
    pen.fillStyle = ink.text;
    pen.fillText(text, end - room - 3.5, y + ROW / 2 + 0.5);
  }
}

function paintEvents(
  pen: CanvasRenderingContext2D,
  { trace, split, width }: Scene,
  ink: Ink,
  span: number,
  place: (time: number) => number,
  top: number,
): void {
  const last = trace.firstEvent[span + 1] ?? 0;
  // Many events on one bar are one line; drawing each would take longer than a frame.
  const first = Math.max(trace.firstEvent[span] ?? 0, last - 500);
  for (let event = first; event < last; event++) {
    const x = place(trace.eventTime[event] ?? 0);
    if (x < split || x > width) continue;
    const isException = EXCEPTION_EVENTS.includes(trace.names[trace.eventName[event] ?? 0] ?? '');
    const severity = trace.eventSeverity[event] ?? -1;
    const tone = isException ? 'bad' : severityTone(severity);
    pen.fillStyle = tone === 'neutral' ? ink.text : ink[tone];
    pen.fillRect(x - 1, top - 3, 2, BAR + 6);
    if (severity < 0) continue;
    pen.beginPath();
    pen.arc(x, top - 2, 3.5, 0, 2 * Math.PI);
    pen.fill();
  }
}
