// The form of an SLO.
import { DocumentEditor } from '../documents/editor.tsx';
import type { SloDefinition, SloReport } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { environment, NONE, namespace } from '../route.ts';
import { environments, namespaces } from '../scope.ts';
import { Skeleton } from '../shell/components.tsx';
import { useFields } from '../shell/form.tsx';
import { Failure } from '../shell/notices.tsx';
import { Preview } from './preview.tsx';
import { loadDefinition, serviceOf, sloHref } from './slo.ts';
import { useSuggestions } from './suggestions.ts';

export function SloEditor({ slo, onClose }: { slo: SloReport; onClose: () => void }) {
  // A refresh would bring a newer version than the one that the form shows.
  const { value, error, loading } = useLoad(slo.name, signal => loadDefinition(slo.name, signal), {
    refresh: false,
  });
  if (error) return <Failure error={error} />;
  if (value && serviceOf(value.definition) === slo.service)
    return <SloForm stored={{ ...value.definition, name: slo.name }} etag={value.etag} onClose={onClose} />;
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
  const scope = { environment: chosen(environment.value), namespace: chosen(namespace.value) };
  const { texts, inputs } = useFields('slo', stored ?? { target: 99.9, window: '30d', ...scope });
  const { name = '', window, requests_min, description, ...previewed } = texts;
  const { service, operation } = useSuggestions(texts.service ?? '');
  const destination = sloHref({ name, service: texts.service ?? name });
  const scopeField = (label: string, all: string[]) => ({
    label,
    hint: 'Empty for all',
    suggestions: all.filter(chosen),
  });
  return (
    <DocumentEditor kind="slo" {...{ etag, texts, destination, onClose }}>
      {inputs({
        name: { label: 'Name', hint: 'Such as checkout-latency', required: true, disabled: Boolean(stored) },
        service: { label: 'Service', hint: 'Its server and consumer spans count', suggestions: service },
        operation: {
          label: 'Operation',
          hint: 'Empty for all; * stands for any text',
          suggestions: operation,
        },
        faster_than: { label: 'Faster than', hint: 'Such as 500ms; if empty, only errors are bad' },
        target: { label: 'Target', hint: 'The percentage of good requests', required: true },
      })}
      <details open={Boolean(stored?.filter ?? stored?.good ?? stored?.bad)}>
        <summary>More: window, environment, filter</summary>
        {inputs({
          window: { label: 'Window', hint: '30d if empty, and at most 90d' },
          environment: scopeField('Environment', environments.value),
          namespace: scopeField('Namespace', namespaces.value),
          requests_min: { label: 'Minimum requests', hint: 'No alert with fewer; 100 if empty' },
          description: { label: 'Description' },
          filter: { label: 'Filter', hint: 'TraceQL, instead of service, namespace and operation' },
          good: { label: 'Good requests', hint: 'TraceQL; if empty, those that did not fail' },
          bad: { label: 'Bad requests', hint: 'TraceQL, instead of the good ones' },
        })}
      </details>
      <Preview fields={previewed} />
    </DocumentEditor>
  );
}
