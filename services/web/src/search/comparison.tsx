// Shows what sets the slow, failed or boxed spans of each operation apart, as pairs of bars to click.
import type { ComponentChildren } from 'preact';
import { Badge, Button, Card, ServiceName, Skeleton } from '../shell/components.tsx';
import { Failure, Lacking } from '../shell/notices.tsx';
import { countOf, duration, exactCount, percent, type Span } from '../time.ts';
import type { Condition } from '../traceql/conditions.ts';
import { useCached } from './cache.ts';
import type { Difference } from './difference.ts';
import { type Comparison, compareOperations, type Selection } from './operations.ts';

const FIELDS_SHOWN = 4;
const VALUES_SHOWN = 3;

interface Props {
  query: string;
  selection: Selection;
  range: Span;
  actions?: ComponentChildren;
  /** `isNarrower` says whether the conditions are about spans of the query, rather than those that they call. */
  onFilter: (conditions: Condition[], isNarrower: boolean) => void;
}

type Compared = Comparison['operations'][number];

const WORDS = {
  slow: { title: 'What is slow?', selected: 'slow', scope: 'that take much time and vary the most' },
  callees: {
    title: 'What is slow in the services that they call?',
    selected: 'slow',
    scope: 'that take much time and vary the most',
  },
  errors: { title: 'What fails?', selected: 'failed', scope: 'with the most errors' },
  box: { title: 'What is different in the box?', selected: 'in the box', scope: 'with the most spans in it' },
};

export function ComparisonCard({ query, selection, range, actions, onFilter }: Props) {
  const { value, error, isStale } = useCached(['compare', query, selection, range], abort =>
    compareOperations(query, selection, range, abort),
  );
  const comparison = isStale ? undefined : value;
  const words = WORDS[selection.kind];
  const operations = comparison?.operations ?? [];
  const unremarkable = operations.filter(({ fields }) => fields.length === 0);
  const legend = (
    <span class="comparison-legend">
      <i class="comparison-selected" /> {words.selected} <i class="comparison-rest" /> other spans of the same
      operation
    </span>
  );
  const looksDeeper =
    (selection.kind === 'slow' || selection.kind === 'box') &&
    operations.length > 0 &&
    unremarkable.length === operations.length;
  if (selection.kind === 'callees' && comparison && operations.length === 0) return null;
  return (
    <>
      <Card title={words.title} hint={legend} actions={actions} class="comparison">
        {error && <Failure error={error} />}
        <Lacking of={comparison} />
        {!comparison && !error && <Skeleton />}
        {comparison && operations.length === 0 && <p>There are no such spans.</p>}
        {operations
          .filter(({ fields }) => fields.length > 0)
          .map(operation => (
            <section key={JSON.stringify(operation.conditions)} class="comparison-operation">
              <header>
                <ServiceName name={operation.service} />
                <h3 class="cut" title={operation.name}>
                  {operation.name}
                </h3>
                <Badge>{operation.kind}</Badge>
                <span class="faint">
                  {exactCount(operation.selected)} of {countOf(operation.selected + operation.rest, 'span')}{' '}
                  {operation.threshold === undefined
                    ? words.selected
                    : `above ${duration(operation.threshold * 1e9)}`}
                </span>
              </header>
              <div class="comparison-fields">
                {operation.fields.slice(0, FIELDS_SHOWN).map(difference => (
                  <Field
                    key={difference.field}
                    difference={difference}
                    onFilter={condition =>
                      onFilter([...operation.conditions.slice(0, 2), condition], selection.kind !== 'callees')
                    }
                  />
                ))}
              </div>
            </section>
          ))}
        <Unremarkable
          lead="No attribute stands out in"
          operations={unremarkable.filter(({ rest }) => rest > 0)}
        />
        <Unremarkable
          lead="Nothing to compare with: there are no other spans of"
          operations={unremarkable.filter(({ rest }) => rest === 0)}
        />
        {comparison?.hasMore && (
          <small>
            These are the {operations.length} operations {words.scope}. Narrow the search to compare others.
          </small>
        )}
      </Card>
      {looksDeeper && (
        <ComparisonCard
          {...{ query, range, onFilter }}
          selection={{ kind: 'callees', box: 'box' in selection ? selection.box : undefined }}
        />
      )}
    </>
  );
}

function Unremarkable({ lead, operations }: { lead: string; operations: Compared[] }) {
  if (operations.length === 0) return null;
  return (
    <p class="faint wrap">
      {lead} {operations.map(({ service, name }) => `${service} ${name}`).join(', ')}.
    </p>
  );
}

function Field({
  difference,
  onFilter,
}: {
  difference: Difference;
  onFilter: (condition: Condition) => void;
}) {
  const { field, values } = difference;
  return (
    <div class="comparison-field">
      <h4 class="cut" title={field}>
        {field.replace(/^(span|resource)\./, '')}
      </h4>
      {values.slice(0, VALUES_SHOWN).map(({ text, condition, selected, rest, isBound }) => (
        <Button
          key={condition.value}
          title={`${text}: ${percent(selected)} here, ${isBound ? 'at most ' : ''}${percent(rest)} of the others. Click to filter`}
          onClick={() => onFilter(condition)}
        >
          <span class="cut">{text || '(empty)'}</span>
          <span class="nowrap">
            <b>{percent(selected)}</b>{' '}
            <span class="faint">
              vs {isBound && '≤'}
              {percent(rest)}
            </span>
          </span>
          <i class="comparison-selected" style={{ width: `${selected * 100}%` }} />
          <i class="comparison-rest" style={{ width: `${rest * 100}%` }} />
        </Button>
      ))}
      {values.length > VALUES_SHOWN && <small>and {values.length - VALUES_SHOWN} more</small>}
    </div>
  );
}
