// The beginning of a list that may be too long to render at once.
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { Button } from '../shell/components.tsx';
import { exactCount } from '../time.ts';

const STEP = 200;

interface LimitedProps<T> {
  items: T[];
  limit: number;
  children: (item: T, at: number) => ComponentChildren;
}

export function Limited<T>({ items, limit, children }: LimitedProps<T>) {
  const shown = useSignal(limit);
  const left = items.length - shown.value;
  return (
    <>
      {items.slice(0, shown.value).map(children)}
      {left > 0 && (
        <Button class="plain span-more" onClick={() => (shown.value += STEP)}>
          Show {left > STEP ? `${STEP} of ${exactCount(left)}` : left} more
        </Button>
      )}
    </>
  );
}
