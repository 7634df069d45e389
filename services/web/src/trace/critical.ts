// The critical path: for every moment of the trace the span that it waited for. The server finds it.
import type { Trace } from './outline.ts';

export interface Part {
  span: number;
  from: number;
  to: number;
}

/** Its parts move with their spans if clocks are adjusted. */
export function criticalPath({ path, start }: Trace): Part[] {
  return path.span.map((span, at) => {
    const from = (start[span] ?? 0) + (path.offset[at] ?? 0);
    return { span, from, to: from + (path.duration[at] ?? 0) };
  });
}
