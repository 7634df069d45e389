// Says that the view is adjusted for clock skew, and lets the viewer turn that off.
import { computed } from '@preact/signals';
import { change, place } from '../route.ts';
import { Button } from '../shell/components.tsx';
import { Icon } from '../shell/icon.tsx';
import { duration } from '../time.ts';
import type { Trace } from './outline.ts';
import type { ClockSkew } from './skew.ts';

const NAMED_MAX = 2;

const isAdjusting = computed(() => place.value.query.get('skew') !== 'off');

/** The trace with adjusted times, or with the recorded ones if the link says `skew=off`. */
export const asViewed = (trace: Trace) => (isAdjusting.value ? trace : (trace.adjustment?.recorded ?? trace));

function describe({ service, host, offset }: ClockSkew): string {
  const direction = offset > 0 ? 'behind' : 'ahead';
  return `${service}${host ? ` on ${host}` : ''} is about ${duration(Math.abs(offset))} ${direction}`;
}

/** `traces` are the adjusted ones, as they were loaded. */
export function SkewNotice({ traces }: { traces: Trace[] }) {
  const skews = traces.flatMap(trace => trace.adjustment?.skews ?? []).map(describe);
  if (skews.length === 0) return null;
  const others = skews.length - NAMED_MAX;
  return (
    <output class="notice trace-skew">
      <Icon name="clock" />
      <span title={skews.slice(0, 50).join('\n')}>
        <b>{isAdjusting.value ? 'Adjusted for clock skew.' : 'Clock skew is not adjusted.'}</b> The clock of{' '}
        {skews.slice(0, NAMED_MAX).join('; that of ')}
        {others > 0 && `; ${others} more ${others === 1 ? 'is' : 'are'} off`}.
      </span>
      <Button class="small" onClick={() => change({ skew: isAdjusting.value ? 'off' : undefined }, true)}>
        {isAdjusting.value ? 'Show recorded times' : 'Adjust times'}
      </Button>
    </output>
  );
}
