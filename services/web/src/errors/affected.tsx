// Who was hit: the spans of a query by customer, wherever in their traces that attribute is.
import { useSignal } from '@preact/signals';
import { seconds } from '../api.ts';
import { useLoad } from '../load.ts';
import { figureHref } from '../route.ts';
import { scopeQuery } from '../scope.ts';
import { FieldPicker } from '../search/field-picker.tsx';
import { Button, Skeleton } from '../shell/components.tsx';
import { Failure, Lacking } from '../shell/notices.tsx';
import { countOf, exactCount, percent, type Span } from '../time.ts';
import { type Condition, expressionOf, narrow } from '../traceql/conditions.ts';
import { onAnySpan } from '../traceql/keys.ts';
import { countIdentities, type IdentityCounts, loadIdentityFields } from './identities.ts';

const SHOWN_AT_FIRST = 9;

interface Props {
  query: string;
  range: Span;
  /** By default, the one that the viewer chose. */
  scope?: { environment?: string | undefined; namespace?: string | undefined };
}

const nameOf = (field: string) => field.replace(/^any\./, '');

export function Affected({ query, range, scope = scopeQuery() }: Props) {
  const chosen = useSignal<string | undefined>(undefined);
  const labels = { environment: scope.environment, namespace: scope.namespace };
  const parameters = { ...labels, ...seconds(range) };
  const { value, error } = useLoad(JSON.stringify([query, parameters, chosen.value]), async signal => {
    const fields = await loadIdentityFields(range, signal);
    let counts: IdentityCounts | undefined;
    for (const field of chosen.value ? [chosen.value] : fields) {
      counts = await countIdentities(query, field, parameters, signal);
      if (counts.distinct > 0 || counts.total === 0) break;
    }
    return { fields: [...new Set([...fields, ...(counts ? [counts.field] : [])])], counts };
  });
  const choose = (field: string) => {
    chosen.value = onAnySpan(field);
  };
  const { environment = '', namespace = '' } = scope;
  const link = (condition: Condition) =>
    figureHref({ q: narrow(query, expressionOf(condition)), environment, namespace, ...seconds(range) });
  return (
    <section class="affected" aria-label="Who was hit">
      <header class="toolbar">
        <h3>Who was hit</h3>
        {value?.fields.map(field => (
          <Button
            class="small"
            key={field}
            aria-pressed={field === value.counts?.field}
            onClick={() => choose(field)}
          >
            {nameOf(field)}
          </Button>
        ))}
        <FieldPicker label="By another attribute" onPick={choose} />
      </header>
      {error && <Failure error={error} />}
      {!value && !error && <Skeleton lines={2} />}
      {value && !value.counts && (
        <p class="faint">
          No span has an attribute such as <code>customer.id</code> or <code>user.id</code>.
        </p>
      )}
      <Lacking of={value?.counts} />
      {value?.counts && <Counts counts={value.counts} link={link} />}
    </section>
  );
}

function Counts({ counts, link }: { counts: IdentityCounts; link: (condition: Condition) => string }) {
  const { field, values, distinct, total } = counts;
  const showsAll = useSignal(false);
  if (total === 0) return <p class="faint">None of these spans is stored.</p>;
  const shown = showsAll.value ? values : values.slice(0, SHOWN_AT_FIRST);
  const rest = values.reduce((left, { count }) => left - count, total);
  return (
    <>
      <p class="faint">
        {countOf(distinct, 'value')} of {nameOf(field)} in the traces of {countOf(total, 'stored span')}
        {distinct === values.length && rest > 0 && `, ${exactCount(rest)} of them without one`}
      </p>
      <ul>
        {shown.map(({ text, condition, count }) => (
          <li key={condition.value}>
            <a class="cut" href={link(condition)} title={text}>
              {text || '(empty)'}
            </a>{' '}
            <b>{exactCount(count)}</b> <small>{percent(count / total)}</small>
          </li>
        ))}
      </ul>
      {shown.length < values.length && (
        <Button
          class="small"
          onClick={() => {
            showsAll.value = true;
          }}
        >
          {distinct > values.length ? `Show the ${values.length} most frequent` : 'Show all'}
        </Button>
      )}
    </>
  );
}
