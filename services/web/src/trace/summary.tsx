// The figures of a trace in one line.
import { describeUsage, useLlmUsage } from '../service/llm-usage.tsx';
import { Badge } from '../shell/components.tsx';
import { countOf, duration } from '../time.ts';
import { When } from '../when.tsx';
import type { Trace } from './outline.ts';

/** The request for the calls to language models in a trace, whatever the scope of the page. */
export const callsIn = ({ id, startedAt, duration }: Trace) => ({
  query: { trace_id: id, environment: '', namespace: '' },
  range: { from: startedAt - 1e3, to: startedAt + duration / 1e6 + 1e3 },
});

export function TraceTokens({ trace }: { trace: Trace }) {
  const { query, range } = callsIn(trace);
  const total = useLlmUsage(query, range).value?.total;
  return total?.calls ? <span>{describeUsage(total)}</span> : null;
}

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
