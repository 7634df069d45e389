// What `/api/sampling/forecast` answers, and how it is worded.
import { json, seconds } from '../api.ts';
import type { CurrentSamplingRules, SamplingForecast, SamplingRules } from '../generated/api.ts';
import type { Span } from '../time.ts';

/** The rules that a forecast is for. Without a field, these are the current ones. */
export interface ForecastSubject {
  rules?: string[];
  targetPercent?: number;
}

export function loadForecast(
  { rules, targetPercent }: ForecastSubject,
  range: Span,
  signal: AbortSignal,
): Promise<SamplingForecast> {
  const parameters = { ...seconds(range), target_percent: targetPercent };
  const body = rules && { method: 'POST', body: JSON.stringify({ rules }) };
  return json('api/sampling/forecast', parameters, { signal, ...body });
}

/** The budget stays as it is, because rules with `keep some` need it. */
export function applyRules({ rules, current }: SamplingForecast): Promise<SamplingRules> {
  const body = JSON.stringify({ rules, bytes_per_day: current.bytes_per_day });
  return json('api/sampling', {}, { method: 'PUT', body, replaces: versionOf(current) });
}

/** Removes the rules that were set by API. */
export function removeRules(current: CurrentSamplingRules): Promise<SamplingRules> {
  return json('api/sampling', {}, { method: 'DELETE', replaces: versionOf(current) });
}

export const versionOf = ({ source, etag }: CurrentSamplingRules) => (source === 'api' ? etag : null);

/** A rule on each line, apart from empty lines and comments. */
export function splitRules(text: string): string[] {
  const lines = text.split('\n').map(line => line.trim());
  return lines.filter(line => line && !line.startsWith('#'));
}

export const areEqual = (a: string[], b: string[]) => JSON.stringify(a) === JSON.stringify(b);
