// Bytes and their trend, as `/api/usage` has them for every item.
import type { UsageResponse } from '../generated/api.ts';
import { bytes, exactCount, percent } from '../time.ts';

export type Volume = Pick<UsageResponse, 'bytes' | 'estimated' | 'series' | 'previous_bytes'>;

export const sizeOf = (volume: Volume) => `${volume.estimated ? '~' : ''}${bytes(volume.bytes)}`;

/** The change since the range before, if that is known. */
export function changeOf({ bytes: now, previous_bytes: before }: Volume): string | undefined {
  if (before === undefined) return undefined;
  if (before === 0) return 'new';
  if (now >= 3 * before) return `${exactCount(now / before)} ×`;
  return `${now < before ? '−' : '+'}${percent(Math.abs(now / before - 1))}`;
}

/** The starts of the steps in seconds, and then the end of the last. The range may cut the outer ones. */
export function bordersOf({ start, end, step_seconds: step, series }: UsageResponse): number[] {
  const from = Date.parse(start) / 1e3;
  return [...series.map((_, at) => Math.max(from, from - (from % step) + at * step)), Date.parse(end) / 1e3];
}

/** Bytes per second in each step. */
export function ratesOf({ series }: Volume, borders: number[]): number[] {
  return series.map((sum, at) => sum / ((borders[at + 1] ?? NaN) - (borders[at] ?? NaN)));
}
