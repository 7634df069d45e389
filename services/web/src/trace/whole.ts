// Spans as they were sent, with all their attributes.
import { json, type KeyValue, textOf } from '../api.ts';
import type { ScopeLabels, TraceResponse } from '../generated/api.ts';
import { ENVIRONMENT } from '../generated/attributes.ts';
import { firstText } from './span/values.ts';

const NAMESPACE = 'service.namespace';

export interface SentEvent {
  name?: string;
  timeUnixNano?: string;
  attributes?: KeyValue[];
}

export interface SentLink {
  traceId?: string;
  spanId?: string;
  attributes?: KeyValue[];
}

export interface SentSpan {
  spanId: string;
  traceState?: string;
  attributes?: KeyValue[];
  events?: SentEvent[];
  links?: SentLink[];
  status?: { message?: string };
}

export interface Sent extends TraceResponse {
  trace: {
    resourceSpans?: {
      resource?: { attributes?: KeyValue[] };
      scopeSpans: {
        scope?: { name?: string; version?: string; attributes?: KeyValue[] };
        spans: SentSpan[];
      }[];
    }[];
  };
}

export interface Detail {
  span: SentSpan;
  resource: KeyValue[];
  scope: string;
  scopeAttributes: KeyValue[];
}

/** The API writes ids in base64, as protobuf's JSON does. */
export function hexOf(id: string): string {
  if (/^([0-9a-f]{16}|[0-9a-f]{32})$/i.test(id)) return id.toLowerCase();
  try {
    return [...atob(id)].map(byte => byte.charCodeAt(0).toString(16).padStart(2, '0')).join('');
  } catch {
    return id;
  }
}

const path = (trace: string) => `api/v2/traces/${encodeURIComponent(trace)}`;

export async function loadSpans(trace: string, ids: string[], abort: AbortSignal): Promise<Detail[]> {
  const q = `{ ${ids.map(id => `span:id = "${id}"`).join(' || ')} }`;
  return [...detailsOf(await json<Sent>(path(trace), { q }, { signal: abort }))];
}

export function* detailsOf(sent: Sent): Generator<Detail> {
  for (const { resource, scopeSpans } of sent.trace.resourceSpans ?? []) {
    for (const { scope, spans } of scopeSpans) {
      const name = [scope?.name, scope?.version].filter(Boolean).join(' ');
      for (const span of spans)
        yield {
          span,
          resource: resource?.attributes ?? [],
          scope: name,
          scopeAttributes: scope?.attributes ?? [],
        };
    }
  }
}

/** The ids of spans that a TraceQL filter finds. */
export async function matching(trace: string, query: string, abort: AbortSignal): Promise<string[]> {
  const sent = await json<Sent>(path(trace), { q: query }, { signal: abort });
  return [...detailsOf(sent)].map(({ span }) => hexOf(span.spanId));
}

/** All that is written in each span, in lower case, by its id. */
export async function textsOf(trace: string, abort: AbortSignal): Promise<Map<string, string>> {
  const sent = await json<Sent>(path(trace), {}, { signal: abort });
  const write = (pairs: KeyValue[] = []) =>
    pairs.map(({ key, value }) => `${key}=${textOf(value)}`).join('\n');
  const texts = new Map<string, string>();
  for (const { span, resource } of detailsOf(sent)) {
    const events = (span.events ?? []).map(({ name, attributes }) => `${name}\n${write(attributes)}`);
    const text = [write(span.attributes), write(resource), span.status?.message, ...events].join('\n');
    texts.set(hexOf(span.spanId), text.toLowerCase());
  }
  return texts;
}

/** The environment and the namespace of a span's service. */
export function scopeOfSpan({ resource }: Detail): Required<ScopeLabels> {
  return { environment: firstText(resource, ENVIRONMENT), namespace: firstText(resource, [NAMESPACE]) };
}
