// Where the viewer is. Everything that a page shows follows from the address, so that it can be sent to a
// colleague. It is in the part behind `#`, which makes the UI work below any path that a proxy puts it.
import { computed, signal } from '@preact/signals';
import type { LinkedCount, ScopeLabels } from './generated/api.ts';
import { moment } from './moment.ts';
import { lastRange, ownTenant, zone } from './settings.ts';
import { fixedRange, type Span, type Written } from './time.ts';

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

const hashOf = ({ page, rest, query }: Place) =>
  `#/${[page, ...rest].map(encodeURIComponent).join('/')}?${query}`;

/** The same place, with its time range as it was at `now`. */
function fixedAt(now: number, { page, rest, query }: Place, range: Written): Place {
  const fixed = new URLSearchParams(query);
  for (const [end, time] of Object.entries(resolve(range, now))) fixed.set(end, new Date(time).toISOString());
  return { page, rest, query: fixed };
}

/** Reads the address. If it was copied from another tab, its `now` is the time in `at`. */
function arrive(): Place {
  const found = read(location.hash);
  const [at, from, to] = ['at', 'from', 'to'].map(name => found.query.get(name));
  found.query.delete('at');
  const copiedAt = moment(at ?? '', Date.now(), true);
  if (!copiedAt || !from || !to || history.state?.isLive) return found;
  const fixed = fixedAt(copiedAt, found, { from, to });
  history.replaceState(history.state, '', hashOf(fixed));
  return fixed;
}

export const place = signal(arrive());
addEventListener('hashchange', () => {
  place.value = arrive();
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

export const isLive = ({ from, to }: Written) => from.startsWith('now') && to === 'now';

/** The last range that moved with the clock. Earlier releases also stored fixed ones. */
export const liveRange = computed<Written>(() => {
  const [from = '', to = ''] = lastRange.value.split('|');
  return isLive({ from, to }) ? { from, to } : { from: 'now-1h', to: 'now' };
});

/** The time range of the page. */
export const written = computed<Written>(() => {
  const { query } = place.value;
  return { from: query.get('from') ?? liveRange.value.from, to: query.get('to') ?? liveRange.value.to };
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

/** The spans of a figure: its filter, its scope and its range, and nothing of what the viewer has chosen. */
export function figureHref(figure: LinkedCount, view?: Query): string {
  const { q, environment = '', namespace = '' } = figure;
  return href('search', { ...view, q, environment, namespace, ...linkRange(figure) });
}

export function linkRange({ start, end }: LinkedCount): Written {
  return fixedRange({ from: start * 1e3, to: end * 1e3 });
}

/** The figure of a response that only gives the filter `q`. It was counted in the chosen scope. */
export function figureIn(response: { start: string; end: string }, q: string): LinkedCount {
  const [start, end] = [Date.parse(response.start) / 1e3, Date.parse(response.end) / 1e3];
  return { q, environment: environment.value, namespace: namespace.value, start, end };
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

/** A parameter that is a whole number from 1 to `most`. */
export function countParameter(name: string, standard: number, most: number): number {
  return Math.min(most, Math.max(1, Math.floor(Number(place.value.query.get(name))) || standard));
}

function navigate(hash: string): void {
  if (hash !== hashOf(place.value)) location.hash = hash;
}

export function go(path: string, query: Query = {}): void {
  navigate(href(path, query));
}

/** Changes parameters of the page that is shown. `replace` leaves no step to go back to. */
export function change(query: Query, replace = false): void {
  const { page, rest, query: old } = place.value;
  const path = [page, ...rest].map(encodeURIComponent).join('/');
  const next = href(path, { ...Object.fromEntries(old), ...query });
  if (!replace) {
    navigate(next);
    return;
  }
  history.replaceState(history.state, '', next);
  place.value = read(next);
}

export function setRange(range: Written): void {
  if (isLive(range)) lastRange.value = `${range.from}|${range.to}`;
  change({ ...range });
}

/** Rises when the viewer or a timer asks for fresh data. */
export const refreshed = signal(0);

function resolve({ from, to }: Written, now: number): Span {
  const utc = zone.value === 'utc';
  return { from: moment(from, now, utc) ?? now - 36e5, to: moment(to, now, utc) ?? now };
}

/** Requests have whole seconds. With a fraction here, 7 days would become a second longer than the limit. */
const currentSecond = () => Math.ceil(Date.now() / 1e3) * 1e3;

/** What `now` means in the data that is shown. */
const resolvedAt = signal(currentSecond());

/** The range in milliseconds, as of now. */
export function span(): Span {
  resolvedAt.value = currentSecond();
  return resolve(written.value, resolvedAt.peek());
}

/** A link that shows the same data tomorrow, and to a colleague with other settings. */
export function permalink(): string {
  const fixed = fixedAt(resolvedAt.value, place.value, written.value);
  if (tenant.value) fixed.query.set('tenant', tenant.value);
  return `${location.origin}${location.pathname}${hashOf(fixed)}`;
}

/** Makes the address itself such a link. Only this entry of the history keeps moving with the clock. */
export function stampAddress(): void {
  const { query } = place.value;
  const at = resolvedAt.value / 1e3;
  // The address changes a moment before `place` does.
  const shown = read(location.hash);
  shown.query.delete('at');
  if (!query.has('from') || !query.get('to')?.startsWith('now') || hashOf(shown) !== hashOf(place.value))
    return;
  shown.query = new URLSearchParams([['at', String(at)], ...query]);
  history.replaceState({ ...history.state, isLive: true }, '', hashOf(shown));
}
