// The tokens and the cost of a trace.
import { describeUsage, useLlmUsage } from '../service/llm-usage.tsx';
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
