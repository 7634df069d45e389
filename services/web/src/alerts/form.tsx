// Creates, changes and deletes an alert rule, and shows when it would have fired.
import { useSignal } from '@preact/signals';
import { once, useAction } from '../action.ts';
import { json } from '../api.ts';
import { type StoredDocument, saveDocument } from '../documents/documents.ts';
import type { AlertRuleDefinition, AlertRulePreview } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { href } from '../route.ts';
import { scopeQuery } from '../scope.ts';
import { Button, bindChecked, Card, optionsOf, Skeleton } from '../shell/components.tsx';
import { Alert, Lacking } from '../shell/notices.tsx';
import { afterTyping } from '../slos/suggestions.ts';
import { countOf } from '../time.ts';
import { When } from '../when.tsx';
import { describeLabels, ruleHref, withThreshold } from './rules.ts';

type FieldName = Exclude<keyof AlertRuleDefinition, 'no_data'> | 'name';

const FIELDS: Record<FieldName, [label: string, hint: string]> = {
  query: ['Query', 'Each series that it returns is an alert, so end it with a threshold'],
  name: ['Name', 'Such as payment-errors'],
  window: ['Window', 'Whole minutes; 5m if empty'],
  for: ['For', 'How long it must hold before it fires'],
  severity: ['Severity', 'A page wakes somebody'],
  owner: ['Owner', 'If empty, that of the service'],
  environment: ['Environment', 'Empty for all'],
  namespace: ['Namespace', 'Empty for all'],
  description: ['Description', 'What to do when it fires'],
};
const PREVIEW_FIELDS: FieldName[] = ['query', 'window', 'for', 'environment', 'namespace'];
const PERIODS_SHOWN = 10;

interface Props {
  /** Without it, the form creates a rule, which begins with `query`. */
  stored?: StoredDocument<AlertRuleDefinition>;
  query?: string;
  onClose: () => void;
}

export function RuleForm({ stored, query = '', onClose }: Props) {
  // A refresh may bring a newer version than the one that the form began with.
  const etag = useSignal(stored?.etag ?? null).value;
  const { no_data: hasNoData = false, ...texts } = stored?.content ?? {
    ...scopeQuery(),
    query: withThreshold(query),
    no_data: false,
  };
  const draft = useSignal<{ [field in FieldName]?: string | undefined }>({ ...texts, name: stored?.name });
  const firesOnNoData = useSignal(hasNoData);
  const { run, isBusy, problem } = useAction();
  const fields = Object.keys(FIELDS) as FieldName[];
  const filled = (names: FieldName[]): Record<string, string> =>
    Object.fromEntries(names.map(field => [field, draft.value[field]?.trim()]).filter(([, text]) => text));
  const name = stored?.name ?? draft.value.name?.trim() ?? '';
  const apply = (content: object | undefined, destination: string) =>
    run(async () => {
      await saveDocument('alert_rule', name, content, etag);
      location.hash = destination;
      if (stored) onClose();
    });
  const input = (field: FieldName) => {
    const common = {
      id: `rule-${field}`,
      'aria-describedby': `rule-${field}-hint`,
      onInput: (event: { currentTarget: { value: string } }) => {
        draft.value = { ...draft.value, [field]: event.currentTarget.value };
      },
    };
    return (
      <div key={field} class="slo-field">
        <label for={common.id}>{FIELDS[field][0]}</label>
        {field === 'severity' ? (
          <select {...common} value={draft.value.severity ?? 'ticket'}>
            {optionsOf(['ticket', 'page'])}
          </select>
        ) : (
          <input
            {...common}
            value={draft.value[field] ?? ''}
            autocomplete="off"
            required={field === 'name' || field === 'query'}
            disabled={field === 'name' && stored !== undefined}
          />
        )}
        <small id={common['aria-describedby']} class="faint">
          {FIELDS[field][1]}
        </small>
      </div>
    );
  };
  const save = (event: Event) => {
    event.preventDefault();
    apply({ ...filled(fields), name, ...(firesOnNoData.value && { no_data: true }) }, ruleHref(name));
  };
  const remove = () => confirm(`Delete the alert rule “${name}”?`) && apply(undefined, href('alerts'));
  return (
    <Card title={stored ? 'Edit the alert rule' : 'New alert rule'}>
      <form class="slo-form" onSubmit={save}>
        {input('query')}
        <div class="slo-fields">{fields.filter(field => field !== 'query').map(input)}</div>
        <label>
          <input type="checkbox" {...bindChecked(firesOnNoData)} /> Also fire if there is no data
        </label>
        <Preview fields={filled(PREVIEW_FIELDS)} />
        <Alert class="notice bad" text={problem} />
        <div class="toolbar">
          <button type="submit" class="primary" disabled={isBusy || !name}>
            Save
          </button>
          <Button onClick={onClose}>Cancel</Button>
          {stored && (
            <Button disabled={isBusy} onClick={once(remove)}>
              Delete
            </Button>
          )}
        </div>
      </form>
    </Card>
  );
}

/** `fields` are the parameters of `/api/alert-rule-preview`. */
function Preview({ fields }: { fields: Record<string, string> }) {
  const { value, error, loading } = useLoad(fields.query && JSON.stringify(fields), async signal => {
    await afterTyping(signal);
    return json<AlertRulePreview>('api/alert-rule-preview', fields, { signal });
  });
  return (
    <section class="slo-preview" aria-label="Preview" aria-busy={loading}>
      {error && <p class="notice">{error.message}</p>}
      {!value && loading && <Skeleton />}
      <Lacking of={value} />
      {value && (
        <p>
          {value.periods_total === 0
            ? 'It would not have fired in the last day.'
            : `It would have fired ${countOf(value.periods_total, 'time')} in the last day.`}
        </p>
      )}
      <ul class="board-list">
        {value?.periods.slice(0, PERIODS_SHOWN).map(({ labels, start, end }) => (
          <li key={`${start} ${describeLabels(labels)}`}>
            <When at={Date.parse(start)} /> to {end ? <When at={Date.parse(end)} /> : 'now'}{' '}
            {describeLabels(labels)}
          </li>
        ))}
      </ul>
    </section>
  );
}
