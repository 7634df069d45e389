// What `/api/slos` answers, and which of them need attention.
import { hasStatus, json, request } from '../api.ts';
import { maxAge } from '../freshness.ts';
import type { LinkedCount, SloDefinition, SloHealth, SloReport, SlosResponse } from '../generated/api.ts';
import { href, type Query } from '../route.ts';
import { scopeQuery, serviceLabel } from '../scope.ts';
import type { Tone } from '../shell/components.tsx';
import { percent, period } from '../time.ts';

export function loadSlos(signal: AbortSignal): Promise<SlosResponse> {
  return json('api/slos', { ...scopeQuery(), max_age: maxAge() }, { signal });
}

export interface StoredSlo {
  definition: SloDefinition;
  etag: string | undefined;
}

/** Undefined unless an SLO of this name was set by API. */
export async function loadDefinition(name: string, signal: AbortSignal): Promise<StoredSlo | undefined> {
  try {
    const response = await request(`api/slos/${encodeURIComponent(name)}`, {}, { signal });
    return { definition: await response.json(), etag: response.headers.get('etag') ?? undefined };
  } catch (error) {
    if (hasStatus(error, 404)) return undefined;
    throw error;
  }
}

export const serviceOf = ({ service, name }: SloDefinition) => String(service ?? name);

export const findSlo = (found: SlosResponse | undefined, name: string, service: string | null) =>
  found?.slos.find(slo => slo.name === name && (!service || slo.service === service));

/** Other queriers list a new SLO only some seconds after it was saved. */
const NEW_SLO_ATTEMPTS = 15;

/** A list with this SLO if it exists, even if it was just saved or is outside the chosen scope. */
export async function loadWithSlo(name: string, service: string | null, signal: AbortSignal) {
  let found = await loadSlos(signal);
  for (let attempt = 0; attempt < NEW_SLO_ATTEMPTS && !findSlo(found, name, service); attempt++) {
    if (attempt > 0) {
      const stored = await loadDefinition(name, signal);
      if (!stored || (service && serviceOf(stored.definition) !== service)) break;
      await new Promise(resolve => setTimeout(resolve, 1_000));
    }
    found = await json('api/slos', {}, { signal });
  }
  return found;
}

/** The most urgent first. */
const TONES: Record<SloHealth, Tone> = {
  burns_fast: 'bad',
  silent: 'warn',
  burns_slowly: 'warn',
  missed: 'bad',
  unknown: 'neutral',
  no_requests: 'neutral',
  idle: 'neutral',
  fine: 'good',
};

export function stateOf({ health }: SloReport): { text: string; tone: Tone } {
  return { text: health.replace('_', ' '), tone: TONES[health] };
}

/** Those with alerts come first, then those with the least budget left. */
export function byConcern(slos: SloReport[]): SloReport[] {
  const rank = ({ health }: SloReport) => Object.keys(TONES).indexOf(health);
  return [...slos].sort((a, b) => rank(a) - rank(b) || a.budgetLeft - b.budgetLeft);
}

export const sloHref = ({ name, service }: Pick<SloReport, 'name' | 'service'>, query: Query = {}) =>
  href(`slos/${encodeURIComponent(name)}`, { service, ...query });

/** The diagnosis of the SLO's own bad requests. */
export const diagnosisHref = ({ name, service }: SloReport, query: Query = {}) =>
  href('diagnose', { service, slo: name, ...query });

/** The bad requests that count for the budget. The SLO's filter has its scope. */
export function badRequests(
  { query, good, total, since, windowSeconds }: SloReport,
  now = Date.now(),
): LinkedCount {
  const end = Math.ceil(now / 6e4) * 60;
  return { count: total - good, q: query.bad, start: since ?? end - windowSeconds, end };
}

export const LAST_HOUR = { from: 'now-1h', to: 'now' };

export function budgetText({ total, budgetLeft }: Pick<SloReport, 'total' | 'budgetLeft'>): string {
  if (total === 0) return '–';
  return budgetLeft < 0 ? 'used up' : percent(budgetLeft);
}

export const wholeWindow = (slo: SloReport) => ({ from: `now-${windowText(slo)}`, to: 'now' });

/** Such as `30d`. */
export const windowText = ({ windowSeconds }: SloReport) => period(windowSeconds - (windowSeconds % 60));

const QUOTED = String.raw`"(?:[^"\\]|\\.)*"`;
const OF_SERVICE = new RegExp(
  String.raw`^resource\.service\.name = ${QUOTED}(?: && resource\.service\.namespace = ${QUOTED})?` +
    String.raw`(?: && name = (${QUOTED}))? && kind = server \|\| kind = consumer` +
    String.raw`(?: (?:&&|\|\|) resource\.deployment\.environment\S* = ${QUOTED})*$`,
);

/** What an SLO promises, in words. Filters that were written by hand are only referred to. */
export function objectiveText(slo: SloReport): string {
  const bare = (filter: string) =>
    filter.replace(new RegExp(`${QUOTED}|[{}()]`, 'g'), part => (part.length > 1 ? part : '')).trim();
  const [total, good] = [bare(slo.query.total), bare(slo.query.good)];
  const own = OF_SERVICE.exec(total);
  const requests = own
    ? `requests ${own[1] ? `for ${own[1]} ` : ''}that ${serviceLabel(slo.service, slo)} handles`
    : 'spans that match the filter for requests';
  const demand =
    good.startsWith(total) &&
    /^ && status != error(?: && duration <= (\S+))?$/.exec(good.slice(total.length));
  const verb = demand
    ? `succeed${demand[1] ? ` within ${demand[1]}` : ''}`
    : 'match the filter for good ones';
  return `Over ${windowText(slo)}, ${exactPercent(slo.target)} of the ${requests} must ${verb}.`;
}

/** A share close to one, without rounding it up to one. */
export function exactPercent(share: number | null): string {
  return share === null ? '–' : `${Math.floor(share * 1e5 + 1e-6) / 1e3}%`;
}
