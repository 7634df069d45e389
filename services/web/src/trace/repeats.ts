// Siblings that do the same, such as the queries of a loop, which the waterfall folds into one row.
import { exactCount } from '../time.ts';
import { isError, peerOf, type Trace } from './outline.ts';

const REPEATS_MIN = 5;

export interface Repeat {
  /** By their start. The first has the row while they are folded. */
  spans: number[];
  end: number;
  /** The sum of their durations, and the greatest. */
  total: number;
  longest: number;
}

/** The repeat of each span that is part of one. */
export type Repeats = ReadonlyMap<number, Repeat>;

/** They need not be neighbours, as a loop may make several calls. A failure never hides among successes. */
export function findRepeats(trace: Trace): Repeats {
  const hasFailure = new Uint8Array(trace.count);
  const siblings = new Map<string, number[]>();
  for (let at = trace.count - 1; at >= 0; at--) {
    const parent = trace.parent[at] ?? -1;
    if (parent < 0) continue;
    if (isError(trace, at)) hasFailure[at] = 1;
    if (hasFailure[at]) hasFailure[parent] = 1;
    if ((trace.after[parent] ?? 0) - parent <= REPEATS_MIN) continue;
    const key = `${parent} ${trace.service[at]} ${trace.name[at]} ${trace.kind[at]} ${trace.status[at]} ${hasFailure[at]} ${peerOf(trace, at)}`;
    const same = siblings.get(key);
    if (same) same.push(at);
    else siblings.set(key, [at]);
  }
  const repeats = new Map<number, Repeat>();
  for (const spans of siblings.values()) {
    if (spans.length < REPEATS_MIN) continue;
    const repeat = { spans: spans.reverse(), end: 0, total: 0, longest: 0 };
    for (const at of spans) {
      const length = trace.length[at] ?? 0;
      repeat.end = Math.max(repeat.end, (trace.start[at] ?? 0) + length);
      repeat.total += length;
      repeat.longest = Math.max(repeat.longest, length);
      repeats.set(at, repeat);
    }
  }
  return repeats;
}

export const repeatedName = (name: string, repeat: Repeat | undefined) =>
  repeat ? `${exactCount(repeat.spans.length)} × ${name}` : name;
