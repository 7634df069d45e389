// The form for a new mute rule.
import { useSignal } from '@preact/signals';
import { useAction } from '../action.ts';
import { json } from '../api.ts';
import type { MuteFilter, MuteReport, MuteRequest } from '../generated/api.ts';
import { session } from '../session.ts';
import { zone } from '../settings.ts';
import { bindChecked } from '../shell/components.tsx';
import { Alert } from '../shell/notices.tsx';

const UNTIL_WORSE = 'worse';
const LENGTHS = {
  '1h': 'For an hour',
  '4h': 'For four hours',
  '1d': 'For a day',
  '7d': 'For a week',
  '90d': 'For 90 days',
  [UNTIL_WORSE]: 'Until it gets worse, for up to a week',
};
const RECURRING_LENGTHS = { '90d': 'For 90 days', '7d': 'For a week', '365d': 'For a year' };
const FILTER_FIELDS = { service: 'Service', environment: 'Environment', owner: 'Owner' };
const WEEKDAYS = ['Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat', 'Sun'];

function readRule(form: FormData, given: MuteFilter | undefined): MuteRequest {
  const text = (name: string) => String(form.get(name) ?? '').trim();
  const filled = (...names: string[]) =>
    Object.fromEntries(names.map(name => [name, text(name)]).filter(([, value]) => value));
  const filter = given ?? filled(...Object.keys(FILTER_FIELDS));
  if (Object.keys(filter).length === 0 && !form.has('everything'))
    throw new Error('Name a service, an environment or an owner, or choose to mute everything.');
  const weekdays = form.getAll('weekdays').map(String);
  if (form.has('recurs') && weekdays.length === 0) throw new Error('Choose at least one day.');
  const times = { start_time: text('start_time'), end_time: text('end_time'), weekdays };
  return {
    filter,
    ...(text('length') === UNTIL_WORSE ? { until_worse: true } : { duration: text('length') }),
    ...filled('start', 'author', 'comment'),
    ...(form.has('recurs')
      ? { recurrence: { ...times, ...filled('time_zone') } }
      : text('start') && filled('time_zone')),
  };
}

interface Props {
  title: string;
  /** Without one, the form asks what to mute, and when. */
  filter: MuteFilter | undefined;
  tenant: string | undefined;
  onAdded: (rule: MuteReport) => void;
}

export function MuteForm({ title, filter, tenant, onAdded }: Props) {
  const { run, isBusy, problem } = useAction();
  const [isForAll, recurs] = [useSignal(false), useSignal(false)];
  const add = async (form: FormData) => {
    const options = {
      method: 'POST',
      body: JSON.stringify(readRule(form, filter)),
      ...(tenant && { tenant }),
    };
    onAdded(await json<MuteReport>('api/mutes', {}, options));
  };
  const checkbox = (name: string, label: string, isChecked: typeof recurs) => (
    <label class="check">
      <input type="checkbox" name={name} {...bindChecked(isChecked)} />
      {label}
    </label>
  );
  return (
    <form
      onSubmit={event => {
        event.preventDefault();
        const form = new FormData(event.currentTarget);
        run(() => add(form));
      }}
    >
      <p>Nobody is notified. It stays visible, and is still counted.</p>
      {!filter && (
        <>
          {Object.entries(FILTER_FIELDS).map(([name, label]) => (
            <label key={name}>
              {label}
              <input type="text" name={name} placeholder="Any" disabled={isForAll.value} />
            </label>
          ))}
          {checkbox('everything', 'Mute everything of this tenant', isForAll)}
          {checkbox('recurs', 'Only at certain times of the week', recurs)}
          {recurs.value && <RecurrenceFields />}
          <StartFields />
        </>
      )}
      <label>
        How long
        <select name="length" key={recurs.value}>
          {Object.entries(recurs.value ? RECURRING_LENGTHS : LENGTHS).map(([value, text]) => (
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
      <Alert class="bad" text={problem} inline />
      <button type="submit" class="primary" disabled={isBusy}>
        {title}
      </button>
    </form>
  );
}

function RecurrenceFields() {
  return (
    <>
      <div class="row">
        <label>
          From
          <input type="time" name="start_time" required />
        </label>
        <label>
          To
          <input type="time" name="end_time" required />
        </label>
      </div>
      <fieldset class="weekdays" aria-label="Days on which it begins">
        {WEEKDAYS.map(day => (
          <label key={day}>
            {day}
            <input type="checkbox" name="weekdays" value={day} defaultChecked />
          </label>
        ))}
      </fieldset>
    </>
  );
}

function StartFields() {
  const own = zone.value === 'utc' ? 'UTC' : Intl.DateTimeFormat().resolvedOptions().timeZone;
  return (
    <>
      <label>
        Start, if not now
        <input type="datetime-local" name="start" />
      </label>
      <label>
        Time zone
        <input type="text" name="time_zone" defaultValue={own} placeholder="UTC" />
      </label>
    </>
  );
}
