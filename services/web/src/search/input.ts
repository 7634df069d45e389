// What is in the search field: TraceQL, or the search syntax, which the server translates. Edits keep the
// syntax that the user chose.
import { useRef } from 'preact/hooks';
import type { SearchClause } from '../generated/api.ts';
import {
  type Condition,
  conditionsOf,
  expressionOf,
  filterOf,
  isSameCondition,
  narrow,
  withoutCondition,
} from '../traceql/conditions.ts';
import { translate } from '../traceql/keys.ts';
import { metricsCalls, splitMetrics } from '../traceql/metrics.ts';
import { SERVICE_FIELD } from '../traceql/syntax.ts';
import { useCached } from './cache.ts';

/** What selects spans: a search in TraceQL, or clauses of the search syntax. */
export type SpanSelection = string | SearchClause[];

export interface Input {
  text: string;
  /** Arithmetic on several metrics has none. */
  selection: SpanSelection | undefined;
  /** What follows the selection, from the `|` on. */
  stages: string;
  /** The whole text in TraceQL. It is empty if the text is. */
  query: string;
  note?: string | undefined;
}

export const EMPTY_INPUT: Input = { text: '', selection: [], stages: '', query: '' };

const SHORT_KEYS = new Map([
  [SERVICE_FIELD, 'service'],
  ['name', 'operation'],
]);

function traceqlInput(text: string): Input {
  const whole = { selection: metricsCalls(text).length > 0 ? undefined : text, stages: '' };
  return { text, query: text, ...(splitMetrics(text) ?? whole) };
}

async function loadInput(text: string, abort: AbortSignal): Promise<Input> {
  const { query, clauses, stages, note } = await translate(text, abort);
  return query === text ? traceqlInput(text) : { text, query, selection: clauses, stages, note };
}

/** The meaning of a text. Until the server has told it, this is that of the text before. */
export function useInput(text: string): { input: Input | undefined; error: Error | undefined } {
  // Only a brace with a quote after it may be pasted JSON, so most TraceQL needs no request.
  const known = /^\{(?!\s*["'“])/.test(text)
    ? traceqlInput(text)
    : text.trim()
      ? undefined
      : { ...EMPTY_INPUT, text };
  const { value, error, isStale } = useCached(known ? undefined : ['input', text], abort =>
    loadInput(text, abort),
  );
  const last = useRef<Input | undefined>(undefined);
  last.current = known ?? (isStale ? undefined : value) ?? (error ? undefined : last.current);
  return { input: last.current, error };
}

export const selectionText = (selection: SpanSelection) =>
  typeof selection === 'string' ? selection : selection.map(({ text }) => text).join(' ');

export const selectionQuery = (selection: SpanSelection) =>
  typeof selection === 'string' ? selection : filterOf(selection.map(({ expression }) => expression));

/** The comparisons that every selected span passes. */
export function conditionsIn(selection: SpanSelection): Condition[] {
  return typeof selection === 'string'
    ? conditionsOf(selection)
    : selection.flatMap(({ condition }) => condition ?? []);
}

export function removeCondition(selection: SpanSelection, removed: Condition): SpanSelection {
  if (typeof selection === 'string') return withoutCondition(selection, removed);
  return selection.filter(({ condition }) => !condition || !isSameCondition(condition, removed));
}

function clauseOf(condition: Condition): SearchClause {
  const { field, operator, value } = condition;
  const isPlain = /^"(?!(true|false|nil)")\p{L}[\p{L}\d_./-]*"$/iu.test(value);
  const text = `${SHORT_KEYS.get(field) ?? field}${operator}${isPlain ? value.slice(1, -1) : value}`;
  return { text, expression: expressionOf(condition), condition };
}

/** Adds conditions. Each replaces those with the same field and operator, unless it excludes a value. */
export function addConditions(selection: SpanSelection, ...conditions: Condition[]): SpanSelection {
  return conditions.reduce((before, added) => {
    const replaces = (old: Condition) =>
      added.operator === '!='
        ? isSameCondition(old, added)
        : old.field === added.field && old.operator === added.operator;
    const rest = conditionsIn(before).filter(replaces).reduce(removeCondition, before);
    return typeof rest === 'string' ? narrow(rest, expressionOf(added)) : [...rest, clauseOf(added)];
  }, selection);
}

/** The text of a selection whose attributes may be on any span of the trace, if that is another one. */
export function acrossSpans(selection: SpanSelection | undefined): string | undefined {
  if (!Array.isArray(selection) || selection.length < 2) return undefined;
  const texts = selection.map(({ text, condition }) =>
    /^(span)?\./.test(condition?.field ?? '') ? text.replace(/^(?:(?:span)?\.|(?=\w+\.))/, 'any.') : text,
  );
  return texts.join(' ') === selectionText(selection) ? undefined : texts.join(' ');
}
