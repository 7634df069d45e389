// Adds conditions to a TraceQL search, and removes them.
import { type AnyValue, type KeyValue, textOf } from '../api.ts';
import { closingIndex, type NestedToken, nestedTokens, pipe, quote, splitHints } from './syntax.ts';

export interface Condition {
  field: string;
  operator: string;
  /** As TraceQL writes it. */
  value: string;
}

/** A group such as `a || b` has several fields, of which the first with a value counts. */
const fieldsOf = (group: string) =>
  group.includes(' || ') ? nestedTokens(group).flatMap(({ text }) => (text === '||' ? [] : text)) : [group];

export function expressionOf({ field, operator, value }: Condition): string {
  const [first, ...fallbacks] = fieldsOf(field);
  const own = `${first} ${operator} ${value}`;
  if (fallbacks.length === 0) return own;
  const rest = `${first} = nil && ${expressionOf({ field: fallbacks.join(' || '), operator, value })}`;
  return value === 'nil' ? `(${rest})` : `(${own} || ${rest})`;
}

export const isSameCondition = (a: Condition, b: Condition) => expressionOf(a) === expressionOf(b);

/** The condition that finds the spans of a group of a metrics query, from one of its labels. */
export function labelCondition(field: string, label: AnyValue | undefined): Condition {
  const text = label ? textOf(label) : 'nil';
  // Labels have no type for these: a missing value, a status, a kind or a duration.
  const isBare = text === 'nil' || /^(span:|trace:)?(status|kind|duration|traceDuration)$/.test(field);
  return { field, operator: '=', value: label?.stringValue === undefined || isBare ? text : quote(text) };
}

/** The conditions that find the spans of a series that is grouped by these fields. Labels omit missing values. */
export function groupConditions(by: string[], labels: KeyValue[]): Condition[] {
  const plain = (field: string) => fieldsOf(field)[0]?.replace(/^\.|["`\\\s]/g, '');
  return by.map(field => labelCondition(field, labels.find(({ key }) => plain(key) === plain(field))?.value));
}

/** An operand of `&&` in a filter. */
interface Operand {
  text: string;
  condition?: Condition;
}

/** The operands of a query that is a single filter. */
function operandsOf(query: string): Operand[] | undefined {
  const all = nestedTokens(query);
  if (all.length === 0) return [];
  if (all[0]?.text !== '{' || closingIndex(all, 0) !== all.length - 1) return undefined;
  const inside = all.slice(1, -1);
  const source = (part: NestedToken[]) => {
    const last = part.at(-1);
    return last ? query.slice(part[0]?.at, last.at + last.text.length) : '';
  };
  if (inside.some(({ text, depth }) => text === '||' && depth === 1))
    return [{ text: `(${source(inside)})` }];
  const parts: NestedToken[][] = inside.length > 0 ? [[]] : [];
  for (const token of inside) {
    if (token.text === '&&' && token.depth === 1) parts.push([]);
    else parts.at(-1)?.push(token);
  }
  return parts.map(part => {
    const [field, operator, value] = part;
    const isCondition =
      part.length === 3 && field?.kind === 'name' && operator?.kind === 'operator' && value?.kind !== 'name';
    if (!isCondition || !value) return { text: source(part) };
    return {
      text: source(part),
      condition: { field: field.text, operator: operator.text, value: value.text },
    };
  });
}

/** A filter with these expressions. Without any, it is the empty query. */
export function filterOf(expressions: string[]): string {
  return expressions.length > 0 ? `{ ${expressions.join(' && ')} }` : '';
}

/** The filter at the end of a query, which all resulting spans pass, and the text around it. */
function lastFilter(query: string): { before: string; operands: Operand[]; after: string } | undefined {
  const [body, after] = splitHints(query);
  const whole = operandsOf(body);
  if (whole) return { before: '', operands: whole, after };
  const bar = nestedTokens(body).findLast(({ text, depth }) => text === '|' && depth === 0);
  const operands = bar && operandsOf(body.slice(bar.at + 1));
  return operands && { before: body.slice(0, bar.at).trimEnd(), operands, after };
}

function editOperands(query: string, edit: (operands: Operand[]) => Operand[]): string {
  const [body, hints] = splitHints(query);
  const { before, operands, after } = lastFilter(query) ?? { before: body, operands: [], after: hints };
  const filter = filterOf(edit(operands).map(({ text }) => text));
  const edited = before && filter ? pipe(before, filter) : before || filter;
  return edited && edited + after;
}

/** The comparisons that every span in the result of a query passes. */
export function conditionsOf(query: string): Condition[] {
  return (lastFilter(query)?.operands ?? []).flatMap(({ condition }) => condition ?? []);
}

/** The query for those of its spans that also match all of these expressions. */
export function narrow(query: string, ...expressions: string[]): string {
  return editOperands(query, operands => [...operands, ...expressions.map(text => ({ text }))]);
}

export function withoutCondition(query: string, removed: Condition): string {
  return editOperands(query, operands =>
    operands.filter(({ condition }) => !condition || !isSameCondition(condition, removed)),
  );
}
