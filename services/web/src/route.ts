// Where the viewer is. Everything that a page shows follows from the address, so that it can be sent to a
// colleague. It is in the part behind `#`, which makes the UI work below any path that a proxy puts it.
import { computed, signal } from '@preact/signals';
import type { ScopeLabels } from './generated/api.ts';
import { moment } from './moment.ts';
import { lastRange, ownTenant, zone } from './settings.ts';
import type { Span, Written } from './time.ts';

export interface Place {
  /** `search`, `trace`, …; empty for the first page. */
  page: string;
  /** What follows it, such as the id of a trace. */
  rest: string[];
  query: URLSearchParams;
}

export type Query = Record<string, string | undefined>;

function read(hash: string): Place {
  const [path = '', query = ''] = split(hash.replace(/^#\/?/, ''));
  const [page = '', ...rest] = path.split('/').map(decoded);
  return { page, rest, query: new URLSearchParams(query) };
}

function split(text: string): [string, string] {
  const at = text.indexOf('?');
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

export const place = signal(read(location.hash));
addEventListener('hashchange', () => {
  place.value = read(location.hash);
});

/** The tenant whose data is shown: the link's, or the viewer's own. */
export const tenant = computed(() => place.value.query.get('tenant') ?? ownTenant.value);

/** As an environment or a namespace, it selects the services without one. */
export const NONE = '<none>';

/** The chosen environment and namespace; empty for all. Older links have `env`. */
export const environment = computed(
  () => place.value.query.get('environment') ?? place.value.query.get('env') ?? '',
);
export const namespace = computed(() => place.value.query.get('namespace') ?? '');

/** Tells apart the things of one name. Empty without labels. */
export function scopeKey({ namespace = '', environment = '' }: ScopeLabels): string {
  return (namespace || environment) && [namespace, environment].map(encodeURIComponent).join('@');
}

/** The time range in the link, or the one used last. */
export const written = computed<Written>(() => {
  const { query } = place.value;
  const [from = 'now-1h', to = 'now'] = lastRange.value.split('|');
  return { from: query.get('from') ?? from, to: query.get('to') ?? to };
});

/** The address of a page, with the tenant, scope and time range that are in use. */
export function href(path: string, query: Query = {}): string {
  const { from, to } = written.value;
  const all = {
    ...query,
    environment: query.environment ?? environment.value,
    namespace: query.namespace ?? namespace.value,
    from: query.from ?? from,
    to: query.to ?? to,
    tenant: query.tenant ?? tenant.value,
  };
  const parameters = new URLSearchParams();
  for (const [key, value] of Object.entries(all)) if (value) parameters.set(key, value);
  return `#/${path}?${parameters}`;
}

/** The page of a service, database, queue or host. The link leaves the chosen scope if that excludes it. */
export function serviceHref(name: string, labels?: ScopeLabels, kind?: string): string {
  const kept = (chosen: string, own: string | undefined) =>
    labels && chosen === (own || NONE) ? chosen : '';
  return href(`service/${encodeURIComponent(name)}`, {
    kind,
    of: labels && (scopeKey(labels) || undefined),
    environment: labels && kept(environment.value, labels.environment),
    namespace: kind ? undefined : kept(namespace.value, labels?.namespace),
  });
}

export function go(path: string, query: Query = {}): void {
  location.hash = href(path, query);
}

/** Changes parameters of the page that is shown. `replace` leaves no step to go back to. */
export function change(query: Query, replace = false): void {
  const { page, rest, query: old } = place.value;
  const path = [page, ...rest].map(encodeURIComponent).join('/');
  const next = href(path, { ...Object.fromEntries(old), ...query });
  if (!replace) {
    location.hash = next;
    return;
  }
  history.replaceState(history.state, '', next);
  place.value = read(next);
}

export function setRange(range: Written): void {
  lastRange.value = `${range.from}|${range.to}`;
  change({ ...range });
}

/** Rises when the viewer or a timer asks for fresh data. */
export const refreshed = signal(0);

/** The range in milliseconds, as of now. */
export function span(): Span {
  const now = Date.now();
  const utc = zone.value === 'utc';
  const { from, to } = written.value;
  return { from: moment(from, now, utc) ?? now - 36e5, to: moment(to, now, utc) ?? now };
}
