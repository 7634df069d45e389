// Data of a page: loaded when what it depends on changes, with the last answer shown meanwhile.
import { signal, useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { refreshed } from './route.ts';

export interface Loaded<T> {
  value?: T;
  error?: Error;
  loading: boolean;
}

/** How many requests run, for the bar at the top. */
export const running = signal(0);

/**
 * The outcome of `load`, which runs again when `key` changes or the viewer refreshes. It may report what
 * it has so far. Without a key nothing is loaded.
 */
export function useLoad<T>(
  key: string | undefined,
  load: (abort: AbortSignal, soFar: (value: T) => void) => Promise<T>,
): Loaded<T> {
  const state = useSignal<Loaded<T>>({ loading: key !== undefined });
  const turn = refreshed.value;
  useEffect(() => {
    if (key === undefined) {
      state.value = { loading: false };
      return;
    }
    const abort = new AbortController();
    const { error: _, ...last } = state.peek();
    state.value = { ...last, loading: true };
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
  return state.value;
}

/**
 * Loads everything again at this interval, if there is one. It waits for running requests: a refresh
 * cancels them, so a slow server would never get to answer.
 */
export function useRefresh(milliseconds: number | undefined) {
  useEffect(() => {
    if (milliseconds === undefined) return;
    const timer = setInterval(() => {
      if (!document.hidden && running.peek() === 0) refreshed.value++;
    }, milliseconds);
    return () => clearInterval(timer);
  }, [milliseconds]);
}
