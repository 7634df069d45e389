// Data of a page: loaded when what it depends on changes, with the last answer shown meanwhile.
import { signal, useSignal } from '@preact/signals';
import { useEffect, useMemo, useRef } from 'preact/hooks';
import { refreshed, span, written } from './route.ts';
import type { Span } from './time.ts';

export interface Loaded<T> {
  value?: T;
  error?: Error;
  loading: boolean;
}

/** How many requests run, for the bar at the top. */
export const running = signal(0);

/** The time range of the page. It is the same object until the viewer changes it or refreshes. */
export function useRange(): Span {
  const { from, to } = written.value;
  return useMemo(span, [from, to, refreshed.value]);
}

/**
 * The outcome of `load`, which runs again when `key` changes or the viewer refreshes. It may report what
 * it has so far. Without a key nothing is loaded. With `refresh: false`, only the key counts: for data
 * that depends on another load, which a refresh repeats.
 */
export function useLoad<T>(
  key: string | object | undefined,
  load: (abort: AbortSignal, soFar: (value: T) => void) => Promise<T>,
  { refresh = true } = {},
): Loaded<T> {
  const state = useSignal<Loaded<T>>({ loading: key !== undefined });
  const turn = refresh && refreshed.value;
  const startedKey = useRef(key);
  useEffect(() => {
    startedKey.current = key;
    if (key === undefined) {
      state.value = { loading: false };
      return;
    }
    const abort = new AbortController();
    state.value = reloading(state.peek());
    running.value++;
    const set = (next: Loaded<T>) => {
      if (!abort.signal.aborted) state.value = next;
    };
    load(abort.signal, value => set({ value, loading: true }))
      .then(
        value => set({ value, loading: false }),
        (error: Error) => set({ error, loading: false }),
      )
      .finally(() => running.value--);
    return () => abort.abort();
  }, [key, turn]);
  // Effects run after the next paint. Until then, the last outcome must not pass for that of a new key.
  return key === undefined || key === startedKey.current ? state.value : reloading(state.value);
}

function reloading<T>({ error: _, ...last }: Loaded<T>): Loaded<T> {
  return { ...last, loading: true };
}

/**
 * Loads everything again at this interval, if there is one. It waits for running requests: a refresh
 * cancels them, so a slow server would never get to answer.
 */
export function useRefresh(milliseconds: number | undefined, refresh: () => void = () => refreshed.value++) {
  useEffect(() => {
    if (milliseconds === undefined) return;
    const timer = setInterval(() => {
      if (!document.hidden && running.peek() === 0) refresh();
    }, milliseconds);
    return () => clearInterval(timer);
  }, [milliseconds]);
}
