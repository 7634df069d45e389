// All alert rules, or one of them with its alerts.
import { json } from '../api.ts';
import { documentHref, loadDocument } from '../documents/documents.ts';
import { MissingDocument } from '../documents/missing.tsx';
import { DocumentTable } from '../documents/table.tsx';
import { Versions } from '../documents/versions.tsx';
import { refreshInBackground } from '../freshness.ts';
import type {
  AlertRuleDefinition,
  AlertRuleReport,
  AlertRuleState,
  AlertRulesResponse,
  RuleAlert,
} from '../generated/api.ts';
import { useLoad, useRefresh } from '../load.ts';
import { change, href, place } from '../route.ts';
import { Badge, Button, Card, PageHeader, Skeleton, type Tone } from '../shell/components.tsx';
import { Empty, Failure } from '../shell/notices.tsx';
import { useToggle } from '../toggle.ts';
import { Since } from '../when.tsx';
import { RuleForm } from './form.tsx';
import { describeLabels } from './rules.ts';

const REFRESH_EVERY = 60_000;
const TONES: Record<AlertRuleState, Tone> = {
  firing: 'bad',
  unknown: 'warn',
  pending: 'info',
  inactive: 'good',
};

const StateBadge = ({ state }: { state: AlertRuleState }) => <Badge tone={TONES[state]}>{state}</Badge>;

export function AlertsPage() {
  const [name] = place.value.rest;
  return <Rules key={name} name={name} />;
}

function Rules({ name }: { name: string | undefined }) {
  const { value, error } = useLoad('rules', signal =>
    json<AlertRulesResponse>('api/alert-rules', { name }, { signal }),
  );
  useRefresh(REFRESH_EVERY, refreshInBackground);
  if (!name) return <RuleList rules={value?.rules} error={error} />;
  if (error) return <Failure error={error} />;
  if (!value) return <Skeleton height={240} />;
  return value.rules[0] ? (
    <RuleDetails rule={value.rules[0]} />
  ) : (
    <MissingDocument kind="alert_rule" name={name} />
  );
}

function RuleList({ rules, error }: { rules: AlertRuleReport[] | undefined; error: Error | undefined }) {
  const draft = place.value.query.get('new');
  const row = ({ name, state, definition }: AlertRuleReport) => ({
    Rule: <a href={documentHref('alert_rule', name)}>{name}</a>,
    State: <StateBadge state={state} />,
    Query: <code>{definition.query}</code>,
  });
  return (
    <div class="page">
      <PageHeader title="Alert rules" subtitle="Your team’s own conditions, checked every minute">
        <Button
          class="primary"
          disabled={draft !== null}
          onClick={() => change({ new: '{ status = error }' })}
        >
          New alert rule
        </Button>
      </PageHeader>
      {draft !== null && <RuleForm key={draft} query={draft} onClose={() => change({ new: undefined })} />}
      {error ? <Failure error={error} /> : !rules && <Skeleton />}
      {rules?.length === 0 && draft === null && (
        <Empty title="No alert rules yet">
          <p>Choose “Alert on this” at a search or a chart.</p>
        </Empty>
      )}
      {rules && rules.length > 0 && (
        <Card flush>
          <DocumentTable rows={rules.map(row)} />
        </Card>
      )}
    </div>
  );
}

const alertRow = ({ labels, value, firing, since, traces }: RuleAlert) => ({
  State: <StateBadge state={firing ? 'firing' : 'pending'} />,
  Series: describeLabels(labels),
  Value: value?.toLocaleString('en-US', { maximumSignificantDigits: 6 }) ?? 'no data',
  Since: <Since time={since} />,
  'Example traces': traces.map(id => (
    <a key={id} href={href(`trace/${id}`)}>
      {id.slice(0, 8)}{' '}
    </a>
  )),
});

function RuleDetails({ rule: { name, state, definition, problem, alerts } }: { rule: AlertRuleReport }) {
  const [isEditing, toggle] = useToggle();
  const { query, environment = '', namespace = '' } = definition;
  const { value: stored } = useLoad(name, signal =>
    loadDocument<AlertRuleDefinition>('alert_rule', name, signal),
  );
  return (
    <div class="page">
      <PageHeader title={name} subtitle={definition.description}>
        <StateBadge state={state} />
        <Button disabled={isEditing} onClick={toggle}>
          Edit
        </Button>
      </PageHeader>
      {isEditing && stored && <RuleForm stored={stored} onClose={toggle} />}
      {problem && <p class="notice bad">No alert ends until this is over: {problem}</p>}
      <Card
        title="Alerts"
        hint={`over ${definition.window ?? '5m'}, as a ${definition.severity ?? 'ticket'}`}
      >
        <p class="wrap">
          <a href={href('search', { q: query, environment, namespace })}>
            <code>{query}</code>
          </a>
        </p>
        <DocumentTable rows={alerts.map(alertRow)} />
      </Card>
      <Versions kind="alert_rule" name={name} />
    </div>
  );
}
