// Settings of the viewer, kept in this browser.
import type { Signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useAction } from '../action.ts';
import { href } from '../route.ts';
import { session } from '../session.ts';
import { logsPattern, theme, zone } from '../settings.ts';
import { signOut } from '../sign-in.ts';
import { Button } from './components.tsx';
import { Icon } from './icon.tsx';
import { Alert } from './notices.tsx';
import { Popover } from './popover.tsx';

export function Settings() {
  const user = session.value?.user;
  const { run, problem } = useAction();
  const label = user ? (
    <>
      <Icon name="user" />
      <span class="cut wide">{user}</span>
    </>
  ) : (
    <Icon name="settings" />
  );
  return (
    <Popover class={user ? 'user-button' : 'icon'} title="Settings" label={label}>
      {close => (
        <form
          class="settings"
          onSubmit={event => {
            event.preventDefault();
            close();
          }}
        >
          {user && (
            <p class="wrap">
              Signed in as <b>{user}</b>
            </p>
          )}
          {session.value?.can_sign_out && <Button onClick={() => run(signOut)}>Sign out</Button>}
          <Alert class="notice bad" text={problem} />
          <Choice of={theme} title="Theme" words={{ auto: 'System', light: 'Light', dark: 'Dark' }} />
          <Choice of={zone} title="Times" words={{ local: 'Local', utc: 'UTC' }} />
          <Field
            title="Logs of a span"
            hint="For this browser, in place of the server's querier.logs_url. Placeholders: {traceId}, {spanId}, {service}, {from}, {to}"
          >
            <input
              type="text"
              placeholder={session.value?.logs_url || 'https://logs.example/?q={traceId}'}
              value={logsPattern.value}
              onChange={event => {
                logsPattern.value = event.currentTarget.value.trim();
              }}
            />
          </Field>
          <a href={href('pins')} onClick={close}>
            Pinned traces and incidents
          </a>
          <a href={href('failure-rules')} onClick={close}>
            Failure rules
          </a>
          <a href={href('import')} onClick={close}>
            Import files of traces
          </a>
        </form>
      )}
    </Popover>
  );
}

function Field({ title, hint, children }: { title: string; hint: string; children: ComponentChildren }) {
  return (
    // biome-ignore lint/a11y/noLabelWithoutControl: the control is among the children.
    <label>
      {title}
      {children}
      <small>{hint}</small>
    </label>
  );
}

function Choice<T extends string>(props: { of: Signal<T>; title: string; words: Record<T, string> }) {
  const { of, title, words } = props;
  return (
    <fieldset class="choice">
      <legend>{title}</legend>
      {(Object.keys(words) as T[]).map(key => (
        <Button
          key={key}
          aria-pressed={of.value === key}
          onClick={() => {
            of.value = key;
          }}
        >
          {words[key]}
        </Button>
      ))}
    </fieldset>
  );
}
