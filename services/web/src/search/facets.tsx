// The most frequent values of fields among the matching spans, with their counts, to filter and group by.
import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { change } from '../route.ts';
import { Button, IconButton, Skeleton } from '../shell/components.tsx';
import { Icon } from '../shell/icon.tsx';
import type { Span } from '../time.ts';
import { useToggle } from '../toggle.ts';
import { type Condition, isSameCondition, narrow } from '../traceql/conditions.ts';
import { escapeRegex, quote } from '../traceql/syntax.ts';
import { useCached } from './cache.ts';
import { FieldPicker, useFields } from './field-picker.tsx';
import { commonFields, fieldsParameter, titleOf } from './fields.ts';
import { type Box, durationsOf } from './heat.ts';
import { addConditions, conditionsIn, removeCondition, type SpanSelection, selectionQuery } from './input.ts';
import { incompleteOf, mayEstimate, queryInstant, shownCount, unweighted, valueCounts } from './metrics.ts';

const PHONE = matchMedia('(max-width: 800px)');
const DURATIONS = ['10ms', '100ms', '1s', '5s'];
const OPEN_AT_FIRST = 3;
const VALUES_SHOWN = 7;
const VALUES_MAX = 50;

interface Props {
  selection: SpanSelection;
  range: Span;
  box: Box | undefined;
  onChange: (selection: SpanSelection) => void;
  onGroup: (field: string) => void;
}

export function Facets(props: Props) {
  const { selection, onChange } = props;
  const common = commonFields(useFields());
  const added = fieldsParameter('facets');
  const conditions = conditionsIn(selection);
  const used = conditions
    .map(({ field }) => field)
    .filter(field => !/duration$|\*$|:id$|^nestedSet/i.test(field));
  const wanted = [...common.slice(0, OPEN_AT_FIRST), ...added, ...used];
  const isExpanded = useSignal(!PHONE.matches);
  useEffect(() => {
    const follow = () => {
      isExpanded.value = !PHONE.matches;
    };
    PHONE.addEventListener('change', follow);
    return () => PHONE.removeEventListener('change', follow);
  }, []);
  return (
    <details
      class="card facets"
      open={isExpanded.value}
      onToggle={event => {
        isExpanded.value = event.currentTarget.open;
      }}
    >
      <summary>
        <h2>Filters</h2> <small>spans</small>
      </summary>
      {isExpanded.value && (
        <aside aria-label="Filters">
          {[...new Set([...wanted, ...common])].map(field => (
            <Facet
              key={`${field} ${wanted.includes(field)}`}
              {...props}
              field={field}
              isOpen={wanted.includes(field)}
            />
          ))}
          <fieldset class="segmented" aria-label="Least duration">
            {DURATIONS.map(value => {
              const condition = { field: 'duration', operator: '>', value };
              const isOn = conditions.some(each => isSameCondition(each, condition));
              const toggle = () => onChange((isOn ? removeCondition : addConditions)(selection, condition));
              return (
                <Button class="small" key={value} aria-pressed={isOn} onClick={toggle}>
                  &gt;{value}
                </Button>
              );
            })}
          </fieldset>
          <FieldPicker
            label="Add an attribute"
            onPick={field => change({ facets: [...added, field].join() }, true)}
          />
        </aside>
      )}
    </details>
  );
}

function Facet(props: Props & { field: string; isOpen: boolean }) {
  const { field, onGroup } = props;
  const [isOpen, toggle] = useToggle(props.isOpen);
  const title = titleOf(field);
  return (
    <section class="facet" aria-label={title}>
      <header>
        <Button title={field} aria-expanded={isOpen} onClick={toggle}>
          <Icon name={isOpen ? 'down' : 'right'} />
          <span class="cut">{title}</span>
        </Button>
        <IconButton
          icon="chart"
          class="icon small"
          title={`Chart by ${title}`}
          onClick={() => onGroup(field)}
        />
      </header>
      {isOpen && <Values {...props} />}
    </section>
  );
}

async function countValues(query: string, field: string, range: Span, abort: AbortSignal, estimate: boolean) {
  // One more for the spans without the field, and one to see whether there are more.
  const stages = `count_over_time() by (${field}) | topk(${VALUES_MAX + 2})`;
  const response = await queryInstant(unweighted(query, stages), range, abort, estimate);
  const values = valueCounts(response, field);
  return {
    values: values.slice(0, VALUES_MAX),
    hasMore: values.length > VALUES_MAX,
    isEstimate: response.estimated,
    ...incompleteOf(response),
  };
}

function Values({ field, selection, range, box, onChange }: Props & { field: string }) {
  const showsAll = useSignal(false);
  const part = useSignal('');
  const own = conditionsIn(selection).filter(each => each.field === field && /^!?=$/.test(each.operator));
  // Without the conditions on this field, so that its other values can still be chosen.
  const query = narrow(
    selectionQuery(own.reduce(removeCondition, selection)),
    ...(box ? durationsOf(box) : []),
    ...(part.value ? [`${field} =~ ${quote(`(?i).*${escapeRegex(part.value)}.*`)}`] : []),
  );
  const estimate = mayEstimate(query);
  const { value, error, isStale } = useCached(['facet', field, query, box ?? range, estimate], abort =>
    countValues(query, field, box ?? range, abort, estimate),
  );
  if (error) return <small class="facet-note wrap">No counts: {error.message}</small>;
  if (!value) return <Skeleton lines={2} />;
  const { values, hasMore, isEstimate, status, message } = value;
  const has = (condition: Condition) => own.some(each => isSameCondition(each, condition));
  const toggle = (condition: Condition, opposite: Condition) =>
    onChange(
      has(condition)
        ? removeCondition(selection, condition)
        : addConditions(removeCondition(selection, opposite), condition),
    );
  const shown = values.filter(({ condition }, at) => showsAll.value || at < VALUES_SHOWN || has(condition));
  const isText = values.every(({ condition }) => condition.value.startsWith('"'));
  return (
    <div class={isStale ? 'search-stale' : ''}>
      {showsAll.value && isText && (hasMore || part.value) && (
        <input
          type="search"
          aria-label={`Find a value of ${titleOf(field)}`}
          placeholder="Find a value, then Enter"
          onChange={event => {
            part.value = event.currentTarget.value.trim();
          }}
        />
      )}
      {shown.map(({ text, condition, count }) => {
        const excluded = { ...condition, operator: '!=' };
        return (
          <div key={condition.value} class={has(excluded) ? 'facet-value facet-excluded' : 'facet-value'}>
            <Button aria-pressed={has(condition)} title={text} onClick={() => toggle(condition, excluded)}>
              <span class={field === 'status' && text === 'error' ? 'cut bad' : 'cut'}>
                {text || '(empty)'}
              </span>{' '}
              <small>
                {status && '≥ '}
                {shownCount(count, isEstimate)}
              </small>
            </Button>
            <IconButton
              icon={has(excluded) ? 'plus' : 'minus'}
              class="icon small"
              title={`${has(excluded) ? 'Include' : 'Exclude'} ${text}`}
              onClick={() => toggle(excluded, condition)}
            />
          </div>
        );
      })}
      {values.length === 0 && <small class="facet-note">No values</small>}
      {values.length > shown.length && (
        <Button
          class="facet-more small"
          onClick={() => {
            showsAll.value = true;
          }}
        >
          Show more
        </Button>
      )}
      {showsAll.value && hasMore && <small class="facet-note">The {VALUES_MAX} most frequent values</small>}
      {status && (
        <small class="facet-note warn" title={message}>
          Incomplete: some spans could not be read
        </small>
      )}
    </div>
  );
}
