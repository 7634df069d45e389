// The names of fields: as TraceQL writes them, and as people type them in `key=value`.
import { json, seconds } from '../api.ts';
import type { TranslateResponse } from '../generated/api.ts';
import { span } from '../route.ts';
import type { Span } from '../time.ts';

/** An attribute as TraceQL writes it. */
export function fieldName(scope: string, tag: string): string {
  if (scope === 'intrinsic') return tag;
  const plain = /^[\p{L}\d_.\-/:@#$]+$/u.test(tag);
  return `${scope}.${plain ? tag : JSON.stringify(tag)}`;
}

/** With `readsNames`, a key stands for the attributes that spans of the page's time range have. */
export function translate(q: string, signal?: AbortSignal, readsNames = /[|.]/.test(q)) {
  return json<TranslateResponse>(
    'api/search/translate',
    { q, ...(readsNames && seconds(span())) },
    { signal },
  );
}

/** What the keys, services and environments in a search without results may have meant. */
export async function suggestNames(q: string, range: Span, signal: AbortSignal): Promise<string[]> {
  const parameters = { q, suggest: true, ...seconds(range) };
  return (await json<TranslateResponse>('api/search/translate', parameters, { signal })).suggestions ?? [];
}

/** The field that a key such as `service` or `customer.id` most likely means. */
export async function fieldOfKey(key: string, signal?: AbortSignal): Promise<string> {
  // If this fails, so will the query with the field, which then shows why.
  return (await translate(key, signal, true).catch(() => undefined))?.field ?? fieldName('', key);
}

/** The trace in a text that is meant to name one: an ID of any length, a header or a link. */
export async function traceIdOf(text: string, signal?: AbortSignal): Promise<string | undefined> {
  if (/^[0-9a-f]{1,32}$/i.test(text)) return text.toLowerCase().padStart(32, '0');
  return (await translate(text, signal).catch(() => undefined))?.trace?.traceId;
}

/** An attribute of the span as one of any span of the trace. Other fields stay as they are. */
export const onAnySpan = (field: string) => field.replace(/^(span)?\.(?!\*$)/, 'any.');
