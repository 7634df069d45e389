// A step that is not over lacks spans, above all slow ones, so a line to it would look like a recovery.

/** SDKs and collectors send in batches. */
const ARRIVAL_SECONDS = 10;

/** How many steps are over, if each ends `length` seconds after its time. */
export function countComplete(times: number[], length: number, now = Date.now()): number {
  return times.filter(time => time + length + ARRIVAL_SECONDS <= now / 1e3).length;
}

/** For a sparkline, which has no room to mark a step. */
export function completeValues<T>(values: T[], start: string, step: number): T[] {
  const starts = values.map((_, at) => Date.parse(start) / 1e3 + at * step);
  return values.slice(0, countComplete(starts, step) || values.length);
}
