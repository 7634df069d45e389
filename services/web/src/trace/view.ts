// What the viewer does with a trace: folding, zooming, choosing, searching. The link keeps what matters.
import { computed, type ReadonlySignal, type Signal, signal } from '@preact/signals';
import { change, place } from '../route.ts';
import { linearAxis, shortenedAxis, type TimeAxis } from './axis.ts';
import { criticalPath, type Part } from './critical.ts';
import type { Trace } from './outline.ts';
import { findRepeats, type Repeat, type Repeats } from './repeats.ts';
import { foldedFrom, openLevel, revealed, rowOf, rowsOf, toggled, withAncestors } from './rows.ts';

export interface View {
  trace: Trace;
  folded: Signal<Uint8Array>;
  repeats: Repeats;
  /** Those that the viewer has unfolded. */
  openRepeats: Signal<Set<Repeat>>;
  /** The others. A search unfolds all, since it finds single spans. */
  foldedRepeats: ReadonlySignal<Repeats>;
  /** What the search finds, if there is one. */
  found: Signal<Uint8Array | undefined>;
  /** Whether only what is found is shown. */
  onlyFound: Signal<boolean>;
  rows: ReadonlySignal<Int32Array>;
  axis: Signal<TimeAxis>;
  shortened: TimeAxis;
  /** The part of the axis that the width shows. */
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
  const repeats = findRepeats(trace);
  const openRepeats = signal(new Set<Repeat>());
  const foldedRepeats = computed(
    () => new Map(found.value ? [] : [...repeats].filter(([, repeat]) => !openRepeats.value.has(repeat))),
  );
  const shortened = shortenedAxis(trace);
  const critical = criticalPath(trace);
  const criticalOf = new Map<number, Part[]>();
  for (const part of critical) {
    const parts = criticalOf.get(part.span);
    if (parts) parts.push(part);
    else criticalOf.set(part.span, [part]);
  }
  const view: View = {
    trace,
    repeats,
    openRepeats,
    foldedRepeats,
    folded,
    found,
    onlyFound,
    rows: computed(() => {
      const only = found.value && onlyFound.value ? withAncestors(trace, found.value) : undefined;
      return rowsOf(trace, folded.value, only, foldedRepeats.value);
    }),
    axis: signal(shortened),
    shortened,
    window: signal([0, shortened.length]),
    selected,
    critical,
    criticalOf,
  };
  reveal(view, selected.peek());
  return view;
}

/** Unfolds what hides a span. */
export function reveal({ trace, rows, folded, repeats, openRepeats }: View, at: number): void {
  if (at < 0 || rowOf(rows.peek(), at) >= 0) return;
  folded.value = revealed(trace, folded.peek(), at);
  const open = new Set(openRepeats.peek());
  for (let span = at; span >= 0; span = trace.parent[span] ?? -1) {
    const repeat = repeats.get(span);
    if (repeat) open.add(repeat);
  }
  openRepeats.value = open;
}

export function select(view: View, at: number): void {
  reveal(view, at);
  change({ span: at < 0 ? undefined : view.trace.ids[at] }, true);
}

export function toggle(view: View, at: number): void {
  const repeat = view.foldedRepeats.value.get(at);
  if (repeat) view.openRepeats.value = new Set([...view.openRepeats.value, repeat]);
  else view.folded.value = toggled(view.folded.value, at);
}

export function foldRepeats(view: View, areFolded: boolean): void {
  view.openRepeats.value = new Set(areFolded ? [] : view.repeats.values());
}

export function shortenGaps(view: View, areShortened: boolean): void {
  const axis = areShortened ? view.shortened : linearAxis(view.trace);
  view.axis.value = axis;
  view.window.value = [0, axis.length];
}

/** Folds or unfolds one level more; by `Infinity`, all. */
export function fold(view: View, levels: number): void {
  const { trace, folded } = view;
  const level = Number.isFinite(levels) ? openLevel(trace, folded.value) + levels : levels > 0 ? Infinity : 1;
  folded.value = foldedFrom(trace, Math.max(1, level));
  if (!Number.isFinite(levels)) foldRepeats(view, levels < 0);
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
  const duration = view.axis.value.length;
  const limited = Math.min(Math.max(by, -from), Math.max(0, duration - to));
  show(view, from + limited, to + limited);
}

export function show(view: View, from: number, to: number): void {
  const duration = view.axis.value.length;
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
