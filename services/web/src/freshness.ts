// How old a result may be. The server shares recent ones between viewers, but whoever refreshes or
// imports expects to see what has arrived until then.
import { refreshed } from './route.ts';

const MAX_AGE_MS = 30_000;

const [navigation] = performance.getEntriesByType('navigation') as PerformanceNavigationTiming[];
let freshSince = navigation?.type === 'reload' ? 0 : -Infinity;

export function requireFreshResults(): void {
  freshSince = performance.now();
}

refreshed.subscribe(count => {
  if (count > 0) requireFreshResults();
});

/** Loads everything again, and accepts the results of other viewers. */
export function refreshInBackground(): void {
  const before = freshSince;
  refreshed.value++;
  freshSince = before;
}

/** The parameter `max_age`. */
export const maxAge = () => `${Math.floor(Math.min(MAX_AGE_MS, performance.now() - freshSince) / 1e3)}s`;
