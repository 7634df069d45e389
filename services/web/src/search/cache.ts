// Back shows the same results as before, at once: a history entry keeps its time range, and recent
// responses are kept by their request.

import { useEffect, useMemo } from 'preact/hooks';
import { type Loaded, useLoad } from '../load.ts';
import { place, refreshed, span, tenant, written } from '../route.ts';
import { scopeQuery } from '../scope.ts';
import { zone } from '../settings.ts';
import type { Span } from '../time.ts';

const ENTRIES_MAX = 48;
const cache = new Map<string, unknown>();

/** The time range. `now` moves on when the query changes or the viewer refreshes. */
export function usePinnedRange(query: string): Span {
  const { from, to } = written.value;
  const id = JSON.stringify([performance.timeOrigin, refreshed.value, zone.value, from, to, query]);
  const range = useMemo((): Span => {
    const pinned = history.state?.searchRange;
    return pinned?.id === id ? pinned.range : span();
  }, [id]);
  useEffect(
    () => history.replaceState({ ...history.state, searchRange: { id, range } }, ''),
    [place.value, id],
  );
  return range;
}

/** Equal keys mean that a response can be used again. */
export function requestKey(request: unknown[]): string {
  return JSON.stringify([tenant.value, scopeQuery(), refreshed.value, request]);
}

export interface Cached<T> extends Loaded<T> {
  /** Whether the value belongs to an earlier request. */
  isStale: boolean;
}

/** Like `useLoad`, for a request that is described by these values. Without them, nothing is loaded. */
export function useCached<T>(
  request: unknown[] | undefined,
  load: (abort: AbortSignal, soFar: (value: T) => void) => Promise<T>,
): Cached<T> {
  const key = request && requestKey(request);
  const loaded = useLoad<{ key: string | undefined; value: T }>(key, async (abort, soFar) => {
    const value =
      (cache.get(key ?? '') as T | undefined) ?? (await load(abort, part => soFar({ key, value: part })));
    cache.delete(key ?? '');
    cache.set(key ?? '', value);
    for (const old of [...cache.keys()].slice(0, -ENTRIES_MAX)) cache.delete(old);
    return { key, value };
  });
  if (key === undefined) return { loading: false, isStale: false };
  if (cache.has(key)) return { value: cache.get(key) as T, loading: false, isStale: false };
  if (loaded.error) return { error: loaded.error, loading: false, isStale: false };
  if (!loaded.value) return { loading: true, isStale: false };
  const isStale = loaded.value.key !== key;
  return { value: loaded.value.value, loading: loaded.loading || isStale, isStale };
}
