// Labels of time axes.
import { partsOf } from '../time.ts';

/** A time in seconds on an axis whose labels are `interval` seconds apart. Midnight shows the date. */
export function axisLabel(time: number, interval: number, utc: boolean): string {
  const parts = partsOf(time * 1e3, utc);
  if (interval >= 86_400 || parts.time === '00:00:00') return parts.date.slice(5);
  return parts.time.slice(0, interval < 60 ? 8 : 5);
}
