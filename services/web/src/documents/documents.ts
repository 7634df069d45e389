// Reads and writes documents: SLOs, alert rules, boards and markers.
import { hasStatus, json, type Parameters, request } from '../api.ts';
import type { DocumentKind, DocumentReport, DocumentsResponse } from '../generated/api.ts';
import { refreshed } from '../route.ts';

const PATHS: Record<DocumentKind, string> = {
  slo: 'slos',
  alert_rule: 'alert-rules',
  board: 'boards',
  marker: 'markers',
  failure_rule: 'failure-rules',
};

export async function loadDocuments(
  kind: DocumentKind,
  signal?: AbortSignal,
  parameters: Parameters = {},
): Promise<DocumentReport[]> {
  return (await json<DocumentsResponse>('api/documents', { kind, ...parameters }, { signal })).documents;
}

export interface StoredDocument<T> extends DocumentReport {
  content: T;
  etag: string;
}

/** A document with its earlier versions, or `null` if there is none. */
export async function loadDocument<T>(
  kind: DocumentKind,
  name: string,
  signal?: AbortSignal,
): Promise<StoredDocument<T> | null> {
  const [found] = await loadDocuments(kind, signal, { name });
  const current = found?.versions[0];
  return found && current ? { ...found, content: current.content as T, etag: current.etag } : null;
}

/**
 * Stores a document or, without a content, removes it. `replaces` is the `etag` of the version that the
 * viewer has seen, or `null` for a new document.
 */
export async function saveDocument(
  kind: DocumentKind,
  name: string,
  content: object | undefined,
  replaces: string | null | undefined,
): Promise<void> {
  const options = content ? { method: 'PUT', body: JSON.stringify(content) } : { method: 'DELETE' };
  try {
    await request(`api/${PATHS[kind]}/${encodeURIComponent(name)}`, {}, { ...options, replaces });
  } catch (error) {
    if (!hasStatus(error, 412)) throw error;
    throw new Error(
      replaces
        ? `Someone else has changed or deleted “${name}” meanwhile, so nothing was saved. Refresh to see it.`
        : `The name “${name}” is taken.`,
    );
  }
  refreshed.value++;
}

/** The fields of a form that have a text. */
export function filledFields(form: HTMLFormElement): Record<string, string> {
  const fields = [...new FormData(form)].map(([name, value]) => [name, String(value).trim()]);
  return Object.fromEntries(fields.filter(([, value]) => value));
}
