// The search field: coloured, completed, with an error under the place it is at.
import { useSignal } from '@preact/signals';
import { useEffect, useId, useRef } from 'preact/hooks';
import type { Refusal } from '../api.ts';
import { Button } from '../shell/components.tsx';
import { Icon } from '../shell/icon.tsx';
import { Alert } from '../shell/notices.tsx';
import { type Completion, complete } from './complete.ts';
import { offsetOf, tokens } from './tokens.ts';

interface Props {
  value: string;
  error?: Refusal | undefined;
  onSubmit: (text: string) => void;
}

export function Editor({ value, error, onSubmit }: Props) {
  const text = useSignal(value);
  const area = useRef<HTMLTextAreaElement>(null);
  const menu = useCompletions(text.value, area);
  const list = useId();
  useEffect(() => {
    text.value = value;
  }, [value]);
  const submit = () => {
    menu.close();
    onSubmit(text.value.trim());
  };
  const accept = (option: Completion) => {
    const cursor = area.current?.selectionStart ?? text.value.length;
    const head = text.value.slice(0, menu.from) + option.text;
    text.value = head + text.value.slice(cursor);
    menu.close();
    requestAnimationFrame(() => {
      area.current?.focus();
      area.current?.setSelectionRange(head.length, head.length);
      menu.ask();
    });
  };
  const press = (event: KeyboardEvent) => {
    const { options, chosen } = menu;
    const option = options[chosen] ?? (event.key === 'Tab' ? options[0] : undefined);
    if ((event.key === 'Enter' || event.key === 'Tab') && option && !event.shiftKey) {
      event.preventDefault();
      accept(option);
    } else if (event.key === 'Enter' && !event.shiftKey) {
      event.preventDefault();
      submit();
    } else if (event.key === 'Escape' && options.length > 0) {
      event.stopPropagation();
      menu.close();
    } else if (event.key === ' ' && event.ctrlKey) {
      event.preventDefault();
      menu.ask();
    } else if (options.length > 0 && (event.key === 'ArrowDown' || event.key === 'ArrowUp')) {
      event.preventDefault();
      menu.move(event.key === 'ArrowDown' ? 1 : -1);
    }
  };
  const shownError = error && text.value.trim() === value.trim() ? error : undefined;
  return (
    <search class="query">
      <div class={shownError ? 'editor refused' : 'editor'}>
        <Icon name="search" />
        <div class="typed">
          <pre aria-hidden="true">
            {/^\s*[{(]/.test(text.value) ? <Coloured query={text.value} error={shownError} /> : text.value}
            {'\n'}
          </pre>
          <textarea
            ref={area}
            id="query"
            rows={1}
            spellcheck={false}
            autocapitalize="off"
            placeholder="Words, a trace ID, service=cart duration>1s, or TraceQL"
            aria-label="Text, trace ID or TraceQL query"
            aria-haspopup="listbox"
            aria-controls={list}
            aria-autocomplete="list"
            aria-activedescendant={menu.chosen >= 0 ? `${list}-${menu.chosen}` : undefined}
            aria-invalid={shownError !== undefined}
            value={text.value}
            onInput={event => {
              text.value = event.currentTarget.value;
              menu.ask();
            }}
            onKeyDown={press}
            onBlur={() => menu.close()}
          />
        </div>
        <Button class="primary" onClick={submit}>
          Search
        </Button>
      </div>
      {menu.options.length > 0 && (
        <div class="completions" id={list} role="listbox" aria-label="Completions">
          {menu.options.map((option, at) => (
            <div
              key={option.text}
              id={`${list}-${at}`}
              role="option"
              tabIndex={-1}
              aria-selected={at === menu.chosen}
              onPointerDown={event => {
                event.preventDefault();
                accept(option);
              }}
            >
              <code>{option.text}</code> <span class="faint">{option.note}</span>
            </div>
          ))}
        </div>
      )}
      <Alert class="wrong" text={shownError?.message} />
    </search>
  );
}

/** TraceQL in colours, with a mark where the error is. */
export function Coloured({ query, error }: { query: string; error?: Refusal | undefined }) {
  const position = error?.position;
  const at = position ? offsetOf(query, position.line, position.column) : -1;
  return (
    <>
      {tokens(query).map(({ kind, text, at: from }) => {
        const isHere = at >= from && at < from + text.length;
        return (
          <span key={from} class={`t-${kind}${isHere ? ' here' : ''}`}>
            {text}
          </span>
        );
      })}
      {at >= query.length && at >= 0 && <span class="here"> </span>}
    </>
  );
}

function useCompletions(query: string, area: { current: HTMLTextAreaElement | null }) {
  const state = useSignal<{ options: Completion[]; from: number; chosen: number }>({
    options: [],
    from: 0,
    chosen: -1,
  });
  const asking = useRef<AbortController | undefined>(undefined);
  const close = () => {
    asking.current?.abort();
    state.value = { options: [], from: 0, chosen: -1 };
  };
  useEffect(() => close, []);
  const ask = () => {
    asking.current?.abort();
    const abort = new AbortController();
    asking.current = abort;
    // The text of this keystroke is in the field already, but not in `query`.
    const typed = area.current?.value ?? query;
    const cursor = area.current?.selectionStart ?? typed.length;
    complete(typed, cursor, abort.signal).then(
      found => {
        if (!abort.signal.aborted) state.value = { ...found, chosen: -1 };
      },
      () => {},
    );
  };
  const move = (by: number) => {
    const { options, chosen } = state.value;
    const next = (chosen + by + options.length + (chosen < 0 && by < 0 ? 1 : 0)) % options.length;
    state.value = { ...state.value, chosen: next };
  };
  return { ...state.value, ask, close, move };
}
