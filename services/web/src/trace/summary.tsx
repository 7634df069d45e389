// The figures of a trace in one line.
import { Badge } from '../shell/components.tsx';
import { countOf, duration } from '../time.ts';
import { When } from '../when.tsx';
import type { Trace } from './outline.ts';

export function TraceSummary({ trace }: { trace: Trace }) {
  return (
    <>
      <b class="trace-duration">{duration(trace.duration)}</b>
      {trace.errors > 0 && <Badge tone="bad">{countOf(trace.errors, 'error')}</Badge>}
      <span>{countOf(trace.total, 'span')}</span>
      <span>{countOf(trace.services.length, 'service')}</span>
      <When at={trace.startedAt} precise />
    </>
  );
}
