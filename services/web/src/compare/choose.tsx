// Chooses the trace to compare with: one that is pasted, or a usual one of the same request.
import { useSignal } from '@preact/signals';
import { newestTraces } from '../api.ts';
import type { MatchedTrace } from '../generated/api.ts';
import { SERVICE_VERSION } from '../generated/attributes.ts';
import { go, NONE, span } from '../route.ts';
import { Button } from '../shell/components.tsx';
import { Alert } from '../shell/notices.tsx';
import { Popover } from '../shell/popover.tsx';
import { nameOf, serviceOf, type Trace } from '../trace/outline.ts';
import { loadSpans, scopeOfSpan } from '../trace/whole.ts';
import { expressionOf, labelCondition } from '../traceql/conditions.ts';
import { traceIdOf } from '../traceql/keys.ts';
import { allOf, equals, ofService } from '../traceql/syntax.ts';

/** The newest traces among which the usual one is looked for. */
const LOOKED_AT = 100;

const HOUR_MS = 36e5;

/**
 * The trace of the same request, environment and version with the median duration, without errors if there
 * are such. It is from the page's time range or, if this trace is not, from the hours around it.
 */
async function usual(trace: Trace): Promise<string> {
  const [root] = await loadSpans(trace.id, trace.ids.slice(0, 1), new AbortController().signal);
  if (!root) throw new Error('The first span of this trace cannot be read');
  const { environment, namespace } = scopeOfSpan(root);
  const version = root.resource.find(({ key }) => key === SERVICE_VERSION)?.value;
  const conditions = [
    'nestedSetParent < 0',
    ofService(serviceOf(trace, 0)),
    equals('name', nameOf(trace, 0)),
    expressionOf(labelCondition(`resource.${SERVICE_VERSION}`, version)),
  ];
  const [chosen, at] = [span(), trace.startedAt];
  const range = at >= chosen.from && at <= chosen.to ? chosen : { from: at - HOUR_MS, to: at + HOUR_MS };
  const scope = { environment: environment || NONE, namespace: namespace || NONE };
  const { traces } = await newestTraces({ q: `{ ${allOf(...conditions)} }`, ...scope }, LOOKED_AT, range);
  const others = traces.filter(({ traceID }) => traceID.padStart(32, '0') !== trace.id.padStart(32, '0'));
  const isFine = ({ serviceStats = {} }: MatchedTrace) =>
    Object.values(serviceStats).every(({ errorCount = 0 }) => errorCount === 0);
  const fine = others.filter(isFine);
  const candidates = fine.length > 0 ? fine : others;
  candidates.sort((a, b) => (a.durationMs ?? 0) - (b.durationMs ?? 0));
  const found = candidates[Math.floor(candidates.length / 2)];
  if (!found) throw new Error('This time range has no other trace of this request, environment and version');
  return found.traceID.padStart(32, '0');
}

export function CompareWith({ trace }: { trace: Trace }) {
  const wrong = useSignal('');
  const open = (other: string) => go(`compare/${other}/${trace.id}`);
  return (
    <Popover title="Compare with another trace" label="Compare">
      {() => (
        <form
          onSubmit={async event => {
            event.preventDefault();
            const text = new FormData(event.currentTarget).get('trace');
            const found = await traceIdOf(String(text).trim());
            if (found) open(found);
            else wrong.value = 'This is not a trace ID';
          }}
        >
          <Button
            class="primary"
            onClick={() => {
              usual(trace).then(open, (error: Error) => {
                wrong.value = error.message;
              });
            }}
          >
            With a usual one of this request
          </Button>
          <label>
            Or with
            <input name="trace" placeholder="Trace ID" />
          </label>
          <Alert class="wrong" text={wrong.value} />
        </form>
      )}
    </Popover>
  );
}
