// What is in the search field, which is TraceQL or terms. Edits keep the syntax that the user chose.
import {
  type Condition,
  conditionsOf,
  expressionOf,
  filterOf,
  isSameCondition,
  narrow,
  withoutCondition,
} from '../traceql/conditions.ts';
import { metricsCalls, splitMetrics } from '../traceql/metrics.ts';
import { quote } from '../traceql/syntax.ts';
import { conditionOf, formatTerm, parseTerms, type Term, translateTerms } from './terms.ts';

export function isTraceQL(text: string): boolean {
  const isJson = /^\s*\{\s*"(?:\\.|[^"\\])*"\s*:/.test(text);
  return !isJson && /^\s*((\(|[\d.]+\s*[*/+-])\s*)*(\{|count\(\)|by\s*\()/.test(text);
}

export interface Input {
  /** The part of the text that selects spans. Arithmetic on several metrics has none. */
  selection: string | undefined;
  /** The metrics function and what follows it, from the `|` on. */
  stages: string;
  /** The whole text in TraceQL. It is empty if the text is. */
  query: string;
  isMetrics: boolean;
  note?: string | undefined;
}

export function parseInput(text: string): Input {
  const isMetrics = metricsCalls(text).length > 0;
  const { selection, stages } = splitMetrics(text) ?? { selection: isMetrics ? undefined : text, stages: '' };
  if (selection === undefined || isTraceQL(text)) return { selection, stages, query: text, isMetrics };
  const { expressions, note } = translateTerms(parseTerms(selection));
  // Text without any word, such as `???`, is a phrase.
  const filter = filterOf(
    expressions.length === 0 && selection.trim() ? [quote(selection.trim())] : expressions,
  );
  return { selection, stages, query: isMetrics ? `${filter || '{}'} ${stages}` : filter, isMetrics, note };
}

/** The comparisons among terms that every span must pass: those that are not next to an `OR`. */
function requiredTerms(selection: string): { term: Term; condition: Condition }[] {
  return parseTerms(selection).flatMap((term, at, all) => {
    const condition = conditionOf(term);
    return condition && all[at - 1]?.kind !== 'or' && all[at + 1]?.kind !== 'or' ? { term, condition } : [];
  });
}

export function conditionsIn(selection: string): Condition[] {
  return isTraceQL(selection)
    ? conditionsOf(selection)
    : requiredTerms(selection).map(each => each.condition);
}

export function removeCondition(selection: string, removed: Condition): string {
  if (isTraceQL(selection)) return withoutCondition(selection, removed);
  return requiredTerms(selection)
    .filter(({ condition }) => isSameCondition(condition, removed))
    .reduceRight(
      (text, { term }) => text.slice(0, term.at) + text.slice(term.at + term.source.length).trimStart(),
      selection,
    )
    .trim();
}

/** Adds conditions. Each replaces those with the same field and operator, unless it excludes a value. */
export function addConditions(selection: string, ...conditions: Condition[]): string {
  return conditions.reduce((text, added) => {
    const replaces = (old: Condition) =>
      added.operator === '!='
        ? isSameCondition(old, added)
        : old.field === added.field && old.operator === added.operator;
    const rest = conditionsIn(text).filter(replaces).reduce(removeCondition, text);
    return isTraceQL(text) ? narrow(rest, expressionOf(added)) : `${rest} ${formatTerm(added)}`.trim();
  }, selection);
}
