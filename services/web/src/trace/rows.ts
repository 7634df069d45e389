// Which spans are shown as rows: folding, and hiding what a search does not find.
import { hasChildren, type Trace } from './outline.ts';
import type { Repeats } from './repeats.ts';

/** The spans that have a row. */
export function rowsOf(
  trace: Trace,
  folded: Uint8Array,
  only?: Uint8Array,
  foldedRepeats?: Repeats,
): Int32Array {
  const rows = new Int32Array(trace.count);
  let length = 0;
  for (let at = 0; at < trace.count;) {
    if (only && !only[at]) {
      at++;
      continue;
    }
    const repeat = foldedRepeats?.get(at);
    if (!repeat || repeat.spans[0] === at) rows[length++] = at;
    at = repeat || folded[at] ? (trace.after[at] ?? trace.count) : at + 1;
  }
  return rows.subarray(0, length);
}

/** The spans in `found` with all that lead to them. */
export function withAncestors(trace: Trace, found: Uint8Array): Uint8Array {
  const kept = found.slice();
  for (let at = trace.count - 1; at >= 0; at--) {
    const above = trace.parent[at] ?? -1;
    if (kept[at] && above >= 0) kept[above] = 1;
  }
  return kept;
}

/** Folds every span at this level and below; `Infinity` unfolds all. */
export function foldedFrom(trace: Trace, level: number): Uint8Array {
  const folded = new Uint8Array(trace.count);
  for (let at = 0; at < trace.count; at++) {
    if ((trace.depth[at] ?? 0) >= level && hasChildren(trace, at)) folded[at] = 1;
  }
  return folded;
}

/** The deepest level that is open somewhere. */
export function openLevel(trace: Trace, folded: Uint8Array): number {
  let level = 0;
  for (let at = 0; at < trace.count;) {
    if (folded[at]) {
      at = trace.after[at] ?? trace.count;
      continue;
    }
    if (hasChildren(trace, at)) level = Math.max(level, (trace.depth[at] ?? 0) + 1);
    at++;
  }
  return level;
}

/** The same with one span folded or unfolded. */
export function toggled(folded: Uint8Array, at: number): Uint8Array {
  const next = folded.slice();
  next[at] = folded[at] ? 0 : 1;
  return next;
}

/** The same with everything above a span unfolded, so that it has a row. */
export function revealed(trace: Trace, folded: Uint8Array, at: number): Uint8Array {
  const next = folded.slice();
  for (let above = trace.parent[at] ?? -1; above >= 0; above = trace.parent[above] ?? -1) next[above] = 0;
  return next;
}

/** The row of a span, or -1. */
export function rowOf(rows: Int32Array, span: number): number {
  let [low, high] = [0, rows.length - 1];
  while (low <= high) {
    const middle = (low + high) >> 1;
    const at = rows[middle] ?? 0;
    if (at === span) return middle;
    if (at < span) low = middle + 1;
    else high = middle - 1;
  }
  return -1;
}
