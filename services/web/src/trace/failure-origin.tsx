// Where the failure of a trace began, above its timeline.
import { change } from '../route.ts';
import { findOrigin } from './origin.ts';
import { serviceOf, type Trace } from './outline.ts';

export function FailureOrigin({ trace }: { trace: Trace }) {
  const origin = findOrigin(trace);
  if (!origin) return null;
  const { span, errorType, message, frames } = origin.failure;
  const text = [errorType, message].filter(Boolean).join(': ');
  return (
    <p class="notice bad trace-origin">
      <span class="cut" title={text}>
        The failure began in <b>{serviceOf(trace, origin.at)}</b>
        {frames[0] && (
          <>
            , at <code>{frames[0]}</code>
          </>
        )}
        : {text}
      </span>
      <button type="button" class="small" onClick={() => change({ span, tab: undefined }, true)}>
        Show
      </button>
    </p>
  );
}
