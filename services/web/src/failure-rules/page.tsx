// The rules by which a team says what is a failure: their list, and the form for one of them.
import { useSignal } from '@preact/signals';
import { once, useAction } from '../action.ts';
import { filledFields, loadDocuments, saveDocument } from '../documents/documents.ts';
import { Versions } from '../documents/versions.tsx';
import type { FailureRuleDefinition } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { href, place } from '../route.ts';
import { Badge, Button, Card, PageHeader, Skeleton } from '../shell/components.tsx';
import { Alert, Empty, Failure } from '../shell/notices.tsx';
import { Table } from '../shell/table.tsx';

type StoredRule = FailureRuleDefinition & { name: string; etag: string };

const OUTCOMES = { error: 'a failure', ok: 'no failure' };
const SUBTITLE = 'They set the status of spans as they arrive. Of several that match, the first one counts';

async function loadRules(signal: AbortSignal): Promise<StoredRule[]> {
  const documents = await loadDocuments('failure_rule', signal);
  return documents.map(
    ({ name, versions: [now] }) => ({ ...now?.content, name, etag: now?.etag }) as StoredRule,
  );
}

export function FailureRulesPage() {
  const { value: rules, error } = useLoad('failure-rules', loadRules);
  if (error) return <Failure error={error} />;
  if (!rules) return <Skeleton lines={6} />;
  const chosen = rules.find(({ name }) => name === place.value.rest[0]);
  return (
    <div class="page">
      <PageHeader title="Failure rules" subtitle={SUBTITLE} />
      <Card flush>
        {rules.length === 0 ? (
          <Empty title="No rules: a span has failed if its sender says so" />
        ) : (
          <Table class="document-table" columns={['Rule', 'Spans', 'Count as']}>
            {rules.map(({ name, filter, status, description }) => (
              <tr key={name}>
                <td>
                  <a href={href(`failure-rules/${encodeURIComponent(name)}`)}>{name}</a>
                  <div class="faint">{description}</div>
                </td>
                <td>
                  <a href={href('search', { q: filter })}>
                    <code>{filter}</code>
                  </a>
                </td>
                <td>
                  <Badge tone={status === 'error' ? 'bad' : 'good'}>{OUTCOMES[status]}</Badge>
                </td>
              </tr>
            ))}
          </Table>
        )}
      </Card>
      <RuleForm key={chosen?.name ?? ''} current={chosen} />
      {chosen && <Versions kind="failure_rule" name={chosen.name} />}
    </div>
  );
}

/** Without a `current` rule, it creates one. */
function RuleForm({ current }: { current: StoredRule | undefined }) {
  // A refresh may bring a newer version than the one that the form began with.
  const stored = useSignal(current).value;
  const { run, isBusy, problem } = useAction();
  const apply = async (name: string, content?: object) => {
    await saveDocument('failure_rule', name, content, stored?.etag ?? null);
    location.hash = href('failure-rules');
  };
  const save = (event: Event & { currentTarget: HTMLFormElement }) => {
    event.preventDefault();
    const form = event.currentTarget;
    const { name = '', ...content } = filledFields(form);
    run(() => apply(stored?.name ?? name, content).then(() => form.reset()));
  };
  const remove = (name: string) => confirm(`Delete the failure rule “${name}”?`) && run(() => apply(name));
  const input = (name: 'name' | 'filter' | 'description', label: string, placeholder: string) => (
    <label class="slo-field">
      {label}
      <input
        {...{ name, placeholder }}
        defaultValue={stored?.[name] ?? ''}
        autocomplete="off"
        required={name !== 'description'}
        disabled={name === 'name' && stored !== undefined}
      />
    </label>
  );
  return (
    <Card title={stored ? 'Edit the failure rule' : 'New failure rule'}>
      <form class="slo-form" onSubmit={save}>
        {input(
          'filter',
          'Filter',
          '{ resource.service.name = "booking" && span.http.response.status_code = 409 }',
        )}
        <div class="slo-fields">
          {input('name', 'Name', 'booking-conflict')}
          <label class="slo-field">
            Count as
            <select name="status">
              <option value="error">{OUTCOMES.error}</option>
              <option value="ok" selected={stored?.status === 'ok'}>
                {OUTCOMES.ok}
              </option>
            </select>
          </label>
          {input('description', 'Description', '')}
        </div>
        <Alert class="notice bad" text={problem} />
        <div class="toolbar">
          <button type="submit" class="primary" disabled={isBusy}>
            Save
          </button>
          {stored && <Button onClick={once(() => remove(stored.name))}>Delete</Button>}
          {stored && <a href={href('failure-rules')}>Cancel</a>}
        </div>
      </form>
    </Card>
  );
}
