// The structure of a TraceQL query, as far as it is needed to extend one.
import { SERVICE_NAME } from '../generated/attributes.ts';
import { type Token, tokens } from './tokens.ts';

/** A token and the number of brackets around it. A bracket is outside of itself. */
export interface NestedToken extends Token {
  depth: number;
}

/** The tokens of a query, without white space. */
export function nestedTokens(query: string): NestedToken[] {
  let depth = 0;
  return tokens(query)
    .filter(({ kind }) => kind !== 'space')
    .map(token => {
      if (token.kind !== 'bracket') return { ...token, depth };
      return { ...token, depth: '{('.includes(token.text) ? depth++ : --depth };
    });
}

/** The index of the bracket that closes the one at `open`, or -1. */
export function closingIndex(all: NestedToken[], open: number): number {
  return all.findIndex((token, at) => at > open && token.depth === all[open]?.depth);
}

/** Whether all brackets are closed, and no operator lacks its right side. */
export function isComplete(query: string): boolean {
  const last = nestedTokens(query).at(-1);
  return last?.depth === 0 && last.kind !== 'operator' && !'{('.includes(last.text);
}

/** A query, and the `with(...)` at its end including the space before it. */
export function splitHints(query: string): [string, string] {
  const hints = nestedTokens(query).find(({ text, depth }) => text === 'with' && depth === 0);
  return hints ? [query.slice(0, hints.at).trimEnd(), ` ${query.slice(hints.at)}`] : [query, ''];
}

/** The query with one more stage. An empty query stands for all spans. */
export function pipe(query: string, stage: string): string {
  const [body, hints] = splitHints(query || '{}');
  return `${body} | ${stage}${hints}`;
}

/** A string as TraceQL writes it. */
export function quote(text: string): string {
  return JSON.stringify(text);
}

/** The value of a string literal. Escapes that JSON lacks stay as they are. */
export function unquote(literal: string): string {
  try {
    return JSON.parse(literal);
  } catch {
    return literal.slice(1, -1);
  }
}

export const SERVICE_FIELD = `resource.${SERVICE_NAME}`;

export const inScope = (scope: string, attributes: string[]) => attributes.map(name => `${scope}.${name}`);
export const equals = (field: string, value: string) => `${field} = ${quote(value)}`;
/** TraceQL refuses `= nil` for this field. */
export const ofService = (name: string) => (name ? equals(SERVICE_FIELD, name) : `!(${SERVICE_FIELD} != "")`);
export const allOf = (...conditions: string[]) => conditions.filter(Boolean).join(' && ');
/** `&&` binds no tighter than `||` in TraceQL, so an alternative that has one needs parentheses. */
export const anyOf = (...conditions: string[]) =>
  `(${conditions.map(each => (each.includes(' && ') ? `(${each})` : each)).join(' || ')})`;
export const escapeRegex = (text: string) => text.replace(/[\\.+*?()|[\]{}^$]/g, '\\$&');

/**
 * The query for the calls to a database that meet a condition, which may be empty. A query builder and its
 * driver may both report a call, and only the inner span counts.
 */
export const innermostCalls = (filter: string, condition = '') =>
  `{ ${filter} } | { true } !< { ${condition || 'true'} }`;
