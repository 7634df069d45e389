// Forms: their labelled fields, and the button that sends them.
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useAction } from '../action.ts';
import { Datalist } from './components.tsx';
import { Alert } from './notices.tsx';

export interface FormField {
  label: string;
  hint?: string;
  required?: boolean;
  disabled?: boolean;
  /** Makes it a choice: the text of each value. */
  options?: Record<string, string>;
  suggestions?: string[];
}

const NOT_BLANK = '.*\\S.*';

export type FieldTexts = Record<string, string>;

/** `inputs` draws fields by their names, and `texts` has those that are not blank. `id` begins their IDs. */
export function useFields(id: string, initial: object = {}) {
  const draft = useSignal<Record<string, unknown>>({ ...initial });
  const text = (name: string) => String(draft.value[name] ?? '');
  const trimmed = Object.keys(draft.value).map(name => [name, text(name).trim()]);
  const texts: FieldTexts = Object.fromEntries(trimmed.filter(([, value]) => value));
  const input = ([name, { label, hint, options, suggestions, ...attributes }]: [string, FormField]) => {
    const [own, list] = [`${id}-${name}`, suggestions && `${id}-${name}-values`];
    const onInput = (event: { currentTarget: { value: string } }) => {
      draft.value = { ...draft.value, [name]: event.currentTarget.value };
    };
    const common = { id: own, 'aria-describedby': `${own}-hint`, value: text(name), onInput, ...attributes };
    const choices = Object.entries(options ?? {}).map(([value, shown]) => (
      <option key={value} value={value}>
        {shown}
      </option>
    ));
    return (
      <div key={name} class="form-field">
        <label for={own}>{label}</label>
        {options ? (
          <select {...common}>{choices}</select>
        ) : (
          <input
            {...common}
            list={list}
            pattern={attributes.required ? NOT_BLANK : undefined}
            autocomplete="off"
          />
        )}
        {list && <Datalist id={list} values={suggestions ?? []} />}
        <small id={`${own}-hint`} class="faint">
          {hint}
        </small>
      </div>
    );
  };
  const inputs = (fields: Record<string, FormField>) => (
    <div class="form-fields">{Object.entries(fields).map(input)}</div>
  );
  return { texts, inputs };
}

interface FormProps {
  /** The text of the button. */
  submit: string;
  /** If it fails, the form says why. */
  onSubmit: () => Promise<unknown>;
  /** Further buttons, which may run their actions like the first. */
  buttons?: (action: ReturnType<typeof useAction>) => ComponentChildren;
  children: ComponentChildren;
}

export function Form({ submit, onSubmit, buttons, children }: FormProps) {
  const action = useAction();
  const send = (event: Event) => {
    event.preventDefault();
    action.run(onSubmit);
  };
  return (
    <form class="form" onSubmit={send}>
      {children}
      <Alert class="notice bad" text={action.problem} />
      <div class="toolbar">
        <button type="submit" class="primary" disabled={action.isBusy}>
          {submit}
        </button>
        {buttons?.(action)}
      </div>
    </form>
  );
}
