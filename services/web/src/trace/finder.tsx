// The search within a trace: words in anything that is written in a span, or a TraceQL filter.
import { useSignal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import { change, place } from '../route.ts';
import { Button, IconButton } from '../shell/components.tsx';
import { Icon } from '../shell/icon.tsx';
import { peerOf, serviceOf, type Trace } from './outline.ts';
import { step, type View } from './view.ts';
import { matching, textsOf } from './whole.ts';

/** Of larger traces, words are looked for in names only: all attributes would be too much to load. */
const TEXTS_MAX = 20_000;

async function find(
  trace: Trace,
  text: string,
  texts: () => Promise<Map<string, string>>,
  abort: AbortSignal,
) {
  const found = new Uint8Array(trace.count);
  if (/^\s*\{/.test(text)) {
    const ids = new Set(await matching(trace.id, text, abort));
    trace.ids.forEach((id, at) => {
      found[at] = ids.has(id) ? 1 : 0;
    });
    return found;
  }
  const word = text.toLowerCase();
  const written = trace.count <= TEXTS_MAX ? await texts() : undefined;
  const names = trace.names.map(name => name.toLowerCase().includes(word));
  for (let at = 0; at < trace.count; at++) {
    const id = trace.ids[at] ?? '';
    const isFound =
      names[trace.name[at] ?? 0] ||
      id === word ||
      serviceOf(trace, at).toLowerCase().includes(word) ||
      peerOf(trace, at)?.toLowerCase().includes(word);
    found[at] = isFound || written?.get(id)?.includes(word) ? 1 : 0;
  }
  return found;
}

export function Finder({ view }: { view: View }) {
  const { trace, found, onlyFound } = view;
  const text = place.value.query.get('find') ?? '';
  const wrong = useSignal('');
  const texts = useRef<Promise<Map<string, string>> | undefined>(undefined);
  useEffect(() => {
    const abort = new AbortController();
    wrong.value = '';
    if (!text.trim()) {
      found.value = undefined;
      return;
    }
    const load = () => {
      texts.current ??= textsOf(trace.id, new AbortController().signal);
      return texts.current;
    };
    const timer = setTimeout(() => {
      find(trace, text.trim(), load, abort.signal).then(
        spans => {
          if (!abort.signal.aborted) found.value = spans;
        },
        (error: Error) => {
          if (!abort.signal.aborted) wrong.value = error.message;
        },
      );
    }, 120);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [text, view]);
  const count = found.value?.reduce((sum, is) => sum + is, 0) ?? 0;
  const chosen = view.selected.value;
  const number =
    found.value && chosen >= 0 ? found.value.subarray(0, chosen + 1).reduce((a, b) => a + b, 0) : 0;
  return (
    <search class="finder">
      <Icon name="search" />
      <input
        id="find"
        type="search"
        placeholder="Find in trace: text or { filter }"
        aria-label="Find in trace"
        spellcheck={false}
        value={text}
        onInput={event => change({ find: event.currentTarget.value }, true)}
        onKeyDown={event => {
          if (event.key === 'Enter') step(view, event.shiftKey ? -1 : 1);
        }}
      />
      {found.value && (
        <>
          <span class={count === 0 ? 'bad nowrap' : 'faint nowrap'} role="status">
            {count === 0 ? 'None' : `${number > 0 ? `${number} of ` : ''}${count}`}
          </span>
          <IconButton icon="up" class="icon small" title="Previous (b)" onClick={() => step(view, -1)} />
          <IconButton icon="down" class="icon small" title="Next (f)" onClick={() => step(view, 1)} />
          <Button
            class="small"
            aria-pressed={onlyFound.value}
            title="Hide all other spans"
            onClick={() => {
              onlyFound.value = !onlyFound.value;
            }}
          >
            Only these
          </Button>
        </>
      )}
      {wrong.value && <span class="bad wrap">{wrong.value}</span>}
    </search>
  );
}
