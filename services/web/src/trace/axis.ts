// The time axis of a waterfall. It shortens long periods without any span, which would leave the spans no room.
import type { Trace } from './outline.ts';

const GAP_NANOS_MIN = 50e6;
/** The width of a shortened gap, and of all together, relative to the rest of the axis. */
const GAP_SHARE = 0.12;
const GAPS_SHARE_MAX = 0.5;

export interface IdleGap {
  from: number;
  to: number;
  /** Where it begins on the axis. */
  position: number;
}

/** Positions are in nanoseconds, less what the gaps before them have lost. */
export interface TimeAxis {
  length: number;
  gaps: IdleGap[];
  gapWidth: number;
}

export const linearAxis = (trace: Trace): TimeAxis => ({
  length: Math.max(1, trace.duration),
  gaps: [],
  gapWidth: 0,
});

/** Shortens the gaps that are longer than all the time in which spans were running. */
export function shortenedAxis(trace: Trace): TimeAxis {
  // Spans that are not loaded may fill a gap.
  if (trace.count < trace.total) return linearAxis(trace);
  const starts = trace.start.toSorted();
  const ends = trace.start.map((start, at) => start + (trace.length[at] ?? 0)).sort();
  const idle: { from: number; to: number }[] = [];
  ends.forEach((from, at) => {
    const to = starts[at + 1] ?? 0;
    if (to > from) idle.push({ from, to });
  });
  const without = (gaps: typeof idle) =>
    Math.max(
      1,
      gaps.reduce((left, { from, to }) => left - (to - from), trace.duration),
    );
  const least = Math.max(GAP_NANOS_MIN, without(idle));
  const long = idle.filter(({ from, to }) => to - from > least);
  const gapWidth = Math.min(least, without(long) * Math.min(GAP_SHARE, GAPS_SHARE_MAX / long.length));
  let lost = 0;
  const gaps = long.map(({ from, to }) => {
    const position = from - lost;
    lost += to - from - gapWidth;
    return { from, to, position };
  });
  return { length: Math.max(1, trace.duration - lost), gaps, gapWidth };
}

export function positionOf({ gaps, gapWidth }: TimeAxis, time: number): number {
  let [low, high] = [0, gaps.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((gaps[middle]?.from ?? 0) <= time) low = middle + 1;
    else high = middle;
  }
  const gap = gaps[low - 1];
  if (!gap) return time;
  const { from, to, position } = gap;
  return position + (time < to ? ((time - from) / (to - from)) * gapWidth : gapWidth + time - to);
}
