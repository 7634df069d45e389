// Chooses the trace to compare with: one that is pasted, or a usual one of the same request.
import { useSignal } from '@preact/signals';
import { json } from '../api.ts';
import type { MatchedTrace, SearchResponse } from '../generated/api.ts';
import { go } from '../route.ts';
import { Popover } from '../shell/popover.tsx';
import { nameOf, serviceOf, type Trace } from '../trace/outline.ts';
import { traceIdIn } from '../traceql/trace-id.ts';

/** The newest traces among which the usual one is looked for. */
const LOOKED_AT = 100;

/** The trace of the same request with the median duration, without errors if there are such. */
async function usual(trace: Trace): Promise<string> {
  const root = `rootServiceName = ${JSON.stringify(serviceOf(trace, 0))} && rootName = ${JSON.stringify(nameOf(trace, 0))}`;
  const query = `{ nestedSetParent < 0 && ${root} }`;
  const { traces } = await json<SearchResponse>('api/search', { q: query, limit: LOOKED_AT });
  const others = traces.filter(({ traceID }) => traceID.padStart(32, '0') !== trace.id.padStart(32, '0'));
  const isFine = ({ serviceStats = {} }: MatchedTrace) =>
    Object.values(serviceStats).every(({ errorCount = 0 }) => errorCount === 0);
  const fine = others.filter(isFine);
  const candidates = fine.length > 0 ? fine : others;
  candidates.sort((a, b) => (a.durationMs ?? 0) - (b.durationMs ?? 0));
  const found = candidates[Math.floor(candidates.length / 2)];
  if (!found) throw new Error('There is no other trace of this request');
  return found.traceID.padStart(32, '0');
}

export function CompareWith({ trace }: { trace: Trace }) {
  const wrong = useSignal('');
  const open = (other: string) => go(`compare/${other}/${trace.id}`);
  return (
    <Popover title="Compare with another trace" label="Compare">
      {() => (
        <form
          onSubmit={event => {
            event.preventDefault();
            const text = new FormData(event.currentTarget).get('trace');
            const found = traceIdIn(String(text));
            if (found) open(found.trace);
            else wrong.value = 'This is not a trace ID';
          }}
        >
          <button
            type="button"
            class="primary"
            onClick={() => {
              usual(trace).then(open, (error: Error) => {
                wrong.value = error.message;
              });
            }}
          >
            With a usual one of this request
          </button>
          <label>
            Or with
            <input name="trace" placeholder="Trace ID" />
          </label>
          {wrong.value && (
            <p class="wrong" role="alert">
              {wrong.value}
            </p>
          )}
        </form>
      )}
    </Popover>
  );
}
