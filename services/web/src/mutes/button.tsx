// Adds a mute rule, shows one, and removes it.
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { request } from '../api.ts';
import { sentence } from '../diagnose/diagnosis.ts';
import type { MuteFilter, MuteReport, MuteRequest } from '../generated/api.ts';
import { refreshed } from '../route.ts';
import { session } from '../session.ts';
import { Popover } from '../shell/popover.tsx';
import { When } from '../when.tsx';
import { describeFilter, describeRecurrence } from './mutes.ts';

const UNTIL_WORSE = 'worse';
const LENGTHS = {
  '1h': 'For an hour',
  '4h': 'For four hours',
  '1d': 'For a day',
  '7d': 'For a week',
  '90d': 'For 90 days',
  [UNTIL_WORSE]: 'Until it gets worse, for up to a week',
};

/** Sends a change, and then reloads the page's data or keeps the refusal. A new rule may come with warnings. */
function useChange(tenant: string | undefined) {
  const refusal = useSignal('');
  const warnings = useSignal<string[]>([]);
  const send = async (path: string, options: { method: string; body?: string }): Promise<boolean> => {
    refusal.value = '';
    try {
      const response = await request(path, {}, { ...options, ...(tenant && { tenant }) });
      if (options.method === 'POST') warnings.value = ((await response.json()) as MuteReport).warnings ?? [];
      refreshed.value++;
    } catch (error) {
      refusal.value = (error as Error).message;
    }
    return !refusal.value;
  };
  const alert = refusal.value && (
    <span class="bad" role="alert">
      {refusal.value}
    </span>
  );
  return { send, alert, warnings };
}

interface MuteButtonProps {
  label?: string;
  title: string;
  filter: MuteFilter;
  tenant?: string | undefined;
  /** Further inputs, named `start` or like the fields of a filter. */
  children?: ComponentChildren;
}

export function MuteButton({ label = 'Mute', title, filter, tenant, children }: MuteButtonProps) {
  const { send, alert, warnings } = useChange(tenant);
  const submit = (form: HTMLFormElement) => {
    const given = [...new FormData(form)].map(([name, value]) => [name, String(value).trim()]);
    const { length, start, author, comment, ...fields }: Record<string, string> = Object.fromEntries(
      given.filter(([, value]) => value),
    );
    const rule: MuteRequest = {
      filter: { ...filter, ...fields },
      ...(length && length !== UNTIL_WORSE ? { duration: length } : { until_worse: true }),
      ...(start && { start: `${start}:00Z` }),
      ...(author && { author }),
      ...(comment && { comment }),
    };
    return send('api/mutes', { method: 'POST', body: JSON.stringify(rule) });
  };
  return (
    <>
      {warnings.value.length > 0 && (
        <span class="warn wrap" role="status">
          {warnings.value.map(warning => sentence(warning)).join(' ')}
        </span>
      )}
      <Popover label={label} title={title}>
        {close => (
          <form
            onSubmit={async event => {
              event.preventDefault();
              if (await submit(event.currentTarget)) close();
            }}
          >
            <p>Nobody is notified. It stays visible, and is still counted.</p>
            {children}
            <label>
              How long
              <select name="length">
                {Object.entries(LENGTHS).map(([value, text]) => (
                  <option key={value} value={value}>
                    {text}
                  </option>
                ))}
              </select>
            </label>
            <label>
              Why
              <input type="text" name="comment" />
            </label>
            {!session.value?.user && (
              <label>
                Your name
                <input type="text" name="author" autocomplete="name" />
              </label>
            )}
            {alert}
            <button type="submit" class="primary">
              {title}
            </button>
          </form>
        )}
      </Popover>
    </>
  );
}

export function UnmuteButton({ rule, tenant }: { rule: MuteReport; tenant?: string | undefined }) {
  const { send, alert } = useChange(tenant);
  if (rule.configured) return <span class="faint">In the settings</span>;
  return (
    <>
      <button
        type="button"
        title={`Remove the rule for ${describeFilter(rule.filter)}`}
        onClick={() => send(`api/mutes/${rule.id}`, { method: 'DELETE' })}
      >
        Unmute
      </button>
      {alert}
    </>
  );
}

export function MuteNotice({ rule, tenant }: { rule: MuteReport; tenant?: string | undefined }) {
  const { filter, end, recurrence, until_worse: untilWorse, author, comment } = rule;
  return (
    <div class="notice">
      <span class="wrap">
        <b>Muted</b> {recurrence && `${describeRecurrence(recurrence)}, `}until <When at={Date.parse(end)} />
        {untilWorse && ', or until it gets worse'}
        {author && `, by ${author}`} ({describeFilter(filter)}){comment && `: ${comment}`}
      </span>
      <UnmuteButton rule={rule} tenant={tenant} />
    </div>
  );
}
