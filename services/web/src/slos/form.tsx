// Creates, changes and deletes an SLO. The server checks the values, and who may do this.
import { useSignal } from '@preact/signals';
import { once, useAction } from '../action.ts';
import { hasStatus, type Options, request } from '../api.ts';
import type { SloDefinition, SloReport } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { environment, href, NONE, namespace, refreshed } from '../route.ts';
import { environments, namespaces } from '../scope.ts';
import { Button, Card, Datalist, Skeleton } from '../shell/components.tsx';
import { Alert, Failure } from '../shell/notices.tsx';
import { Preview } from './preview.tsx';
import { definitionPath, loadDefinition, serviceOf, sloHref } from './slo.ts';
import { useSuggestions } from './suggestions.ts';

type FieldName = Exclude<keyof SloDefinition, 'warnings'>;

const FIELDS: Record<FieldName, [label: string, hint: string]> = {
  name: ['Name', 'Such as checkout-latency'],
  service: ['Service', 'Its server and consumer spans count'],
  operation: ['Operation', 'Empty for all; * stands for any text'],
  faster_than: ['Faster than', 'Such as 500ms; if empty, only errors are bad'],
  target: ['Target', 'The percentage of good requests'],
  window: ['Window', '30d if empty, and at most 90d'],
  environment: ['Environment', 'Empty for all'],
  namespace: ['Namespace', 'Empty for all'],
  requests_min: ['Minimum requests', 'No alert with fewer; 100 if empty'],
  description: ['Description', ''],
  filter: ['Filter', 'TraceQL, instead of service, namespace and operation'],
  good: ['Good requests', 'TraceQL; if empty, those that did not fail'],
  bad: ['Bad requests', 'TraceQL, instead of the good ones'],
};

/** The others are folded away at first, unless the SLO has a filter. */
const MAIN_FIELDS: FieldName[] = ['name', 'service', 'operation', 'faster_than', 'target'];

const PREVIEW_FIELDS: FieldName[] = [
  'service',
  'namespace',
  'environment',
  'operation',
  'filter',
  'good',
  'bad',
  'faster_than',
  'target',
];

export function SloEditor({ slo, onClose }: { slo: SloReport; onClose: () => void }) {
  // A refresh would bring a newer version than the one that the form shows.
  const { value, error, loading } = useLoad(slo.name, signal => loadDefinition(slo.name, signal), {
    refresh: false,
  });
  if (error) return <Failure error={error} />;
  if (value && serviceOf(value.definition) === slo.service)
    return <SloForm stored={value.definition} etag={value.etag} onClose={onClose} />;
  if (loading) return <Skeleton />;
  return (
    <p class="notice">
      This SLO is defined in a file (querier.slo.path, or the chart's values), unless someone has just deleted
      it. Change it there.
    </p>
  );
}

interface FormProps {
  /** Without it, the form creates an SLO. */
  stored?: SloDefinition;
  etag?: string | undefined;
  onClose: () => void;
}

export function SloForm({ stored, etag, onClose }: FormProps) {
  const chosen = (value: string) => (value === NONE ? '' : value);
  const draft = useSignal<SloDefinition>(
    stored ?? {
      target: 99.9,
      window: '30d',
      environment: chosen(environment.value),
      namespace: chosen(namespace.value),
    },
  );
  const { run, isBusy, problem } = useAction();
  const text = (field: FieldName) => String(draft.value[field] ?? '');
  const fields = Object.keys(FIELDS) as FieldName[];
  const filled = (names: FieldName[]): Record<string, string> =>
    Object.fromEntries(names.map(field => [field, text(field).trim()]).filter(([, value]) => value));
  const name = stored?.name ?? text('name').trim();
  const suggestions: Partial<Record<FieldName, string[]>> = {
    ...useSuggestions(text('service').trim()),
    environment: environments.value.filter(chosen),
    namespace: namespaces.value.filter(chosen),
  };

  const apply = async (options: Options, destination: string) => {
    await request(definitionPath(name), {}, { ...options, replaces: stored ? etag : null }).catch(error => {
      if (!hasStatus(error, 412)) throw error;
      throw new Error(
        stored
          ? 'Someone else has changed or deleted this SLO since you began, so nothing was saved. Cancel to see it.'
          : `There already is an SLO “${name}”.`,
      );
    });
    location.hash = destination;
    close();
  };
  const close = () => {
    onClose();
    refreshed.value++;
  };
  const save = (event: Event) => {
    event.preventDefault();
    const body = JSON.stringify({ ...filled(fields), name });
    run(() => apply({ method: 'PUT', body }, sloHref({ name, service: text('service').trim() || name })));
  };
  const remove = () => {
    if (confirm(`Delete the SLO “${name}”?`)) run(() => apply({ method: 'DELETE' }, href('slos')));
  };
  const input = (field: FieldName) => (
    <div key={field} class="slo-field">
      <label for={`slo-${field}`}>{FIELDS[field][0]}</label>
      <input
        id={`slo-${field}`}
        aria-describedby={`slo-${field}-hint`}
        autocomplete="off"
        list={suggestions[field] && `slo-${field}-values`}
        value={text(field)}
        required={field === 'name' || field === 'target'}
        disabled={field === 'name' && stored !== undefined}
        onInput={event => {
          draft.value = { ...draft.value, [field]: event.currentTarget.value };
        }}
      />
      {suggestions[field] && <Datalist id={`slo-${field}-values`} values={suggestions[field]} />}
      <small id={`slo-${field}-hint`} class="faint">
        {FIELDS[field][1]}
      </small>
    </div>
  );

  return (
    <Card title={stored ? 'Edit the SLO' : 'New SLO'}>
      <form class="slo-form" onSubmit={save}>
        <div class="slo-fields">{MAIN_FIELDS.map(input)}</div>
        <details open={Boolean(stored?.filter ?? stored?.good ?? stored?.bad)}>
          <summary>More: window, environment, filter</summary>
          <div class="slo-fields">{fields.filter(field => !MAIN_FIELDS.includes(field)).map(input)}</div>
        </details>
        <Preview fields={filled(PREVIEW_FIELDS)} />
        <Alert class="notice bad" text={problem} />
        <div class="toolbar">
          <button type="submit" class="primary" disabled={isBusy || !name}>
            Save
          </button>
          <Button onClick={problem ? close : onClose}>Cancel</Button>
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
