// Attribute values: as exact text, and as a TraceQL filter that finds them.
import { type AnyValue, attribute, type KeyValue, textOf } from '../../api.ts';
import { fieldName } from '../../traceql/keys.ts';
import { escapeRegex, quote } from '../../traceql/syntax.ts';

export type Scope = 'span' | 'resource' | 'event' | 'link' | 'instrumentation';

/** Longer strings are searched by their beginning, as a query must fit into a URL. */
const LITERAL_CHARS_MAX = 800;
const ELEMENTS_MAX = 8;

/** The text of the first of these attributes that has one. */
export const firstText = (pairs: KeyValue[] | undefined, keys: string[]) =>
  keys.map(key => textOf(attribute(pairs, key))).find(Boolean) ?? '';

/** A value as JSON. Integers keep all their digits. */
export function jsonOf(value: AnyValue | undefined): string {
  if (value?.arrayValue) return `[${(value.arrayValue.values ?? []).map(jsonOf).join(', ')}]`;
  if (value?.kvlistValue) {
    const entries = value.kvlistValue.values ?? [];
    return `{${entries.map(({ key, value }) => `${JSON.stringify(key ?? '')}: ${jsonOf(value)}`).join(', ')}}`;
  }
  if (value?.intValue !== undefined) return String(value.intValue);
  return JSON.stringify(
    value?.stringValue ?? value?.doubleValue ?? value?.boolValue ?? value?.bytesValue ?? null,
  );
}

/** What is shown and copied: JSON for arrays and maps, the plain value otherwise. */
export const rawText = (value: AnyValue | undefined) =>
  value?.arrayValue || value?.kvlistValue ? jsonOf(value) : textOf(value);

/** The first `length` code units of a text, without half a character at the end. */
export const beginningOf = (text: string, length: number) =>
  text.slice(0, length).replace(/[\uD800-\uDBFF]$/, '');

function comparison({ stringValue, intValue, doubleValue, boolValue }: AnyValue): string | undefined {
  if (stringValue !== undefined) {
    if (stringValue.length <= LITERAL_CHARS_MAX) return `= ${quote(stringValue)}`;
    const prefix = escapeRegex(beginningOf(stringValue, LITERAL_CHARS_MAX / 2));
    return `=~ ${quote(`${prefix}.*`)}`;
  }
  if (doubleValue !== undefined) {
    const number = Number(doubleValue);
    if (!Number.isFinite(number)) return undefined;
    return `= ${Number.isInteger(number) && Math.abs(number) < 1e21 ? number.toFixed(1) : number}`;
  }
  const literal = intValue ?? boolValue;
  return literal === undefined ? undefined : `= ${literal}`;
}

/** The filter for spans with this attribute; nothing if TraceQL cannot express it. */
export function filterFor(scope: Scope, { key, value }: KeyValue): string | undefined {
  if (!key || /\p{Cc}/u.test(key) || !value) return undefined;
  const elements = value.arrayValue ? (value.arrayValue.values ?? []).slice(0, ELEMENTS_MAX) : [value];
  const conditions = elements
    .flatMap(each => comparison(each) ?? [])
    .map(is => `${fieldName(scope, key)} ${is}`);
  return conditions.length > 0 ? `{ ${conditions.join(' && ')} }` : undefined;
}
