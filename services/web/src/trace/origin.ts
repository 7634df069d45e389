// Finds the span in which the failure of a trace began.
import type { OutlineError } from '../generated/api.ts';
import { isError, type Trace } from './outline.ts';

/** Follows failed spans down from the root, so that failures which a caller has handled are left out. */
export function findOrigin(trace: Trace): { at: number; failure: OutlineError } | undefined {
  const failures = new Map(trace.failures.map(failure => [failure.span, failure]));
  let origin: ReturnType<typeof findOrigin>;
  for (let at = 0; at >= 0 && isError(trace, at); at = lastFailedChild(trace, at)) {
    const failure = failures.get(trace.ids[at] ?? '');
    // Below the span with the stack, a driver often only repeats the message.
    const isSameService = origin && trace.service[origin.at] === trace.service[at];
    const saysLess = isSameService && origin?.failure.frames.length && !failure?.frames.length;
    if (failure && !saysLess) origin = { at, failure };
  }
  return origin;
}

/** Earlier ones may have been retried. -1 if there is none. */
function lastFailedChild(trace: Trace, parent: number): number {
  let found = -1;
  for (let at = parent + 1; at < (trace.after[parent] ?? 0); at = trace.after[at] ?? Infinity) {
    if (isError(trace, at)) found = at;
  }
  return found;
}
