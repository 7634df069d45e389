// The releases that `/api/changes` reports.
import { type Incomplete, json, type Parameters, seconds } from '../api.ts';
import type { Tone } from '../shell/components.tsx';
import type { Span } from '../time.ts';

export interface VersionFigures {
  requests: number;
  errors: number;
  p50_ms: number | null;
  p99_ms: number | null;
}

export interface Release {
  service: string;
  environment?: string | null;
  version: string;
  previous_version?: string | null;
  /** The field that has the version. */
  attribute: string;
  since: string;
  /** Its share of the service's traffic now. */
  share: number;
  verdict: string;
  operations: { operation: string; old: VersionFigures; new: VersionFigures }[];
}

export function loadReleases(filter: Parameters, range: Span, signal: AbortSignal) {
  return json<{ releases: Release[] } & Incomplete>(
    'api/changes',
    { ...filter, ...seconds(range) },
    { signal },
  );
}

const VERDICT_BADGES: Record<string, [Tone, string]> = {
  slower: ['warn', 'slower'],
  more_errors: ['bad', 'more errors'],
  faster: ['good', 'faster'],
  fewer_errors: ['good', 'fewer errors'],
  same: ['neutral', 'no change'],
  too_few_requests: ['neutral', 'too few requests'],
};

export const badgeOf = (verdict: string): [Tone, string] => VERDICT_BADGES[verdict] ?? ['neutral', verdict];
