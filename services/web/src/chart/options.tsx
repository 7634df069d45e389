// The scale of a page's charts, and the earlier period that they are compared with. Both are in the address.
import { computed } from '@preact/signals';
import { useMemo } from 'preact/hooks';
import { type Loaded, useLoad } from '../load.ts';
import { change, place } from '../route.ts';
import { Button } from '../shell/components.tsx';
import type { Span } from '../time.ts';

const OFFSETS = [
  { key: '1d', label: 'Yesterday', seconds: 86_400 },
  { key: '7d', label: 'Last week', seconds: 7 * 86_400 },
];

export const offset = computed(() => OFFSETS.find(({ key }) => key === place.value.query.get('offset')));
export const isLogarithmic = computed(() => place.value.query.get('scale') === 'log');

export function ChartOptions({ compares = true }: { compares?: boolean }) {
  return (
    <div class="toolbar chart-options">
      {compares && (
        <>
          <span class="faint">Compare with</span>
          <span class="segmented">
            {OFFSETS.map(each => (
              <Button
                class="small"
                key={each.key}
                aria-pressed={each === offset.value}
                onClick={() => change({ offset: each === offset.value ? undefined : each.key }, true)}
              >
                {each.label}
              </Button>
            ))}
          </span>
        </>
      )}
      <Button
        class="small"
        aria-pressed={isLogarithmic.value}
        onClick={() => change({ scale: isLogarithmic.value ? undefined : 'log' }, true)}
      >
        Log scale
      </Button>
    </div>
  );
}

/** Loads the earlier counterpart of `current`, if the viewer compares. */
export function useEarlier<Current, T>(
  current: Current | undefined,
  rangeOf: (current: Current) => Span,
  load: (range: Span, abort: AbortSignal, current: Current) => Promise<T>,
): Loaded<T> {
  const shift = (offset.value?.seconds ?? 0) * 1e3;
  const key = useMemo(() => (current && shift ? {} : undefined), [current, shift]);
  const { value, ...state } = useLoad(
    key,
    async abort => {
      if (!current) return undefined;
      const { from, to } = rangeOf(current);
      return { key, result: await load({ from: from - shift, to: to - shift }, abort, current) };
    },
    { refresh: false },
  );
  return value && value.key === key ? { ...state, value: value.result } : state;
}

/**
 * For each of `times`, the value of the earlier step that contains it. Those steps are longer if their spans
 * have expired. Both lists have the ends of steps.
 */
export function alignEarlier(times: number[], earlierTimes: number[] = [], values: number[] = []): number[] {
  const shift = offset.value?.seconds ?? 0;
  return times.map(time => values[earlierTimes.findIndex(end => end + shift >= time)] ?? NaN);
}
