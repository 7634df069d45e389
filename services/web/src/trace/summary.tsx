// The figures of a trace in one line.
import { Badge } from '../shell/components.tsx';
import { duration } from '../time.ts';
import { When } from '../when.tsx';
import type { Trace } from './outline.ts';

export const counted = (count: number, noun: string) =>
  `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;

export function TraceSummary({ trace }: { trace: Trace }) {
  return (
    <>
      <b class="trace-duration">{duration(trace.duration)}</b>
      {trace.errors > 0 && <Badge tone="bad">{counted(trace.errors, 'error')}</Badge>}
      <span>{counted(trace.total, 'span')}</span>
      <span>{counted(trace.services.length, 'service')}</span>
      <When at={trace.startedAt} precise />
    </>
  );
}
