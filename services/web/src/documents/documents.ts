// Reads and writes documents: SLOs, alert rules, boards, markers and failure rules.
import { hasStatus, json, type Parameters, request } from '../api.ts';
import type { DocumentKind, DocumentReport, DocumentsResponse } from '../generated/api.ts';
import { href, type Query, refreshed } from '../route.ts';

/** The word for each kind, its route in the API, and the page that lists it. */
export const KINDS: Record<DocumentKind, { noun: string; path: string; page: string }> = {
  slo: { noun: 'SLO', path: 'slos', page: 'slos' },
  alert_rule: { noun: 'alert rule', path: 'alert-rules', page: 'alerts' },
  board: { noun: 'board', path: 'boards', page: 'boards' },
  marker: { noun: 'marker', path: 'markers', page: 'boards' },
  failure_rule: { noun: 'failure rule', path: 'failure-rules', page: 'failure-rules' },
};

export const documentHref = (kind: DocumentKind, name: string, query?: Query) =>
  href(`${KINDS[kind].page}/${encodeURIComponent(name)}`, query);

/** With the content and the `etag` of its current version. */
export type StoredDocument<T> = DocumentReport & { content: T; etag: string };

export async function loadDocuments<T>(
  kind: DocumentKind,
  signal?: AbortSignal,
  parameters: Parameters = {},
) {
  const found = await json<DocumentsResponse>('api/documents', { kind, ...parameters }, { signal });
  return found.documents.map(each => ({ ...each, ...each.versions[0] }) as StoredDocument<T>);
}

/** A document with its earlier versions, or `null` if there is none. */
export async function loadDocument<T>(kind: DocumentKind, name: string, signal?: AbortSignal) {
  return (await loadDocuments<T>(kind, signal, { name }))[0] ?? null;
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
    await request(`api/${KINDS[kind].path}/${encodeURIComponent(name)}`, {}, { ...options, replaces });
  } catch (error) {
    if (!hasStatus(error, 412)) throw error;
    throw new Error(
      replaces
        ? `Someone else has changed or deleted this ${KINDS[kind].noun}, so nothing was saved. Reload the page to see it.`
        : `The name “${name}” is taken.`,
    );
  }
  refreshed.value++;
}

/** Asks the viewer first, and then shows the remaining documents. */
export async function deleteDocument(kind: DocumentKind, name: string, etag: string): Promise<void> {
  if (!confirm(`Delete the ${KINDS[kind].noun} “${name}” with its earlier versions?`)) return;
  await saveDocument(kind, name, undefined, etag);
  location.hash = href(KINDS[kind].page);
}
