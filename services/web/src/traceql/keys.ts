// The names of fields: as TraceQL writes them, and as people type them in `key=value`.
import { json } from '../api.ts';
import type { TranslateResponse } from '../generated/api.ts';

/** An attribute as TraceQL writes it. */
export function fieldName(scope: string, tag: string): string {
  if (scope === 'intrinsic') return tag;
  const plain = /^[\p{L}\d_.\-/:@#$]+$/u.test(tag);
  return `${scope}.${plain ? tag : JSON.stringify(tag)}`;
}

export function translate(q: string, signal?: AbortSignal): Promise<TranslateResponse> {
  return json('api/search/translate', { q }, { signal });
}

/** The field that a key such as `service` or `customer.id` most likely means. */
export async function fieldOfKey(key: string, signal?: AbortSignal): Promise<string> {
  // If this fails, so will the query with the field, which then shows why.
  return (await translate(key, signal).catch(() => undefined))?.field ?? fieldName('', key);
}

/** An attribute of the span as one of any span of the trace. Other fields stay as they are. */
export const onAnySpan = (field: string) => field.replace(/^(span)?\.(?!\*$)/, 'any.');
