// All alert rules, or one of them with its alerts.
import { json } from '../api.ts';
import { loadDocument } from '../documents/documents.ts';
import { Versions } from '../documents/versions.tsx';
import { refreshInBackground } from '../freshness.ts';
import type {
  AlertRuleDefinition,
  AlertRuleReport,
  AlertRuleState,
  AlertRulesResponse,
} from '../generated/api.ts';
import { useLoad, useRefresh } from '../load.ts';
import { change, href, place } from '../route.ts';
import { Badge, Button, Card, PageHeader, Skeleton, type Tone } from '../shell/components.tsx';
import { Empty, Failure } from '../shell/notices.tsx';
import { Table } from '../shell/table.tsx';
import { useToggle } from '../toggle.ts';
import { Since } from '../when.tsx';
import { RuleForm } from './form.tsx';
import { describeLabels, ruleHref } from './rules.ts';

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
  if (value.rules[0]) return <RuleDetails rule={value.rules[0]} />;
  return (
    <Empty title={`There is no alert rule “${name}”`}>
      <p>
        It may have been deleted, or belong to another tenant. See <a href={href('alerts')}>all rules</a>.
      </p>
    </Empty>
  );
}

function RuleList({ rules, error }: { rules: AlertRuleReport[] | undefined; error: Error | undefined }) {
  const draft = place.value.query.get('new');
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
          <Table class="document-table" columns={['Rule', 'State', 'Query']}>
            {rules.map(({ name, state, definition }) => (
              <tr key={name}>
                <td>
                  <a href={ruleHref(name)}>{name}</a>
                </td>
                <td>
                  <StateBadge state={state} />
                </td>
                <td>
                  <code>{definition.query}</code>
                </td>
              </tr>
            ))}
          </Table>
        </Card>
      )}
    </div>
  );
}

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
        {alerts.length > 0 && (
          <Table class="document-table" columns={['Series', 'Value', 'Since', 'Example traces']}>
            {alerts.map(({ labels, value, firing, since, traces }) => (
              <tr key={describeLabels(labels)}>
                <td>
                  <StateBadge state={firing ? 'firing' : 'pending'} /> {describeLabels(labels)}
                </td>
                <td>{value?.toLocaleString('en-US', { maximumSignificantDigits: 6 }) ?? 'no data'}</td>
                <td>
                  <Since time={since} />
                </td>
                <td>
                  {traces.map(id => (
                    <a key={id} href={href(`trace/${id}`)}>
                      {id.slice(0, 8)}{' '}
                    </a>
                  ))}
                </td>
              </tr>
            ))}
          </Table>
        )}
      </Card>
      <Versions kind="alert_rule" name={name} />
    </div>
  );
}
