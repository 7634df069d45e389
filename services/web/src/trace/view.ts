// What the viewer does with a trace: folding, zooming, choosing, searching. The link keeps what matters.
import { computed, type ReadonlySignal, type Signal, signal } from '@preact/signals';
import { change, place } from '../route.ts';
import { criticalPath, type Part } from './critical.ts';
import type { Trace } from './outline.ts';
import { foldedFrom, openLevel, revealed, rowOf, rowsOf, toggled, withAncestors } from './rows.ts';

export interface View {
  trace: Trace;
  folded: Signal<Uint8Array>;
  /** What the search finds, if there is one. */
  found: Signal<Uint8Array | undefined>;
  /** Whether only what is found is shown. */
  onlyFound: Signal<boolean>;
  rows: ReadonlySignal<Int32Array>;
  /** Part of the trace that the width shows, in nanoseconds since it began. */
  window: Signal<[number, number]>;
  /** The chosen span, or -1. */
  selected: ReadonlySignal<number>;
  critical: Part[];
  criticalOf: Map<number, Part[]>;
}

/** With more rows than this, only the first levels are open at first. */
const OPEN_ROWS_MAX = 2_000;

function firstFolds(trace: Trace): Uint8Array {
  if (trace.count <= OPEN_ROWS_MAX) return new Uint8Array(trace.count);
  for (let level = 8; level > 1; level--) {
    const folded = foldedFrom(trace, level);
    if (rowsOf(trace, folded).length <= OPEN_ROWS_MAX) return folded;
  }
  return foldedFrom(trace, 1);
}

const spanInLink = computed(() => place.value.query.get('span') ?? undefined);

export function viewOf(trace: Trace, spanId: ReadonlySignal<string | undefined> = spanInLink): View {
  const folded = signal(firstFolds(trace));
  const found = signal<Uint8Array | undefined>(undefined);
  const onlyFound = signal(false);
  const places = new Map(trace.ids.map((id, at) => [id, at]));
  const selected = computed(() => places.get(spanId.value ?? '') ?? -1);
  const first = selected.peek();
  if (first >= 0) folded.value = revealed(trace, folded.value, first);
  const critical = criticalPath(trace);
  const criticalOf = new Map<number, Part[]>();
  for (const part of critical) {
    const parts = criticalOf.get(part.span);
    if (parts) parts.push(part);
    else criticalOf.set(part.span, [part]);
  }
  return {
    trace,
    folded,
    found,
    onlyFound,
    rows: computed(() => {
      const only = found.value && onlyFound.value ? withAncestors(trace, found.value) : undefined;
      return rowsOf(trace, folded.value, only);
    }),
    window: signal([0, Math.max(1, trace.duration)]),
    selected,
    critical,
    criticalOf,
  };
}

export function select(view: View, at: number): void {
  const { trace, folded } = view;
  if (at >= 0 && rowOf(view.rows.peek(), at) < 0) folded.value = revealed(trace, folded.value, at);
  change({ span: at < 0 ? undefined : trace.ids[at] }, true);
}

export function toggle(view: View, at: number): void {
  view.folded.value = toggled(view.folded.value, at);
}

/** Folds or unfolds one level more; by `Infinity`, all. */
export function fold(view: View, levels: number): void {
  const { trace, folded } = view;
  const level = Number.isFinite(levels) ? openLevel(trace, folded.value) + levels : levels > 0 ? Infinity : 1;
  folded.value = foldedFrom(trace, Math.max(1, level));
}

/** Makes the shown part longer or shorter around a moment. */
export function zoom(view: View, factor: number, around?: number): void {
  const [from, to] = view.window.value;
  const middle = around ?? (from + to) / 2;
  show(view, middle - (middle - from) * factor, middle + (to - middle) * factor);
}

export function pan(view: View, share: number): void {
  const [from, to] = view.window.value;
  const by = (to - from) * share;
  const { duration } = view.trace;
  const limited = Math.min(Math.max(by, -from), Math.max(0, duration - to));
  show(view, from + limited, to + limited);
}

export function show(view: View, from: number, to: number): void {
  const duration = Math.max(1, view.trace.duration);
  const [a, b] = [Math.max(0, from), Math.min(duration, to)];
  // A nanosecond is the finest there is.
  if (b - a >= Math.min(100, duration)) view.window.value = [a, b];
}

/** The next or previous match. */
export function step(view: View, by: 1 | -1): void {
  const found = view.found.value;
  if (!found) return;
  const { count } = view.trace;
  let at = view.selected.value < 0 && by < 0 ? 0 : view.selected.value;
  for (let tried = 0; tried < count; tried++) {
    at = (at + by + count) % count;
    if (found[at]) {
      select(view, at);
      return;
    }
  }
}
