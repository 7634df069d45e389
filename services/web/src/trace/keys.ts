// The keys of the waterfall. They are those of Jaeger, but that arrows move through the tree.

import { hasChildren } from './outline.ts';
import { rowOf } from './rows.ts';
import { fold, pan, select, show, step, toggle, type View, zoom } from './view.ts';

export const KEYS: [string, string][] = [
  ['↑ ↓', 'Previous and next span'],
  ['← →', 'Fold and unfold the span'],
  ['] [', 'Fold all, unfold all'],
  ['p o', 'Fold and unfold one level'],
  ['a d', 'Move left and right'],
  ['+ −', 'Zoom; 0 shows all'],
  ['f b', 'Next and previous match'],
  ['/', 'Search'],
  ['Esc', 'Close'],
];

export function keys(view: View, event: KeyboardEvent): void {
  const target = event.target as HTMLElement;
  if (event.altKey || event.metaKey) return;
  if (event.ctrlKey) {
    if (event.key !== 'b') return;
    event.preventDefault();
    document.getElementById('find')?.focus();
    return;
  }
  if (event.key === 'Escape') {
    if (view.selected.value >= 0) select(view, -1);
    target.blur();
    return;
  }
  if (
    target.matches('input, textarea, select') ||
    // These keys scroll the span panel while the focus is in it.
    (target.closest('.span-body') && /^(Arrow|Page|Home|End)/.test(event.key)) ||
    (target.matches('button, a, summary') && event.key === 'Enter')
  ) {
    return;
  }
  const action = ACTIONS[event.key];
  if (!action) return;
  event.preventDefault();
  action(view);
}

const ACTIONS: Record<string, (view: View) => void> = {
  ArrowDown: view => move(view, 1),
  ArrowUp: view => move(view, -1),
  PageDown: view => move(view, 20),
  PageUp: view => move(view, -20),
  Home: view => select(view, view.rows.value[0] ?? -1),
  End: view => select(view, view.rows.value.at(-1) ?? -1),
  ArrowRight: view => {
    const at = view.selected.value;
    if (at < 0) return;
    if (view.folded.value[at] || view.foldedRepeats.value.has(at)) toggle(view, at);
    else move(view, 1);
  },
  ArrowLeft: view => {
    const { trace, folded, selected } = view;
    const at = selected.value;
    if (at < 0) return;
    if (hasChildren(trace, at) && !folded.value[at] && !view.foldedRepeats.value.has(at)) toggle(view, at);
    else if ((trace.parent[at] ?? -1) >= 0) select(view, trace.parent[at] ?? -1);
  },
  ']': view => fold(view, -Infinity),
  '[': view => fold(view, Infinity),
  p: view => fold(view, -1),
  o: view => fold(view, 1),
  a: view => pan(view, -0.2),
  d: view => pan(view, 0.2),
  A: view => pan(view, -0.9),
  D: view => pan(view, 0.9),
  '+': view => zoom(view, 0.6),
  '=': view => zoom(view, 0.6),
  '-': view => zoom(view, 1 / 0.6),
  '0': view => show(view, 0, view.trace.duration),
  f: view => step(view, 1),
  b: view => step(view, -1),
};

function move(view: View, by: number): void {
  const { rows, selected } = view;
  const row = rowOf(rows.value, selected.value);
  const next = row < 0 ? 0 : Math.min(rows.value.length - 1, Math.max(0, row + by));
  select(view, rows.value[next] ?? -1);
}
