// The form of an alert rule, which shows when it would have fired.
import { json } from '../api.ts';
import { documentHref, type StoredDocument } from '../documents/documents.ts';
import { DocumentEditor } from '../documents/editor.tsx';
import type { AlertRuleDefinition, AlertRulePreview } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { scopeQuery } from '../scope.ts';
import { Skeleton } from '../shell/components.tsx';
import { useFields } from '../shell/form.tsx';
import { Lacking } from '../shell/notices.tsx';
import { afterTyping } from '../slos/suggestions.ts';
import { countOf } from '../time.ts';
import { When } from '../when.tsx';
import { describeLabels, withThreshold } from './rules.ts';

const PERIODS_SHOWN = 10;

interface Props {
  /** Without it, the form creates a rule, which begins with `query`. */
  stored?: StoredDocument<AlertRuleDefinition>;
  query?: string;
  onClose: () => void;
}

export function RuleForm({ stored, query = '', onClose }: Props) {
  const content = stored?.content ?? { ...scopeQuery(), query: withThreshold(query) };
  const { texts, inputs } = useFields('rule', {
    severity: 'ticket',
    no_data: false,
    ...content,
    name: stored?.name,
  });
  const { name = '', severity, owner, description, no_data, ...previewed } = texts;
  const destination = documentHref('alert_rule', name);
  return (
    <DocumentEditor kind="alert_rule" etag={stored?.etag} {...{ texts, destination, onClose }}>
      {inputs({
        query: {
          label: 'Query',
          hint: 'Each series is an alert, so end it with a threshold',
          required: true,
        },
      })}
      {inputs({
        name: { label: 'Name', hint: 'Such as payment-errors', required: true, disabled: Boolean(stored) },
        window: { label: 'Window', hint: 'Whole minutes; 5m if empty' },
        for: { label: 'For', hint: 'How long it must hold before it fires' },
        severity: {
          label: 'Severity',
          hint: 'A page wakes somebody',
          options: { ticket: 'ticket', page: 'page' },
        },
        no_data: { label: 'If there is no data', options: { false: 'do nothing', true: 'fire' } },
        owner: { label: 'Owner', hint: 'If empty, that of the service' },
        environment: { label: 'Environment', hint: 'Empty for all' },
        namespace: { label: 'Namespace', hint: 'Empty for all' },
        description: { label: 'Description', hint: 'What to do when it fires' },
      })}
      <Preview fields={previewed} />
    </DocumentEditor>
  );
}

/** `fields` are the parameters of `/api/alert-rule-preview`. */
function Preview({ fields }: { fields: Record<string, string> }) {
  const { value, error, loading } = useLoad(fields.query && JSON.stringify(fields), async signal => {
    await afterTyping(signal);
    return json<AlertRulePreview>('api/alert-rule-preview', fields, { signal });
  });
  return (
    <section class="form-preview" aria-label="Preview" aria-busy={loading}>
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
