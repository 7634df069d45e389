// Where the failure of a trace began, above its timeline.
import { change } from '../route.ts';
import { Button } from '../shell/components.tsx';
import { isError, nameOf, serviceOf, type Trace } from './outline.ts';

export function FailureOrigin({ trace }: { trace: Trace }) {
  if (!trace.origin) return null;
  const { span, errorType, message, frames } = trace.origin;
  const at = trace.ids.findIndex((id, row) => id === span && isError(trace, row));
  const text = [errorType, message].filter(Boolean).join(': ') || nameOf(trace, at);
  return (
    <p class="notice bad trace-origin">
      <span class="cut" title={text}>
        The failure began in <b>{serviceOf(trace, at)}</b>
        {frames[0] && (
          <>
            , at <code>{frames[0]}</code>
          </>
        )}
        : {text}
      </span>
      <Button class="small" onClick={() => change({ span, tab: undefined }, true)}>
        Show
      </Button>
    </p>
  );
}
