// The rules by which a team says what is a failure: their list, and the form for one of them.
import { useSignal } from '@preact/signals';
import { documentHref, loadDocuments, type StoredDocument } from '../documents/documents.ts';
import { DocumentEditor } from '../documents/editor.tsx';
import { DocumentTable } from '../documents/table.tsx';
import { Versions } from '../documents/versions.tsx';
import type { FailureRuleDefinition } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { href, place } from '../route.ts';
import { Badge, Card, PageHeader, Skeleton } from '../shell/components.tsx';
import { useFields } from '../shell/form.tsx';
import { Empty, Failure } from '../shell/notices.tsx';

type StoredRule = StoredDocument<FailureRuleDefinition>;

const OUTCOMES = { error: 'a failure', ok: 'no failure' };
const SUBTITLE = 'They set the status of spans as they arrive. Of several that match, the first one counts';
const EXAMPLE = 'Such as { resource.service.name = "booking" && span.http.response.status_code = 409 }';

const row = ({ name, content: { filter, status, description } }: StoredRule) => ({
  Rule: <a href={documentHref('failure_rule', name)}>{name}</a>,
  Spans: (
    <a href={href('search', { q: filter })}>
      <code>{filter}</code>
    </a>
  ),
  'Count as': <Badge tone={status === 'error' ? 'bad' : 'good'}>{OUTCOMES[status]}</Badge>,
  Description: description,
});

export function FailureRulesPage() {
  const { value: rules, error } = useLoad('failure-rules', signal =>
    loadDocuments<FailureRuleDefinition>('failure_rule', signal),
  );
  // Each time that the form is closed, an empty one takes its place.
  const closings = useSignal(0);
  const close = () => {
    closings.value++;
    location.hash = href('failure-rules');
  };
  if (error) return <Failure error={error} />;
  if (!rules) return <Skeleton lines={6} />;
  const chosen = rules.find(({ name }) => name === place.value.rest[0]);
  return (
    <div class="page">
      <PageHeader title="Failure rules" subtitle={SUBTITLE} />
      <Card flush>
        {rules.length === 0 && <Empty title="No rules: a span has failed if its sender says so" />}
        <DocumentTable rows={rules.map(row)} />
      </Card>
      <RuleForm key={`${closings.value} ${chosen?.name}`} stored={chosen} onClose={close} />
      {chosen && <Versions kind="failure_rule" name={chosen.name} />}
    </div>
  );
}

/** Without a `stored` rule, it creates one. */
function RuleForm({ stored, onClose }: { stored: StoredRule | undefined; onClose: () => void }) {
  const { texts, inputs } = useFields('rule', { status: 'error', ...stored?.content, name: stored?.name });
  const destination = href('failure-rules');
  return (
    <DocumentEditor kind="failure_rule" etag={stored?.etag} {...{ texts, destination, onClose }}>
      {inputs({ filter: { label: 'Filter', hint: EXAMPLE, required: true } })}
      {inputs({
        name: { label: 'Name', hint: 'Such as booking-conflict', required: true, disabled: Boolean(stored) },
        status: { label: 'Count as', options: OUTCOMES },
        description: { label: 'Description' },
      })}
    </DocumentEditor>
  );
}
