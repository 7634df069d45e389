// Says that a trace lacks spans because their sender used an ID more than once.
import { change } from '../route.ts';
import { Button } from '../shell/components.tsx';
import type { Trace } from './outline.ts';

export function ConflictNotice({ trace }: { trace: Trace }) {
  const { conflicts } = trace;
  if (conflicts.length === 0) return null;
  return (
    <p class="notice">
      <span>
        <b>Spans are missing.</b>{' '}
        {conflicts.length === 1 ? 'One span ID was' : `${conflicts.length} span IDs were`} used for different
        spans. Only the span that ended last is kept.
      </span>
      <Button class="small" onClick={() => change({ span: conflicts[0], tab: undefined }, true)}>
        Show
      </Button>
    </p>
  );
}
