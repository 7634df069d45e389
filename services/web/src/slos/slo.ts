// What `/api/slos` answers, and which of them need attention.
import { json } from '../api.ts';
import { maxAge } from '../freshness.ts';
import type { SloHealth, SloReport, SlosResponse } from '../generated/api.ts';
import { href, type Query } from '../route.ts';
import { scopeQuery } from '../scope.ts';
import type { Tone } from '../shell/components.tsx';
import { percent } from '../time.ts';

export function loadSlos(signal: AbortSignal): Promise<SlosResponse> {
  return json('api/slos', { ...scopeQuery(), max_age: maxAge() }, { signal });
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

export function stateOf({ health = 'unknown' }: SloReport): { text: string; tone: Tone } {
  return { text: health.replace('_', ' '), tone: TONES[health] };
}

/** Those with alerts come first, then those with the least budget left. */
export function byConcern(slos: SloReport[]): SloReport[] {
  const rank = ({ health = 'unknown' }: SloReport) => Object.keys(TONES).indexOf(health);
  return [...slos].sort((a, b) => rank(a) - rank(b) || a.budgetLeft - b.budgetLeft);
}

export const sloHref = ({ name, service }: Pick<SloReport, 'name' | 'service'>, query: Query = {}) =>
  href(`slos/${encodeURIComponent(name)}`, { service, ...query });

/** The diagnosis of the SLO's own bad requests. */
export const diagnosisHref = ({ name, service }: SloReport, query: Query = {}) =>
  href('diagnose', { service, slo: name, ...query });

export const LAST_HOUR = { from: 'now-1h', to: 'now' };

export function budgetText({ total, budgetLeft }: SloReport): string {
  if (total === 0) return '–';
  return budgetLeft < 0 ? 'used up' : percent(budgetLeft);
}

/** Such as `30d`. */
export function windowText({ windowSeconds }: SloReport): string {
  const minutes = Math.floor(windowSeconds / 60);
  if (minutes % 1_440 === 0) return `${minutes / 1_440}d`;
  return minutes % 60 === 0 ? `${minutes / 60}h` : `${minutes}m`;
}

/** A share close to one, without rounding it up to one. */
export function exactPercent(share: number | null): string {
  return share === null ? '–' : `${Math.floor(share * 1e5 + 1e-6) / 1e3}%`;
}
